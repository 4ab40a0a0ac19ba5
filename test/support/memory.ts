import { readFileSync } from 'node:fs';

/**
 * Returns a figure of /proc/PID/status in bytes, summed over a process and its children, such as a node and its executor.
 * @throws Error if the process has ended, or if this is not Linux
 */
export function measureMemory(pid: number | string | undefined, field: 'RssAnon' | 'VmRSS'): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8');
  const own = 1024 * Number(new RegExp(`${field}:\\s*(\\d+)`).exec(status)?.[1] ?? 0);
  return listChildren(pid).reduce((sum, child) => sum + measureMemory(child, field), own);
}

/** Returns the ids of a process's children, on Linux. */
export function listChildren(pid: number | string | undefined): readonly number[] {
  return (readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? []).map(Number);
}
