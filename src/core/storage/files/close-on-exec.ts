import { existsSync, fstatSync, readdirSync, statSync } from 'node:fs';
import { fcntl } from './fcntl.ts';

/** This folder lists the open descriptors of the process. A chroot may lack it. */
const DESCRIPTORS = '/dev/fd';
const F_SETFD = 2;
const FD_CLOEXEC = 1n;

/**
 * Keeps child processes from inheriting the descriptors that this process has of a file. Node opens its own files in
 * that way, but a native library may not, and may not reveal its descriptor either.
 */
export function closeOnExec(path: string): void {
  const { dev, ino } = statSync(path, { bigint: true });
  for (const file of existsSync(DESCRIPTORS) ? readdirSync(DESCRIPTORS).map(Number) : []) {
    try {
      const stats = fstatSync(file, { bigint: true });
      if (stats.dev === dev && stats.ino === ino) fcntl(file, F_SETFD, FD_CLOEXEC);
    } catch (error) {
      // The descriptor was closed after the listing, or is of a kind that has no status.
      if ((error as NodeJS.ErrnoException).syscall !== 'fstat') throw error;
    }
  }
}
