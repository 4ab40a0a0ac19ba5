import { invariant } from '../../../machines/util/assert.ts';
import type { DiskFailure } from '../runtime/ports.ts';
import type { Key, Put } from './engine.ts';
import type { Garbage } from './garbage.ts';
import { itemKey, type KeyRange } from './keys.ts';
import type { ObsoleteRecords } from './pinned-records.ts';
import type { Codec } from './records.ts';
import type { ItemChange } from './table.ts';

export type DiskCallback = (failure: DiskFailure | null) => void;

/** Runs callbacks in the order in which they were added. A callback may add more: they run after the current one. */
export class CallbackQueue {
  readonly #pendingCalls: (readonly [done: DiskCallback, failure: DiskFailure | null])[] = [];
  #isRunning = false;

  add(callbacks: readonly DiskCallback[], failure: DiskFailure | null): void {
    for (const done of callbacks) this.#pendingCalls.push([done, failure]);
  }

  runAll(): void {
    if (this.#isRunning) return;
    this.#isRunning = true;
    try {
      for (let next = this.#pendingCalls.shift(); next !== undefined; next = this.#pendingCalls.shift())
        next[0](next[1]);
    } finally {
      this.#isRunning = false;
    }
  }
}

type LogRecord<V> = { readonly first: number; readonly last: number; readonly put: Put<V> };

/** A batch that is being filled, before its commit. */
export class Draft<V> {
  readonly batch: number;
  /** The callbacks that wait until this batch is durable. */
  readonly callbacks: DiskCallback[] = [];
  /** The records to remove when the batch is durable. */
  readonly garbage: Garbage[] = [];
  /** Records of the state that must also wait until no reader needs them. */
  readonly obsoleteRecords: ObsoleteRecords[] = [];
  /** The number of items of an incoming snapshot in this batch. */
  snapshotItemCount = 0;
  readonly #replacedKeys = new Set<Key>();
  readonly #itemRecords = new Map<Key, V | null>();
  /** The records of the log in this batch, with the indices of their first and last entries. */
  #logRecords: LogRecord<V>[] = [];

  constructor(batch: number) {
    this.batch = batch;
  }

  put([key, value]: Put<V>): void {
    this.#itemRecords.set(key, value);
  }

  /** The record that this batch has for an item; null if it has none. */
  findItem(versions: KeyRange): readonly [key: Key, value: V] | null {
    const key = itemKey(versions, this.batch);
    const value = this.#itemRecords.get(key);
    return value == null ? null : [key, value];
  }

  addChange({ put, replacedVersions }: ItemChange<V>, isRemoval: boolean): void {
    this.put(put);
    for (const { key } of replacedVersions) this.#replacedKeys.add(key);
    if (isRemoval) this.#replacedKeys.add(put[0]);
    // The item may have been removed earlier in this batch, under the same key.
    else this.#replacedKeys.delete(put[0]);
  }

  /**
   * Adds a record of the log. Records of this batch that begin at `from` or later are dropped, because the log was
   * truncated there.
   * @param record null if the log is only truncated
   */
  appendLogRecord(record: LogRecord<V> | null, from: number): void {
    invariant(record === null || record.first === from, 'a log record begins where the log was truncated');
    this.#logRecords = this.#logRecords.filter(({ first }) => first < from);
    if (record !== null) this.#logRecords.push(record);
  }

  /** The number of log entries in the batch. */
  get entryCount(): number {
    return this.#logRecords.reduce((sum, { first, last }) => sum + last - first + 1, 0);
  }

  /** The size of the log entries in the batch. */
  measureLog(codec: Codec<V>): number {
    return this.#logRecords.reduce((sum, { put: [, value] }) => sum + codec.sizeOf(value!), 0);
  }

  dropLog(): void {
    this.#logRecords = [];
  }

  /** The records to write. Log records that end at or before `baseIndex` are left out. */
  listPuts(baseIndex: number): Put<V>[] {
    const logRecords = this.#logRecords.filter(({ last }) => last > baseIndex);
    return [...logRecords.map(({ put }) => put), ...this.#itemRecords];
  }

  /** The records that can be removed as soon as the batch is durable, without waiting for readers. */
  get immediateGarbage(): Garbage[] {
    return [{ keys: [...this.#replacedKeys] }, ...this.garbage];
  }
}
