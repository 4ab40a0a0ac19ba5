import { Tinypool } from 'tinypool';
import { messageOf } from '../../core/util/format.ts';
import { UsageError } from '../../core/util/usage.ts';
import type { SimulationTask, WorkerReply } from '../simulator/task.ts';
import { isSystemError } from '../util/try-files.ts';

/** Workers that perform the runs of `actorum sim`. */
export type WorkerPool = {
  /**
   * @returns null if the task's process has ended before the task, as when memory runs out
   * @throws UsageError if no process can be started
   */
  run(task: SimulationTask): Promise<WorkerReply | null>;
  /** Ends all tasks at once. */
  close(): Promise<void>;
};

/** The module that the processes run: the source if this file is one, or else the built one. */
const WORKER = new URL(
  import.meta.url.endsWith('.ts') ? '../../main/sim-worker.ts' : './sim-worker.js',
  import.meta.url,
);

/**
 * Starts child processes as tasks need them, with the Node flags of this process. They are processes and not threads, so
 * that one that runs out of memory does not affect the others.
 * @param actors the module of a scenario
 */
export function startWorkers(processes: number, actors = '', worker: URL = WORKER): Tinypool {
  return new Tinypool({
    runtime: 'child_process',
    filename: worker.href,
    argv: [actors],
    env: process.env as Record<string, string>,
    minThreads: 0,
    maxThreads: processes,
    // A process keeps its compiled code for later tasks.
    idleTimeout: 2 ** 31 - 1,
  });
}

/** Tinypool's texts for a process that has ended by itself, or that it has ended. Its errors have no code. */
const PROCESS_ENDS = ['Worker exited unexpectedly', 'Terminating worker thread'];

/** Returns null if an error of a pool says that a process has ended or is out of reach, and throws any other one. */
export function ignoreProcessEnd(error: unknown): null {
  if (isSystemError(error) || PROCESS_ENDS.includes(messageOf(error))) return null;
  throw error;
}

/** Lets such processes perform runs. */
export function processPool(...given: Parameters<typeof startWorkers>): WorkerPool {
  const pool = startWorkers(...given);
  let hasFailed = false;
  let closing: Promise<void> | undefined;
  const close = () => (closing ??= pool.destroy());
  // A process without a task has ended. A new one would probably end in the same way.
  pool.on('error', () => {
    hasFailed = true;
    void close();
  });
  return {
    async run(task) {
      const reply = hasFailed ? null : await pool.run(task).catch(ignoreProcessEnd);
      if (reply !== null || !hasFailed) return reply;
      throw new UsageError('a worker process ended before its first run', 'try a smaller --jobs');
    },
    close,
  };
}

/**
 * A task does not start if it is this far ahead of the first unfinished one. Results wait in memory for their turn.
 * With many tasks there may be many workers.
 */
export function mostAhead(tasks: number): number {
  return Math.min(4096, Math.max(64, Math.floor(tasks / 16)));
}

/**
 * Starts tasks, numbered from 0, and yields their results in that order. So they are the same for any number of workers.
 * @param ahead a task starts when the caller has handled the result this many places before it
 */
export async function* inOrder<R>(
  tasks: number,
  ahead: number,
  start: (index: number) => Promise<R>,
): AsyncGenerator<{ readonly index: number; readonly result: R }, void> {
  const started: Promise<R>[] = [];
  for (let index = 0; index < tasks; index += 1) {
    while (started.length < Math.min(ahead, tasks - index)) {
      const result = start(index + started.length);
      // The caller gets an error in its turn, or never if it leaves before.
      result.catch(() => {});
      started.push(result);
    }
    yield { index, result: await started.shift()! };
  }
}
