import type { AnyEventObject } from 'xstate';
import { readRealMs, sleepReally } from '../../core/platform/real-time.ts';
import { asObject } from '../../core/util/containers.ts';
import { messageOf } from '../../core/util/format.ts';
import type { Draw } from '../paths/clock.ts';
import type { Calls } from './calls.ts';
import type { AnyHarness } from './options.ts';
import { HarnessError, type PendingTimer, type Session } from './session.ts';
import type { TestRun } from './test-run.ts';
import { VirtualTime } from './virtual-time.ts';
import { createStuckError, isThenable, MAX_REAL_WAIT_MS, startStopwatch } from './waiting.ts';

/** How long `start`, `read` and `stop` may take while a call is open, or without any sign of real work. */
const MAX_BLOCKED_MS = 3000;
/** How long a step waits for `send`: with a sign of real work, without one, and if a later step may end it, too. */
const SEND_MS = { real: 10_000, idle: 1000, slow: 500 };
/** A `stop` that takes longer may be waiting for the open calls, as a server does for its requests. */
const DRAIN_MS = 50;

/** A call of one of the test's functions. */
type Followed = {
  isOver: boolean;
  readonly result: unknown;
  /** The real work that had been started before. */
  readonly workBefore: number;
};

type Functions = Pick<AnyHarness, 'send' | 'read' | 'stop'> & { start(): unknown };

/** An implementation that runs in this process, in a simulated world. */
export class LocalSession implements Session {
  hasHurried = false;
  readonly time: VirtualTime;
  readonly #functions: Functions;
  readonly #run: TestRun;
  readonly #calls: Calls;
  #hasEndedCalls = false;
  #started: { readonly app: unknown } | undefined;
  /** What the promises of `send` have rejected with. */
  readonly #thrown: unknown[] = [];
  /** The calls of `send` that their steps have left behind while no call was open, and the types of their events. */
  readonly #lingering = new Map<Followed, string>();

  constructor(functions: Functions, run: TestRun, calls: Calls) {
    [this.#functions, this.#run, this.#calls] = [functions, run, calls];
    this.time = new VirtualTime(run.work);
  }

  async start(): Promise<void> {
    await this.#run.leftovers.handOver(this.time);
    this.#started = { app: await this.#finish('start', this.#functions.start) };
  }

  supply(draws: readonly Draw[]): void {
    this.time.draws = [...draws];
  }

  enter<T>(call: () => T): T {
    return this.time.run(call);
  }

  async send(event: AnyEventObject): Promise<void> {
    const { send = sendToApp } = this.#functions;
    const [run, calls] = [this.#run, this.#calls];
    const followed = this.#follow(() => send(this.#started!.app, event), false);
    if (followed.isOver) return;
    // A method may pass the failure of a request on to its caller.
    (followed.result as Promise<unknown>).catch(
      (error) => calls.isPassedOn(error) || this.#thrown.push(error),
    );
    await this.time.wait(0);
    const hasReason = () => calls.isAnyOpen || this.time.hasTimers;
    for (
      const readWaitedMs = startStopwatch();
      !followed.isOver && calls.newCount === 0;
      await this.#proceed()
    ) {
      const limitMs =
        hasReason() || run.doesSendLinger
          ? Number(run.isSendSlow) * SEND_MS.slow
          : SEND_MS[this.#mayBeReal(followed) ? 'real' : 'idle'];
      if (readWaitedMs() >= limitMs) break;
    }
    if (followed.isOver) return;
    this.hasHurried = true;
    if (!calls.isAnyOpen) this.#lingering.set(followed, event.type);
    run.doesSendLinger ||= !hasReason();
  }

  async wait(waitMs: number): Promise<void> {
    await this.time.wait(waitMs);
    this.#run.work.noteTimers();
    if (this.#thrown.length > 0) throw this.#thrown[0];
    this.#checkRejections();
  }

  read(): unknown {
    return this.#finish('read', () => this.#functions.read!(this.#started!.app));
  }

  listTimers(): PendingTimer[] {
    return [...this.time.timers].map(({ dueMs, delayMs, traits }) => ({
      dueMs,
      delayMs,
      repeats: traits?.repeats === true,
    }));
  }

  listCauses(): string[] {
    const type = [...this.#lingering].findLast(([{ isOver }]) => !isOver)?.[1];
    const stuck = `The promise that \`send\` has returned for the step "${type}" has not settled, so the path has gone on without it. A timer that \`send\` starts fires only when the path waits.`;
    return [...(type === undefined ? [] : [stuck]), ...this.#run.work.listCauses()];
  }

  async stop(): Promise<void> {
    const { stop } = this.#functions;
    using cleanup = new DisposableStack();
    cleanup.use(this.time);
    cleanup.defer(() => this.#run.leftovers.collect(this.time, this.#calls));
    try {
      if (this.#started && stop) await this.#finish('stop', () => stop(this.#started!.app));
    } finally {
      // React, for one, renders nothing more until the immediate of its unmount has run.
      await this.time.wait(0);
    }
    // The path has not chosen those results, so what follows from them says nothing about the machine.
    if (!this.#hasEndedCalls) this.#checkRejections();
  }

  /** Calls a function. If it returns a thenable, as a lazy query is, its `then` runs once, and in the simulation. */
  #follow(call: () => unknown, isObserver: boolean): Followed {
    const workBefore = this.#run.work.started;
    const result = this.time.run(() => {
      const returned = call();
      return isThenable(returned) ? Promise.resolve(returned) : returned;
    }, isObserver);
    const followed = { isOver: !(result instanceof Promise), result, workBefore };
    const end = () => {
      followed.isOver = true;
    };
    if (result instanceof Promise) result.then(end, end);
    return followed;
  }

  /** Calls a function that must end within its step. */
  async #finish(name: 'start' | 'read' | 'stop', call: () => unknown): Promise<unknown> {
    const startMs = readRealMs();
    const followed = this.#follow(call, name !== 'start');
    if (!followed.isOver) await this.time.wait(0);
    for (const readWaitedMs = startStopwatch(); !followed.isOver; await this.#proceed()) {
      // A test runner loads the modules of `start` in another process, of which nothing shows here.
      const mayBeReal = this.#mayBeReal(followed) || (name === 'start' && !this.time.hasTimers);
      const limitMs = mayBeReal && !this.#calls.isAnyOpen ? MAX_REAL_WAIT_MS : MAX_BLOCKED_MS;
      if (readWaitedMs() > limitMs)
        throw createStuckError(
          name,
          limitMs,
          'It must not wait for a stub, for a timer of the implementation or for an event, because only later steps end those',
        );
      if (name === 'stop' && this.#calls.isAnyOpen && readWaitedMs() > DRAIN_MS) {
        this.#hasEndedCalls = true;
        this.time.run(() => this.#calls.endAll());
      }
      this.time.fireOverdue(startMs);
    }
    return followed.result;
  }

  async #proceed(): Promise<void> {
    await sleepReally(1);
    await this.time.wait(0);
  }

  #mayBeReal({ workBefore }: Followed): boolean {
    const { work } = this.#run;
    return work.started > workBefore || work.isConnected;
  }

  #checkRejections(): void {
    if (this.time.rejections.length === 0) return;
    const [cause] = this.time.rejections;
    throw new Error(`a promise rejects, and nothing catches it: ${messageOf(cause)}`, { cause });
  }
}

/** A function for each actor, which starts a call of it. */
export function createStubs(actors: readonly string[], calls: Calls): Record<string, never> {
  const stubs = {};
  for (const actor of actors) {
    const stub = (given: unknown) => calls.start(actor, given);
    const get = () => {
      calls.use(actor);
      return stub;
    };
    Object.defineProperty(stubs, actor, { get, enumerable: true });
  }
  return stubs;
}

function sendToApp(app: unknown, event: unknown): unknown {
  if (typeof asObject(app).send !== 'function')
    throw new HarnessError(
      'the result of `start` has no method `send`; give the option `send`, such as (app, event) => app[event.type]()',
    );
  return (app as { send(event: unknown): unknown }).send(event);
}
