/**
 * A source of choices, read from random bytes. Shorter tapes and smaller bytes give simpler results, so that
 * fast-check can shrink them. After its end, a tape reads as zeros.
 */
export class Tape {
  readonly #bytes: Uint8Array;
  #at = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  /** A whole number from 0 to `n - 1`, where `n` is at most 256. */
  below(n: number): number {
    const byte = this.#bytes[this.#at] ?? 0;
    this.#at += 1;
    return byte % n;
  }

  /** True in `hits` of `of` cases, and never on an empty tape. */
  chance(hits: number, of: number): boolean {
    return this.below(of) >= of - hits;
  }

  pick<T>(choices: readonly T[]): T {
    const choice = choices[this.below(choices.length)];
    if (choice === undefined) throw new Error('nothing to pick from');
    return choice;
  }

  /** Up to `max` items, each created by `make`. */
  list<T>(max: number, make: (i: number) => T): T[] {
    return Array.from({ length: this.below(max + 1) }, (_, i) => make(i));
  }
}
