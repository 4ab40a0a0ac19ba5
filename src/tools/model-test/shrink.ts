import { readRealMs } from '../../core/platform/real-time.ts';
import type { Graph } from '../paths/graph.ts';
import { attempt, ImpossibleStep } from '../paths/moment.ts';
import { serializeExactly } from '../search/parts.ts';
import { Position } from './position.ts';
import type { Mismatch } from './session.ts';
import { inModel, type Trail } from './trail.ts';

/** For each state of the chart on a failing path, so many shortest paths to it are tried as other beginnings. */
const MAX_SHORTCUTS = 12;
/** A path with at most so many steps is also tried without any two of them. */
const MAX_PAIRED_STEPS = 14;

/** A shorter path to try: a beginning, and the steps of the failing path that follow it. */
type Candidate = readonly [beginning: Trail, rest: readonly Repeated[]];
type Repeated = Pick<Trail, 'step' | 'ended' | 'previous'>;

/**
 * Shortens a failing path, by leaving out steps and by taking the shortest way to its states.
 * @param graph has those ways; null if there is none for this node
 * @param maxMs ends it, so that the timeout of a test runner does not hide the failure
 */
export async function shrink(
  first: Mismatch,
  graph: Graph | null,
  run: (trail: Trail) => Promise<Mismatch | null>,
  maxMs: number,
): Promise<{ readonly mismatch: Mismatch; readonly isComplete: boolean }> {
  const endMs = readRealMs() + maxMs;
  const findShortcuts = graph === null ? () => [] : indexShortcuts(first.trail, graph);
  const passed = new Set<string>();
  let mismatch = first;
  for (let before: Mismatch | undefined; before !== mismatch;) {
    before = mismatch;
    for (const candidate of listCandidates(mismatch.trail.list(), findShortcuts)) {
      if (readRealMs() > endMs) return { mismatch, isComplete: false };
      const trail = inModel(() => replay(candidate));
      const key = serializeExactly([trail.input, trail.list().map(({ step }) => step)]);
      if (trail.length >= mismatch.trail.length || passed.has(key)) continue;
      passed.add(key);
      mismatch = (await run(trail)) ?? mismatch;
      if (mismatch !== before) break;
    }
  }
  return { mismatch, isComplete: true };
}

/** The guesses that save the most steps come first. */
function* listCandidates(
  trails: readonly Trail[],
  findShortcuts: (trail: Trail, most: number) => Trail[],
): Generator<Candidate> {
  const steps = trails.length - 1;
  function* listShortcuts(most: number): Generator<Candidate> {
    for (let index = steps - 1; index > 0; index -= 1)
      for (const beginning of findShortcuts(trails[index]!, most)) yield [beginning, trails.slice(index + 1)];
  }
  yield* listShortcuts(1);
  for (let size = steps - 1; size > 0; size = size > MAX_PAIRED_STEPS ? size >> 1 : size - 1)
    for (let from = 1; from + size <= steps; from += size > MAX_PAIRED_STEPS ? size : 1)
      yield [trails[from - 1]!, trails.slice(from + size)];
  yield [trails[0]!, trails.slice(1)];
  yield* listLongerWaits(trails);
  yield* listShortcuts(MAX_SHORTCUTS);
  for (let one = 1; steps <= MAX_PAIRED_STEPS && one < steps; one += 1)
    for (let other = one + 2; other < steps; other += 1)
      yield [trails[one - 1]!, trails.slice(one + 1).toSpliced(other - one - 1, 1)];
}

/** Leaves out a step, and prolongs the next wait: by the time of that step, or until a timer has fired in its place. */
function* listLongerWaits(trails: readonly Trail[]): Generator<Candidate> {
  for (const [index, { step, previous }] of trails.entries()) {
    const rest: Repeated[] = trails.slice(index + 1);
    const next = rest.findIndex((one) => one.step!.kind === 'wait');
    if (previous === null || next < 0) continue;
    const { dueMs, nowMs } = previous.moment;
    for (const waitMs of step!.kind === 'wait' ? [step!.waitMs] : dueMs.values().map((ms) => ms - nowMs))
      yield [
        previous,
        rest.toSpliced(next, 0, { step: { kind: 'wait', waitMs }, ended: undefined, previous }),
      ];
  }
}

/** Returns a function that lists shorter paths to the same states of the chart as a trail's. */
function indexShortcuts({ subject }: Trail, graph: Graph) {
  const keyOf = ({ value }: { readonly value: unknown }) => JSON.stringify(value);
  const places = Map.groupBy(graph.places, ({ visit }) => keyOf(visit.state));
  const known = new Map<unknown, Trail[]>();
  return ({ state, length }: Trail, most: number) =>
    (places.get(keyOf(state)) ?? [])
      .slice(0, most)
      .filter(({ visit }) => visit.depth < length)
      .flatMap(({ visit }) =>
        known.getOrInsertComputed(visit, () => {
          const end = inModel(() => attempt(() => Position.follow(subject, graph, visit)));
          return end instanceof ImpossibleStep ? [] : [end.trail];
        }),
      );
}

/** Repeats steps after another beginning. It joins waits, and leaves out the steps that have become impossible. */
export function replay([beginning, rest]: Candidate): Trail {
  let trail = beginning;
  for (const original of rest) {
    const next = attempt(() => repeat(trail, original));
    if (!(next instanceof ImpossibleStep)) trail = next;
  }
  return trail;
}

function repeat(trail: Trail, { step, ended, previous }: Repeated): Trail {
  if (step!.kind === 'event') return trail.allows(step!.event) ? trail.take(step!) : trail;
  if (step!.kind === 'restart') return trail.take(step!);
  if (step!.kind === 'wait') {
    if (trail.step?.kind !== 'wait' || (trail.step.seed ?? step!.seed)) return trail.take(step!);
    return trail.previous!.take({ kind: 'wait', waitMs: trail.step.waitMs + step!.waitMs });
  }
  // The numbers of calls change with the steps before them, so a call is found by its place from the end.
  const listAlike = ({ calls }: Trail) =>
    calls.filter(({ actor, isLate }) => actor === ended!.actor && isLate === ended!.isLate).reverse();
  const alike = listAlike(trail);
  const found = alike[listAlike(previous!).indexOf(ended!)] ?? alike.at(-1);
  return found === undefined ? trail : trail.take({ ...step!, call: found.call });
}
