import { totalmem } from 'node:os';
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/** Lets a search stop before the process runs out of memory. */

/** The memory of this process, as the operating system counts it. */
export function residentBytes(): number {
  return process.memoryUsage.rss();
}

/** The bytes that the last `--max-old-space-size` gives; NaN without that option. */
export function readOldSpaceOption(): number {
  const flags = [process.env.NODE_OPTIONS, ...process.execArgv].join(' ');
  return Number(/.*--max[-_]old[-_]space[-_]size=(\d+)/.exec(flags)?.[1]) * 2 ** 20;
}

/** V8's `heap_size_limit` includes a young generation of up to 192 MiB, which cannot hold lasting objects. */
export function readOldSpaceLimit(): number {
  return readOldSpaceOption() || 0.85 * getHeapStatistics().heap_size_limit;
}

/** Reading it takes several system calls. */
let machineBytes: number | undefined;

/** Whether the heap or the machine is three quarters full. The rest is for tables that double, and for a report. */
export function isMemoryNearlyFull(): boolean {
  machineBytes ??= Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);
  return measureHeapShare() > 0.75 || residentBytes() > 0.75 * machineBytes;
}

function measureHeapShare(): number {
  let usedBytes = 0;
  // About half of a search's young objects survive.
  for (const { space_name: name, space_used_size: bytes } of getHeapSpaceStatistics())
    usedBytes += name.startsWith('new_') ? bytes / 2 : bytes;
  return usedBytes / readOldSpaceLimit();
}

/** Garbage may take this share of the heap beyond a limit. Otherwise each test near the limit would collect it. */
const GARBAGE_SHARE = 0.1;

/** Whether live data takes more than a share of the heap. Unlike `isMemoryNearlyFull`, it does not count garbage. */
export function exceedsHeapShare(share: number): boolean {
  if (measureHeapShare() <= share + GARBAGE_SHARE) return false;
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')();
  return measureHeapShare() > share;
}
