import { min } from 'd3-array';
import { canonical, fromJson, type Json } from '../../../../machines/util/index.ts';
import { parseView } from '../../actors/model/record.ts';
import { plainText } from '../../actors/model/values.ts';
import type { ActorRow } from '../../wire/actor-changes.ts';
import {
  coreOf,
  findSubstitutions,
  listColumns,
  listLeaves,
  shapeOf,
  substitute,
  varies,
} from './row-leaves.ts';

/**
 * Makes a replayed step agree with its history although it draws random numbers. The history does not store those,
 * because they may be secrets. So the step runs with several seeds, and what differs between them is taken from the
 * history. That shows neither children nor timers, so a replay keeps several candidates for the actor's row, which
 * differ in the random values that no step has revealed yet.
 */

/** With so many rows, two coins are very unlikely to vary alike. */
const MAX_CANDIDATES = 24;
/** Enough for a branch that a step takes in one of fifty runs. */
const MAX_SEEDS = 16 * MAX_CANDIDATES;
/** The most pairs of an unrevealed value and a leaf of the event that are tried. */
const MAX_GUESSES = 64;

export type Attempt = {
  /** Null after an error, or if the actor does not exist. */
  readonly row: ActorRow | null;
  readonly hasDrawn: boolean;
  /** What the machine has thrown. */
  readonly failure?: Error;
  readonly refusal?: Error;
};

type Recorded = { readonly event: object; readonly value?: unknown; readonly context?: unknown };
type State = { readonly value: Json; readonly context: Json };
type Run = (before: ActorRow | null, seed: number, candidates: readonly ActorRow[]) => Attempt;
type Outcome = {
  readonly rows: readonly ActorRow[];
  /** How far the rows or the error are from the history; 0 if they agree. The nearest outcome is reported. */
  readonly distance: number;
  readonly error?: Error;
};

/**
 * Takes a step, and returns the candidates after it. If no run leads to the recorded state, they still have its random
 * values, so that a comparison shows only the real difference.
 * @param candidates empty if the actor does not exist
 * @throws Error if the machine throws, or refuses the event
 */
export function matchHistory(
  run: Run,
  candidates: readonly ActorRow[],
  recorded: Recorded,
): readonly ActorRow[] {
  let outcome = sample(run, candidates, recorded, MAX_SEEDS);
  for (const guessed of guessFromEvent(candidates, recorded.event).take(MAX_GUESSES)) {
    if (outcome.distance === 0) break;
    const other = sample(run, guessed, recorded, MAX_CANDIDATES);
    if (other.distance < outcome.distance) outcome = other;
  }
  if (outcome.error !== undefined) throw outcome.error;
  const distinct = new Map(outcome.rows.map((row) => [row.view + row.details, row]));
  return [...distinct.values()].slice(0, MAX_CANDIDATES);
}

/** Runs a step with more and more seeds, until enough runs lead to the recorded state. */
function sample(run: Run, candidates: readonly ActorRow[], recorded: Recorded, maxSeeds: number): Outcome {
  const attempts: Attempt[] = [];
  const runUpTo = (count: number) => {
    for (let seed = attempts.length; seed < count; seed += 1)
      attempts.push(run(candidates[seed % candidates.length] ?? null, seed, candidates));
    return judge(attempts, recorded);
  };
  // One candidate runs twice even without a draw, because a library may take its ids from a pool.
  let outcome = runUpTo(Math.max(1, candidates.length) + 1);
  const [first, again] = [attempts[0]!.row, attempts.at(-1)!.row];
  const isRepeatable = first?.view === again?.view && first?.details === again?.details;
  if (isRepeatable && !attempts.some(({ hasDrawn }) => hasDrawn)) return outcome;
  for (let count = MAX_CANDIDATES; count <= maxSeeds; count *= 2) {
    outcome = runUpTo(count);
    const isEnough = 2 * outcome.rows.length >= MAX_CANDIDATES;
    if (outcome.distance === 0 ? isEnough || outcome.error : isEnough && !hasState(recorded)) break;
  }
  return outcome;
}

/** A step that has failed on the node has no state. */
function hasState(recorded: Recorded): boolean {
  return recorded.value !== undefined && 'context' in recorded;
}

function judge(attempts: readonly Attempt[], recorded: Recorded): Outcome {
  const all = attempts.flatMap(({ row }) => row ?? []);
  const failure = attempts.find((attempt) => attempt.failure)?.failure;
  const { rows, distance } = hasState(recorded) ? selectNearest(all, recorded) : { rows: all, distance: 1 };
  // Unless some run leads to the recorded state, an error of the machine explains most.
  if (failure !== undefined && distance > 0)
    return { rows: [], distance: hasState(recorded) ? 0.5 : 0, error: failure };
  const { refusal } = attempts[0]!;
  if (all.length === 0 && refusal !== undefined) return { rows, distance: Infinity, error: refusal };
  return { rows, distance };
}

/** Gives rows the random values of the recorded context, and selects those with the fewest other differences. */
function selectNearest(all: readonly ActorRow[], recorded: Recorded): Outcome {
  const wanted = fromJson(plainText({ value: recorded.value, context: recorded.context ?? null })) as State;
  const rows = [...Map.groupBy(all, shapeOf).values()].flatMap((alike) => {
    const contexts = alike.map((row) => parseView(row).context);
    return substitute(alike, findSubstitutions(contexts, wanted.context));
  });
  const [wantedValue, wantedContext] = [canonical(wanted.value), canonical(wanted.context)];
  const wantedLeaves = new Set(listLeaves(wantedContext));
  const distances = rows.map((row) => {
    const { value, context } = parseView(row);
    const text = canonical(context);
    if (canonical(value) !== wantedValue) return Number.MAX_SAFE_INTEGER;
    return text === wantedContext ? 0 : 1 + wantedLeaves.symmetricDifference(new Set(listLeaves(text))).size;
  });
  const distance = min(distances) ?? Infinity;
  return { rows: rows.filter((_, at) => distances[at] === distance), distance };
}

/** An event may reveal a random value, such as a code that a child has sent out and now compares with the reply. */
function* guessFromEvent(candidates: readonly ActorRow[], event: object): Generator<readonly ActorRow[]> {
  const leaves = new Set(listLeaves(plainText(event)));
  const kindOf = (leaf: string) => leaf.replace(/^".*/s, 'string').replace(/^[-\d].*/, 'number');
  for (const alike of Map.groupBy(candidates, shapeOf).values()) {
    const unrevealed = Map.groupBy(listColumns(alike).filter(varies), coreOf);
    for (const columns of unrevealed.values()) {
      const column = columns.reduce((one, other) => (other[0]!.length < one[0]!.length ? other : one));
      for (const leaf of leaves)
        if (kindOf(leaf) === kindOf(column[0]!)) yield substitute(alike, [[column, leaf]]);
    }
  }
}
