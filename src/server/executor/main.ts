import { once } from 'node:events';
import { writeSync } from 'node:fs';
import inspector from 'node:inspector';
import { fromJson } from '../../../machines/util/index.ts';
import { afterThisTurn, monotonicMs, NamedTimers, tuneHeap, wallMs } from '../../core/platform/index.ts';
import { holdWallClock } from '../../core/platform/step-time.ts';
import { isUsageError } from '../../core/util/index.ts';
import { readLoadedVersion } from '../actors/executor/code-version.ts';
import { ExecutorCodec } from '../actors/executor/encoding.ts';
import {
  type ExecutorNote,
  type ExecutorSettings,
  type FromExecutor,
  NOTES_FD,
  PINGS_FD,
  parseLabel,
  type ToExecutor,
  WATCHDOG_FD,
} from '../actors/executor/messages.ts';
import { describeTypes } from '../actors/executor/outline.ts';
import type { OnError } from '../actors/executor/ports.ts';
import { Runner } from '../actors/executor/runner.ts';
import { currentTask, openSandbox, startWatchdog } from '../actors/executor/sandbox.ts';
import { interceptSignal } from '../actors/executor/signals.ts';
import { TaskTracker } from '../actors/executor/task-tracker.ts';
import { ActorTypes } from '../actors/model/actor-types.ts';
import { Codec, describeError } from '../actors/model/values.ts';
import { ActorTracer } from '../actors/step/actor-monitor.ts';
import { createServerCalls } from '../http/executor-calls.ts';
import { loadMachines } from './load-machines.ts';

/** The entry point of the executor process, which loads the user's modules and runs the node's commands. */

const LOOP_TURN_MS = 100;
/** The delay between the node's `finish` message and the exit. It is longer if the user has SIGTERM handlers. */
const EXIT_MS = { withoutHandlers: 20, withHandlers: 700 } as const;

const settings = fromJson(process.argv.splice(2)[0]!) as ExecutorSettings;
const sendToNode = process.send!.bind(process);
const writeNote = (note: ExecutorNote) => void writeSync(NOTES_FD, `${JSON.stringify(note)}\n`);
const timers = new NamedTimers();
const ignore = () => {};
let isFinishing = false;

// Hide `process.send`, or libraries would assume that their own parent process is listening, and use it.
Reflect.deleteProperty(process, 'send');
// Stop user code from closing the IPC channel. The executor would get no more steps, yet still respond to pings.
process.disconnect = ignore;
// A service manager may signal all processes. The user's handlers must run only after the node has drained this one.
interceptSignal('SIGTERM', reportSignal);
interceptSignal('SIGINT', reportSignal);
// SIGHUP tells the node to reload its credentials, which must not interrupt any invocation.
process.on('SIGHUP', ignore);
process.title = 'actorum executor';
tuneHeap('actors');
startWatchdog({ pingsFd: PINGS_FD, responsesFd: WATCHDOG_FD, timeoutMs: settings.timeoutMs });
// A spare waits until the node has checked the files, and closes this input.
await once(process.stdin.resume(), 'end');
holdWallClock();
await loadMachines(settings.files)
  .then((machines) => serve(new ActorTypes(machines), machines[0]?.onError as OnError | undefined))
  .catch((error) => {
    if (!isUsageError(error)) throw error;
    sendToNode({ type: 'refused', message: error.message, hint: error.hint }, () => process.exit(2));
  });

function send(message: FromExecutor): void {
  sendToNode(message);
}

function reportSignal(): void {
  send({ type: 'signalled' });
}

/** Returns a hook that also sends a copy of each error to the `onError` option of `startNode`. */
function forwardErrors(exported: OnError | undefined): OnError {
  // The node does not have the user's classes, so none are registered.
  const codec = new Codec();
  return (error, where) => {
    const storable = codec.canStore(error) ? error : new Error(describeError(error));
    send({ type: 'error', encoded: codec.encode(storable, String), where });
    return exported?.(error, where);
  };
}

async function serve(types: ActorTypes, onError: OnError | undefined): Promise<void> {
  const tracker = new TaskTracker(settings.reportsTasks ? writeNote : null);
  const codec = new ExecutorCodec();
  const runner: Runner = new Runner({
    types,
    sandbox: openSandbox({
      stepTimeoutMs: settings.stepTimeoutMs,
      ownsProcess: true,
      warn: (actor, text) => runner.reportStray(actor, text),
      onSwitch: tracker.onSwitch,
    }),
    timers,
    onError: settings.forwardsErrors ? forwardErrors(onError) : onError,
    tracer: new ActorTracer(),
    calls: createServerCalls(types),
    nowMs: monotonicMs,
    wallMs,
    defer: afterThisTurn,
    send: (reports) => send({ type: 'reports', reports: reports.map((report) => codec.encode(report)) }),
  });
  process.on('message', (message: ToExecutor) => {
    tracker.onLoopTurn();
    if (message.type === 'commands') runner.receive(message.commands.map((command) => codec.decode(command)));
    else if (message.type === 'inspect') inspector.open(message.port, message.host);
    else finish(runner);
  });
  process.prependListener('exit', (code) => {
    const { stack } = new Error();
    const frames = stack?.replace(/^.*?at process\.exit [^\n]*/s, 'Exit');
    const reason = `it has called process.exit(${code})`;
    // Fall back to `currentTask()`: in an unhandled-rejection handler, only the async context identifies the task.
    const suspect = parseLabel(tracker.label) ?? currentTask() ?? 'module';
    writeNote({ ending: { reason, stack: frames, suspect, isCertain: true } });
  });
  const countTurn = () => {
    tracker.measureHeap();
    tracker.onLoopTurn();
    timers.set('loop turn', LOOP_TURN_MS, countTurn);
  };
  const version = await readLoadedVersion();
  timers.set('loop turn', 0, countTurn);
  send({ type: 'loaded', outline: describeTypes(types), version });
}

/** Shuts the executor down: stops the invocations, runs the user's SIGTERM handlers, and exits shortly after. */
function finish(runner: Runner): void {
  // A node that stops right after losing its actors asks twice.
  if (isFinishing) return;
  isFinishing = true;
  const hasHandlers = process.listenerCount('SIGTERM') > 1;
  timers.set('exit', hasHandlers ? EXIT_MS.withHandlers : EXIT_MS.withoutHandlers, () => process.exit(0));
  runner.close();
  process.emit('SIGTERM', 'SIGTERM');
}
