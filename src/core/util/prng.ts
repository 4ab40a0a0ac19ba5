import { fraction, nextRandom } from '../../../machines/util/random.ts';

/** A seeded random generator. The same seed and the same calls give the same results, in every JavaScript engine. */
export class Prng {
  #state: number;
  readonly #forks: Prng[] = [];

  constructor(seed: number) {
    this.#state = seed >>> 0;
  }

  /** The seed of a generator that draws the same numbers as this one from now on. */
  get state(): number {
    return this.#state;
  }

  set state(state: number) {
    this.#state = state;
  }

  /** From now on, this generator and all its forks draw other numbers. Each `variant` gives different ones. */
  reseed(variant: number): void {
    this.#state = (this.seed() ^ new Prng(variant).seed()) >>> 0;
    for (const fork of this.#forks) fork.reseed(variant);
  }

  /** A number in [0, 1). */
  fraction(): number {
    this.#state = nextRandom(this.#state);
    return fraction(this.#state);
  }

  /** A number in [min, max). */
  between(min: number, max: number): number {
    return min + this.fraction() * (max - min);
  }

  /** An integer in [0, below). */
  below(below: number): number {
    return Math.floor(this.fraction() * below);
  }

  /** True with this probability. */
  chance(probability: number): boolean {
    return this.fraction() < probability;
  }

  pick<T>(items: readonly T[]): T {
    const item = items[this.below(items.length)];
    if (item === undefined) throw new Error('cannot pick from nothing');
    return item;
  }

  shuffled<T>(items: readonly T[]): T[] {
    const shuffled = items.slice();
    for (let i = shuffled.length - 1; i > 0; i -= 1) {
      const j = this.below(i + 1);
      [shuffled[i], shuffled[j]] = [shuffled[j]!, shuffled[i]!];
    }
    return shuffled;
  }

  /** The time until the next event of a Poisson process with this many events per second. */
  waitMs(perSecond: number): number {
    return (-logarithm(1 - this.fraction()) / perSecond) * 1000;
  }

  /**
   * A new, independent generator. Parts of a run have their own generators, so that more draws in one part do not
   * change the others.
   */
  fork(): Prng {
    const fork = new Prng(this.seed());
    this.#forks.push(fork);
    return fork;
  }

  /** An independent seed. */
  seed(): number {
    return this.below(2 ** 32);
  }
}

/**
 * The natural logarithm of a number in (0, 1]. The last bit of `Math.log` differs between engines. This function uses
 * only the four basic operations, whose results IEEE 754 defines exactly: ln x = 2 (s + s³/3 + s⁵/5 + …), where
 * s = (x - 1) / (x + 1).
 */
function logarithm(value: number): number {
  let x = value;
  let doublings = 0;
  for (; x < Math.SQRT1_2; x *= 2) doublings += 1;
  const s = (x - 1) / (x + 1);
  let sum = 0;
  // |s| is below 0.172, so later terms are smaller than the last bit.
  for (let odd = 21; odd >= 1; odd -= 2) sum = sum * s * s + 1 / odd;
  return 2 * s * sum - doublings * Math.LN2;
}
