import { MAX_LOAD_FACTOR, slotOf } from './tables.ts';

const INITIAL_CAPACITY = 1 << 16;

/*
 * The flags of a state: a bit for each actor that does not sleep, whether its depth is odd, and whether the last step
 * touched the shared state.
 */
export const ALL_AWAKE = 0x3fff;
const ODD_DEPTH = 0x4000;
export const TOUCHED_SHARED = 0x8000;

/**
 * Returns the flags that a step adds to the state after it.
 * @param asleep a bit for each actor that may sleep
 * @param permutation the places of the actors after the exchange of names that gives the fingerprint
 */
export function flagsAfterStep(
  asleep: number,
  permutation: readonly number[],
  isTouched: boolean,
  depth: number,
): number {
  let flags = (isTouched ? TOUCHED_SHARED : 0) | (depth % 2 === 0 ? 0 : ODD_DEPTH);
  for (let i = 0; i < permutation.length; i += 1)
    if (((asleep >>> i) & 1) === 0) flags |= 1 << permutation[i]!;
  return flags;
}

/** The visited states: a hash table with a fingerprint of 64 bits and 16 bits of flags for each, 10 bytes in all. */
export class VisitedStates {
  size = 0;
  #words = new Int32Array(INITIAL_CAPACITY * 2);
  /** 0 marks an empty slot. Flags are never 0, because an actor does not sleep after its own step. */
  #flags = new Uint16Array(INITIAL_CAPACITY);

  /**
   * Adds a state with its flags. If a step of the same depth has led to it before, the flags of both are combined.
   * @param words its fingerprints
   * @param symmetry the index of the lowest one
   * @returns whether the state is new
   */
  visit(words: Int32Array, symmetry: number, flags: number): boolean {
    const slot = this.#claimSlot(words, symmetry);
    const storedFlags = this.#flags[slot]!;
    // A state that was found at an earlier depth keeps its flags, because it has a shorter path than this step.
    if (storedFlags === 0 || (storedFlags & ODD_DEPTH) === (flags & ODD_DEPTH))
      this.#flags[slot] = storedFlags | flags;
    if (storedFlags !== 0) return false;
    this.size += 1;
    if (this.size > this.#flags.length * MAX_LOAD_FACTOR) this.#grow();
    return true;
  }

  /** Returns the flags of a visited state. */
  flagsOf(words: Int32Array, symmetry: number): number {
    return this.#flags[this.#claimSlot(words, symmetry)]!;
  }

  /** Finds the slot of a fingerprint, or writes it into an empty one. */
  #claimSlot(fingerprints: Int32Array, index: number): number {
    const a = fingerprints[index * 2]!;
    const b = fingerprints[index * 2 + 1]!;
    const mask = this.#flags.length - 1;
    let slot = slotOf(a, b, mask);
    for (; this.#flags[slot] !== 0; slot = (slot + 1) & mask)
      if (this.#words[slot * 2] === a && this.#words[slot * 2 + 1] === b) return slot;
    this.#words[slot * 2] = a;
    this.#words[slot * 2 + 1] = b;
    return slot;
  }

  #grow(): void {
    const words = this.#words;
    const flags = this.#flags;
    this.#words = new Int32Array(words.length * 2);
    this.#flags = new Uint16Array(flags.length * 2);
    for (let from = 0; from < flags.length; from += 1)
      if (flags[from] !== 0) this.#flags[this.#claimSlot(words, from)] = flags[from]!;
  }
}
