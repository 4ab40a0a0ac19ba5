import type { Engine } from '../engine.ts';
import { rangeAfter, STORE_TABLE, stateTable, type TableName } from '../keys.ts';
import type { Codec } from '../records.ts';
import type { Superblock, Validity } from '../superblock.ts';
import { isRemoval, latestVersions, measureRecord } from '../table.ts';

/** Adds the size of each table to its totals. Checkpoints and snapshots are paced by it. */
export function countTableBytes<V>(superblock: Superblock, engine: Engine<V>, codec: Codec<V>): Superblock {
  const { batch, state, incoming, store } = superblock;
  function count(table: TableName, validity: Validity): number {
    let bytes = 0;
    for (const record of latestVersions(engine, rangeAfter(table, null), validity))
      if (!isRemoval(codec.decode(...record))) bytes += measureRecord(codec, record);
    return bytes;
  }
  return {
    ...superblock,
    state: { ...state, bytes: count(stateTable(state.generation), state) },
    incoming: incoming && { ...incoming, bytes: count(stateTable(incoming.generation), { batch }) },
    store: { ...store, bytes: count(STORE_TABLE, { batch }) },
  };
}
