import type { AnyMachineSnapshot } from 'xstate';
import { pendingOf, timerOf } from './pending.ts';
import type { Step, Visit } from './visit.ts';

/**
 * Chooses the time of each step of a path, so that its timers fire in its order. The conditions are difference
 * constraints, and their earliest solution comes from the Bellman-Ford algorithm (Cormen et al., "Introduction to
 * Algorithms", 3rd edition, section 24.4).
 */

export type Schedule = {
  /** The time of each step since the start. */
  readonly timesMs: readonly number[];
  /** False if no times give this order. Each timer then still fires after its whole delay. */
  readonly isExact: boolean;
};

/** The step `later` comes at least `gapMs` after the step `earlier`. */
type Constraint = { readonly earlier: number; readonly later: number; readonly gapMs: number };

type StartedTimer = { readonly step: number; readonly delayMs: number };

export function listRunningTimers(state: AnyMachineSnapshot): string[] {
  return state.status === 'active' ? pendingOf(state).timers.running.map(({ id }) => id) : [];
}

/** A moment after the last visit at which a clock is read: by a step that throws, or without `via` by an invariant. */
export type Reading = { readonly via: Step['via']; readonly atMs: number };

/** @param visits the start of a path, and its steps */
export function schedule(visits: readonly (Visit | Reading)[]): Schedule {
  const constraints = listConstraints(visits);
  const relax = (timesMs: number[], { earlier, later, gapMs }: Constraint) => {
    const isBroken = timesMs[later]! < timesMs[earlier]! + gapMs;
    if (isBroken) timesMs[later] = timesMs[earlier]! + gapMs;
    return isBroken;
  };
  const timesMs = visits.map(() => 0);
  // A solution never needs to postpone the start.
  for (let round = 0; round <= visits.length && timesMs[0] === 0; round += 1)
    if (constraints.filter((one) => relax(timesMs, one)).length === 0) return { timesMs, isExact: true };
  timesMs.fill(0);
  for (const one of constraints) if (one.earlier < one.later) relax(timesMs, one);
  return { timesMs, isExact: false };
}

function listConstraints(visits: readonly (Visit | Reading)[]): Constraint[] {
  const constraints: Constraint[] = [];
  /** In the order of their starts, in which a clock fires those of one millisecond. */
  let running = new Map<string, StartedTimer>();
  let previous = running;
  for (const [step, visit] of visits.entries()) {
    const { via } = visit;
    const precede = (timer: StartedTimer, marginMs: number) =>
      constraints.push({ earlier: step, later: timer.step, gapMs: marginMs - timer.delayMs });
    const fired = (via?.isLate ? previous : running).get(timerOf(via?.event) ?? '');
    if (step > 0) constraints.push({ earlier: step - 1, later: step, gapMs: 0 });
    if (fired !== undefined) {
      constraints.push({ earlier: fired.step, later: step, gapMs: fired.delayMs });
      precede(fired, 0);
    }
    let isOlder = true;
    for (const timer of running.values()) {
      isOlder &&= timer !== fired;
      // A timer without a delay fires only when the clock advances.
      precede(timer, (fired === undefined ? timer.delayMs > 0 : isOlder) ? 1 : 0);
    }
    if (via?.isLate) continue;
    const readingMs = 'state' in visit ? pendingOf(visit.state).last.readingMs : visit.atMs;
    if (readingMs !== undefined)
      constraints.push(
        { earlier: 0, later: step, gapMs: readingMs },
        { earlier: step, later: 0, gapMs: -readingMs },
      );
    if (!('state' in visit)) break;
    previous = running;
    running = advanceTimers(running, visit.state, (delayMs) => ({ step, delayMs }));
    const next = visits[step + 1]?.via;
    const endsTick = fired !== undefined && (next?.isLate || !running.has(timerOf(next?.event) ?? ''));
    if (endsTick) for (const timer of running.values()) precede(timer, 1);
  }
  return constraints;
}

/** The running timers after a step, in the order of their starts. @param describe gives the entry of a new one */
export function advanceTimers<T>(
  before: ReadonlyMap<string, T>,
  state: AnyMachineSnapshot,
  describe: (delayMs: number) => T,
): Map<string, T> {
  const timers = new Map(before);
  for (const { id, delayMs } of pendingOf(state).last.timers) {
    timers.delete(id);
    timers.set(id, describe(delayMs));
  }
  const ids = listRunningTimers(state);
  for (const id of timers.keys()) if (!ids.includes(id)) timers.delete(id);
  return timers;
}
