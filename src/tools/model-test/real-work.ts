import { awaitRealTurn, countIoEvents, sleepReally } from '../../core/platform/real-time.ts';
import { durationText } from '../../core/runtime/introspection/labels.ts';
import { watchResources } from './path-world.ts';
import { startStopwatch } from './waiting.ts';

/** A real timer. Node has no public way to its delay and its state. */
type NodeTimeout = { _idleTimeout: number; _repeat: number | null; _destroyed: boolean; hasRef(): boolean };

/** The requests for files, names and connections. Each ends by itself, with one callback. */
const REQUEST = /^(?:FSREQ|FILEHANDLECLOSEREQ|GET\w+REQWRAP|(?:TCP|PIPE)CONNECTWRAP)/;
/** Node's own resources for input and output have names in capitals. Random bytes are drawn synchronously. */
const INPUT_OR_OUTPUT = /^(?!RANDOMBYTESREQUEST)[A-Z\d_]+$/;
const CONNECTIONS = ['TCPSocketWrap', 'ProcessWrap'];

/** How long a step waits for its work. After that, the work counts as endless, and each step gets only `QUICK_TURNS`. */
const MAX_SETTLE_MS = 2000;
const QUICK_TURNS = 20;

/** The work of an implementation that the simulation does not control: real timers, files and sockets. */
export class RealWork {
  /** How many real timers, and how much input and output, the implementation has started. */
  started = 0;
  /** Whether it has created anything that needs a turn of the event loop, since the last turn. */
  needsTurn = false;
  readonly #requests = new Set<number>();
  readonly #timers = new Set<NodeTimeout>();
  #timerMs: number | undefined;
  #hasUsedIo = false;
  #isEndless = false;
  readonly #watcher = watchResources((id) => {
    if (this.#requests.delete(id)) this.needsTurn = true;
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
  }

  /** Whether the process has a socket or a child. One that was opened before the test creates no resource when it is used. */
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
    let isWaiting = this.#requests.size > 0;
    for (const timer of this.#timers) {
      const isImmediate = timer._idleTimeout <= 1 && timer._repeat === null;
      if (isImmediate && !timer._destroyed) isWaiting = true;
      else this.#timers.delete(timer);
      // Node's own timers, as for idle sockets, do not keep the process alive.
      if (!isImmediate && timer.hasRef()) this.#timerMs = timer._idleTimeout;
    }
    return isWaiting;
  }

  /** Sentences about the real work that may explain a difference. */
  listCauses(): string[] {
    return [
      this.#timerMs !== undefined &&
        `The implementation has started a real timer of ${durationText(this.#timerMs)}, which the simulated clock does not fire. A module keeps the real setTimeout if it is loaded before actorum/testing, so import that first, or list it in the setup files of your test runner.`,
      (this.#hasUsedIo || this.isConnected) &&
        'Real input or output may explain this. If a step has to wait for another process or thread, return that promise from `send`, or await it in `read`. A server that was opened outside of `start` has real clocks and timers.',
      this.#isEndless &&
        `The real work of a step has not ended within ${durationText(MAX_SETTLE_MS)}, so the test has gone on without it.`,
    ].filter((text) => text !== false);
  }
}
