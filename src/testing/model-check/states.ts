import { slotOf } from './tables.ts';

/** The part of the slots that may be full, so that searches stay short. */
const FULL = 0.72;
const FIRST_ROOM = 1 << 16;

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
  for (let i = 0; i < places.length; i += 1)
    if (((asleep >>> i) & 1) === 0) notes |= 1 << (places[i] as number);
  return notes;
}

/** Memory for visited states, which threads can share. */
export type StatesMemory = { readonly words: Int32Array; readonly notes: Uint16Array };

/** Memory for so many slots, a power of two. The operating system provides it only where it is used. */
export function sharedMemory(slots: number): StatesMemory {
  return {
    words: new Int32Array(new SharedArrayBuffer(slots * 8)),
    notes: new Uint16Array(new SharedArrayBuffer(slots * 2)),
  };
}

/**
 * The visited states: a hash table with a fingerprint of 64 bits and 16 bits of notes for each, 10 bytes in all. Threads can add
 * states to the same table at the same time.
 */
export class States {
  /** How many states this object has added. */
  size = 0;
  #memory: StatesMemory;
  /** The number of slots in use, less one. The memory may have room for more. */
  #mask = FIRST_ROOM - 1;

  constructor(
    memory: StatesMemory = { words: new Int32Array(FIRST_ROOM * 2), notes: new Uint16Array(FIRST_ROOM) },
  ) {
    this.#memory = memory;
  }

  get bytes(): number {
    return (this.#mask + 1) * 10;
  }

  get mask(): number {
    return this.#mask;
  }

  /** Takes over the size of a table that another thread has enlarged. */
  set mask(mask: number) {
    this.#mask = mask;
  }

  /** Whether so many states are too many for the slots. */
  isFull(states: number): boolean {
    return states > (this.#mask + 1) * FULL;
  }

  /**
   * Adds a state with its notes. If a step of the same depth has led to it before, the notes of both count.
   * @param words its fingerprints
   * @param symmetry the place of the least one
   * @returns whether the state is new
   */
  visit(words: Int32Array, symmetry: number, notes: number): boolean {
    const slot = this.#add((words[symmetry * 2] as number) || 1, (words[symmetry * 2 + 1] as number) || 1);
    if (slot >= 0) {
      Atomics.store(this.#memory.notes, slot, notes);
      return true;
    }
    const known = this.#notesAt(~slot);
    // There is a shorter way to a state that was found at an earlier depth.
    if ((known & ODD) === (notes & ODD) && (known | notes) !== known)
      Atomics.or(this.#memory.notes, ~slot, notes);
    return false;
  }

  /** The notes of a state that was added. */
  notesOf(words: Int32Array, symmetry: number): number {
    return this.#notesAt(
      ~this.#add((words[symmetry * 2] as number) || 1, (words[symmetry * 2 + 1] as number) || 1),
    );
  }

  /** @returns the slot of the fingerprint; the complement (`~slot`) if the table had it. Neither word is 0. */
  #add(a: number, b: number): number {
    const { words } = this.#memory;
    for (let slot = slotOf(a, b, this.#mask); ; slot = (slot + 1) & this.#mask) {
      const at = slot * 2;
      let one = words[at] as number;
      if (one === 0) {
        one = Atomics.compareExchange(words, at, 0, a);
        if (one === 0) {
          Atomics.store(words, at + 1, b);
          this.size += 1;
          return slot;
        }
      }
      if (one !== a) continue;
      let other = words[at + 1] as number;
      // Another thread is just adding a state here.
      while (other === 0) other = Atomics.load(words, at + 1);
      if (other === b) return ~slot;
    }
  }

  /** Notes are never 0, because an actor does not sleep after its own step. */
  #notesAt(slot: number): number {
    const { notes } = this.#memory;
    let found = notes[slot] as number;
    // Another thread has just added the state.
    while (found === 0) found = Atomics.load(notes, slot);
    return found;
  }

  /** Doubles the number of slots. No other thread may use the table meanwhile. */
  grow(): void {
    const { words, notes } = this.#memory;
    const slots = this.#mask + 1;
    const before = { words: words.slice(0, slots * 2), notes: notes.slice(0, slots) };
    if (words.length < slots * 4) {
      this.#memory = { words: new Int32Array(slots * 4), notes: new Uint16Array(slots * 2) };
    } else {
      words.fill(0, 0, slots * 2);
      notes.fill(0, 0, slots);
    }
    this.#mask = slots * 2 - 1;
    this.#fill(before);
  }

  /** Moves all states to other memory. */
  moveTo(memory: StatesMemory): void {
    const before = this.#memory;
    this.#memory = memory;
    this.#fill(before);
  }

  /** Uses the table of another thread from now on. */
  join(memory: StatesMemory, mask: number): void {
    this.#memory = memory;
    this.#mask = mask;
    this.size = 0;
  }

  #fill({ words, notes }: StatesMemory): void {
    const to = this.#memory;
    for (let from = 0; from < notes.length; from += 1) {
      const a = words[from * 2] as number;
      const b = words[from * 2 + 1] as number;
      if (a === 0) continue;
      let slot = slotOf(a, b, this.#mask);
      while (to.words[slot * 2] !== 0) slot = (slot + 1) & this.#mask;
      to.words[slot * 2] = a;
      to.words[slot * 2 + 1] = b;
      to.notes[slot] = notes[from] as number;
    }
  }
}
