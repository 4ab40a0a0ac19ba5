import { openSync, readSync } from 'node:fs';
import { monotonicMs } from '../../../core/platform/index.ts';

/** The CPU time that a thread has used so far, and whether it waits for something other than a CPU. */
type ThreadState = { readonly cpuMs: number; readonly isBlocked: boolean };

/** Linux reports CPU times in hundredths of a second (`USER_HZ`). */
const MS_PER_CLOCK_TICK = 10;
/** Without `/proc`, a process counts as blocked if it has used less CPU time than this between two readings. */
const MIN_CPU_MS = 5;

/**
 * Lets a worker thread measure how long the main thread has been busy: it has used a CPU, or it was blocked, as in a
 * sleep or a system call. The time in which it has waited for a CPU, was throttled or was stopped does not count.
 */
export class MainThreadClock {
  readonly #intervalMs: number;
  readonly #statFd = openStat();
  readonly #buffer = Buffer.alloc(1024);
  #readAtMs = monotonicMs();
  #cpuMs = 0;

  /** @param intervalMs the time between two calls of `read` on an idle machine */
  constructor(intervalMs: number) {
    this.#intervalMs = intervalMs;
    this.read();
  }

  /** Returns the time since the previous call, and its busy part. Both are capped, as the caller may have been stopped. */
  read(): { readonly elapsedMs: number; readonly busyMs: number } {
    const nowMs = monotonicMs();
    const isOnTime = nowMs - this.#readAtMs < 1.5 * this.#intervalMs;
    const elapsedMs = Math.min(nowMs - this.#readAtMs, 2 * this.#intervalMs);
    const { cpuMs, isBlocked } =
      this.#statFd === null ? this.#estimate(isOnTime) : this.#readStat(this.#statFd);
    const busyMs = isBlocked ? elapsedMs : Math.min(elapsedMs, cpuMs - this.#cpuMs);
    this.#readAtMs = nowMs;
    this.#cpuMs = cpuMs;
    return { elapsedMs, busyMs };
  }

  /** Reads the fields 3, 14 and 15 of proc_pid_stat(5). They follow the name of the thread, which may contain spaces. */
  #readStat(fd: number): ThreadState {
    const text = this.#buffer.toString('latin1', 0, readSync(fd, this.#buffer, 0, this.#buffer.length, 0));
    const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
    const cpuMs = MS_PER_CLOCK_TICK * (Number(fields[11]) + Number(fields[12]));
    return { cpuMs, isBlocked: fields[0] === 'S' || fields[0] === 'D' };
  }

  /** If the calling thread has got a CPU in time, then so would the main thread, had it wanted one. */
  #estimate(isOnTime: boolean): ThreadState {
    const { user, system } = process.cpuUsage();
    const cpuMs = (user + system) / 1000;
    return { cpuMs, isBlocked: isOnTime && cpuMs - this.#cpuMs < MIN_CPU_MS };
  }
}

function openStat(): number | null {
  try {
    return openSync(`/proc/self/task/${process.pid}/stat`, 'r');
  } catch {
    return null;
  }
}
