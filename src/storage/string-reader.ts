import { LRUCache } from 'lru-cache';
import { crc32 } from '../util/hash.ts';
import { decodeBytes } from '../wire/packing.ts';
import type { Engine, Key } from './engine.ts';
import { describeKey } from './keys.ts';
import type { Codec } from './records.ts';
import { createCorruptionError } from './storage-error.ts';

/** Enough for 1 GB of values, in about 12 MB. */
const CACHED_RECORDS = 16_384;
/** The start, the end and the checksum of a string. */
const FIELDS_PER_STRING = 3;

type KnownRecord = {
  readonly key: Key;
  /** The fields of each string in a row. They are 0 for one that is too short to be stored as bytes. */
  readonly fields: Uint32Array;
  /** The latest checkpoint that is known to have this version of the item. */
  state: object;
};

/**
 * Reads single strings of items that are lists of strings. A record has only one checksum, so the first read verifies
 * all of it, and computes one for each string.
 */
export class StringReader<V> {
  readonly #engine: Engine<V>;
  readonly #codec: Codec<V>;
  #records: LRUCache<string, KnownRecord> | undefined;

  constructor(engine: Engine<V>, codec: Codec<V>) {
    this.#engine = engine;
    this.#codec = codec;
  }

  /** Takes the verified record of an item in a checkpoint. */
  remember(name: string, state: object, [key, value]: readonly [key: Key, value: V]): void {
    const locations = this.#codec.locateStrings(value);
    // The first string of a record is the name.
    const fields = new Uint32Array(FIELDS_PER_STRING * (locations.at(-1)?.position ?? 0));
    for (const { position, start, end, checksum } of locations)
      if (position > 0) fields.set([start, end, checksum], FIELDS_PER_STRING * (position - 1));
    this.#records ??= new LRUCache({ max: CACHED_RECORDS });
    this.#records.set(name, { key, fields, state });
  }

  /**
   * @param findKey returns the key of the item's record in this checkpoint
   * @returns null if the caller must read the whole record
   * @throws StorageError when the string is corrupt
   */
  read(name: string, position: number, state: object, findKey: () => Key | undefined): string | null {
    const record = this.#records?.peek(name);
    if (record === undefined || (record.state !== state && record.key !== findKey())) return null;
    record.state = state;
    const { key, fields } = record;
    const first = FIELDS_PER_STRING * position;
    const end = fields[first + 1] ?? 0;
    if (end === 0) return null;
    const bytes = this.#engine.slice(key, fields[first] as number, end);
    if (bytes === null || crc32(bytes) !== fields[first + 2])
      throw createCorruptionError(`${describeKey(key)} is corrupt`);
    return decodeBytes(bytes);
  }
}
