import { awaitRealTurn } from '../../../core/platform/index.ts';
import type { Timers } from '../../../core/runtime/index.ts';
import { Schedule, simulatedTimers } from '../../../tools/simulator/index.ts';

/** The timers that a machine asks for: back-offs (`invocations.ts`), rates (`rates.ts`) and timeouts (`executor/attempts.ts`). */
const MACHINE_TIMERS = /^(?:delay|rate|timeout) /;
/** The node is idle when its housekeeping has run for this long without a commit. It polls at least so often. */
const IDLE_MS = 1000;
/** More turns without a call of the test mean that the actors are in a loop. */
const MAX_TURNS = 20_000;

/**
 * The time of a test node. The clock moves only in `moveTowards`, so calls and restarts take no time.
 *
 * The node's housekeeping, such as heartbeats and polls, has a schedule of its own. That runs after each turn until the
 * node is idle, and not during a jump of the clock. So a year costs only as much as its steps.
 */
export class VirtualTime {
  readonly #clock = new Schedule();
  readonly #housekeeping = new Schedule();
  readonly #turns: (() => void)[] = [];
  #turnCount = 0;
  /** The time of the housekeeping at which the node counts as idle. */
  #idleAtMs = 0;
  #running: Promise<void> | null = null;

  /** @param startMs milliseconds since 1970 */
  constructor(startMs: number) {
    this.#clock.runNext(startMs);
  }

  readonly nowMs = (): number => Math.floor(this.#clock.nowMs);

  /** Whether the latest `settle` has failed because the actors never became idle. */
  get hasFoundLoop(): boolean {
    return this.#turnCount > MAX_TURNS;
  }

  /** Runs a function in a later turn, also if no call of the test waits for it. */
  readonly defer = (run: () => void): void => {
    this.#turns.push(run);
    this.#running ??= this.#run();
  };

  /** Creates the timers for one start of the node. After `clearAll` none of them fires. */
  createTimers(): Timers & { clearAll(): void } {
    let isLive = true;
    const live = (run: () => void) => (isLive ? run() : undefined);
    const onClock = simulatedTimers(this.#clock, live);
    const housekeeping = simulatedTimers(this.#housekeeping, live);
    const select = (name: string) => (MACHINE_TIMERS.test(name) ? onClock : housekeeping);
    return {
      set: (name, delayMs, fire) => select(name).set(name, delayMs, fire),
      clear: (name) => select(name).clear(name),
      clearAll() {
        isLive = false;
      },
    };
  }

  /** Lets the housekeeping run for at least `IDLE_MS` before the node counts as idle. */
  stayBusy(): void {
    this.#idleAtMs = Math.max(this.#idleAtMs, this.#housekeeping.nowMs + IDLE_MS);
  }

  /**
   * Resolves when the node has done all that it can do without time.
   * @throws Error if that never ends
   */
  settle(): Promise<void> {
    this.#turnCount = 0;
    this.stayBusy();
    this.#running ??= this.#run();
    return this.#running;
  }

  /** Moves the clock to this time, or to an earlier back-off or timeout, which then fires. */
  moveTowards(timeMs: number): void {
    this.#clock.runNext(timeMs);
  }

  async #run(): Promise<void> {
    try {
      do {
        await awaitRealTurn();
        this.#turnCount += 1;
        if (this.#turnCount > MAX_TURNS)
          throw new Error(
            `the actors have taken ${MAX_TURNS} turns while no time has passed; look for a loop of events between actors, or of delays of 0 ms`,
          );
      } while (this.#takeTurn());
    } finally {
      this.#running = null;
    }
  }

  /** Runs the deferred functions. Without any, it fires timers until there are some. Returns false if the node is idle. */
  #takeTurn(): boolean {
    while (this.#turns.length === 0) {
      const hasFired = this.#clock.runNext(this.#clock.nowMs) || this.#housekeeping.runNext(this.#idleAtMs);
      if (!hasFired) return false;
    }
    for (const run of this.#turns.splice(0)) run();
    return true;
  }
}
