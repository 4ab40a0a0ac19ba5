import { existsSync, mkdtempSync, statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const IN_MEMORY = '/dev/shm';
/** With less free space, a node would write its ballast at once. Containers often have only 64 MiB there. */
const LEAST_BYTES = 8 * 1024 ** 3;

/** A temporary folder, in memory if there is room. Creating and syncing files there needs a third of the CPU time. */
export function makeFastFolder(prefix: string): string {
  const { bavail, bsize } = existsSync(IN_MEMORY) ? statfsSync(IN_MEMORY) : { bavail: 0, bsize: 0 };
  return mkdtempSync(join(bavail * bsize > LEAST_BYTES ? IN_MEMORY : tmpdir(), prefix));
}
