import { AsyncLocalStorage } from 'node:async_hooks';
import { Session } from 'node:inspector';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { inspect } from 'node:util';
import { runInThisContext } from 'node:vm';
import { monotonicMs } from '../host/clock.ts';
import type { Sandbox } from './ports.ts';

/**
 * The time budget for a batch of steps. Once it is used up, the batch yields so that the node can send heartbeats and
 * serve key-value requests.
 */
const BATCH_MS = 10;
/** The directory that contains this package's code: `dist/` or `src/`. */
const OWN_CODE = dirname(fileURLToPath(import.meta.url)).replace(/(?<=[/\\]src)[/\\]actors$/, '');

/**
 * The async context used to attribute uncaught errors: the actor whose code is running, and the function to log them.
 */
type Blamed = { readonly actor: string; readonly warn: (actor: string | null, text: string) => void };

const blame = new AsyncLocalStorage<Blamed | undefined>();
/**
 * Maps each open sandbox to the function that logs uncaught errors when the responsible actor is unknown. The value is
 * null unless the sandbox was opened with `ownsProcess`.
 */
const open = new Map<object, Blamed['warn'] | null>();

export type SandboxOptions = {
  readonly deadlineMs: number;
  /** Logs an uncaught exception or unhandled rejection. `actor` is null if the responsible actor is unknown. */
  readonly warn: Blamed['warn'];
  /**
   * Whether the process runs only this node and the user's modules. If false, the node is embedded, and uncaught errors
   * that cannot be attributed to an actor are left to the host application.
   */
  readonly ownsProcess: boolean;
};

/**
 * The name of the global variable that the V8 inspector uses to call a batch. It is defined on the main context's
 * global object, because test runners give modules a different `globalThis`.
 */
const ENTRY = '__actorumBatch';
const mainGlobal = runInThisContext('globalThis') as object;

/**
 * Creates the production sandbox for user code. It protects against bugs, not against malicious code.
 *
 * Steps are interrupted using the timeout of `Runtime.evaluate`, through an in-process inspector session that opens no
 * port. The `node:vm` timeout is slower because it starts a thread per call (250 µs versus 65 µs on Node 24).
 */
export function openSandbox({ deadlineMs, warn, ownsProcess }: SandboxOptions): Sandbox & { close(): void } {
  const session = new Session();
  const call = { expression: `${ENTRY}.run()`, timeout: deadlineMs + BATCH_MS, silent: true };
  let cpu = { usage: process.cpuUsage(), atMs: monotonicMs() };
  session.connect();
  if (!(ENTRY in mainGlobal)) Object.defineProperty(mainGlobal, ENTRY, { value: {} });
  const entry = Reflect.get(mainGlobal, ENTRY) as { run: (() => void) | null };
  if (open.size === 0) process.on('uncaughtException', onUncaught);
  open.set(session, ownsProcess ? warn : null);
  return {
    deadlineMs,
    run(batch, mayExit = false) {
      const beganMs = monotonicMs();
      if (beganMs > cpu.atMs + BATCH_MS) cpu = { usage: process.cpuUsage(), atMs: beganMs };
      let ended = null as { readonly errors: readonly unknown[] } | null;
      const run = () => {
        try {
          batch(() => monotonicMs() < beganMs + BATCH_MS);
          ended = { errors: [] };
        } catch (error) {
          ended = { errors: [error] };
        }
      };
      // Keep `run` in a separate variable. If a function literal is assigned directly to a property, V8 allocates it in
      // the old generation, and the closure would keep the whole batch in memory until the next major GC. See
      // findings/v8-pretenures-assigned-functions.sh.
      entry.run = run;
      const { exit } = process;
      if (!mayExit) process.exit = refuseExit;
      // This runs the batch synchronously: `post` returns only after the batch has finished or been interrupted.
      session.post('Runtime.evaluate', call);
      process.exit = exit;
      entry.run = null;
      if (ended?.errors.length) throw ended.errors[0];
      if (ended !== null) return 'in time';
      // The interruption skipped the cleanup in `blame.run`. Reset the async context, or later errors would be
      // attributed to the interrupted actor.
      blame.enterWith(undefined);
      const { user, system } = process.cpuUsage(cpu.usage);
      return (user + system) / 1000 < deadlineMs / 2 ? 'stalled' : 'overdue';
    },
    as: (actor, call) => blame.run(actor === null ? undefined : { actor, warn }, call),
    close() {
      session.disconnect();
      if (open.delete(session) && open.size === 0) process.off('uncaughtException', onUncaught);
    },
  };
}

function refuseExit(): never {
  throw new Error('a step must not call process.exit, because it would end every node that runs it');
}

/** Handles uncaught exceptions. Node.js also routes unhandled rejections here, unless they have their own listener. */
function onUncaught(error: unknown, origin: string): void {
  const text = `${origin === 'uncaughtException' ? 'uncaught exception' : 'unhandled rejection'}: ${brief(error)}`;
  const { name, stack } = error instanceof Error ? error : { name: '', stack: '' };
  const blamed = blame.getStore();
  if (name !== 'InvariantViolation') {
    if (blamed !== undefined) return blamed.warn(blamed.actor, text);
    const warn = [...open.values()].find((one) => one !== null);
    if (warn && !isOwn(String(stack))) return warn(null, text);
    if (!warn && process.listenerCount('uncaughtException') > 1) return;
  }
  // Print the error and exit, as Node.js does by default.
  process.stderr.write(`${inspect(error)}\n`);
  process.exit(1);
}

/**
 * Reports whether an error originated in this package rather than in user code, based on the topmost stack frame
 * outside Node.js and third-party libraries.
 */
function isOwn(stack: string): boolean {
  const frames = stack.match(/^ +at .*[/\\].*/gm) ?? [];
  const first = frames.find((frame) => frame.includes(OWN_CODE) || !/[( ]node:|node_modules/.test(frame));
  return first?.includes(OWN_CODE) === true;
}

/** Formats an error and its top stack frame as a single line. */
function brief(error: unknown): string {
  const lines = inspect(error, { depth: 1, breakLength: Number.POSITIVE_INFINITY }).split('\n');
  return lines
    .slice(0, 2)
    .map((line) => line.trim())
    .join(' ')
    .slice(0, 1000);
}
