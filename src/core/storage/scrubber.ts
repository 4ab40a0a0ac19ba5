import { invariant } from '../../../machines/util/assert.ts';
import type { Engine, Key } from './engine.ts';
import { batchOf, describeKey, isWellFormedKey, rangeAfter, stateTable, withoutBatch } from './keys.ts';
import type { Codec } from './records.ts';
import { createCorruptionError } from './storage-error.ts';
import { isValidBatch, type Superblock } from './superblock.ts';
import { readItemRecord } from './table.ts';

/**
 * Reads the state that a node has started with once, in the background, so that startup does not have to. It verifies
 * the checksums, and finds the records that a crash has left: parts of aborted checkpoints, and replaced versions.
 */
export class Scrubber<V> {
  readonly #engine: Engine<V>;
  readonly #codec: Codec<V>;
  readonly #state: Superblock['state'];
  /** The key at which the next call continues; null when the scrub is complete. */
  #nextKey: Key | null;

  constructor(engine: Engine<V>, codec: Codec<V>, state: Superblock['state']) {
    this.#engine = engine;
    this.#codec = codec;
    this.#state = state;
    this.#nextKey = stateTable(state.generation);
  }

  get generation(): number {
    return this.#state.generation;
  }

  get isDone(): boolean {
    return this.#nextKey === null;
  }

  /**
   * Verifies about `maxRecords` records.
   * @returns the keys of those that no reader needs, in the order in which they must be removed
   * @throws StorageError when a record is corrupt
   */
  scrubNext(maxRecords: number): readonly Key[] {
    invariant(this.#nextKey !== null, 'a complete scrub is not continued');
    const state = this.#state;
    const lastBatchBeforeStart = Math.max(state.batch, state.aborted?.at(-1)?.[1] ?? 0);
    const range = this.#engine.range(this.#nextKey, rangeAfter(stateTable(state.generation), null).to);
    const garbage: Key[] = [];
    let [itemPrefix, recordCount] = ['', 0];
    /** The latest version so far of the item with `itemPrefix`. */
    let latestVersion: Key | null = null;
    this.#nextKey = null;
    for (const record of range) {
      const [key] = record;
      if (!isWellFormedKey(key))
        throw createCorruptionError(`${describeKey(key)} has an unknown record type`);
      if (withoutBatch(key) !== itemPrefix) {
        if (recordCount >= maxRecords) {
          this.#nextKey = key;
          break;
        }
        [itemPrefix, latestVersion] = [withoutBatch(key), null];
      }
      recordCount += 1;
      if (batchOf(key) > lastBatchBeforeStart) continue;
      if (!isValidBatch(batchOf(key), state)) garbage.push(key);
      else {
        if (latestVersion !== null) garbage.push(latestVersion);
        latestVersion = readItemRecord(this.#codec, record) === null ? null : key;
        if (latestVersion === null) garbage.push(key);
      }
    }
    return garbage;
  }
}
