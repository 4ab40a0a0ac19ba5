import { dirname, resolve } from 'node:path';
import type { Engine } from '../engine.ts';
import { holdDirectory, keepPrivate } from './data-directory.ts';
import { openJournal, syncDirectory } from './journal-file.ts';
import { LmdbEngine } from './lmdb-engine.ts';

/** The storage engine of a node's directory, which this process has locked. */
export type DurableDirectory = {
  readonly engine: Engine<Uint8Array>;
  /** Waits for running commits, and releases the directory. */
  close(): Promise<void>;
};

/**
 * Locks a directory for this process, and opens its storage engine. The LMDB library is loaded only now.
 *
 * @throws StorageError when the directory is in use, damaged, or not a node's directory
 */
export async function openDirectory(directory: string): Promise<DurableDirectory> {
  const giveBack = holdDirectory(directory);
  try {
    // LMDB creates files that other users can read. So the directory is protected before, and the files afterwards.
    keepPrivate(directory);
    const engine = await openJournal(directory, await LmdbEngine.open(directory));
    keepPrivate(directory);
    // The names of the files are synced where they are created. This syncs the name of the directory itself.
    await syncDirectory(dirname(resolve(directory)));
    return {
      engine,
      async close() {
        await engine.close();
        giveBack();
      },
    };
  } catch (error) {
    giveBack();
    throw error;
  }
}
