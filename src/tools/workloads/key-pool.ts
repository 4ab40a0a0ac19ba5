import type { Prng } from '../../core/util/prng.ts';
import type { ClientsOptions } from './workload.ts';

type Slot = { key: number; writes: number };

/**
 * The keys in use, as in Elle's generator. Each is drawn twice as often as the one before it. The values of a key count
 * from 1, and a new key replaces one that has had its writes.
 */
export class KeyPool {
  readonly #prng: Prng;
  readonly #slots: readonly Slot[];
  readonly #mostWrites: number;
  #nextKey: number;

  constructor({ prng, keys = 10, settings }: ClientsOptions) {
    this.#prng = prng;
    this.#slots = Array.from({ length: keys }, (_, key) => ({ key, writes: 0 }));
    this.#mostWrites = settings?.maxWritesPerKey ?? 16;
    this.#nextKey = keys;
  }

  /** A key to read. */
  read(): number {
    return this.#draw().key;
  }

  /** A key to write, and a value that it never had. */
  write(): [key: number, value: number] {
    const slot = this.#draw();
    if (slot.writes === this.#mostWrites) {
      slot.key = this.#nextKey;
      slot.writes = 0;
      this.#nextKey += 1;
    }
    slot.writes += 1;
    return [slot.key, slot.writes];
  }

  /** A key outside the pool, which no client has used. */
  reserve(): number {
    return this.#nextKey++;
  }

  #draw(): Slot {
    let skipped = 0;
    while (this.#prng.chance(0.5)) skipped += 1;
    return this.#slots.at(-1 - (skipped % this.#slots.length))!;
  }
}
