import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';
import { existsSync } from 'node:fs';
import { Session } from 'node:inspector';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { inspect } from 'node:util';
import { runInThisContext } from 'node:vm';
import { isMainThread, MessageChannel, receiveMessageOnPort, Worker } from 'node:worker_threads';
import type { ExecutorTask } from '../../../../machines/server/index.ts';
import { builtModuleFile } from '../../../core/platform/index.ts';
import { endInterruptedSteps } from '../../../core/platform/step-time.ts';
import { hideCredentials } from '../model/error-fields.ts';
import type { Sandbox } from './ports.ts';
import { describeOverrun, LIMITED_SCRIPT, STOP_FACTOR, TaskBoard } from './task-board.ts';
import type { WatchdogData } from './watchdog.ts';

/** The directory that contains this package's code: `dist/` or `src/`. */
const PACKAGE_DIRECTORY = dirname(fileURLToPath(import.meta.url)).replace(
  /(?<=[/\\]src)[/\\]server[/\\]actors[/\\]executor$/,
  '',
);

export type SandboxOptions = {
  readonly stepTimeoutMs: number;
  /** Logs an uncaught exception or unhandled rejection. `actor` is null if the responsible actor is unknown. */
  warn(actor: string | null, text: string): void;
  /**
   * Whether the process runs only this package and the user's modules. If false, the node is embedded, and uncaught
   * errors that cannot be attributed to an actor are left to the host application.
   */
  readonly ownsProcess: boolean;
  /** Called with the task when user code starts running, and with null when it stops. */
  onSwitch?(task: ExecutorTask | null): void;
};

/** The async context of user code: its task, and the function that logs its uncaught errors. */
type TaskContext = { readonly task: ExecutorTask; readonly warn: SandboxOptions['warn'] };

const taskStorage = new AsyncLocalStorage<TaskContext | undefined>();
/** Runs a function in the async context in which this module was loaded, which belongs to no request. */
const outsideOfRequests = AsyncLocalStorage.snapshot();
const openSandboxes = new Set<SandboxOptions>();

/**
 * The name of the global variable that the V8 inspector uses to call a function. It is defined on the main context's
 * global object, because test runners give modules a different `globalThis`.
 */
const ENTRY_GLOBAL = '__actorumBatch';
const mainGlobal = runInThisContext('globalThis') as object;

/** Shared memory that tells the watchdog thread what this thread is running. There is one per process. */
export const board = new TaskBoard();
let watchdog: { readStack(): string | undefined } | null = null;

/** Returns the task (an actor's step or invocation, or a call) that the running code belongs to, even after `await`. */
export function currentTask(): ExecutorTask | undefined {
  return taskStorage.getStore()?.task;
}

/**
 * Starts the watchdog thread, which enforces the deadlines. Does nothing if the watchdog is already
 * running, if this is not the main thread, or if a bundler has left out the watchdog's file.
 * @param supervision the sockets to the node and the executor timeout. Set only in an executor process
 */
export function startWatchdog(supervision: WatchdogData['supervision'] = null): void {
  if (watchdog !== null || !isMainThread) return;
  const file = builtModuleFile('watchdog');
  if (!existsSync(file)) return;
  const { port1, port2: stacks } = new MessageChannel();
  const workerData: WatchdogData = { memory: board.memory, stacks, supervision };
  new Worker(file, { workerData, transferList: [stacks], execArgv: [], env: {} }).unref();
  let latest: string | undefined;
  watchdog = {
    readStack() {
      for (let next = receiveMessageOnPort(port1); next; next = receiveMessageOnPort(port1))
        latest = next.message;
      return latest;
    },
  };
}

/**
 * Creates the production sandbox for user code. It protects against bugs, not against malicious code.
 *
 * Steps run inside `Runtime.evaluate` of an inspector session that opens no port. Outside an executor process, the
 * watchdog terminates a step that does not return, and V8 unwinds only to that call. If there is no watchdog, the
 * `timeout` option of `Runtime.evaluate` does that. It counts wall time, also at a breakpoint.
 */
export function openSandbox(options: SandboxOptions): Sandbox & { close(): void } {
  const { stepTimeoutMs, warn, onSwitch } = options;
  const session = new Session();
  const stepLimitMs = STOP_FACTOR[options.ownsProcess ? 'executor' : 'embedded'] * stepTimeoutMs;
  session.connect();
  if (!(ENTRY_GLOBAL in mainGlobal)) Object.defineProperty(mainGlobal, ENTRY_GLOBAL, { value: {} });
  const entry = Reflect.get(mainGlobal, ENTRY_GLOBAL) as { run: (() => void) | null };
  if (openSandboxes.size === 0) process.on('uncaughtException', onUncaught);
  openSandboxes.add(options);
  return {
    limit(limited, limitMs = stepLimitMs) {
      startWatchdog();
      let completion = null as { readonly errors: readonly unknown[] } | null;
      const run = () => {
        try {
          limited();
          completion = { errors: [] };
        } catch (error) {
          completion = { errors: [error] };
        }
      };
      // Keep `run` in a separate variable. If a function literal is assigned directly to a property, V8 allocates it in
      // the old generation, and the closure would keep the whole batch in memory until the next major GC.
      entry.run = run;
      const { exit } = process;
      process.exit = refuseExit;
      board.limitMs = limitMs;
      // This runs synchronously: `post` returns only after the function has finished or been interrupted.
      session.post('Runtime.evaluate', {
        expression: `${ENTRY_GLOBAL}.run() //# sourceURL=${LIMITED_SCRIPT}`,
        silent: true,
        ...(watchdog === null && { timeout: limitMs }),
      });
      board.limitMs = 0;
      process.exit = exit;
      entry.run = null;
      if (completion?.errors.length) throw completion.errors[0];
      if (completion !== null) return null;
      const { isRuntimeWork } = board;
      // The interruption has skipped the `finally` block in `as`, so do that cleanup here.
      taskStorage.enterWith(undefined);
      endInterruptedSteps();
      board.endTask();
      onSwitch?.(null);
      return { reason: describeOverrun(stepTimeoutMs, isRuntimeWork), stack: watchdog?.readStack() };
    },
    findOverrun: () =>
      board.isLate ? { reason: describeOverrun(stepTimeoutMs, false), stack: watchdog?.readStack() } : null,
    // Use a fresh `AsyncResource` per call, because `enterWith` and interruptions leave stale context on a resource.
    isolate: (run) => outsideOfRequests(() => new AsyncResource('actorum').runInAsyncScope(run)),
    as(task, call) {
      onSwitch?.(task);
      board.beginTask();
      try {
        return taskStorage.run({ task, warn }, call);
      } finally {
        board.endTask();
        onSwitch?.(null);
      }
    },
    chargeTo(account) {
      const before = board.isRuntimeWork ? 'runtime' : 'user';
      board.isRuntimeWork = account === 'runtime';
      return before;
    },
    close() {
      session.disconnect();
      if (openSandboxes.delete(options) && openSandboxes.size === 0)
        process.off('uncaughtException', onUncaught);
    },
  };
}

function refuseExit(): never {
  throw new Error('a step must not call process.exit, because that would stop all other actors');
}

/** Handles uncaught exceptions. Node.js also routes unhandled rejections here, unless they have their own listener. */
function onUncaught(error: unknown, origin: string): void {
  const text = `${origin === 'uncaughtException' ? 'uncaught exception' : 'unhandled rejection'}: ${formatBriefly(error)}`;
  const { name, stack } = error instanceof Error ? error : { name: '', stack: '' };
  const taskContext = taskStorage.getStore();
  if (name !== 'InvariantViolation') {
    if (taskContext !== undefined) return taskContext.warn(taskContext.task.actor || null, text);
    const owner = [...openSandboxes].find(({ ownsProcess }) => ownsProcess);
    if (owner !== undefined && !isFromThisPackage(String(stack))) return owner.warn(null, text);
    if (owner === undefined && process.listenerCount('uncaughtException') > 1) return;
  }
  // Print the error and exit, as Node.js does by default.
  process.stderr.write(`${inspect(error)}\n`);
  process.exit(1);
}

/**
 * Reports whether an error originated in this package rather than in user code, based on the topmost stack frame
 * outside Node.js and third-party libraries.
 */
function isFromThisPackage(stack: string): boolean {
  const frames = stack.match(/^ +at .*[/\\].*/gm) ?? [];
  const first = frames.find(
    (frame) => frame.includes(PACKAGE_DIRECTORY) || !/[( ]node:|node_modules/.test(frame),
  );
  return first?.includes(PACKAGE_DIRECTORY) === true;
}

/** Formats an error and its top stack frame as a single line. */
function formatBriefly(error: unknown): string {
  const lines = hideCredentials(inspect(error, { depth: 1, breakLength: Number.POSITIVE_INFINITY })).split(
    '\n',
  );
  return lines
    .slice(0, 2)
    .map((line) => line.trim())
    .join(' ')
    .slice(0, 1000);
}
