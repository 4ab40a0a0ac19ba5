/** Hashes that are not cryptographic. Their values are on disks, in messages and in trace hashes: do not change them. */

/** FNV-1a of the UTF-16 code units of a text: an unsigned integer of 32 bits. The standard seed is 0. */
export function hash(seed: number, text: string): number {
  let sum = seed ^ 0x811c9dc5;
  for (let i = 0; i < text.length; i += 1) sum = Math.imul(sum ^ text.charCodeAt(i), 0x01000193);
  return sum >>> 0;
}

/** The finalizer of MurmurHash3 (Appleby 2011): each bit of the word affects all 32 bits of the signed result. */
export function fmix32(word: number): number {
  let h = Math.imul(word ^ (word >>> 16), 0x85ebca6b);
  h = Math.imul(h ^ (h >>> 13), 0xc2b2ae35);
  return h ^ (h >>> 16);
}
