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

/**
 * The CRC-32 of bytes, or of a text in UTF-8, as in gzip (RFC 1952, section 8). Under Node, zlib computes it.
 * @param before the result for the data that precedes this
 */
export function crc32(data: string | Uint8Array, before = 0): number {
  chosenCrc32 ??= globalThis.process?.getBuiltinModule?.('node:zlib').crc32 ?? computeCrc32;
  return chosenCrc32(data, before);
}

let chosenCrc32: typeof computeCrc32 | undefined;

/** `crc32` for the simulator in a browser. */
export function computeCrc32(data: string | Uint8Array, before = 0): number {
  let sum = ~before;
  for (const byte of typeof data === 'string' ? new TextEncoder().encode(data) : data) {
    sum ^= byte;
    for (let bit = 0; bit < 8; bit += 1) sum = (sum >>> 1) ^ (0xedb88320 & -(sum & 1));
  }
  return ~sum >>> 0;
}
