import { readRealMs } from '../../core/platform/real-time.ts';
import type { Graph } from '../paths/graph.ts';
import { attempt, ImpossibleStep } from '../paths/timed-visit.ts';
import { serializeExactly } from '../search/parts.ts';
import type { Mismatch } from './session.ts';
import { inModel, type TestPath } from './test-path.ts';
import { Tour } from './tour.ts';

/** For each state of the chart on a failing path, so many shortest paths to it are tried as other beginnings. */
const MAX_SHORTCUTS = 12;
/** A path with at most so many steps is also tried without any two of them. */
const MAX_PAIRED_STEPS = 14;

/** A shorter path to try: a beginning, and the steps of the failing path that follow it. */
type Candidate = readonly [beginning: TestPath, rest: readonly Repeated[]];
type Repeated = Pick<TestPath, 'step' | 'ended' | 'previous'>;

/**
 * Shortens a failing path, by leaving out steps and by taking the shortest way to its states.
 * @param graph has those ways; null if there is none for this node
 * @param maxMs ends it, so that the timeout of a test runner does not hide the failure
 */
export async function shrink(
  first: Mismatch,
  graph: Graph | null,
  run: (path: TestPath) => Promise<Mismatch | null>,
  maxMs: number,
): Promise<{ readonly mismatch: Mismatch; readonly isComplete: boolean }> {
  const endMs = readRealMs() + maxMs;
  const findShortcuts = graph === null ? () => [] : indexShortcuts(first.path, graph);
  const passed = new Set<string>();
  let mismatch = first;
  for (let before: Mismatch | undefined; before !== mismatch;) {
    before = mismatch;
    for (const candidate of listCandidates(mismatch.path.list(), findShortcuts)) {
      if (readRealMs() > endMs) return { mismatch, isComplete: false };
      const path = inModel(() => replay(candidate));
      const key = serializeExactly([path.input, path.list().map(({ step }) => step)]);
      if (path.length >= mismatch.path.length || passed.has(key)) continue;
      passed.add(key);
      mismatch = (await run(path)) ?? mismatch;
      if (mismatch !== before) break;
    }
  }
  return { mismatch, isComplete: true };
}

/** The guesses that save the most steps come first. */
function* listCandidates(
  paths: readonly TestPath[],
  findShortcuts: (path: TestPath, most: number) => TestPath[],
): Generator<Candidate> {
  const steps = paths.length - 1;
  function* listShortcuts(most: number): Generator<Candidate> {
    for (let index = steps - 1; index > 0; index -= 1)
      for (const beginning of findShortcuts(paths[index]!, most)) yield [beginning, paths.slice(index + 1)];
  }
  yield* listShortcuts(1);
  for (let size = steps - 1; size > 0; size = size > MAX_PAIRED_STEPS ? size >> 1 : size - 1)
    for (let from = 1; from + size <= steps; from += size > MAX_PAIRED_STEPS ? size : 1)
      yield [paths[from - 1]!, paths.slice(from + size)];
  yield [paths[0]!, paths.slice(1)];
  yield* listLongerWaits(paths);
  yield* listShortcuts(MAX_SHORTCUTS);
  for (let one = 1; steps <= MAX_PAIRED_STEPS && one < steps; one += 1)
    for (let other = one + 2; other < steps; other += 1)
      yield [paths[one - 1]!, paths.slice(one + 1).toSpliced(other - one - 1, 1)];
}

/** Leaves out a step, and prolongs the next wait: by the time of that step, or until a timer has fired in its place. */
function* listLongerWaits(paths: readonly TestPath[]): Generator<Candidate> {
  for (const [index, { step, previous }] of paths.entries()) {
    const rest: Repeated[] = paths.slice(index + 1);
    const next = rest.findIndex((one) => one.step!.kind === 'wait');
    if (previous === null || next < 0) continue;
    const { dueMs, nowMs } = previous.timed;
    for (const waitMs of step!.kind === 'wait' ? [step!.waitMs] : dueMs.values().map((ms) => ms - nowMs))
      yield [
        previous,
        rest.toSpliced(next, 0, { step: { kind: 'wait', waitMs }, ended: undefined, previous }),
      ];
  }
}

/** Returns a function that lists shorter paths to the same states of the chart as a path's. */
function indexShortcuts({ subject }: TestPath, graph: Graph) {
  const keyOf = ({ value }: { readonly value: unknown }) => JSON.stringify(value);
  const vertices = Map.groupBy(graph.vertices, ({ visit }) => keyOf(visit.state));
  const known = new Map<unknown, TestPath[]>();
  return ({ state, length }: TestPath, most: number) =>
    (vertices.get(keyOf(state)) ?? [])
      .slice(0, most)
      .filter(({ visit }) => visit.depth < length)
      .flatMap(({ visit }) =>
        known.getOrInsertComputed(visit, () => {
          const end = inModel(() => attempt(() => Tour.follow(subject, graph, visit)));
          return end instanceof ImpossibleStep ? [] : [end.path];
        }),
      );
}

/** Repeats steps after another beginning. It joins waits, and leaves out the steps that have become impossible. */
export function replay([beginning, rest]: Candidate): TestPath {
  let path = beginning;
  for (const original of rest) {
    const next = attempt(() => repeat(path, original));
    if (!(next instanceof ImpossibleStep)) path = next;
  }
  return path;
}

function repeat(path: TestPath, { step, ended, previous }: Repeated): TestPath {
  if (step!.kind === 'event') return path.allows(step!.event) ? path.take(step!) : path;
  if (step!.kind === 'restart') return path.take(step!);
  if (step!.kind === 'wait') {
    if (path.step?.kind !== 'wait' || (path.step.seed ?? step!.seed)) return path.take(step!);
    return path.previous!.take({ kind: 'wait', waitMs: path.step.waitMs + step!.waitMs });
  }
  // The numbers of calls change with the steps before them, so a call is found by its place from the end.
  const listAlike = ({ calls }: TestPath) =>
    calls.filter(({ actor, isLate }) => actor === ended!.actor && isLate === ended!.isLate).reverse();
  const alike = listAlike(path);
  const found = alike[listAlike(previous!).indexOf(ended!)] ?? alike.at(-1);
  return found === undefined ? path : path.take({ ...step!, call: found.call });
}
