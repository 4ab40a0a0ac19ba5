import { type ChildProcess, fork } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { Worker } from 'node:worker_threads';

/**
 * Worker processes that run this same program. Each gets one message after the other, and answers each. They are
 * processes and not threads, so that one that runs out of memory does not affect the others. They run with the same
 * Node flags as their parent.
 */

/** The callbacks for a worker process. None is called before `startChildProcess` has returned. */
export type ChildProcessEvents = {
  /** The process has started, and accepts messages. */
  readonly onReady: () => void;
  /** Its answer to the oldest unanswered message. */
  readonly onAnswer: (answer: unknown) => void;
  /**
   * The process has ended, and all its answers were delivered. `how` is a short text, such as
   * `was killed by SIGKILL`. Called once.
   */
  readonly onEnd: (how: string) => void;
};

export type ChildProcessHandle = {
  /** Sends a message, which must be JSON. */
  send(message: unknown): void;
  /** Kills the process at once. */
  kill(): void;
  readonly pid: number | undefined;
};

const READY = 'ready';
/** The environment variable with the process id of the parent. */
const PARENT = 'ACTORUM_PARENT';

/**
 * How many worker processes this machine has cores for. This process does not count, because it only waits for them.
 */
export function coresForChildProcesses(): number {
  return availableParallelism();
}

/**
 * Starts this program again as a worker process. Its stderr is that of this process; it has no stdout.
 * @param args its arguments, which must make it call `answerParent`
 * @param program the script to start (default: the one that this process was started with)
 */
export function startChildProcess(
  args: readonly string[],
  events: ChildProcessEvents,
  program = process.argv[1] as string,
): ChildProcessHandle {
  const child: ChildProcess = fork(program, args, {
    // Nothing is written to its stdin. When this pipe closes, the parent has ended.
    stdio: ['pipe', 'ignore', 'inherit', 'ipc'],
    // Gives the process its own group, so that Ctrl-C reaches only the parent, which then ends its workers.
    detached: true,
    env: { ...process.env, [PARENT]: String(process.pid) },
  });
  let isReady = false;
  let isGone = false;
  const end = (how: string): void => {
    if (!isGone) events.onEnd(how);
    isGone = true;
  };
  child.on('message', (message: unknown) => {
    if (isReady) return events.onAnswer(message);
    isReady = message === READY;
    if (isReady) events.onReady();
  });
  child.once('error', (error) => end(`could not be started: ${error.message}`));
  // Not `exit`, which may come before the last answers were read.
  child.once('close', (code, signal) =>
    end(signal === null ? `exited with status ${code}` : `was killed by ${signal}`),
  );
  return {
    send(message) {
      // If the process has ended, this fails, and `close` reports it.
      child.send(message as object, () => {});
    },
    kill() {
      child.kill('SIGKILL');
    },
    pid: child.pid,
  };
}

/** Whether this process was started by `startChildProcess`. */
export function isChildProcess(): boolean {
  // Other programs may also start this one with such a channel.
  return process.send !== undefined && process.env[PARENT] === String(process.ppid);
}

/**
 * Answers each message of the parent, and ends when the parent ends. Call this in a process that `startChildProcess` has
 * started.
 * @param answer must return JSON, and must not throw
 */
export function answerParent(answer: (message: unknown) => unknown): void {
  endWithParent();
  process.on('message', (message: unknown) => process.send?.(answer(message)));
  process.send?.(READY);
}

/**
 * Ends the process when its parent has ended, even if the parent was killed. The sign is that the pipe at stdin
 * closes. This runs in its own thread, because the main thread may be busy for minutes.
 */
const WATCH = `
const { Socket } = require('node:net');
const end = () => process.kill(process.pid, 'SIGKILL');
new Socket({ fd: 0 }).on('error', () => {}).on('close', end).resume();
`;

function endWithParent(): void {
  // Without the Node flags of this process: the thread needs no loader for TypeScript.
  new Worker(WATCH, { eval: true, execArgv: [] }).unref();
}
