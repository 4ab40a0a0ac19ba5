import { existsSync, readdirSync, readFileSync } from 'node:fs';

/** Linux reports times in hundredths of a second (`USER_HZ`). */
const TICKS_PER_SECOND = 100;

type ProcessTime = { readonly pid: number; readonly parentPid: number; readonly ticks: number };

/**
 * The CPU seconds, user and system, of this process and all its descendants, running or ended.
 * Without Linux's `/proc`, only this process counts.
 */
export function readCpuSeconds(): number {
  if (!existsSync('/proc/self/stat')) {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1e6;
  }
  const processes = readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .flatMap((name) => readProcess(Number(name)) ?? []);
  const family = processes.filter(({ pid }) => pid === process.pid);
  // The loop also visits the children that it appends.
  for (const { pid } of family) family.push(...processes.filter(({ parentPid }) => parentPid === pid));
  return family.reduce((sum, { ticks }) => sum + ticks, 0) / TICKS_PER_SECOND;
}

/** Parses `/proc/PID/stat`: see proc_pid_stat(5). Returns null if the process has ended meanwhile. */
function readProcess(pid: number): ProcessTime | null {
  let stat: string;
  try {
    stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  } catch {
    return null;
  }
  // Field 2 is the program's name in parentheses, and may contain spaces.
  const fromThird = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const field = (number: number) => Number(fromThird[number - 3]);
  const ownTicks = field(14) + field(15);
  const endedChildrenTicks = field(16) + field(17);
  return { pid, parentPid: field(4), ticks: ownTicks + endedChildrenTicks };
}
