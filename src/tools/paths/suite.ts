import { labelOf } from './graph.ts';
import { pendingOf, timerOf } from './pending.ts';
import { schedule } from './schedule.ts';
import { listStepsTo, type Visit } from './visit.ts';

/** A sequence of steps in a prefix tree. */
type Prefix = Map<unknown, Prefix>;

/** Leaves out each path with which another one begins, and each repetition. A test checks every step of its path. */
export function omitPrefixes<T>(paths: readonly T[], endOf: (path: T) => Visit): T[] {
  const root: Prefix = new Map();
  const prefixes = new Map<Visit, Prefix>();
  function findPrefix(last: Visit): Prefix {
    const unknown: Visit[] = [];
    for (let visit: Visit | undefined = last; visit && !prefixes.has(visit); visit = visit.via?.from)
      unknown.push(visit);
    for (const visit of unknown.reverse()) {
      const parent = visit.via === null ? root : prefixes.get(visit.via.from)!;
      prefixes.set(visit, listKeys(visit).reduce(descend, parent));
    }
    return prefixes.get(last)!;
  }
  const ends = paths.map((path) => findPrefix(endOf(path)));
  const taken = new Set<Prefix>();
  return paths.filter((_, index) => ends[index]!.size === 0 && taken.size < taken.add(ends[index]!).size);
}

function descend(prefix: Prefix, key: unknown): Prefix {
  return prefix.getOrInsert(key, new Map());
}

/**
 * What distinguishes a step from the others in the same state. The search may compute a step twice, each time with its
 * own event objects.
 */
function listKeys(visit: Visit): unknown[] {
  const { via, input, assumes } = visit;
  const { readingMs } = pendingOf(via?.isLate ? undefined : visit.state).last;
  const results = assumes.length === 0 && !readingMs ? [] : [JSON.stringify([assumes, readingMs])];
  if (via === null) return [...results, input];
  if (!via.isLate) return [...results, labelOf(via.event, via.possible)];
  if (timerOf(via.event) === undefined) return [...results, `late ${labelOf(via.event, via.possible)}`];
  // One wait tries all cancelled timers that would be due at the same time. That may be the wait that cancels them.
  const [cancelledMs, dueMs] = schedule(listStepsTo(visit)).timesMs.slice(-2);
  return cancelledMs === dueMs && timerOf(via.from.via?.event) !== undefined ? [] : [dueMs];
}

/** Numbers the repetitions of a name, such as those of two long paths that differ only in the middle. */
export function makeUnique(names: readonly string[]): string[] {
  const taken = new Set(names);
  const counts = new Map<string, number>();
  return names.map((name) => {
    let count = (counts.get(name) ?? 0) + 1;
    while (count > 1 && taken.has(`${name} #${count}`)) count += 1;
    counts.set(name, count);
    return count === 1 ? name : `${name} #${count}`;
  });
}
