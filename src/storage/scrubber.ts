import type { Engine, Key } from './engine.ts';
import { batchOf, describeKey, following, isKey, placeOf, stateTable } from './keys.ts';
import type { Codec } from './records.ts';
import { corrupt } from './storage-error.ts';
import { isValid, type Superblock } from './superblock.ts';
import { readItemRecord } from './table.ts';

/**
 * Reads the state that a node has started with once, in the background, so that the start need not. It verifies the
 * checksums, and finds the records that a crash has left: parts of aborted checkpoints, and replaced versions.
 */
export class Scrubber<V> {
  readonly #engine: Engine<V>;
  readonly #codec: Codec<V>;
  readonly #state: Superblock['state'];
  /** The key at which it continues; null at the end. */
  #from: Key | null;

  constructor(engine: Engine<V>, codec: Codec<V>, state: Superblock['state']) {
    this.#engine = engine;
    this.#codec = codec;
    this.#state = state;
    this.#from = stateTable(state.generation);
  }

  get generation(): number {
    return this.#state.generation;
  }

  get isDone(): boolean {
    return this.#from === null;
  }

  /**
   * Reads about so many records.
   * @returns the keys of those that no reader needs, in the order in which they must be removed
   * @throws StorageError when a record is corrupt
   */
  next(records: number): readonly Key[] {
    const state = this.#state;
    const lastOld = Math.max(state.batch, state.aborted?.at(-1)?.[1] ?? 0);
    const range = this.#engine.range(this.#from ?? '', following(stateTable(state.generation), null).to);
    const garbage: Key[] = [];
    let [place, count] = ['', 0];
    /** The latest version so far of the item at `place`. */
    let latest: Key | null = null;
    this.#from = null;
    for (const record of range) {
      const [key] = record;
      if (!isKey(key)) throw corrupt(`${describeKey(key)} has an unknown record type`);
      if (placeOf(key) !== place) {
        if (count >= records) {
          this.#from = key;
          break;
        }
        [place, latest] = [placeOf(key), null];
      }
      count += 1;
      if (batchOf(key) > lastOld) continue;
      if (!isValid(batchOf(key), state)) garbage.push(key);
      else {
        if (latest !== null) garbage.push(latest);
        latest = readItemRecord(this.#codec, record) === null ? null : key;
        if (latest === null) garbage.push(key);
      }
    }
    return garbage;
  }
}
