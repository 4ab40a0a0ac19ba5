import type { Debugger } from 'node:inspector';
import { Session } from 'node:inspector/promises';
import { Socket } from 'node:net';
import { type MessagePort, workerData } from 'node:worker_threads';
import { sleep, sleepActive } from '../../../core/platform/index.ts';
import {
  describeOverrun,
  LIMITED_SCRIPT,
  RUNTIME_TIMEOUT_MS,
  SLOW_LINE,
  STOP_FACTOR,
  TaskBoard,
} from './task-board.ts';
import { MainThreadClock } from './thread-clock.ts';

/**
 * The start-up data of the watchdog thread. The watchdog marks steps that pass their deadline, and stops those that do
 * not return: it kills an executor process, and interrupts the step in any other process. In an executor process it also
 * responds to the node's pings, and kills the process if another task blocks the main thread for too long, or if the node
 * stops pinging. A task is charged only for the time in which it uses a CPU or is blocked.
 */

export type WatchdogData = {
  readonly memory: SharedArrayBuffer;
  /** The port on which the watchdog posts the stack trace of each late or interrupted step. */
  readonly stacks: MessagePort;
  /** The sockets to the node, and how long a task may block the main thread. Null if this is no executor process. */
  readonly supervision: {
    readonly pingsFd: number;
    readonly responsesFd: number;
    readonly timeoutMs: number;
  } | null;
};

/** The watchdog's final message to the node, which says why it kills the executor. It is sent as one line of JSON. */
export type KillReport = {
  readonly reason: string;
  readonly stack?: string | undefined;
  /** The label of the task that blocked the thread, or null if the cause is that the node stopped pinging. */
  readonly label: string | null;
  /** Whether a full heap may be the real cause. See `TaskBoard.isHeapFull`. */
  readonly isHeapFull?: boolean;
};

const TICK_MS = 50;
/** How long to wait for the main thread to respond to the debugger. It cannot while it is in native code. */
const DEBUGGER_RESPONSE_MS = 250;
/** How much longer to wait for the stack trace of a thread that has responded. Attaching is slow on a busy machine. */
const STACK_TRACE_MS = 3000;
/** The minimum time to wait for a ping, so a short executor timeout does not mistake a busy node for a dead one. */
const MIN_SILENCE_MS = 2000;
const MAX_FRAMES = 30;

const { memory, stacks, supervision } = workerData as WatchdogData;
const board = new TaskBoard(memory);
const pings = supervision && new Socket({ fd: supervision.pingsFd });
const responses = supervision && new Socket({ fd: supervision.responsesFd });

/** The running step, and how long user code and the runtime have worked in it. */
let step = { number: 0, userMs: 0, runtimeMs: 0, isLate: false };
/** How long each task has blocked the main thread in the current event loop iteration, keyed by task label. */
const blockedMsByLabel = new Map<string, number>();
/** The label of the task that the watchdog saw running most recently. */
let latestLabel = '';
let loopTurns = 0;
let silentMs = 0;
let isDebugging = false;
/** True while the watchdog's debugger attaches to the main thread. That time is not charged to the running task. */
let isAttaching = false;
/** Whether the main thread has responded in the current debugger session. */
let hasResponded = false;
let isEnding = false;

/**
 * Briefly attaches a debugger to the main thread. If a user's debugger has paused that thread at a breakpoint, the
 * measured run times are reset, so that debugging causes no timeout.
 * @param onStack if given, it is called while the thread is paused, and returns whether to terminate the running code
 */
async function attachDebugger(onStack?: (stack: string, isLimited: boolean) => boolean): Promise<void> {
  if (isDebugging) return;
  isDebugging = true;
  const session = new Session();
  const urls = new Map<string, string>();
  let isPaused = false;
  session.connectToMainThread();
  session.on('Debugger.scriptParsed', ({ params }) => {
    isAttaching ||= urls.size === 0;
    urls.set(params.scriptId, params.url);
  });
  const paused = new Promise<Debugger.CallFrame[]>((resolve) =>
    session.once('Debugger.paused', ({ params }) => {
      isPaused = true;
      resolve(params.callFrames);
    }),
  );
  try {
    const responded = session.post('Runtime.getIsolateId').then(() => {
      hasResponded = true;
    });
    await Promise.all([responded, session.post('Debugger.enable')]);
    isAttaching = false;
    if (isPaused) {
      step = { ...step, userMs: 0, runtimeMs: 0 };
      blockedMsByLabel.clear();
    } else if (onStack !== undefined) {
      await session.post('Debugger.pause');
      const frames = await paused;
      const isLimited = frames.some(({ location }) => urls.get(location.scriptId) === LIMITED_SCRIPT);
      const terminateOnResume = onStack(formatStack(frames, urls), isLimited);
      await session.post('Debugger.resume', { terminateOnResume });
    }
  } catch {
    // Another debugger has resumed the thread. The next tick tries again.
  } finally {
    session.disconnect();
    isDebugging = false;
    hasResponded = false;
    isAttaching = false;
  }
}

function formatStack(frames: readonly Debugger.CallFrame[], urls: ReadonlyMap<string, string>): string {
  const lines = frames.slice(0, MAX_FRAMES).map(({ functionName, location }) => {
    const { scriptId, lineNumber, columnNumber = 0 } = location;
    const place = `${urls.get(scriptId) || '<anonymous>'}:${lineNumber + 1}:${columnNumber + 1}`;
    return `    at ${functionName === '' ? place : `${functionName} (${place})`}`;
  });
  return ['Deadline', ...lines].join('\n');
}

/** Reports whether `ms` has crossed half of `limitMs` in this tick. The watchdog then checks for a breakpoint. */
function passesHalf(ms: number, elapsedMs: number, limitMs: number): boolean {
  return ms >= limitMs / 2 && ms - elapsedMs < limitMs / 2;
}

function watchStep(busyMs: number): void {
  const { taskNumber: number, limitMs, isRuntimeWork } = board;
  if (number !== step.number) step = { number, userMs: 0, runtimeMs: 0, isLate: false };
  if (number <= 0 || limitMs === 0) return;
  step[isRuntimeWork ? 'runtimeMs' : 'userMs'] += busyMs;
  const runtimeLimitMs = Math.max(RUNTIME_TIMEOUT_MS, limitMs);
  const timeoutMs = limitMs / STOP_FACTOR[supervision === null ? 'embedded' : 'executor'];
  if (step.userMs >= timeoutMs / 2) reportSlow();
  const isLate = step.userMs >= timeoutMs;
  const mustStop = () => step.userMs >= limitMs || step.runtimeMs >= runtimeLimitMs;
  // The step would fail. Let it run again in a new process, which has free memory.
  if ((isLate || mustStop()) && board.isHeapFull)
    return reportAndKill({ reason: 'a step is late', label: board.label, isHeapFull: true });
  if (mustStop()) {
    if (supervision === null) return void interruptStep(number);
    const reason = describeOverrun(timeoutMs, step.userMs < limitMs);
    return void endProcess(board.label, reason, () => mustStop() && board.condemn(number));
  }
  if (isLate && !step.isLate) void markLate(number);
  else if (isRuntimeWork && passesHalf(step.runtimeMs, busyMs, runtimeLimitMs)) void attachDebugger();
}

function markLate(number: number): Promise<void> {
  return attachDebugger((stack) => {
    if (board.taskNumber !== number) return false;
    stacks.postMessage(stack);
    step.isLate = true;
    board.markLate(number);
    return false;
  });
}

function interruptStep(number: number): Promise<void> {
  return attachDebugger((stack, isLimited) => {
    // The main thread is paused now, so the step cannot end between this check and the termination.
    // A step that was just terminated is still on the board, and a second termination would hit its caller.
    if (board.taskNumber !== number || !isLimited) return false;
    stacks.postMessage(stack);
    return true;
  });
}

/** Kills the executor if one task blocks the event loop too long. Tasks are timed separately. */
function watchThread(busyMs: number, timeoutMs: number): void {
  if (board.loopTurns !== loopTurns) blockedMsByLabel.clear();
  loopTurns = board.loopTurns;
  if (loopTurns === 0) return;
  // `watchStep` limits this task.
  if (board.limitMs > 0 && board.taskNumber !== 0) return;
  const { label } = board;
  const addedMs = busyMs + takeGap(label);
  const ms = (blockedMsByLabel.get(label) ?? 0) + addedMs;
  blockedMsByLabel.set(label, ms);
  if (passesHalf(ms, addedMs, timeoutMs)) void attachDebugger();
  if (ms >= timeoutMs / 2) reportSlow();
  if (ms < timeoutMs) return;
  const reason = `it blocked the thread for ${timeoutMs} ms; split long computations with await, or raise the executor timeout`;
  void endProcess(label, reason, () => blockedMsByLabel.has(label));
}

/**
 * Returns the time spent outside any task since the watchdog last saw this task. That time is charged to the task,
 * because an endless chain of microtasks spends about half of its time between callbacks.
 */
function takeGap(label: string): number {
  if (label === '') return 0;
  const gapMs = label === latestLabel && blockedMsByLabel.has(label) ? (blockedMsByLabel.get('') ?? 0) : 0;
  latestLabel = label;
  blockedMsByLabel.delete('');
  return gapMs;
}

/** Tries to get the stack trace of a task, and then kills the executor if the task is still at fault. */
async function endProcess(label: string, reason: string, isAtFault: () => boolean): Promise<void> {
  if (isEnding) return;
  isEnding = true;
  let stack: string | undefined;
  const stackCaptured = attachDebugger((text) => {
    stack = board.label === label ? text : undefined;
    return false;
  });
  await Promise.race([
    stackCaptured.then(() => (stack === undefined ? sleep(DEBUGGER_RESPONSE_MS) : undefined)),
    sleepActive(DEBUGGER_RESPONSE_MS).then(() => (hasResponded ? sleepActive(STACK_TRACE_MS) : undefined)),
  ]);
  isEnding = isAtFault();
  if (isEnding) reportAndKill({ reason, stack, label, isHeapFull: board.isHeapFull });
}

/** Kills the executor if the node stops pinging, because another node may have taken over its actors by then. */
function watchNode(elapsedMs: number, timeoutMs: number): void {
  silentMs += elapsedMs;
  if (loopTurns === 0) silentMs = 0;
  if (silentMs >= timeoutMs)
    reportAndKill({ reason: `the node has not pinged it for ${timeoutMs} ms`, label: null });
}

/** Lets the node start a spare executor, unless memory is short. */
function reportSlow(): void {
  if (!board.isHeapFull) responses?.write(`${SLOW_LINE}\n`);
}

function reportAndKill(report: KillReport): void {
  responses?.write(`${JSON.stringify(report)}\n`, killProcess);
}

/** Kills this process and all child processes that it has started. */
function killProcess(): void {
  process.kill(process.platform === 'win32' ? process.pid : -process.pid, 'SIGKILL');
}

pings?.on('data', () => {
  silentMs = 0;
  responses?.write('\n');
});
for (const socket of [pings, responses]) socket?.on('close', killProcess).on('error', killProcess);

const clock = new MainThreadClock(TICK_MS);
for (;;) {
  await sleep(TICK_MS);
  const { elapsedMs, busyMs } = clock.read();
  if (isAttaching) continue;
  watchStep(busyMs);
  if (supervision === null) continue;
  watchThread(busyMs, supervision.timeoutMs);
  watchNode(elapsedMs, Math.max(supervision.timeoutMs, MIN_SILENCE_MS));
}
