import { durationText } from '../../core/runtime/introspection/labels.ts';
import { messageOf } from '../../core/util/format.ts';
import { inWords } from '../../core/util/usage.ts';
import { shorten } from '../paths/advice.ts';
import type { Calls } from './calls.ts';
import type { RealWork } from './real-work.ts';
import { moveTimer, type Timer, VirtualTime } from './virtual-time.ts';

/** Schedulers and batches wait at most so long. A longer timer may be a watchdog that ends the process. */
const SHORT_MS = 1000;
/** A timer that fires may start another, and so may a call that ends. These are the longest such chains. */
const ROUNDS = { timers: 3, calls: 10 };
const MAX_LISTED = 5;

/**
 * The timers and calls that are pending at the end of their paths. Most belong to an instance that is gone, and must not
 * disturb the next one. But a module that all paths share would wait for them for good: a scheduler for its timer, and
 * React for an action, with which it entangles all later ones.
 */
export class Leftovers {
  /** Whether a path is known to need the end of what earlier ones have left. */
  areShared = false;
  readonly #work: RealWork;
  readonly #timers = new Set<Timer>();
  readonly #calls = new Set<Calls>();
  readonly #names = new Set<string>();
  /** The messages of the errors that leftovers have thrown when they were ended. */
  readonly #errors = new Set<string>();
  #released: Promise<void> | undefined;

  constructor(work: RealWork) {
    this.#work = work;
  }

  get isEmpty(): boolean {
    return this.#timers.size === 0 && this.#listOpenCalls().length === 0;
  }

  /** Takes over from a path that has ended. */
  collect({ timers }: VirtualTime, calls: Calls): void {
    this.#calls.add(calls);
    for (const timer of [...timers]) {
      const { delayMs, traits } = timer;
      if (traits?.hasRef())
        this.#names.add(`${traits.repeats ? 'an interval' : 'a timeout'} of ${durationText(delayMs)}`);
      // The timers of an XState actor have no traits, and end with it.
      if (traits !== undefined) moveTimer(timer, this.#timers);
    }
  }

  /** If the leftovers are shared, ends them before a path, which takes over the timers that go on. */
  async handOver(time: VirtualTime): Promise<void> {
    if (!this.areShared) return;
    await this.#end(({ delayMs, traits }) => delayMs <= SHORT_MS || traits?.hasRef() === true);
    time.adopt([...this.#timers]);
  }

  /** Ends the calls and fires the short timers at the end of a test, so that shared modules work in later tests. */
  release(): Promise<void> {
    this.#released ??= this.#end(({ delayMs }) => delayMs <= SHORT_MS);
    return this.#released;
  }

  #listOpenCalls(): Calls[] {
    return [...this.#calls].filter(({ isAnyOpen }) => isAnyOpen);
  }

  /** An instance that was stopped may throw or reject, which says nothing about its machine. The report only mentions it. */
  async #end(isFired: (timer: Timer) => boolean): Promise<void> {
    if (this.isEmpty) return;
    using time = new VirtualTime(this.#work);
    time.adopt([...this.#timers].filter(isFired));
    const note = (error: unknown) => this.#errors.add(messageOf(error));
    const attempt = async (call: () => void) => {
      await Promise.try(() => time.run(call)).catch(note);
      await this.#work.settle();
    };
    for (let round = 0; round < ROUNDS.timers; round += 1) {
      for (let chain = 0; chain < ROUNDS.calls && this.#listOpenCalls().length > 0; chain += 1)
        await attempt(() => {
          for (const calls of this.#listOpenCalls()) calls.endAll();
        });
      for (const timer of [...time.timers].filter(isFired).sort((a, b) => a.dueMs - b.dueMs))
        if (time.timers.has(timer)) await attempt(() => time.fire(timer));
    }
    await time.wait(0).catch(note);
    for (const timer of [...time.timers]) moveTimer(timer, this.#timers);
  }

  /** A paragraph for the report; empty if no leftover has thrown. */
  describeErrors(): string {
    const errors = [...this.#errors].slice(0, MAX_LISTED).join('; ');
    return errors && `Code that outlived its path has thrown, which is no failure: ${errors}`;
  }

  /** A paragraph for the report; empty if no timer was left. */
  describe(hasStop: boolean): string {
    if (this.#names.size === 0) return '';
    const list = inWords(shorten([...this.#names], MAX_LISTED), 'and');
    return hasStop
      ? `These timers are still pending after \`stop\`: ${list}.`
      : `These timers are still pending at the end of a path: ${list}. To test that the implementation cancels them, give \`stop\`.`;
  }
}
