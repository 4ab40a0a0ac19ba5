import { closeSync, existsSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { StorageError } from '../storage-error.ts';
import { findLockedRange, tryLockRange } from './range-lock.ts';

/**
 * A node locks its data directory itself, which nobody can delete without the data. The lock belongs to the open
 * directory, so it holds whatever else its process does with the files. The kernel releases it when the process ends,
 * and it also holds between containers.
 *
 * A directory cannot be opened for writing, so it takes only shared locks. A node therefore takes one, and then gives up
 * if there is another. Before that, it locks `LOCK_FILE` exclusively, so that one of two simultaneous starts wins.
 * Releases up to format 26 lock only that file.
 *
 * Each lock is on a range of bytes, from 1 to `PID_LIMIT` plus the holder's process id. So it names its holder without
 * a write, also on a full disk. A release of format 25 locks the byte at its process id, which lies within that range.
 */

const LOCK_FILE = '.lock-holder-lock';
const PID_LIMIT = 2 ** 32;
const RANGE = { first: 1, last: PID_LIMIT + process.pid };
/** A holder may release the lock between an attempt to take it and the query for its holder. */
const ATTEMPTS = 5;

/**
 * Takes the lock of an existing directory.
 * @returns a function that releases it
 * @throws StorageError if the directory is in use, or its file system has no locks
 */
export function acquireLock(directory: string): () => void {
  using cleanup = new DisposableStack();
  lockAlone(cleanup.adopt(openSync(join(directory, LOCK_FILE), 'a', 0o600), closeSync), 'exclusive');
  lockAlone(cleanup.adopt(openSync(directory, 'r'), closeSync), 'shared');
  const held = cleanup.move();
  return () => held.dispose();
}

/** Locks a file or a directory, and throws unless that is its only lock. */
function lockAlone(file: number, mode: 'exclusive' | 'shared'): void {
  for (let attempt = 0; attempt < ATTEMPTS; attempt += 1) {
    const isLocked = tryLockRange(file, RANGE, mode);
    const holder = findHolder(file);
    if (holder !== null) throw createInUseError(holder);
    if (isLocked) return;
  }
  throw new StorageError(
    'unusable',
    'the file system does not support locks',
    'choose a directory on a local file system',
  );
}

/** Returns the id that the holder of the lock has in its own container; null for none. Creates no file. */
export function readLockHolder(directory: string): number | null {
  using cleanup = new DisposableStack();
  for (const path of [directory, join(directory, LOCK_FILE)].filter(existsSync)) {
    const holder = findHolder(cleanup.adopt(openSync(path, 'r'), closeSync));
    if (holder !== null) return holder;
  }
  return null;
}

function findHolder(file: number): number | null {
  const locked = findLockedRange(file, RANGE);
  return locked === null ? null : locked.last % PID_LIMIT;
}

function createInUseError(pid: number): StorageError {
  return new StorageError(
    'locked',
    `the directory is in use by process ${pid}`,
    'give each node its own directory, or wait until that process has ended. It may run in another container',
  );
}
