import type { DiskFailure } from '../runtime/ports.ts';
import type { Key, Put } from './engine.ts';
import type { Garbage } from './garbage.ts';
import type { Change } from './table.ts';

export type Done = (failure: DiskFailure | null) => void;

/** Runs callbacks in the order in which they were added. A callback may add more: they run after the current one. */
export class Callbacks {
  readonly #due: (readonly [done: Done, failure: DiskFailure | null])[] = [];
  #calling = false;

  add(callbacks: readonly Done[], failure: DiskFailure | null): void {
    for (const done of callbacks) this.#due.push([done, failure]);
  }

  call(): void {
    if (this.#calling) return;
    this.#calling = true;
    try {
      for (let next = this.#due.shift(); next !== undefined; next = this.#due.shift()) next[0](next[1]);
    } finally {
      this.#calling = false;
    }
  }
}

type LogRecord<V> = { readonly first: number; readonly last: number; readonly put: Put<V> };

/** A batch that is being filled, before its commit. */
export class Draft<V> {
  readonly batch: number;
  /** The callbacks that wait until this batch is durable. */
  readonly callbacks: Done[] = [];
  /** What can be removed when the batch is durable. `stateGarbage` must also wait until no reader needs it. */
  readonly garbage: Garbage[] = [];
  readonly stateGarbage: Garbage[] = [];
  readonly #replaced = new Set<Key>();
  readonly #items = new Map<Key, V | null>();
  /** The records of the log in this batch, with the indices of their first and last entries. */
  #log: LogRecord<V>[] = [];

  constructor(batch: number) {
    this.batch = batch;
  }

  put([key, value]: Put<V>): void {
    this.#items.set(key, value);
  }

  change({ put, garbage }: Change<V>, isRemoval: boolean): void {
    this.put(put);
    for (const key of garbage) this.#replaced.add(key);
    // The item was removed and written again in this batch, so its record is not garbage.
    if (!isRemoval) this.#replaced.delete(put[0]);
  }

  /**
   * Adds a record of the log. Records of this batch that begin at `from` or later are dropped, because the log was
   * truncated there.
   * @param record null if the log is only truncated
   */
  append(record: LogRecord<V> | null, from: number): void {
    this.#log = this.#log.filter(({ first }) => first < from);
    if (record !== null) this.#log.push(record);
  }

  /** How many entries of the log the batch has. */
  get entries(): number {
    return this.#log.reduce((sum, { first, last }) => sum + last - first + 1, 0);
  }

  dropLog(): void {
    this.#log = [];
  }

  /** The records to write. Log records that end at or before `base` are left out. */
  puts(base: number): Put<V>[] {
    const log = this.#log.filter(({ last }) => last > base);
    return [...log.map(({ put }) => put), ...this.#items];
  }

  /** What can be removed as soon as the batch is durable, without waiting for readers. */
  get settledGarbage(): Garbage[] {
    return [{ keys: [...this.#replaced] }, ...this.garbage];
  }
}
