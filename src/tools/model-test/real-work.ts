import { isMainThread } from 'node:worker_threads';
import { awaitRealTurn, countIoEvents, sleepReally } from '../../core/platform/real-time.ts';
import { durationText } from '../../core/runtime/introspection/labels.ts';
import { watchResources } from './path-world.ts';
import { SUSPENSE_THROTTLE } from './react.ts';
import { startStopwatch } from './waiting.ts';

/** A real timer. Node has no public way to its delay and its state. */
type NodeTimeout = {
  _idleTimeout: number;
  _repeat: number | null;
  _destroyed: boolean;
  _onTimeout: () => void;
  hasRef(): boolean;
  refresh(): void;
};

/** The requests for files, names and connections. Each ends by itself, with one callback. */
const REQUEST = /^(?:FSREQ|FILEHANDLECLOSEREQ|GET\w+REQWRAP|(?:TCP|PIPE)CONNECTWRAP)/;
/** The jobs of `node:crypto` and `node:zlib`. Only those with a callback run in the thread pool. */
const JOB = /REQUEST$|^ZLIB$/;
type Job = { ondone?: unknown; cb?: unknown };
/** Node's own resources for input and output have names in capitals. Random bytes are drawn synchronously. */
const INPUT_OR_OUTPUT = /^(?!RANDOMBYTESREQUEST)[A-Z\d_]+$/;
/** A test that runs in a thread always has a port to its runner. */
const CONNECTIONS = ['TCPSocketWrap', 'ProcessWrap', ...(isMainThread ? ['MessagePort'] : [])];

/** How long a step waits for its work. After that, the work counts as endless, and each step gets only `QUICK_TURNS`. */
const MAX_SETTLE_MS = 2000;
const QUICK_TURNS = 20;

/** The work of an implementation that the simulation does not control: real timers, files and sockets. */
export class RealWork {
  /** How many real timers, and how much input and output, the implementation has started. */
  started = 0;
  /** Whether it has created anything that needs a turn of the event loop, since the last turn. */
  needsTurn = false;
  readonly #requests = new Set<unknown>();
  readonly #jobs = new Map<number, Job>();
  readonly #timers = new Set<NodeTimeout>();
  #timerMs: number | undefined;
  #hasUsedIo = false;
  #isEndless = false;
  readonly #watcher = watchResources((id) => {
    if (this.#requests.delete(id) || this.#jobs.delete(id)) this.needsTurn = true;
  });

  [Symbol.dispose](): void {
    this.#watcher[Symbol.dispose]();
  }

  add(id: number, type: string, resource: object): void {
    this.needsTurn = true;
    if (type === 'Timeout') this.#timers.add(resource as NodeTimeout);
    else if (INPUT_OR_OUTPUT.test(type)) this.#hasUsedIo = true;
    else return;
    this.started += 1;
    if (REQUEST.test(type)) this.#requests.add(id);
    if (JOB.test(type)) this.#jobs.set(id, resource);
  }

  /** Lets the step wait for a promise that ends by itself. @returns a promise with the same result */
  include(promise: Promise<unknown>): Promise<unknown> {
    this.#requests.add(promise);
    this.needsTurn = true;
    return promise.finally(() => this.#requests.delete(promise));
  }

  /** Call it at the end of each step. Node's own timers, as for idle sockets, have no ref. */
  noteTimers(): void {
    for (const timer of this.#timers)
      if (!timer._destroyed && timer.hasRef()) this.#timerMs = timer._idleTimeout;
  }

  /** Whether the process has a socket, a child or a worker. One that was opened before the test creates no resource when it is used. */
  get isConnected(): boolean {
    return process.getActiveResourcesInfo().some((type) => CONNECTIONS.includes(type));
  }

  /**
   * Resolves when nothing is left that ends by itself at once: promises, ticks, immediates, timers without a delay, requests,
   * and the data between the sockets of this process, which the next turn always sees.
   */
  async settle(): Promise<void> {
    const readWaitedMs = startStopwatch();
    // An immediate of one turn may write to a socket, so any activity needs two quiet turns.
    for (let [turns, left] = [0, 1]; left > 0; turns += 1) {
      const events = countIoEvents();
      await (turns > QUICK_TURNS && this.#isWaiting() ? sleepReally(1) : awaitRealTurn());
      const isActive = this.needsTurn || events !== countIoEvents();
      left = this.#isWaiting() || isActive ? 2 : left - 1;
      this.needsTurn = false;
      this.#isEndless ||= readWaitedMs() > MAX_SETTLE_MS;
      if (this.#isEndless && turns >= QUICK_TURNS) return;
    }
  }

  #isWaiting(): boolean {
    for (const [id, { ondone, cb }] of this.#jobs) if (!ondone && !cb) this.#jobs.delete(id);
    for (const timer of this.#timers) {
      if (timer._destroyed) this.#timers.delete(timer);
      else if (timer._idleTimeout > 1 && SUSPENSE_THROTTLE.test(timer._onTimeout.name))
        Object.assign(timer, { _idleTimeout: 1 }).refresh();
    }
    const hasNoDelay = (timer: NodeTimeout) => timer._idleTimeout <= 1 && timer._repeat === null;
    return this.#requests.size + this.#jobs.size > 0 || this.#timers.values().some(hasNoDelay);
  }

  /** A paragraph about a real timer that has outlasted its step; empty if none has. */
  describeTimer(): string {
    if (this.#timerMs === undefined) return '';
    return `The implementation has started a real timer of ${durationText(this.#timerMs)}, which the simulated clock does not fire. A module keeps the real setTimeout if it is loaded before actorum/testing, so import that first, or list it in the setup files of your test runner.`;
  }

  /** Sentences about the real work that may explain a difference. */
  listCauses(): string[] {
    return [
      this.describeTimer(),
      (this.#hasUsedIo || this.isConnected) &&
        'Real input or output may explain this. If a step has to wait for another process or thread, return that promise from `send`, or await it in `read`. A server that was opened outside of `start` has real clocks and timers.',
      this.#isEndless &&
        `The real work of a step has not ended within ${durationText(MAX_SETTLE_MS)}, so the test has gone on without it.`,
    ].flatMap((text) => text || []);
  }
}
