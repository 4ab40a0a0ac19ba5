import { readdirSync, readFileSync } from 'node:fs';

/** Linux counts a process's time in hundredths of a second, on every architecture that Node runs on. */
const TICK_MS = 10;

/**
 * The CPU time that processes have used so far, in milliseconds, user and system; null where /proc is missing.
 */
export function cpuMsOf(pids: readonly number[]): number | null {
  try {
    return pids.reduce((sum, pid) => sum + statOf(pid).ownMs, 0);
  } catch {
    return null;
  }
}

/** The same for a process and its children, also those that have ended. It needs /proc. */
export function familyCpuMsOf(pid: number): number {
  let sum = 0;
  for (const other of readdirSync('/proc').map(Number).filter(Number.isInteger)) {
    try {
      const { parent, ownMs, endedChildrenMs } = statOf(other);
      if (other === pid || parent === pid) sum += ownMs + endedChildrenMs;
    } catch {
      // The process has ended meanwhile.
    }
  }
  return sum;
}

/** The same for the children of this process that have ended, with their own children. It needs /proc. */
export function endedChildrenCpuMs(): number {
  return statOf(process.pid).endedChildrenMs;
}

/** proc(5): the name in parentheses may hold anything; utime, stime, cutime and cstime begin at the 12th field after it. */
function statOf(pid: number) {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const msAt = (index: number) => (Number(fields[index]) + Number(fields[index + 1])) * TICK_MS;
  return { parent: Number(fields[1]), ownMs: msAt(11), endedChildrenMs: msAt(13) };
}
