import { accessSync, appendFileSync, constants, fstatSync, readdirSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { RootDatabase } from 'lmdb';
import { StorageError } from '../storage-error.ts';
import { excludeFormat24, findFormat24Holder } from './format-24-holder.ts';
import { checkLmdbFile } from './lmdb-file.ts';

/**
 * The lock of a data directory. Node has no file locks, but LMDB has. So the lock is an empty database with one reader
 * slot, and its holder keeps a read transaction open. LMDB backs the slot with a lock of fcntl(2), which the kernel
 * releases when the process ends, and which also holds between containers.
 */

/** The name is hidden, because releases of format 24 refuse a directory with visible files that they do not know. */
const DATABASE_FILE = '.lock-holder';
/** LMDB derives this name. The file has the reader slot, and is never deleted, because the kernel locks its inode. */
const LOCK_FILE = `${DATABASE_FILE}-lock`;

/**
 * Takes the lock of an existing directory.
 * @returns a function that releases it
 * @throws StorageError if the directory is in use
 */
export async function acquireLock(directory: string): Promise<() => Promise<void>> {
  const opened = await openUnlessHeld(directory);
  if (typeof opened === 'number') throw createInUseError(opened);
  try {
    const transaction = opened.useReadTransaction();
    // LMDB takes the number of slots from the size of the file, so a damaged one can have several.
    if (listReaders(opened).length > 1) throw new Error('another process has a slot, too');
    const admitFormat24 = excludeFormat24(directory);
    return () => {
      admitFormat24();
      transaction.done();
      return opened.close();
    };
  } catch (error) {
    // Another process may have taken the slot since it was seen free.
    const [holder] = listReaders(opened);
    await opened.close();
    throw holder === undefined ? error : createInUseError(holder);
  }
}

/** Returns the id that the holder of the lock has in its own container; null for none. Creates no lock files. */
export async function readLockHolder(directory: string): Promise<number | null> {
  // No node can have locked a read-only copy.
  if (orNull(() => accessSync(join(directory, LOCK_FILE), constants.W_OK)) === null)
    return findFormat24Holder(directory);
  const opened = await openUnlessHeld(directory);
  return typeof opened === 'number' ? opened : opened.close().then(() => null);
}

/** Returns the open database of the lock if its slot is free, and else the process id of the holder. */
async function openUnlessHeld(directory: string): Promise<RootDatabase | number> {
  const { open } = await import('lmdb');
  const [path, lockPath] = [join(directory, DATABASE_FILE), join(directory, LOCK_FILE)];
  const lockFile = statSync(lockPath, { throwIfNoEntry: false });
  // A process loses its lock when it closes any descriptor of the file, so it must not open the file twice.
  const known = lockFile !== undefined && isOpenHere(lockFile) ? process.pid : findFormat24Holder(directory);
  if (known !== null) return known;
  // LMDB maps this file. On a full disk, the first write to a page without a block would end the process.
  if (!lockFile?.size) appendFileSync(lockPath, '\0', { mode: 0o600 });
  try {
    checkLmdbFile(path);
  } catch {
    // The database has no content, and is never synced.
    rmSync(path, { force: true });
  }
  const options = { path, noSubdir: true, noSync: true, maxReaders: 1, maxDbs: 1, permissionsMode: 0o600 };
  const database = open(options);
  const [holder] = listReaders(database);
  return holder === undefined ? database : database.close().then(() => holder);
}

/** Returns the process id in each used slot. */
function listReaders(database: RootDatabase): readonly number[] {
  return [...database.readerList().matchAll(/^ *(\d+) /gm)].map(([, pid]) => Number(pid));
}

/** Whether this process has the file open, in any thread or copy of this module. */
function isOpenHere({ dev, ino }: { readonly dev: number; readonly ino: number }): boolean {
  return (orNull(() => readdirSync('/dev/fd')) ?? []).some((descriptor) => {
    const file = orNull(() => fstatSync(Number(descriptor)));
    return file?.ino === ino && file.dev === dev;
  });
}

function orNull<T>(read: () => T): T | null {
  try {
    return read();
  } catch {
    return null;
  }
}

function createInUseError(pid: number): StorageError {
  return new StorageError(
    'locked',
    `the directory is in use by process ${pid}`,
    'give each node its own directory, or wait until that process has ended. It may run in another container',
  );
}
