import { awaitMicrotasks, readRealMs } from '../../core/platform/real-time.ts';
import { enterAsync, type Source, type TimerTraits } from '../../core/platform/world/current.ts';
import { formatNumber } from '../../core/util/format.ts';
import { Prng } from '../../core/util/prng.ts';
import { type Draw, START_DATE_MS } from '../paths/clock.ts';
import { MAX_TIMERS_PER_WAIT } from '../paths/timed-visit.ts';
import { toWholeMs } from '../paths/timers.ts';
import { type OpenWorld, openWorld } from './async-world.ts';
import { installPathWorld, type PathWorld } from './path-world.ts';
import { ACT_WARNING, SUSPENSE_THROTTLE } from './react.ts';
import type { RealWork } from './real-work.ts';

export type Timer = {
  dueMs: number;
  readonly delayMs: number;
  readonly fire: () => void;
  readonly traits: TimerTraits | undefined;
  /** The set that has it now. A timer may outlive its path. */
  home: Set<Timer>;
  /** When it is due in real time, if `read` or `stop` has started it. */
  readonly realDueMs: number | undefined;
};

/** A step runs so many animation frames in a row at one time, and a wait ten times as many. The others need time to pass. */
export const MAX_FRAMES = 10;
/** After so many timers of a wait, only one in so many gets a turn of the event loop, unless it has asked for one. */
const TIMERS_WITH_TURNS = 1000;

/** The paths that run now, in the order of their starts. */
const running = new Set<VirtualTime>();

/** The clock, the timers and the random numbers of an implementation in this process, on one path. */
export class VirtualTime {
  /** The next random numbers. After those, the implementation gets others from a fixed seed. */
  draws: Draw[] = [];
  /** The reasons of the implementation's unhandled rejections. */
  readonly rejections: unknown[] = [];
  /** In the order of their starts. */
  readonly timers = new Set<Timer>();
  /** The requested animation frames of a DOM, by their ids. */
  readonly frames = new Map<unknown, () => void>();
  #nowMs = 0;
  readonly #work: RealWork;
  readonly #prng = new Prng(0x5eed);
  readonly #sources = this.#createWorld(false);
  readonly #world: OpenWorld = openWorld(this.#sources);
  readonly #observerWorld: OpenWorld = openWorld(this.#createWorld(true));

  /** @param work the same for all paths of a test */
  constructor(work: RealWork) {
    this.#work = work;
    running.add(this);
  }

  [Symbol.dispose](): void {
    running.delete(this);
    this.#world[Symbol.dispose]();
    this.#observerWorld[Symbol.dispose]();
  }

  /** Calls a function of the implementation. @param isObserver whether `fireOverdue` fires the timers that it starts */
  run<T>(call: () => T, isObserver = false): T {
    installPathWorld();
    return (isObserver ? this.#observerWorld : this.#world).run(call);
  }

  /** Whether a promise may be waiting for a timer. The timers of libraries for their idle sockets have no ref. */
  get hasTimers(): boolean {
    return this.timers.values().some(({ traits }) => traits?.hasRef() !== false);
  }

  /** @returns a function that cancels the timer */
  startTimer(givenMs: number, fire: () => void, traits?: TimerTraits, isObserver = false): () => void {
    const delayMs = SUSPENSE_THROTTLE.test(traits?.name ?? '') ? 0 : toWholeMs(givenMs);
    const realDueMs = isObserver ? enterAsync(null, readRealMs) + delayMs : undefined;
    const timer = { dueMs: this.#nowMs + delayMs, delayMs, fire, traits, home: this.timers, realDueMs };
    this.timers.add(timer);
    return () => void timer.home.delete(timer);
  }

  /** Takes over timers of earlier paths, and starts them again. */
  adopt(timers: readonly Timer[]): void {
    for (const timer of timers)
      moveTimer(Object.assign(timer, { dueMs: this.#nowMs + timer.delayMs }), this.timers);
  }

  /** Fires the timers that are due within so many milliseconds. The work of the step ends before each, and at the end. */
  async wait(waitMs: number): Promise<void> {
    const endMs = this.#nowMs + waitMs;
    let framesLeft = MAX_FRAMES * MAX_FRAMES;
    // These count within one millisecond.
    let [timers, frames] = [0, 0];
    for (let total = 0; ; total += 1) {
      const hasTurn = total < TIMERS_WITH_TURNS || total % TIMERS_WITH_TURNS === 0;
      if (!hasTurn) await awaitMicrotasks();
      if (hasTurn || this.#work.needsTurn || (this.#findNext()?.dueMs ?? Number.POSITIVE_INFINITY) > endMs)
        await this.#work.settle();
      const timer = this.#findNext();
      if (timer?.dueMs !== this.#nowMs && this.frames.size > 0 && frames < MAX_FRAMES && framesLeft > 0) {
        [frames, framesLeft] = [frames + 1, framesLeft - 1];
        for (const id of [...this.frames.keys()]) this.run(() => this.frames.get(id)?.());
        continue;
      }
      if (timer === undefined || timer.dueMs > endMs) break;
      if (timer.dueMs > this.#nowMs) [timers, frames] = [0, 0];
      if (++timers > MAX_TIMERS_PER_WAIT)
        throw new Error(`more than ${formatNumber(MAX_TIMERS_PER_WAIT)} timers fire in one millisecond`);
      this.fire(timer);
    }
    this.#nowMs = endMs;
  }

  /** Moves the clock to a timer, and fires only that one. */
  fire(timer: Timer): void {
    this.#nowMs = Math.max(this.#nowMs, timer.dueMs);
    this.timers.delete(timer);
    enterAsync(this.#sources, timer.fire);
  }

  /** Fires the timers that an observer has started since a real time, if their delay has really passed. The clock stays. */
  fireOverdue(sinceMs: number): void {
    for (const timer of [...this.timers]) {
      const { realDueMs = Number.NEGATIVE_INFINITY, delayMs } = timer;
      if (realDueMs >= sinceMs + delayMs && realDueMs <= readRealMs() && this.timers.delete(timer))
        timer.fire();
    }
  }

  #findNext(): Timer | undefined {
    let next: Timer | undefined;
    for (const timer of this.timers) if (next === undefined || timer.dueMs < next.dueMs) next = timer;
    return next;
  }

  read(source: Source): number {
    if (source === 'performance.now()') return this.#nowMs;
    if (source === 'Date.now()') return START_DATE_MS + this.#nowMs;
    const index = this.draws.findIndex((draw) => draw.source === source);
    return index < 0 ? this.#prng.fraction() : this.draws.splice(index, 1)[0]!.value;
  }

  /** The code of a path may go on after it, as a shared server does. It then follows the path that runs, or else real time. */
  #findHeir(): VirtualTime | undefined {
    if (running.has(this)) return this;
    const others = [...running];
    return others.find((other) => other.#work === this.#work) ?? others.at(-1);
  }

  #createWorld(isObserver: boolean): PathWorld {
    const heir = () => this.#findHeir();
    const startTimer: PathWorld['startTimer'] = (delayMs, fire, traits) =>
      heir()!.startTimer(delayMs, fire, traits, isObserver);
    return {
      read: (source) => heir()?.read(source),
      get startTimer() {
        return heir() && startTimer;
      },
      get frames() {
        return heir()?.frames;
      },
      mutes: ([text]) => heir() !== undefined && typeof text === 'string' && ACT_WARNING.test(text),
      onRejection: (reason) => heir()?.rejections.push(reason) !== undefined,
      onJob(promise) {
        const time = heir();
        return time ? time.#work.include(promise) : promise;
      },
      onResource(id, type, resource) {
        const time = heir();
        if (time) time.#work.add(id, type, resource);
      },
    };
  }
}

export function moveTimer(timer: Timer, home: Set<Timer>): void {
  timer.home.delete(timer);
  timer.home = home.add(timer);
}
