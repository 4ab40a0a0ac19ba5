import { AsyncLocalStorage } from 'node:async_hooks';
import { Session } from 'node:inspector';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { inspect } from 'node:util';
import { runInThisContext } from 'node:vm';
import { monotonicMs } from '../host/clock.ts';
import type { Sandbox } from './ports.ts';

/** A batch starts no further step after this time, so that the node can send heartbeats and serve keys between batches. */
const BATCH_MS = 10;
/** The folder with the code of this package: `dist/` or `src/`. */
const OWN_CODE = dirname(fileURLToPath(import.meta.url)).replace(/(?<=[/\\]src)[/\\]actors$/, '');

/** The actor whose code has started the present call or promise, and the function that logs its uncaught errors. */
type Blamed = { readonly actor: string; readonly warn: (actor: string | null, text: string) => void };

const blame = new AsyncLocalStorage<Blamed | undefined>();
/** The open sandboxes. One that owns the process has a function that logs uncaught errors of no known actor. */
const open = new Map<object, Blamed['warn'] | null>();

export type SandboxOptions = {
  readonly deadlineMs: number;
  /** Takes an exception or a rejection that no code has handled. The actor is null if it is not known. */
  readonly warn: Blamed['warn'];
  /**
   * The process runs nothing but this node and the user's modules. If false, uncaught errors of no known actor are left
   * to the application.
   */
  readonly ownsProcess: boolean;
};

/** The global through which the inspector calls a batch. Test runners give modules another `globalThis`. */
const ENTRY = '__actorumBatch';
const mainGlobal = runInThisContext('globalThis') as object;

/**
 * Opens the sandbox of a real node. It protects against bugs, and not against hostile code.
 *
 * It interrupts a step with the timeout of `Runtime.evaluate`, in a session within this process that opens no port. The
 * timeout of `node:vm` starts a thread for each call, which took 250 µs against 65 µs on Node 24.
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
      // V8 allocates a function among the old objects if its literal is assigned to a property. The whole batch would then
      // survive until the next major collection (findings/v8-pretenures-assigned-functions.sh).
      entry.run = run;
      const { exit } = process;
      if (!mayExit) process.exit = refuseExit;
      // The call is synchronous.
      session.post('Runtime.evaluate', call);
      process.exit = exit;
      entry.run = null;
      if (ended?.errors.length) throw ended.errors[0];
      if (ended !== null) return 'in time';
      // The interruption has skipped the end of `blame.run`. Reset the context, or later errors would be logged for
      // that actor.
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

/** Node also calls this for unhandled rejections, unless the program listens for those itself. */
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
  // Print the error and exit, as Node does without a listener.
  process.stderr.write(`${inspect(error)}\n`);
  process.exit(1);
}

/**
 * Whether this package has thrown an error, or has called the library that threw it. The topmost frame outside Node and
 * libraries decides.
 */
function isOwn(stack: string): boolean {
  const frames = stack.match(/^ +at .*[/\\].*/gm) ?? [];
  const first = frames.find((frame) => frame.includes(OWN_CODE) || !/[( ]node:|node_modules/.test(frame));
  return first?.includes(OWN_CODE) === true;
}

/** An error with its first frame, on one line. */
function brief(error: unknown): string {
  const lines = inspect(error, { depth: 1, breakLength: Number.POSITIVE_INFINITY }).split('\n');
  return lines
    .slice(0, 2)
    .map((line) => line.trim())
    .join(' ')
    .slice(0, 1000);
}
