/** The number of integers in a block. Each block has twice as many as the one before, from 64 kB up to 16 MB. */
const BLOCK_LENGTH = { first: 1 << 14, largest: 1 << 22 } as const;

/**
 * The states that a search has yet to expand. It is a queue of `StateRecord`s, stored in large blocks of integers to
 * avoid an object for each state.
 */
export class Frontier {
  readonly #blocks: Int32Array[] = [];
  readonly #ends: number[] = [];
  /** The block and the offset in it where the next record begins: see `reserve`. */
  block = new Int32Array(0);
  offset = 0;

  /** Reserves space for a record of at most `length` integers. */
  reserve(length: number): void {
    if (this.offset + length > this.block.length) {
      if (this.#blocks.length > 0) this.#ends[this.#blocks.length - 1] = this.offset;
      const doubled = Math.min(BLOCK_LENGTH.largest, 2 * this.block.length);
      this.block = new Int32Array(Math.max(BLOCK_LENGTH.first, doubled, length));
      this.#blocks.push(this.block);
      this.offset = 0;
    }
  }

  /** Adds the record that was written into the reserved space. */
  commit(length: number): void {
    this.offset += length;
  }

  /** Takes the oldest block out of a queue that gets no more records; null if the queue is empty. */
  shift(): { readonly block: Int32Array; readonly end: number } | null {
    const end = this.#ends.shift() ?? this.offset;
    const block = this.#blocks.shift();
    return block === undefined ? null : { block, end };
  }
}
