import { rmSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { formatBytes } from '../../util/format.ts';
import type { Engine } from '../engine.ts';
import { CheckedRecords } from '../records.ts';
import { readSuperblocks, type Superblock } from '../superblock.ts';
import { holdDirectory, holderOf, keepPrivate } from './data-directory.ts';
import { DiskSpace, type DiskUse, SMALL_FILES_BYTES } from './disk-space.ts';
import { openJournal, syncDirectory, trimJournals, viewJournal } from './journal-file.ts';
import { COPY_FOLDER, LmdbEngine } from './lmdb-engine.ts';

/** The storage engine of a node's directory, which this process has locked. */
export type DurableDirectory = {
  readonly engine: Engine<Uint8Array>;
  measure(): DiskUse;
  /** @see DiskSpace.fillBallast */
  fillBallast(): void;
  /** Moves all committed batches from the journal to the database. The pages of removed records are then unused. */
  flush(): Promise<void>;
  /**
   * Returns the unused pages of the database to the file system.
   * @throws Error if the file system has no space for a copy of the used pages
   */
  shrink(): Promise<void>;
  /** Waits for running commits, and releases the directory. */
  close(): Promise<void>;
};

/**
 * Locks a directory for this process, and opens its storage engine. The LMDB library is loaded only now.
 *
 * @param accept sees the superblock before anything is written, and may throw
 * @throws StorageError when the directory is in use, corrupt, or not a node's directory
 */
export async function openDirectory(
  directory: string,
  accept?: (superblock: Superblock) => void | Promise<void>,
): Promise<DurableDirectory> {
  const space = new DiskSpace(directory);
  const giveBack = holdDirectory(directory, () => {
    if (!space.ensureSpace(SMALL_FILES_BYTES) && holderOf(directory) === null) trimJournals(directory);
  });
  let database: LmdbEngine | undefined;
  try {
    rmSync(join(directory, COPY_FOLDER), { recursive: true, force: true });
    // LMDB creates files that other users can read. So the directory is protected before, and the files afterwards.
    keepPrivate(directory);
    database = await LmdbEngine.open(directory);
    database.beforeCommit = (bytes) => space.ensureSpace(bytes);
    if (accept !== undefined) {
      const { newest } = readSuperblocks(viewJournal(directory, database), new CheckedRecords(), () => true);
      if (newest !== null) await accept(newest);
    }
    const engine = await openJournal(directory, database, (bytes) => space.ensureSpace(bytes));
    keepPrivate(directory);
    // The names of the files are synced where they are created. This syncs the name of the directory itself.
    await syncDirectory(dirname(resolve(directory)));
    const opened = database;
    let copies = 0;
    return {
      engine,
      measure: () => space.measure(opened.usedBytes, engine.journaledBytes),
      fillBallast() {
        // A copy of the database may need the space of the ballast for a long time.
        if (copies === 0) space.fillBallast();
      },
      flush: () => new Promise((flushed) => engine.flush(() => flushed())),
      async shrink() {
        copies += 1;
        await shrink(opened, space).finally(() => {
          copies -= 1;
        });
      },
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

/** A copy of the database needs this much beside the used pages, and the journals need it meanwhile. */
const COPY_MARGIN_BYTES = 2 * 1024 * 1024;

async function shrink(database: LmdbEngine, space: DiskSpace): Promise<void> {
  const neededBytes = database.usedBytes + COPY_MARGIN_BYTES;
  const { freeBytes } = space.measure(database.usedBytes);
  if (freeBytes < neededBytes) {
    throw new Error(
      `a copy of the data needs ${formatBytes(neededBytes)}, and ${formatBytes(freeBytes)} are free; delete more data, or free other space`,
    );
  }
  space.ensureSpace(neededBytes);
  await database.shrink();
}
