import { endianness } from 'node:os';
import { fcntl } from './fcntl.ts';

/**
 * Open file description locks of fcntl(2). Unlike a classic lock of fcntl(2), such a lock survives when its process
 * closes another descriptor of the file. Unlike one of flock(2), it also conflicts with the classic ones.
 */

/** A range of bytes, both ends included. It may lie beyond the end of the file. */
export type ByteRange = { readonly first: number; readonly last: number };

/** The constants of `fcntl.h`, and the offsets of the fields in `struct flock`, on 64-bit systems. */
const ABI =
  process.platform === 'darwin'
    ? { F_OFD_SETLK: 90, F_OFD_GETLK: 92, F_RDLCK: 1, F_WRLCK: 3, F_UNLCK: 2, type: 20, start: 0, length: 8 }
    : { F_OFD_SETLK: 37, F_OFD_GETLK: 36, F_RDLCK: 0, F_WRLCK: 1, F_UNLCK: 2, type: 0, start: 8, length: 16 };
const STRUCT_BYTES = 32;
const IS_LITTLE_ENDIAN = endianness() === 'LE';

/** Locks the range until the file is closed. Returns false if it cannot, and never waits. */
export function tryLockRange(file: number, range: ByteRange, mode: 'exclusive' | 'shared'): boolean {
  return callFcntl(file, ABI.F_OFD_SETLK, mode === 'shared' ? ABI.F_RDLCK : ABI.F_WRLCK, range) !== null;
}

/**
 * Returns the whole range of a lock that overlaps `range`, except for the locks that were taken through `file` itself.
 * Returns null if there is none, or the file system has no locks.
 */
export function findLockedRange(file: number, range: ByteRange): ByteRange | null {
  const lock = callFcntl(file, ABI.F_OFD_GETLK, ABI.F_WRLCK, range);
  if (lock === null || lock.getInt16(ABI.type, IS_LITTLE_ENDIAN) === ABI.F_UNLCK) return null;
  const first = Number(lock.getBigInt64(ABI.start, IS_LITTLE_ENDIAN));
  return { first, last: first + Number(lock.getBigInt64(ABI.length, IS_LITTLE_ENDIAN)) - 1 };
}

/** Returns the `struct flock` after the call; null if the call has failed. */
function callFcntl(file: number, command: number, type: number, { first, last }: ByteRange): DataView | null {
  const bytes = Buffer.alloc(STRUCT_BYTES);
  const lock = new DataView(bytes.buffer);
  lock.setInt16(ABI.type, type, IS_LITTLE_ENDIAN);
  lock.setBigInt64(ABI.start, BigInt(first), IS_LITTLE_ENDIAN);
  lock.setBigInt64(ABI.length, BigInt(last - first + 1), IS_LITTLE_ENDIAN);
  return fcntl(file, command, bytes) ? lock : null;
}
