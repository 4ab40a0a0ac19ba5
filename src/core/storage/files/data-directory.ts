import { spawnSync } from 'node:child_process';
import { chmodSync, linkSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fromJson } from '../../../../machines/json.ts';
import { makeDirectory, OWNER_ONLY } from '../../host/make-directory.ts';
import { StorageError } from '../storage-error.ts';

/** Identifies a process by its pid and its start time, because the system reuses pids. */
type ProcessIdentity = {
  readonly pid: number;
  /** The id of the machine's current boot; null if the system does not report it. */
  readonly boot: string | null;
  /** The start time of the process, in the system's own unit; null if the system does not report it. */
  readonly began: string | null;
};

type ProcessStat = { readonly state: string; readonly began: string };

/** Only macOS uses `ps`. On other systems, the start times that it prints move when the clock is set. */
const readProcessStat = process.platform === 'darwin' ? readStatFromPs : readStatFromProc;

export function identifyOwnProcess(): ProcessIdentity {
  return { pid: process.pid, boot: readBootId(), began: readProcessStat(process.pid)?.began ?? null };
}

/** Whether the process still runs. If the system does not report its start time, only the pid is checked. */
export function isAlive({ pid, boot, began }: ProcessIdentity, readStat = readProcessStat): boolean {
  if (boot !== null && boot !== readBootId()) return false;
  const stat = readStat(pid);
  if (stat === null) return existsByPid(pid);
  // A zombie process has ended, and waits for its parent to read its status.
  return !/[ZX]/.test(stat.state) && (began === null || stat.began === began);
}

function readBootId(): string | null {
  return readFileOrNull('/proc/sys/kernel/random/boot_id')?.trim() ?? null;
}

/** The state and the start time of a process (proc(5)); null if there is no such process, or no /proc. */
function readStatFromProc(pid: number): ProcessStat | null {
  const text = readFileOrNull(`/proc/${pid}/stat`);
  // The second field is the program's name in parentheses, which may contain any character.
  const fields = text?.slice(text.lastIndexOf(')') + 2).split(' ');
  const [state, began] = [fields?.[0], fields?.[19]];
  return state === undefined || began === undefined ? null : { state, began };
}

/** The state and the start time of a process from ps(1); null if there is no such process, or no `ps`. */
export function readStatFromPs(pid: number): ProcessStat | null {
  // All processes must get the same text for one start time.
  const env = { ...process.env, LC_ALL: 'C', TZ: 'UTC' };
  const { status, stdout } = spawnSync('ps', ['-o', 'state=', '-o', 'lstart=', '-p', String(pid)], {
    encoding: 'utf8',
    env,
  });
  if (status !== 0) return null;
  const [flags = '', ...time] = stdout.trim().split(/\s+/);
  return { state: flags.charAt(0), began: time.join(' ') };
}

function existsByPid(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    // The process exists, but belongs to another user.
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}

function readFileOrNull(path: string): string | null {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return null;
  }
}

/**
 * Locks a node's data directory, so that only one process uses it. Node has no file locks. Instead, each process
 * creates a lock file `holder.N` that identifies it. The process with the greatest N has the lock for as long as it
 * runs. The lock file of a killed process has no effect.
 */

/** The names of all files in a data directory. A directory with other files is refused. */
const NODE_FILE_NAME =
  /^(?:data\.mdb|lock\.mdb|journal\.[01]|holder\.\d+(?:\.new)?|addresses\.json(?:\.new)?|ballast|compacting)$/;
/** Files that file managers, file systems and version control leave in any directory, such as `.DS_Store`. */
const IGNORED_FILE_NAME = /^(?:\..*|lost\+found|Thumbs\.db|desktop\.ini|Icon\r|@eaDir)$/i;
const LOCK_FILE_NAME = /^holder\.(\d+)$/;
const MAX_LOCK_ATTEMPTS = 100;

/**
 * Creates the directory if it is missing, and locks it for this process.
 *
 * @param ensureSpace called before the first write
 * @returns a function that releases the lock; the end of the process releases it, too
 * @throws StorageError when another process has the lock, or the path is not a node's directory or cannot be written
 */
export function lockDirectory(directory: string, ensureSpace = () => {}): () => void {
  return withStorageErrors(() => {
    makeDirectory(directory, OWNER_ONLY);
    ensureSpace();
    // Written in full before it gets its final name, because other processes must never read an incomplete lock file.
    const temporaryPath = join(directory, `holder.${process.pid}.new`);
    try {
      writeFileSync(temporaryPath, JSON.stringify(identifyOwnProcess()));
      return acquireLock(directory, temporaryPath);
    } finally {
      rmSync(temporaryPath, { force: true });
    }
  });
}

/** Removes the permissions of all other users on a node's directory and its files. */
export function restrictPermissions(directory: string): void {
  for (const [path, mode] of [
    [directory, OWNER_ONLY] as const,
    ...listNodeFiles(directory).map((name) => [join(directory, name), 0o600] as const),
  ]) {
    try {
      chmodSync(path, mode);
    } catch {
      // Only the owner can change permissions, and some file systems have none. The node continues without it.
    }
  }
}

/**
 * The id of the process that has locked a directory; null for none.
 * @throws StorageError when it is not a node's directory
 */
export function findLockHolder(directory: string): number | null {
  return withStorageErrors(() => {
    const { holder } = readLatestLock(directory);
    return holder !== null && isAlive(holder) ? holder.pid : null;
  });
}

function acquireLock(directory: string, temporaryPath: string): () => void {
  for (let attempt = 0; attempt < MAX_LOCK_ATTEMPTS; attempt += 1) {
    const { number, holder } = readLatestLock(directory);
    if (holder !== null && isAlive(holder)) throw createInUseError(holder.pid);
    const path = join(directory, `holder.${number + 1}`);
    try {
      // If several processes try this at the same time, the file system lets only one succeed.
      linkSync(temporaryPath, path);
    } catch (error) {
      if (errorCodeOf(error) === 'EEXIST') continue;
      throw error;
    }
    // If this process was slow, the directory may have a later lock file by now. Then this lock file is invalid.
    if (readLatestLock(directory).number > number + 1) {
      rmSync(path, { force: true });
      continue;
    }
    // Keeps the previous lock file: another process may be reading it, and must then find the later one.
    removeLockFiles(directory, number - 1);
    return () => rmSync(path, { force: true });
  }
  throw new StorageError(
    'locked',
    'other processes keep locking the directory',
    'start one process at a time',
  );
}

function createInUseError(pid: number): StorageError {
  return new StorageError(
    'locked',
    `the directory is in use by process ${pid}`,
    'give each node its own directory, or wait until that process has ended',
  );
}

function readLatestLock(directory: string): {
  readonly number: number;
  readonly holder: ProcessIdentity | null;
} {
  let number = 0;
  for (const name of listNodeFiles(directory))
    number = Math.max(number, Number(LOCK_FILE_NAME.exec(name)?.[1] ?? 0));
  if (number === 0) return { number, holder: null };
  try {
    const text = readFileSync(join(directory, `holder.${number}`), 'utf8');
    return { number, holder: fromJson(text) as ProcessIdentity };
  } catch (error) {
    // The other process has released the lock just now. The next process may start again at 1, so read the directory
    // again.
    if (errorCodeOf(error) === 'ENOENT') return readLatestLock(directory);
    // No process has written this file, so it locks nothing.
    if (error instanceof SyntaxError) return { number, holder: null };
    throw error;
  }
}

function listNodeFiles(directory: string): readonly string[] {
  const names = readdirSync(directory).filter((name) => !IGNORED_FILE_NAME.test(name));
  const foreignName = names.find((name) => !NODE_FILE_NAME.test(name));
  if (foreignName === undefined) return names;
  throw new StorageError(
    'unusable',
    `the directory contains "${foreignName}", which is not a file of a node`,
    'name an empty directory, or one that a node has written',
  );
}

function removeLockFiles(directory: string, throughNumber: number): void {
  for (const name of readdirSync(directory)) {
    if (Number(LOCK_FILE_NAME.exec(name)?.[1] ?? Number.POSITIVE_INFINITY) <= throughNumber) {
      rmSync(join(directory, name), { force: true });
    }
  }
}

const PERMISSION_REASON = [
  'this user may not use the directory',
  'change its permissions or its owner',
] as const;
const NOT_A_DIRECTORY_REASON = [
  'the path, or a part of it, is a file',
  'pass the path of a directory',
] as const;
const REASONS_BY_CODE: { readonly [code: string]: readonly [what: string, advice: string] } = {
  ENOENT: ['the directory cannot be created', 'choose another location'],
  ENOTDIR: NOT_A_DIRECTORY_REASON,
  EEXIST: NOT_A_DIRECTORY_REASON,
  EACCES: PERMISSION_REASON,
  EPERM: PERMISSION_REASON,
  EROFS: ['the file system is read-only', 'choose another location'],
  ENOSPC: ['no space is left on the device', 'free some space'],
  EDQUOT: ['the disk quota of this user is used up', 'free some space'],
};

function withStorageErrors<T>(operation: () => T): T {
  try {
    return operation();
  } catch (error) {
    const reason = REASONS_BY_CODE[errorCodeOf(error) ?? ''];
    if (reason === undefined) throw error;
    const [fault, advice] = reason;
    throw new StorageError('unusable', `${fault} (${errorCodeOf(error)})`, advice);
  }
}

function errorCodeOf(error: unknown): string | undefined {
  return (error as NodeJS.ErrnoException).code;
}
