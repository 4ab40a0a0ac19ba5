import { rmSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import type { DiskFailure } from '../../runtime/ports.ts';
import { formatBytes } from '../../util/format.ts';
import type { Engine } from '../engine.ts';
import { ChecksumCodec } from '../records.ts';
import { StorageError } from '../storage-error.ts';
import { readSuperblocks, type Superblock } from '../superblock.ts';
import { lockDirectory, restrictPermissions } from './data-directory.ts';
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
  flush(): Promise<DiskFailure | null>;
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
 * @param validate is called with the superblock before any data are written, and may throw
 * @throws StorageError when the directory is in use, corrupt, or not a node's directory
 */
export async function openDirectory(
  directory: string,
  validate?: (superblock: Superblock) => void | Promise<void>,
): Promise<DurableDirectory> {
  if (process.permission !== undefined) {
    throw new StorageError(
      'unusable',
      "a data directory needs fdatasync, which Node's permission model disables whatever it allows",
      'start Node.js without --permission',
    );
  }
  const space = new DiskSpace(directory);
  const hasSpace = await space.ensureSpace(SMALL_FILES_BYTES);
  const releaseLock = lockDirectory(directory);
  let database: LmdbEngine | undefined;
  try {
    if (!hasSpace) trimJournals(directory);
    rmSync(join(directory, COPY_FOLDER), { recursive: true, force: true });
    // LMDB creates files that other users can read. So the directory is protected before, and the files afterwards.
    restrictPermissions(directory);
    database = await LmdbEngine.open(directory);
    database.beforeCommit = (bytes) => space.ensureSpace(bytes);
    if (validate !== undefined) {
      const { newest } = readSuperblocks(viewJournal(directory, database), new ChecksumCodec(), () => true);
      if (newest !== null) await validate(newest);
    }
    const engine = await openJournal(directory, database, space);
    restrictPermissions(directory);
    // The names of the files are synced where they are created. This syncs the name of the directory itself.
    await syncDirectory(dirname(resolve(directory)));
    const openDatabase = database;
    return {
      engine,
      measure: () => space.measure(openDatabase.usedBytes, engine.journaledBytes),
      fillBallast: () => space.fillBallast(),
      flush: () => new Promise((resolveFlush) => engine.flush(resolveFlush)),
      async shrink() {
        space.runningShrinks += 1;
        await shrinkDatabase(openDatabase, space).finally(() => {
          space.runningShrinks -= 1;
        });
      },
      async close() {
        try {
          await engine.close();
          await space.settle();
        } finally {
          releaseLock();
        }
      },
    };
  } catch (error) {
    await database?.close();
    releaseLock();
    throw error;
  }
}

/**
 * The space that a copy of the database needs beyond its used pages, including that for the journals during the copy.
 */
const COPY_MARGIN_BYTES = 2 * 1024 * 1024;

async function shrinkDatabase(database: LmdbEngine, space: DiskSpace): Promise<void> {
  const neededBytes = database.usedBytes + COPY_MARGIN_BYTES;
  const { freeBytes } = space.measure(database.usedBytes);
  if (freeBytes < neededBytes) {
    throw new Error(
      `a copy of the data needs ${formatBytes(neededBytes)}, and ${formatBytes(freeBytes)} are free; delete more data, or free other space`,
    );
  }
  await space.ensureSpace(neededBytes);
  await database.shrink();
}
