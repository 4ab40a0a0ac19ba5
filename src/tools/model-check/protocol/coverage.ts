import { activeStates, type ChartTransition } from '../../../core/xstate/outline.ts';
import {
  type Charts,
  measureCoverage,
  nameTransitions,
  type TransitionCoverage,
} from '../../workloads/transition-coverage.ts';
import type { Input, Observation } from './processes.ts';

/** The parts of a `Reaction` that coverage needs. */
type Step = {
  readonly before: Observation;
  readonly input: Input;
  readonly after: Observation;
  readonly taken: readonly ChartTransition[];
};

/**
 * Records which transitions of the chart the runs of a check have taken. Computing a step is not enough for that,
 * because a bound or the clock of a synchronous network may still forbid it.
 */
export class SearchCoverage {
  /** Whether the nodes of a run without faults were still replying to each other when time had to pass. */
  hasLongExchange = false;
  readonly #charts: Charts;
  /** The transitions of the search itself, after which it has checked the invariants. */
  readonly #searched = new Set<ChartTransition>();
  /** The transitions of the runs without faults, which have no bound on timeouts. */
  readonly #simulated = new Set<ChartTransition>();
  /** The events of the timers that have fired in the search. */
  readonly #firedEvents = new Set<string>();
  /** The states with a running timer, and those of them in which a node had no timeouts left. */
  readonly #waiting = { within: new Set<Observation>(), timeouts: new Set<Observation>() };

  constructor(charts: Charts) {
    this.#charts = charts;
  }

  /** @param timeoutsLeft those of the node after this step */
  addSearched({ before, input, after, taken }: Step, timeoutsLeft: number): void {
    for (const transition of taken) this.#searched.add(transition);
    if (input.type === 'timer') this.#firedEvents.add(before.timerEvents.get(input.name)!);
    if (after.timerEvents.size === 0) return;
    this.#waiting.within.add(after);
    if (timeoutsLeft === 0) this.#waiting.timeouts.add(after);
  }

  addSimulated({ taken }: Step): void {
    for (const transition of taken) this.#simulated.add(transition);
  }

  /** Adds the transitions that another check of the same charts has taken. */
  addTransitionsOf(other: SearchCoverage): void {
    for (const transition of other.#searched) this.#searched.add(transition);
    for (const transition of other.#simulated) this.#simulated.add(transition);
    for (const type of other.#firedEvents) this.#firedEvents.add(type);
  }

  get hasFiredTimer(): boolean {
    return this.#firedEvents.size > 0;
  }

  /** Whether a timer was running at a process that had no timeouts left. */
  get hasReachedTimeouts(): boolean {
    return this.#waiting.timeouts.size > 0;
  }

  get transitions(): TransitionCoverage {
    return measureCoverage(this.#charts, new Set([...this.#searched, ...this.#simulated]));
  }

  /**
   * Names the transitions that the search has never taken, although their timers were running when a bound ended a run.
   * A delayed event that has no such transition is named itself.
   */
  listUnfired(bound: 'timeouts' | 'within'): string[] {
    const names = nameTransitions(this.#charts, this.#searched);
    const taken = new Set(Array.from(this.#searched, (transition) => names.get(transition)));
    const unfired = new Set<string>();
    for (const { timerEvents, snapshots } of this.#waiting[bound]) {
      const states = [...snapshots.values()].flatMap((one) => activeStates(one));
      for (const type of timerEvents.values()) {
        const untaken = states
          .flatMap(({ on }) => on.get(type) ?? [])
          .flatMap((transition) => names.get(transition) ?? [])
          .filter((name) => !taken.has(name));
        for (const name of untaken) unfired.add(`"${name}"`);
        if (untaken.length === 0 && !this.#firedEvents.has(type)) unfired.add(`the delayed event "${type}"`);
      }
    }
    return [...unfired];
  }
}
