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

const LINKS_PER_BLOCK = 1 << 16;

/**
 * Records how each state was first reached, so that a trace can be rebuilt: its parent state, and the step from there.
 * That takes 6 bytes per state.
 */
export class ParentLinks {
  readonly #parents: Uint32Array[] = [];
  readonly #steps: Uint16Array[] = [];
  #size = 0;

  add(parent: number, step: number): void {
    const index = this.#size % LINKS_PER_BLOCK;
    if (index === 0) {
      this.#parents.push(new Uint32Array(LINKS_PER_BLOCK));
      this.#steps.push(new Uint16Array(LINKS_PER_BLOCK));
    }
    const last = this.#parents.length - 1;
    this.#parents[last]![index] = parent;
    this.#steps[last]![index] = step;
    this.#size += 1;
  }

  /** The steps from the first state to the state with this number. */
  stepsTo(state: number): readonly number[] {
    const steps: number[] = [];
    for (let current = state; current > 0; ) {
      const blockIndex = Math.floor(current / LINKS_PER_BLOCK);
      steps.push(this.#steps[blockIndex]![current % LINKS_PER_BLOCK]!);
      current = this.#parents[blockIndex]![current % LINKS_PER_BLOCK]!;
    }
    return steps.reverse();
  }
}
