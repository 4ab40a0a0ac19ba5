import { sum } from 'd3-array';
import { durationText } from '../../core/runtime/introspection/labels.ts';
import { stateText } from '../../core/runtime/plain-data.ts';
import { asObject } from '../../core/util/containers.ts';
import { formatNumber } from '../../core/util/format.ts';
import { attempt, MAX_TIMERS_PER_WAIT, namesOf } from '../paths/timed-visit.ts';
import type { PendingTimer } from './session.ts';
import { replay } from './shrink.ts';
import { inModel, type TestPath } from './test-path.ts';

/** An interval may count its ticks, so a path waits for its first tick, and then for this one. */
const LAST_TICK = 100;
/** The paths for timers that stay pending in later states get as many steps as the planned ones, or else so many. */
const MIN_LATER_STEPS = 50;
/** How often repeating timers may fire during the long waits of one test. A week beside an interval of a second fits. */
const MAX_TICKS = 700_000;

type Sighting = {
  readonly path: TestPath;
  readonly timer: PendingTimer;
  readonly isBasic: boolean;
  /** All timers that are pending after the step. */
  readonly pending: readonly PendingTimer[];
};

/** Whether the wait for a timer is cheap, even if each pending timer turns out to repeat. */
function isShort({ path, timer, pending }: Sighting): boolean {
  return countTicks(pending, timer.dueMs - path.timed.nowMs) <= MAX_TIMERS_PER_WAIT;
}

/** How often the fastest of some repeating timers fires during a wait. */
function countTicks(timers: readonly PendingTimer[], waitMs: number): number {
  return waitMs / Math.max(1, Math.min(...timers.map(({ delayMs }) => delayMs)));
}

/**
 * The timers that an implementation has and its machine lacks. The planned paths wait only for the machine's timers, so
 * further paths wait for each of these: after the step that starts it, and in each other state in which it is pending.
 */
export class OwnTimers {
  /** The timers for which no path can wait, as entries of `uncovered`. */
  readonly uncovered = new Set<string>();
  /** The shortest path to each kind of timer in each state. Null once a path has waited for it. */
  readonly #sightings = new Map<string, Sighting | null>();
  /** The keys of the timers after the last step, with their due times. */
  #latest: (readonly [key: string, dueMs: number])[] = [];
  #areAllPlannedTaken = false;
  /** The delays of the timeouts that start again when they fire. */
  readonly #chainedMs = new Set<number>();
  #ticksLeft = MAX_TICKS;

  /** Notes the timers that are pending after a step, and those that were before it. */
  note(path: TestPath, timers: readonly PendingTimer[], before: readonly PendingTimer[]): void {
    const { dueMs, nowMs } = path.timed;
    for (const [key, ms] of this.#latest.splice(0))
      if (path.step?.kind === 'wait' && ms === nowMs) this.#sightings.set(key, null);
    const own = timers.filter((timer) => !dueMs.values().some((ms) => ms === timer.dueMs));
    if (own.length === 0) return;
    const state = JSON.stringify(path.state.value);
    for (const timer of own) {
      const isSame = (old: PendingTimer) =>
        old.delayMs === timer.delayMs && (old.dueMs === timer.dueMs || (old.repeats && timer.repeats));
      const isNew = !before.some(isSame);
      const isBasic = isNew && !this.#areAllPlannedTaken;
      if (before.some((old) => old.delayMs === timer.delayMs && old.dueMs <= nowMs && !old.repeats))
        this.#chainedMs.add(timer.delayMs);
      if (!isBasic && this.#countTicks(timers, timer.dueMs) > MAX_TIMERS_PER_WAIT) continue;
      // Jitter gives one timer many delays.
      const key = `${state} ${Math.round(2 * Math.log2(timer.delayMs))}`;
      const basicKey = `${key} ${path.visits.map(namesOf).join() || asObject(asObject(path.step).event).type}`;
      if (!timer.repeats)
        for (const one of isNew ? [key, basicKey] : [key]) this.#latest.push([one, timer.dueMs]);
      for (const one of isBasic ? [key, basicKey] : [key]) {
        const known = this.#sightings.get(one);
        if (known === undefined || (known !== null && path.length < known.path.length))
          this.#sightings.set(one, { path, timer, isBasic: one !== key, pending: timers });
      }
    }
  }

  /**
   * Yields the paths that wait for these timers. The caller takes each before the next, which may show further timers.
   */
  *listPaths(planned: readonly TestPath[]): Generator<TestPath> {
    this.#areAllPlannedTaken = true;
    for (const end of planned) yield* this.#insertWaits(end);
    const taken = new Map<TestPath, Set<number>>();
    const plannedSteps = sum(planned, ({ length }) => length);
    let left = Math.max(MIN_LATER_STEPS, plannedSteps);
    // The short waits come first, because they show which timeouts repeat.
    const rankOf = (one: Sighting) => (one.isBasic ? Number(!isShort(one)) : 2);
    for (const rank of [0, 1, 2])
      for (const [key, sighting] of this.#sightings) {
        if (sighting === null || rankOf(sighting) !== rank) continue;
        this.#sightings.set(key, null);
        const { path, timer, isBasic } = sighting;
        const times = taken.getOrInsert(path, new Set());
        if (times.has(timer.dueMs) || (!isBasic && path.length >= left)) continue;
        times.add(timer.dueMs);
        const end = this.#waitFor(sighting);
        if (end === null) continue;
        if (!isBasic) left -= end.length;
        yield end;
      }
  }

  /** Repeats a planned path with a wait for each timer that it starts. A path for each would repeat its beginning. */
  #insertWaits(end: TestPath): TestPath[] {
    const open = [...this.#sightings.values()].filter(
      (one) => one?.isBasic && !one.timer.repeats && isShort(one),
    );
    const byPath = Map.groupBy(open, (one) => one!.path);
    const paths = end.list();
    const waitsOf = (path: TestPath) => {
      const { nowMs, dueMs } = path.timed;
      const timeMs = byPath.get(path)?.[0]?.timer.dueMs;
      // A timer of the machine would change the course of the path.
      if (timeMs === undefined || dueMs.values().some((ms) => ms <= timeMs)) return [];
      return [{ step: { kind: 'wait', waitMs: timeMs - nowMs } as const, ended: undefined, previous: path }];
    };
    const waiting = paths.filter((path) => waitsOf(path).length > 0);
    if (waiting.length < 2) return [];
    const steps = paths.slice(0, waiting.at(-1)!.length + 1).flatMap((path) => [path, ...waitsOf(path)]);
    return [inModel(() => replay([paths[0]!, steps.slice(1)]))];
  }

  #countTicks(pending: readonly PendingTimer[], waitMs: number): number {
    return countTicks(
      pending.filter(({ repeats, delayMs }) => repeats || this.#chainedMs.has(delayMs)),
      waitMs,
    );
  }

  #waitFor({ path, timer: { dueMs, delayMs, repeats }, isBasic, pending }: Sighting): TestPath | null {
    const skip = (reason: string) => {
      const state = stateText(path.state.value) || 'its only state';
      if (isBasic)
        this.uncovered.add(
          `the implementation's timer of ${durationText(delayMs)} in ${state}, because ${reason}`,
        );
      return null;
    };
    const [firstMs, lastMs] = [dueMs - path.timed.nowMs, (LAST_TICK - 1) * delayMs];
    const ticks = this.#countTicks(pending, firstMs);
    const isLong = ticks > MAX_TIMERS_PER_WAIT;
    if (isLong && (!isBasic || ticks > this.#ticksLeft))
      return skip(`its repeating timers would fire ${formatNumber(Math.round(ticks))} times during the wait`);
    const hasLastTick = repeats && isBasic && this.#countTicks(pending, lastMs) <= MAX_TIMERS_PER_WAIT;
    let end = path;
    const obstacle = attempt(() => {
      for (const waitMs of hasLastTick ? [firstMs, lastMs] : [firstMs])
        end = inModel(() => end.take({ kind: 'wait', waitMs }));
    });
    if (end === path) return skip(`the machine cannot wait for it: ${obstacle?.message}`);
    if (isLong) this.#ticksLeft -= ticks;
    return end;
  }
}
