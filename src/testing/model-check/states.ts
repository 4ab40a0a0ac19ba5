import { slotOf } from './tables.ts';

/** The part of the slots that may be full, so that searches stay short. */
const FULL = 0.72;
const INITIAL_CAPACITY = 1 << 16;

/*
 * The notes of a state: a bit for each actor that does not sleep, whether its depth is odd, and whether the last step touched the
 * shared state.
 */
export const ALL_AWAKE = 0x3fff;
const ODD = 0x4000;
export const TOUCHED = 0x8000;

/**
 * The notes that a step adds to the state after it.
 * @param asleep a bit for each actor that may sleep
 * @param places the places of the actors after the exchange of names that gives the fingerprint
 */
export function notesAfter(
  asleep: number,
  places: readonly number[],
  isTouched: boolean,
  depth: number,
): number {
  let notes = (isTouched ? TOUCHED : 0) | (depth % 2 === 0 ? 0 : ODD);
  for (let i = 0; i < places.length; i += 1) if (((asleep >>> i) & 1) === 0) notes |= 1 << places[i]!;
  return notes;
}

/** The visited states: a hash table with a fingerprint of 64 bits and 16 bits of notes for each, 10 bytes in all. */
export class States {
  size = 0;
  #words = new Int32Array(INITIAL_CAPACITY * 2);
  /** 0 marks an empty slot. Notes are never 0, because an actor does not sleep after its own step. */
  #notes = new Uint16Array(INITIAL_CAPACITY);

  /**
   * Adds a state with its notes. If a step of the same depth has led to it before, the notes of both count.
   * @param words its fingerprints
   * @param symmetry the place of the least one
   * @returns whether the state is new
   */
  visit(words: Int32Array, symmetry: number, notes: number): boolean {
    const slot = this.#claimSlot(words, symmetry);
    const known = this.#notes[slot]!;
    // There is a shorter way to a state that was found at an earlier depth.
    if (known === 0 || (known & ODD) === (notes & ODD)) this.#notes[slot] = known | notes;
    if (known !== 0) return false;
    this.size += 1;
    if (this.size > this.#notes.length * FULL) this.#grow();
    return true;
  }

  /** The notes of a state that was added. */
  notesOf(words: Int32Array, symmetry: number): number {
    return this.#notes[this.#claimSlot(words, symmetry)]!;
  }

  /** Finds the slot of a fingerprint, or writes it into an empty one. */
  #claimSlot(fingerprints: Int32Array, index: number): number {
    const a = fingerprints[index * 2]!;
    const b = fingerprints[index * 2 + 1]!;
    const mask = this.#notes.length - 1;
    let slot = slotOf(a, b, mask);
    for (; this.#notes[slot] !== 0; slot = (slot + 1) & mask)
      if (this.#words[slot * 2] === a && this.#words[slot * 2 + 1] === b) return slot;
    this.#words[slot * 2] = a;
    this.#words[slot * 2 + 1] = b;
    return slot;
  }

  #grow(): void {
    const words = this.#words;
    const notes = this.#notes;
    this.#words = new Int32Array(words.length * 2);
    this.#notes = new Uint16Array(notes.length * 2);
    for (let from = 0; from < notes.length; from += 1)
      if (notes[from] !== 0) this.#notes[this.#claimSlot(words, from)] = notes[from]!;
  }
}
