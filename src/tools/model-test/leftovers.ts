import { durationText } from '../../core/runtime/introspection/labels.ts';
import { inWords } from '../../core/util/usage.ts';
import type { RealWork } from './real-work.ts';
import { moveTimer, type Timer, VirtualTime } from './virtual-time.ts';

/** Schedulers and batches wait at most so long. A longer timer may be a watchdog that ends the process. */
const SHORT_MS = 1000;
/** A timer that fires may start another, so many times in a row. */
const ROUNDS = 3;
const MAX_LISTED = 5;

/**
 * The timers that are pending at the end of their paths. Most belong to an instance that is gone, and must not disturb the
 * next one. But a module or a server that all paths share would wait for its timer for good.
 */
export class Leftovers {
  /** Whether a path is known to need the timers of earlier ones. */
  areShared = false;
  readonly #work: RealWork;
  readonly #timers = new Set<Timer>();
  readonly #names = new Set<string>();

  constructor(work: RealWork) {
    this.#work = work;
  }

  get isEmpty(): boolean {
    return this.#timers.size === 0;
  }

  /** Takes the timers of a path that has ended. */
  collect({ timers }: VirtualTime): void {
    for (const timer of [...timers]) {
      const { delayMs, traits } = timer;
      if (traits?.hasRef())
        this.#names.add(`${traits.repeats ? 'an interval' : 'a timeout'} of ${durationText(delayMs)}`);
      // The timers of an XState actor have no traits, and end with it.
      if (traits !== undefined) moveTimer(timer, this.#timers);
    }
  }

  /** If the timers are shared, fires them before a path, which takes over those that go on. */
  async handOver(time: VirtualTime): Promise<void> {
    if (!this.areShared) return;
    await this.#fire(({ delayMs, traits }) => delayMs <= SHORT_MS || traits!.hasRef());
    time.adopt([...this.#timers]);
  }

  /** Fires the short timers at the end of a test, so that shared modules work in later tests. */
  release(): Promise<void> {
    return this.#fire(({ delayMs }) => delayMs <= SHORT_MS);
  }

  async #fire(isFired: (timer: Timer) => boolean): Promise<void> {
    const chosen = [...this.#timers].filter(isFired);
    if (chosen.length === 0) return;
    using time = new VirtualTime(this.#work);
    time.adopt(chosen);
    for (let round = 0; round < ROUNDS; round += 1)
      for (const timer of [...time.timers].filter(isFired).sort((a, b) => a.dueMs - b.dueMs)) {
        // An instance that was stopped may throw, which says nothing about its machine.
        if (time.timers.has(timer)) await Promise.try(() => time.fire(timer)).catch(() => {});
        await this.#work.settle();
      }
    for (const timer of [...time.timers]) moveTimer(timer, this.#timers);
  }

  /** A paragraph for the report; empty if no timer was left. */
  describe(hasStop: boolean): string {
    if (this.#names.size === 0) return '';
    const names = [...this.#names];
    const more = names.length > MAX_LISTED ? [`${names.length - MAX_LISTED} more`] : [];
    const list = inWords([...names.slice(0, MAX_LISTED), ...more], 'and');
    return hasStop
      ? `These timers are still pending after \`stop\`: ${list}.`
      : `These timers are still pending at the end of a path: ${list}. To test that the implementation cancels them, give \`stop\`.`;
  }
}
