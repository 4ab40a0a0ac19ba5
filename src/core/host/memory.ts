import { totalmem } from 'node:os';
import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8';

/** Lets a search stop before the process runs out of memory. */

/** The memory of this process, as the operating system counts it. */
export function residentBytes(): number {
  return process.memoryUsage.rss();
}

/** V8's `heap_size_limit` includes a young generation of up to 192 MiB, which cannot hold lasting objects. */
function readOldSpaceLimit(): number {
  const flags = [process.env.NODE_OPTIONS, ...process.execArgv].join(' ');
  const megabytes = /.*--max[-_]old[-_]space[-_]size=(\d+)/.exec(flags)?.[1];
  return Number(megabytes) * 2 ** 20 || 0.85 * getHeapStatistics().heap_size_limit;
}

/** Reading it takes several system calls. */
let machineBytes: number | undefined;

/** Whether the heap or the machine is three quarters full. The rest is for tables that double, and for a report. */
export function isMemoryNearlyFull(): boolean {
  const limitBytes = readOldSpaceLimit();
  let usedBytes = 0;
  // About half of a search's young objects survive.
  for (const { space_name: name, space_used_size: bytes } of getHeapSpaceStatistics())
    usedBytes += name.startsWith('new_') ? bytes / 2 : bytes;
  machineBytes ??= Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);
  return usedBytes > 0.75 * limitBytes || residentBytes() > 0.75 * machineBytes;
}
