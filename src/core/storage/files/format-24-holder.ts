import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fromJson } from '../../../../machines/parse-json.ts';

/**
 * Releases of format 24 do not know the kernel's lock. Their holder names itself in a file `holder.N`, with its start
 * time from proc(5). These functions keep such a release and this one out of each other's directory during an upgrade or
 * a rollback on Linux. They are needed for as long as `PREVIOUS_FORMAT` is 24.
 */

type Holder = {
  readonly pid: number;
  readonly boot: string;
  readonly began: string;
  readonly hasLock?: true;
};

/** Returns the process id of a running node of format 24 that uses the directory; null for none. */
export function findFormat24Holder(directory: string): number | null {
  for (const file of listFiles(directory)) {
    try {
      const { pid, boot, began, hasLock } = fromJson(readFileSync(file, 'utf8')) as Holder;
      const running = identify(pid);
      if (!hasLock && running.boot === boot && running.began === began) return pid;
    } catch {
      // The process has ended.
    }
  }
  return null;
}

/** Makes nodes of format 24 refuse a directory that this process has locked. Returns the function that undoes it. */
export function excludeFormat24(directory: string): () => void {
  const file = join(directory, 'holder.1');
  try {
    for (const stale of listFiles(directory)) rmSync(stale, { force: true });
    writeFileSync(file, JSON.stringify({ ...identify(process.pid), hasLock: true }), { mode: 0o600 });
  } catch {
    // A node must also start without /proc, and on a full disk.
  }
  return () => {
    try {
      rmSync(file, { force: true });
    } catch {
      // A failed disk must not keep the lock from being released.
    }
  };
}

function listFiles(directory: string): readonly string[] {
  return readdirSync(directory).flatMap((name) => (/^holder\.\d+$/.test(name) ? join(directory, name) : []));
}

/** @throws Error if the process has ended, or the system has no /proc */
function identify(pid: number): Holder {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  // The second field is the program's name in parentheses, which may contain any character.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  if (fields[0] === 'Z') throw new Error('the process is a zombie');
  return { pid, boot: readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim(), began: fields[19]! };
}
