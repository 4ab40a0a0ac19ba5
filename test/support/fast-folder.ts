import { existsSync, mkdtempSync, statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SOAK } from './more.ts';

const IN_MEMORY = '/dev/shm';
/** With less free space, a node would write its ballast at once. Containers often have only 64 MiB there. */
const LEAST_BYTES = 8 * 1024 ** 3;

/**
 * A temporary folder. In the gate it is in memory if there is room, where files need a third of the CPU time.
 * A test that kills a process needs a folder on a disk, because a sync in memory ends at once.
 */
export function makeFastFolder(prefix: string): string {
  const { bavail, bsize } = existsSync(IN_MEMORY) ? statfsSync(IN_MEMORY) : { bavail: 0, bsize: 0 };
  return mkdtempSync(join(!SOAK && bavail * bsize > LEAST_BYTES ? IN_MEMORY : tmpdir(), prefix));
}
