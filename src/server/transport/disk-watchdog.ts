import { closeSync, openSync, readdirSync, readFileSync, readlinkSync, write } from 'node:fs';
import { sleep } from '../../core/platform/index.ts';

/**
 * Disconnects the clients of a process whose event loop waits for a disk that does not respond. A node writes its data in
 * the thread pool, but it reads on the main thread, which also writes the log. This file runs in the liveness thread,
 * and needs Linux's `/proc`.
 */

/** How long one wait of the main thread may last before the process logs a warning, and before it ends. */
const WAIT_SECONDS = { warning: 5, exit: 10 } as const;
const STDERR = 2;

const WARNING =
  `actorum warn: the main thread has waited for a disk for ${WAIT_SECONDS.warning} s. After ${WAIT_SECONDS.exit} s, the node ` +
  'closes its connections and exits if the other members are running; check the volumes of its data directory and of its log\n';

export type WatchdogDependencies = {
  isBlocked(): boolean;
  /** Resolves within a second. Without such a majority, clients have nowhere to go, and an exit only adds a restart. */
  isMajorityRunning(): Promise<boolean>;
  /** Has the main thread end the process as soon as it runs again. */
  requestExit(): void;
};

/** Watches the main thread for as long as it is blocked, and ends the process if a single wait lasts too long. */
export async function exitIfDiskHangs(deps: WatchdogDependencies): Promise<void> {
  while (deps.isBlocked()) {
    const wait = identifyDiskWait();
    if (wait === null) await sleep(1000);
    else if (await lastsTooLong(wait, deps)) return disconnectAndExit(deps);
  }
}

/** After the warning, a second counts only while a majority runs. So a freeze of all members ends none of them. */
async function lastsTooLong(wait: string, deps: WatchdogDependencies): Promise<boolean> {
  let seconds = 0;
  while (seconds < WAIT_SECONDS.exit) {
    const [counts] = await Promise.all([
      seconds < WAIT_SECONDS.warning || deps.isMajorityRunning(),
      sleep(1000),
    ]);
    if (identifyDiskWait() !== wait) return false;
    if (!counts) continue;
    seconds += 1;
    // The log may be on that disk, so this thread must not wait for it.
    if (seconds === WAIT_SECONDS.warning) write(STDERR, WARNING, () => {});
  }
  return true;
}

/**
 * Returns a text that stays the same during one uninterruptible wait of the main thread, and null outside of one. Long
 * computations, debuggers and slow disks that make progress therefore never end the process.
 */
function identifyDiskWait(): string | null {
  try {
    const status = readFileSync(`/proc/self/task/${process.pid}/status`, 'utf8');
    if (!/^State:\s+D/m.test(status)) return null;
    return /^voluntary_ctxt_switches:.*/m.exec(status)?.[0] ?? null;
  } catch {
    return null;
  }
}

/** A signal alone would leave the sockets open, because a process keeps its files until its last thread leaves the kernel. */
function disconnectAndExit(deps: WatchdogDependencies): void {
  try {
    for (const fd of readdirSync('/proc/self/fd').filter(isSocket)) replaceByNullDevice(Number(fd));
  } finally {
    // The first process of a container cannot kill itself: the kernel ignores the signal.
    deps.requestExit();
    process.kill(process.pid, 'SIGKILL');
  }
}

/** The main thread may still write to this descriptor, so no data file may get its number. */
function replaceByNullDevice(fd: number): void {
  closeSync(fd);
  let opened = -1;
  // Each call returns the lowest free number.
  while (opened < fd) opened = openSync('/dev/null', 'r+');
}

function isSocket(fd: string): boolean {
  try {
    return readlinkSync(`/proc/self/fd/${fd}`).startsWith('socket:');
  } catch {
    // The list includes the descriptor with which it was read.
    return false;
  }
}
