/** The integers in a block. Each block has twice as many as the one before, from 64 kB up to 16 MB. */
const BLOCK = { first: 1 << 14, largest: 1 << 22 } as const;

/** A queue of records of integers, in blocks. */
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
      const doubled = Math.min(BLOCK.largest, 2 * this.block.length);
      this.block = new Int32Array(Math.max(BLOCK.first, doubled, length));
      this.#blocks.push(this.block);
      this.offset = 0;
    }
  }

  /** Adds the record that was written into the reserved space. */
  keep(length: number): void {
    this.offset += length;
  }

  /** Takes the oldest block out of a queue that gets no more records; null if the queue is empty. */
  shift(): { readonly block: Int32Array; readonly end: number } | null {
    const end = this.#ends.shift() ?? this.offset;
    const block = this.#blocks.shift();
    return block === undefined ? null : { block, end };
  }
}

const ORIGINS_PER_BLOCK = 1 << 16;

/** How each state was reached first: the number of the state before it, and the step from there. 6 bytes a state. */
export class Origins {
  readonly #before: Uint32Array[] = [];
  readonly #steps: Uint16Array[] = [];
  #size = 0;

  add(before: number, step: number): void {
    const index = this.#size % ORIGINS_PER_BLOCK;
    if (index === 0) {
      this.#before.push(new Uint32Array(ORIGINS_PER_BLOCK));
      this.#steps.push(new Uint16Array(ORIGINS_PER_BLOCK));
    }
    const last = this.#before.length - 1;
    this.#before[last]![index] = before;
    this.#steps[last]![index] = step;
    this.#size += 1;
  }

  /** The steps from the first state to the state with this number. */
  stepsTo(state: number): readonly number[] {
    const steps: number[] = [];
    for (let at = state; at > 0; ) {
      const part = Math.floor(at / ORIGINS_PER_BLOCK);
      steps.push(this.#steps[part]![at % ORIGINS_PER_BLOCK]!);
      at = this.#before[part]![at % ORIGINS_PER_BLOCK]!;
    }
    return steps.reverse();
  }
}
