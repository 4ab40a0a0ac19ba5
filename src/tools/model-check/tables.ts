/** The fraction of the slots that may be used before a table grows. */
export const MAX_LOAD_FACTOR = 0.72;
const INITIAL_CAPACITY = 1024;

/** Spreads two words over the slots of a table. */
export function slotOf(a: number, b: number, mask: number): number {
  let h = Math.imul(a ^ (b >>> 15), 0x85ebca6b) ^ b;
  h = Math.imul(h ^ (h >>> 13), 0xc2b2ae35);
  return (h ^ (h >>> 16)) & mask;
}

/**
 * A map from pairs of integers to integers that are not negative. It needs a third of the memory of a `Map`, and no garbage
 * collection.
 */
export class PairMap {
  #slots = new Int32Array(INITIAL_CAPACITY * 3);
  #mask = INITIAL_CAPACITY - 1;
  #size = 0;

  /** @returns the value; -1 if there is none */
  get(a: number, b: number): number {
    const slots = this.#slots;
    for (let slot = slotOf(a, b, this.#mask); ; slot = (slot + 1) & this.#mask) {
      const offset = slot * 3;
      const value = slots[offset + 2]!;
      if (value === 0) return -1;
      if (slots[offset] === a && slots[offset + 1] === b) return value - 1;
    }
  }

  /** Adds a pair that the map does not have. */
  add(a: number, b: number, value: number): void {
    if (this.#size > (this.#mask + 1) * MAX_LOAD_FACTOR) this.#grow();
    this.#put(a, b, value + 1);
    this.#size += 1;
  }

  /** Adds a pair unless the map has it. Returns whether it was new. */
  addNew(a: number, b: number): boolean {
    if (this.get(a, b) >= 0) return false;
    this.add(a, b, 0);
    return true;
  }

  #put(a: number, b: number, stored: number): void {
    let slot = slotOf(a, b, this.#mask);
    while (this.#slots[slot * 3 + 2] !== 0) slot = (slot + 1) & this.#mask;
    this.#slots[slot * 3] = a;
    this.#slots[slot * 3 + 1] = b;
    this.#slots[slot * 3 + 2] = stored;
  }

  #grow(): void {
    const old = this.#slots;
    this.#mask = this.#mask * 2 + 1;
    this.#slots = new Int32Array((this.#mask + 1) * 3);
    for (let offset = 0; offset < old.length; offset += 3) {
      if (old[offset + 2] !== 0) this.#put(old[offset]!, old[offset + 1]!, old[offset + 2]!);
    }
  }
}

/** A copy with room for twice the needed length. */
export function enlarge(words: Int32Array, neededLength: number): Int32Array<ArrayBuffer> {
  const larger = new Int32Array(2 * neededLength);
  larger.set(words);
  return larger;
}
