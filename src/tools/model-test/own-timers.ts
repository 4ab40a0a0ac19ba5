import { durationText } from '../../core/runtime/introspection/labels.ts';
import { stateText } from '../../core/runtime/plain-data.ts';
import { asObject } from '../../core/util/containers.ts';
import { attempt, MAX_TIMERS_PER_WAIT, namesOf } from '../paths/moment.ts';
import type { PendingTimer } from './session.ts';
import { replay } from './shrink.ts';
import { inModel, type Trail } from './trail.ts';

/** An interval may count its ticks, so a path waits for its first tick, and then for this one. */
const LAST_TICK = 100;
/** The paths for timers that stay pending in later states get as many steps as the planned ones, or else so many. */
const MIN_LATER_STEPS = 50;

type Sighting = { readonly trail: Trail; readonly timer: PendingTimer; readonly isBasic: boolean };

/**
 * The timers that an implementation has and its machine lacks. The planned paths wait only for the machine's timers, so
 * further paths wait for each of these: after the step that starts it, and in each other state in which it is pending.
 */
export class OwnTimers {
  /** The timers for which the machine cannot wait, as entries of `uncovered`. */
  readonly uncovered = new Set<string>();
  /** The shortest path to each kind of timer in each state. Null once a path has waited for it. */
  readonly #sightings = new Map<string, Sighting | null>();
  /** The keys of the timers after the last step, with their due times. */
  #latest: (readonly [key: string, dueMs: number])[] = [];
  #areAllPlannedTaken = false;

  /** Notes the timers that are pending after a step, and those that were before it. */
  note(trail: Trail, timers: readonly PendingTimer[], before: readonly PendingTimer[]): void {
    const { dueMs, nowMs } = trail.moment;
    for (const [key, ms] of this.#latest.splice(0))
      if (trail.step?.kind === 'wait' && ms === nowMs) this.#sightings.set(key, null);
    const own = timers.filter((timer) => !dueMs.values().some((ms) => ms === timer.dueMs));
    if (own.length === 0) return;
    const tickMs = Math.min(...timers.flatMap(({ repeats, delayMs }) => (repeats ? [delayMs] : [])));
    const state = JSON.stringify(trail.state.value);
    for (const timer of own) {
      const isSame = (old: PendingTimer) =>
        old.delayMs === timer.delayMs && (old.dueMs === timer.dueMs || (old.repeats && timer.repeats));
      const isNew = !before.some(isSame);
      const isBasic = isNew && !this.#areAllPlannedTaken;
      // Such a path would take long, because an interval ticks all the time.
      if (!isBasic && timer.dueMs > MAX_TIMERS_PER_WAIT * tickMs) continue;
      // Jitter gives one timer many delays.
      const key = `${state} ${Math.round(2 * Math.log2(timer.delayMs))}`;
      const basicKey = `${key} ${trail.visits.map(namesOf).join() || asObject(asObject(trail.step).event).type}`;
      if (!timer.repeats)
        for (const one of isNew ? [key, basicKey] : [key]) this.#latest.push([one, timer.dueMs]);
      for (const one of isBasic ? [key, basicKey] : [key]) {
        const known = this.#sightings.get(one);
        if (known === undefined || (known !== null && trail.length < known.trail.length))
          this.#sightings.set(one, { trail, timer, isBasic: one !== key });
      }
    }
  }

  /**
   * Yields the paths that wait for these timers. The caller takes each before the next, which may show further timers.
   */
  *listPaths(planned: readonly Trail[]): Generator<Trail> {
    this.#areAllPlannedTaken = true;
    for (const end of planned) yield* this.#insertWaits(end);
    const taken = new Map<Trail, Set<number>>();
    let left = Math.max(
      MIN_LATER_STEPS,
      planned.reduce((sum, { length }) => sum + length, 0),
    );
    for (const isBasic of [true, false])
      for (const [key, sighting] of this.#sightings) {
        if (sighting?.isBasic !== isBasic) continue;
        this.#sightings.set(key, null);
        const { trail, timer } = sighting;
        const times = taken.getOrInsert(trail, new Set());
        if (times.has(timer.dueMs) || (!isBasic && trail.length >= left)) continue;
        times.add(timer.dueMs);
        const end = this.#waitFor(sighting);
        if (end === null) continue;
        if (!isBasic) left -= end.length;
        yield end;
      }
  }

  /** Repeats a planned path with a wait for each timer that it starts. A path for each would repeat its beginning. */
  #insertWaits(end: Trail): Trail[] {
    const open = [...this.#sightings.values()].filter((one) => one?.isBasic && !one.timer.repeats);
    const byTrail = Map.groupBy(open, (one) => one!.trail);
    const trails = end.list();
    const waitsOf = (trail: Trail) => {
      const { nowMs, dueMs } = trail.moment;
      const timeMs = byTrail.get(trail)?.[0]?.timer.dueMs;
      // A timer of the machine would change the course of the path.
      if (timeMs === undefined || dueMs.values().some((ms) => ms <= timeMs)) return [];
      return [{ step: { kind: 'wait', waitMs: timeMs - nowMs } as const, ended: undefined, previous: trail }];
    };
    const waiting = trails.filter((trail) => waitsOf(trail).length > 0);
    if (waiting.length < 2) return [];
    const steps = trails.slice(0, waiting.at(-1)!.length + 1).flatMap((trail) => [trail, ...waitsOf(trail)]);
    return [inModel(() => replay([trails[0]!, steps.slice(1)]))];
  }

  #waitFor({ trail, timer: { dueMs, delayMs, repeats }, isBasic }: Sighting): Trail | null {
    const waitsMs = [dueMs - trail.moment.nowMs, ...(repeats && isBasic ? [(LAST_TICK - 1) * delayMs] : [])];
    let end = trail;
    const obstacle = attempt(() => {
      for (const waitMs of waitsMs) end = inModel(() => end.take({ kind: 'wait', waitMs }));
    });
    if (obstacle && end === trail && isBasic)
      this.uncovered.add(
        `the implementation's timer of ${durationText(delayMs)} in ${stateText(trail.state.value) || 'its only state'}, because the machine cannot wait for it: ${obstacle.message}`,
      );
    return end === trail ? null : end;
  }
}
