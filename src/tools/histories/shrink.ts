import { observes, type RegisterStep } from './register.ts';
import { search } from './search.ts';

/**
 * The limit for the laid out steps and explored configurations. It is not a time limit, so that the result is
 * deterministic.
 */
const MAX_WORK = 3_000_000;
const MAX_STATES_PER_TRY = 20_000;

/**
 * Reduces an illegal set of steps greedily, while it stays illegal. No reduction adds a contradiction, so the
 * remaining one is also in the whole history:
 * - The history is cut at the earliest point where it is illegal.
 * - Steps that only observe may be removed.
 * - A write may be removed when no remaining step can observe its value. (Otherwise a read of this value would become
 *   a contradiction that the history does not have.)
 */
export function shrink(steps: readonly RegisterStep[]): readonly RegisterStep[] {
  const checker = new Checker();
  const core = removeGreedily(earliestIllegalPrefix(steps, checker), checker);
  const kept = new Set((withRead(core, steps, checker) ?? core).map((step) => step.operation));
  return steps.filter((step) => kept.has(step.operation));
}

/**
 * A wrong read is easier to understand than a wrongly refused cas. So this returns a contradiction with a read, if
 * there is one with at most one more step.
 */
function withRead(
  core: readonly RegisterStep[],
  steps: readonly RegisterStep[],
  checker: Checker,
): readonly RegisterStep[] | null {
  if (core.some(isRead)) return null;
  const readsAndWrites = steps.filter((step) => step.written !== undefined || isRead(step));
  if (!checker.isIllegal(readsAndWrites)) return null;
  const other = removeGreedily(earliestIllegalPrefix(readsAndWrites, checker), checker);
  return other.some(isRead) && other.length <= core.length + 1 ? other : null;
}

function isRead({ operation }: RegisterStep): boolean {
  return operation.f === 'read';
}

class Checker {
  #work = 0;

  isIllegal(steps: readonly RegisterStep[]): boolean {
    if (this.#work > MAX_WORK) return false;
    const { verdict, states } = search(steps, { maxStates: MAX_STATES_PER_TRY });
    this.#work += steps.length + states;
    return verdict === 'illegal';
  }
}

/** Cuts after the earliest completion at which the history is illegal. All longer prefixes are illegal, too. */
function earliestIllegalPrefix(steps: readonly RegisterStep[], checker: Checker): readonly RegisterStep[] {
  const returns = steps.map((step) => step.returnedAt).filter(Number.isFinite);
  returns.sort((a, b) => a - b);
  let low = 0;
  let high = returns.length - 1;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (checker.isIllegal(cutAfter(steps, returns[middle]!))) high = middle;
    else low = middle + 1;
  }
  const prefix = cutAfter(steps, returns[high] ?? Number.POSITIVE_INFINITY);
  return high < returns.length - 1 ? prefix : steps;
}

/** The history up to a moment. Operations that had not returned by then become optional. */
function cutAfter(steps: readonly RegisterStep[], index: number): readonly RegisterStep[] {
  return steps
    .filter((step) => step.calledAt < index && (step.returnedAt <= index || step.written !== undefined))
    .map((step) => (step.returnedAt <= index ? step : { ...step, returnedAt: Number.POSITIVE_INFINITY }));
}

/** Removes ever smaller runs of steps, and repeats this until no single step can be removed. */
function removeGreedily(steps: readonly RegisterStep[], checker: Checker): readonly RegisterStep[] {
  let core = steps;
  for (let size = core.length >>> 1; size >= 1;) {
    const before = core.length;
    for (let start = 0; start < core.length;) {
      const rest = withoutRun(core, start, size);
      if (rest.length < core.length && checker.isIllegal(rest)) core = rest;
      else start += size;
    }
    if (size === 1 && core.length === before) break;
    size = size === 1 ? 1 : size >>> 1;
  }
  return core;
}

/** The steps without those of a run that may be removed. */
function withoutRun(steps: readonly RegisterStep[], start: number, size: number): readonly RegisterStep[] {
  const run = new Set(steps.slice(start, start + size));
  let rest = steps.filter((step) => !run.has(step) || step.written !== undefined);
  // Removing a cas can remove the last observer of a value, so writes are checked one after the other.
  for (const step of run) {
    if (step.written === undefined) continue;
    const without = rest.filter((other) => other !== step);
    if (!without.some((other) => observes(other, step.written!))) rest = without;
  }
  return rest;
}
