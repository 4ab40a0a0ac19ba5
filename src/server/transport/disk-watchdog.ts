import { closeSync, readdirSync, readFileSync, readlinkSync, write } from 'node:fs';
import { sleep } from '../../host/clock.ts';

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
  'closes its connections and exits; check the volumes of its data directory and of its log\n';

/** Watches the main thread for as long as `isBlocked` holds, and ends the process if a single wait lasts too long. */
export async function exitIfDiskHangs(isBlocked: () => boolean): Promise<void> {
  let wait: string | null = null;
  let seconds = 0;
  while (isBlocked()) {
    const before = wait;
    wait = identifyDiskWait();
    seconds = wait !== null && wait === before ? seconds + 1 : 0;
    // The log may be on that disk, so this thread must not wait for it.
    if (seconds === WAIT_SECONDS.warning) write(STDERR, WARNING, () => {});
    if (seconds === WAIT_SECONDS.exit) return disconnectAndExit();
    await sleep(1000);
  }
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
function disconnectAndExit(): void {
  try {
    for (const fd of readdirSync('/proc/self/fd').filter(isSocket)) closeSync(Number(fd));
  } finally {
    process.kill(process.pid, 'SIGKILL');
  }
}

function isSocket(fd: string): boolean {
  try {
    return readlinkSync(`/proc/self/fd/${fd}`).startsWith('socket:');
  } catch {
    // The list includes the descriptor with which it was read.
    return false;
  }
}
