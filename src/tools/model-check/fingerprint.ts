/**
 * The fingerprint of a state under each symmetry: the sum of its parts' hashes. So a step only subtracts and adds what it has
 * changed, and the order of the messages does not matter.
 */
export class Fingerprint {
  /** Two words for each symmetry. */
  readonly words: Int32Array;

  constructor(symmetries: number) {
    this.words = new Int32Array(symmetries * 2);
  }

  /** Adds the hashes of a part. `hashes` has those of all parts of its kind, by their ids. */
  add(hashes: Int32Array, id: number): void {
    const { words } = this;
    const from = id * words.length;
    for (let i = 0; i < words.length; i += 1) words[i] = words[i]! + hashes[from + i]!;
  }

  subtract(hashes: Int32Array, id: number): void {
    const { words } = this;
    const from = id * words.length;
    for (let i = 0; i < words.length; i += 1) words[i] = words[i]! - hashes[from + i]!;
  }

  /** Replaces a part by another one. */
  replace(hashes: Int32Array, before: number, after: number): void {
    if (before === after) return;
    this.subtract(hashes, before);
    this.add(hashes, after);
  }

  /**
   * Returns the symmetry with the lowest fingerprint. States that differ only in the names of their actors share that
   * fingerprint, so the search visits only one of them.
   */
  findCanonicalSymmetry(): number {
    const { words } = this;
    let least = 0;
    for (let i = 2; i < words.length; i += 2) {
      const [candidate, best] = [words[i]!, words[least]!];
      if (candidate < best || (candidate === best && words[i + 1]! < words[least + 1]!)) least = i;
    }
    return least / 2;
  }
}
