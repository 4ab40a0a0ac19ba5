import { PREVIOUS_FORMAT } from '../../wire/format.ts';
import type { Engine } from '../engine.ts';
import type { Codec } from '../records.ts';
import type { Superblock } from '../superblock.ts';
import { countTableBytes } from './0023-table-bytes.ts';

/** Converts a superblock of an earlier format. It may read all records, and must depend on nothing else. */
type Step = <V>(superblock: Superblock, engine: Engine<V>, codec: Codec<V>) => Superblock;

/** Each step, with the first format that does not need it. Formats that only add optional fields have none. */
const STEPS: readonly (readonly [format: number, step: Step])[] = [[23, countTableBytes]];

/**
 * Converts the superblock of a directory to a format that this release writes. It writes nothing: the result becomes
 * durable with the node's first batch, which is atomic. After a kill or a full disk, the directory is therefore either
 * migrated or unchanged.
 */
export function migrate<V>(stored: Superblock, engine: Engine<V>, codec: Codec<V>): Superblock {
  let superblock = stored;
  for (const [format, step] of STEPS)
    if (stored.format < format) superblock = step(superblock, engine, codec);
  return { ...superblock, format: Math.max(stored.format, PREVIOUS_FORMAT) };
}
