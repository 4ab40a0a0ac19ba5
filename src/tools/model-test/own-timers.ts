import { durationText } from '../../core/runtime/introspection/labels.ts';
import { stateText } from '../../core/runtime/plain-data.ts';
import { attempt, MAX_TIMERS_PER_WAIT, namesOf } from '../paths/moment.ts';
import type { PendingTimer } from './session.ts';
import { inModel, type Trail } from './trail.ts';

/** An interval may count its ticks, so a path waits for its first tick, and then for this one. */
const LAST_TICK = 100;

type Sighting = { readonly trail: Trail; readonly timer: PendingTimer; readonly isBasic: boolean };

/**
 * The timers that an implementation has and its machine lacks. The planned paths wait only for the machine's timers, so
 * each of these gets a path of its own: after the step that starts it, and in each other state in which it is pending.
 */
export class OwnTimers {
  /** The timers for which the machine cannot wait, as entries of `uncovered`. */
  readonly uncovered = new Set<string>();
  /** The shortest path to each kind of timer in each state. Null once its path was listed. */
  readonly #sightings = new Map<string, Sighting | null>();
  #areAllPlannedTaken = false;

  /** Notes the timers that are pending after a step, and those that were before it. */
  note(trail: Trail, timers: readonly PendingTimer[], before: readonly PendingTimer[]): void {
    const { dueMs } = trail.moment;
    const own = timers.filter((timer) => !dueMs.values().some((ms) => ms === timer.dueMs));
    if (own.length === 0) return;
    const tickMs = Math.min(...timers.flatMap(({ repeats, delayMs }) => (repeats ? [delayMs] : [])));
    const state = JSON.stringify(trail.state.value);
    for (const timer of own) {
      const isSame = (old: PendingTimer) =>
        old.delayMs === timer.delayMs && (old.dueMs === timer.dueMs || (old.repeats && timer.repeats));
      const isBasic = !this.#areAllPlannedTaken && !before.some(isSame);
      // Such a path would take long, because an interval ticks all the time.
      if (!isBasic && timer.dueMs > MAX_TIMERS_PER_WAIT * tickMs) continue;
      // Jitter gives one timer many delays.
      const key = `${state} ${Math.round(2 * Math.log2(timer.delayMs))}`;
      for (const one of isBasic ? [key, `${key} ${trail.visits.map(namesOf)}.`] : [key]) {
        const known = this.#sightings.get(one);
        if (known === undefined || (known !== null && trail.length < known.trail.length))
          this.#sightings.set(one, { trail, timer, isBasic: one !== key });
      }
    }
  }

  /**
   * Yields the paths that wait for these timers. The caller takes each before the next, which may show further timers.
   * @param maxSteps limits the paths other than those that follow the start of a timer
   */
  *listPaths(maxSteps: number): Generator<Trail> {
    this.#areAllPlannedTaken = true;
    const taken = new Map<Trail, Set<number>>();
    let left = maxSteps;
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
