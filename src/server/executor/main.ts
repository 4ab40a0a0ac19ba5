import { writeSync } from 'node:fs';
import inspector, { Session } from 'node:inspector';
import { createRequire } from 'node:module';
import { isAbsolute } from 'node:path';
import { fileURLToPath } from 'node:url';
import { ActorTracer } from '../../actors/actor-monitor.ts';
import { ActorTypes } from '../../actors/actor-types.ts';
import { Runner } from '../../actors/executor/runner.ts';
import { currentTask, openSandbox, startWatchdog } from '../../actors/executor/sandbox.ts';
import { afterThisTurn, monotonicMs, NamedTimers, wallMs } from '../../host/clock.ts';
import { tuneHeap } from '../../host/heap.ts';
import { isUsageError } from '../../util/usage.ts';
import { loadMachines } from '../load-machines.ts';
import { createServerCalls } from './calls.ts';
import {
  type ExecutorSettings,
  type FromExecutor,
  NOTES_FD,
  type Note,
  parseLabel,
  type ToExecutor,
  WATCHDOG_FD,
} from './messages.ts';
import { describeTypes } from './outline.ts';
import { TaskTracker } from './task-tracker.ts';

/** The executor process. It loads the user's modules, and runs what its node orders. `child-process.ts` starts it. */

const LOOP_TURN_MS = 100;
/** After `finish`, the time for abort handlers, and the time for the SIGTERM handlers of the user's modules. */
const EXIT_MS = { withoutHandlers: 20, withHandlers: 700 } as const;

const settings = JSON.parse(process.argv.splice(2)[0] as string) as ExecutorSettings;
const sendToNode = (process.send as NonNullable<typeof process.send>).bind(process);
const send = (message: FromExecutor) => void sendToNode(message);
const writeNote = (note: Note) => void writeSync(NOTES_FD, `${JSON.stringify(note)}\n`);
const timers = new NamedTimers();
const ignore = () => {};

// Libraries take `process.send` for a sign that their own parent listens.
Reflect.deleteProperty(process, 'send');
// Without its channel this process would get no more steps, while its watchdog still answers the node.
process.disconnect = ignore;
// A service manager may signal all processes of a node. The node ends this one when its promises have finished.
process.on('SIGTERM', ignore).on('SIGINT', ignore);
process.title = 'actorum executor';
tuneHeap('actors');
startWatchdog({ fd: WATCHDOG_FD, timeoutMs: settings.timeoutMs });
await loadMachines(settings.files)
  .then((machines) => serve(new ActorTypes(machines)))
  .catch((error) => {
    if (!isUsageError(error)) throw error;
    sendToNode({ type: 'refused', message: error.message, hint: error.hint }, () => process.exit(2));
  });

function serve(types: ActorTypes): void {
  const tracker = new TaskTracker(settings.reportsTasks ? writeNote : null);
  const runner: Runner = new Runner({
    types,
    sandbox: openSandbox({
      stepTimeoutMs: settings.stepTimeoutMs,
      ownsProcess: true,
      warn: (actor, text) => runner.reportStray(actor, text),
      onSwitch: tracker.onSwitch,
    }),
    timers,
    tracer: new ActorTracer(),
    calls: createServerCalls(types),
    nowMs: monotonicMs,
    wallMs,
    defer: afterThisTurn,
    send: (reports) => send({ type: 'reports', reports }),
  });
  process.on('message', (message: ToExecutor) => {
    tracker.onLoopTurn();
    if (message.type === 'commands') runner.receive(message.commands);
    else if (message.type === 'inspect') inspector.open(message.port, message.host);
    else finish(runner);
  });
  process.prependListener('exit', (code) => {
    const { stack } = new Error();
    const frames = stack?.replace(/^.*?at process\.exit [^\n]*/s, 'Exit');
    const reason = `it has called process.exit(${code})`;
    // A handler of unhandled rejections runs outside of all callbacks, but in the async context of the promise.
    const suspect = parseLabel(tracker.label) ?? currentTask() ?? 'module';
    writeNote({ ending: { reason, stack: frames, suspect, isCertain: true } });
  });
  const countTurn = () => {
    tracker.onLoopTurn();
    timers.set('loop turn', LOOP_TURN_MS, countTurn);
  };
  timers.set('loop turn', 0, countTurn);
  send({
    type: 'loaded',
    outline: describeTypes(types),
    modules: settings.listsModules ? listModules() : [],
  });
}

/** Stops the invocations, and lets the user's modules close what they have opened. */
function finish(runner: Runner): void {
  const hasHandlers = process.listenerCount('SIGTERM') > 1;
  timers.set('exit', hasHandlers ? EXIT_MS.withHandlers : EXIT_MS.withoutHandlers, () => process.exit(0));
  runner.close();
  process.emit('SIGTERM', 'SIGTERM');
}

/** Lists the files of all loaded modules outside of packages. Node lists its ES modules only for a debugger. */
function listModules(): readonly string[] {
  const files = new Set(Object.keys(createRequire(import.meta.url).cache));
  const session = new Session();
  session.connect();
  session.on('Debugger.scriptParsed', ({ params: { url } }) =>
    files.add(url.startsWith('file:') ? fileURLToPath(url) : url),
  );
  session.post('Debugger.enable');
  session.disconnect();
  const own = fileURLToPath(new URL('.', import.meta.url));
  return [...files].filter(
    (file) => isAbsolute(file) && !file.includes('node_modules') && !file.startsWith(own),
  );
}
