import { LRUCache } from 'lru-cache';
import type { Json } from '../../../machines/util/json.ts';
import { crc32 } from '../util/hash.ts';
import type { Engine, Key } from './engine.ts';
import { describeKey } from './keys.ts';
import type { Codec } from './records.ts';
import { createCorruptionError } from './storage-error.ts';

/** Enough for 1 GB of values, in about 14 MB. */
const CACHED_RECORDS = 16_384;
/** The start and the end of a string, and the record's running checksum at both. */
const FIELDS_PER_STRING = 4;

type KnownRecord = {
  readonly key: Key;
  /** The fields of each string in a row. They are 0 for one that is too short to be stored as bytes. */
  readonly fields: Uint32Array;
  /** The latest checkpoint that is known to have this version of the item. */
  state: object | null;
};

/**
 * Reads single strings of items that are lists of strings. A record has only one checksum, so its writer or its first
 * reader passes over all of it, and notes the running checksum around each string.
 */
export class StringReader<V> {
  readonly #engine: Engine<V>;
  readonly #codec: Codec<V>;
  #records: LRUCache<string, KnownRecord> | undefined;

  constructor(engine: Engine<V>, codec: Codec<V>) {
    this.#engine = engine;
    this.#codec = codec;
  }

  /**
   * Takes the record of an item. It ignores one that is corrupt, or no list with long strings.
   * @param state the checkpoint that has it; null while it is being written
   */
  remember(name: string, state: object | null, [key, value]: readonly [key: Key, value: V]): void {
    const verified = this.#codec.verifyStrings(key, value);
    if (verified === null) return;
    const { outline, locations, checksums } = verified;
    const list = (outline as readonly Json[])[1];
    if (!Array.isArray(list) || list.some((element) => typeof element !== 'string')) return;
    const fields = new Uint32Array(FIELDS_PER_STRING * list.length);
    for (const [i, { position, start, end }] of locations.entries()) {
      // The first string of a record is the name.
      if (position > 0)
        fields.set([start, end, ...checksums.slice(i, i + 2)], FIELDS_PER_STRING * (position - 1));
    }
    this.#records ??= new LRUCache({ max: CACHED_RECORDS });
    this.#records.set(name, { key, fields, state });
  }

  /**
   * @param findKey returns the key of the item's record in this checkpoint
   * @returns the bytes of the string, until the next read; null if the caller must read the whole record
   * @throws StorageError when the string is corrupt
   */
  read(name: string, position: number, state: object, findKey: () => Key | undefined): Uint8Array | null {
    const record = this.#records?.peek(name);
    if (record === undefined || (record.state !== state && record.key !== findKey())) return null;
    record.state = state;
    const { key, fields } = record;
    const first = FIELDS_PER_STRING * position;
    const end = fields[first + 1] ?? 0;
    if (end === 0) return null;
    const bytes = this.#engine.slice(key, fields[first]!, end);
    if (bytes === null || crc32(bytes, fields[first + 2]) !== fields[first + 3])
      throw createCorruptionError(`${describeKey(key)} is corrupt`);
    return bytes;
  }
}
