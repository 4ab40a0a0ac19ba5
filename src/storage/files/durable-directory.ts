import { dirname, resolve } from 'node:path';
import type { Engine } from '../engine.ts';
import { CheckedRecords } from '../records.ts';
import { readSuperblocks, type Superblock } from '../superblock.ts';
import { holdDirectory, keepPrivate } from './data-directory.ts';
import { DiskSpace, type DiskUse } from './disk-space.ts';
import { openJournal, syncDirectory, viewJournal } from './journal-file.ts';
import { LmdbEngine } from './lmdb-engine.ts';

/** The storage engine of a node's directory, which this process has locked. */
export type DurableDirectory = {
  readonly engine: Engine<Uint8Array>;
  measure(): DiskUse;
  /** Waits for running commits, and releases the directory. */
  close(): Promise<void>;
};

/**
 * Locks a directory for this process, and opens its storage engine. The LMDB library is loaded only now.
 *
 * @param accept sees the superblock before anything is written, and may throw
 * @throws StorageError when the directory is in use, damaged, or not a node's directory
 */
export async function openDirectory(
  directory: string,
  accept?: (superblock: Superblock) => void,
): Promise<DurableDirectory> {
  const space = new DiskSpace(directory);
  const giveBack = holdDirectory(directory);
  let database: LmdbEngine | undefined;
  try {
    // LMDB creates files that other users can read. So the directory is protected before, and the files afterwards.
    keepPrivate(directory);
    database = await LmdbEngine.open(directory);
    if (accept !== undefined) {
      const { newest } = readSuperblocks(viewJournal(directory, database), new CheckedRecords(), () => true);
      if (newest !== null) accept(newest);
    }
    const engine = await openJournal(directory, database);
    keepPrivate(directory);
    // The names of the files are synced where they are created. This syncs the name of the directory itself.
    await syncDirectory(dirname(resolve(directory)));
    const opened = database;
    return {
      engine,
      measure: () => space.measure(opened.usedBytes),
      async close() {
        await engine.close();
        giveBack();
      },
    };
  } catch (error) {
    await database?.close();
    giveBack();
    throw error;
  }
}
