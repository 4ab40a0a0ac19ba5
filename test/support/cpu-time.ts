import { existsSync, readFileSync } from 'node:fs';

/** Linux reports times in hundredths of a second (`USER_HZ`). */
const TICKS_PER_SECOND = 100;

/**
 * The CPU seconds, user and system, of this process and all its descendants, running or ended.
 * Without Linux's `/proc`, only this process counts.
 */
export function readCpuSeconds(): number {
  if (existsSync(`/proc/self/task/${process.pid}/children`)) return readTicks(process.pid) / TICKS_PER_SECOND;
  const { user, system } = process.cpuUsage();
  return (user + system) / 1e6;
}

/** The time of a process and its descendants: see proc_pid_stat(5) and proc_tid_children(5). */
function readTicks(pid: number): number {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    // Field 2 is the program's name in parentheses, and may contain spaces.
    const fromThird = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    const field = (number: number) => Number(fromThird[number - 3]);
    const ownTicks = field(14) + field(15);
    const endedChildrenTicks = field(16) + field(17);
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? [];
    const runningTicks = children.map((child) => readTicks(Number(child)));
    return runningTicks.reduce((sum, ticks) => sum + ticks, ownTicks + endedChildrenTicks);
  } catch {
    // The process has ended meanwhile.
    return 0;
  }
}
