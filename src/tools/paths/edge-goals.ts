import type { Edge } from './graph.ts';

/**
 * The circumstances in which a suite should take a transition. A chart declares it once, but an implementation that is
 * written by hand has code for it in each state, and may get each copy wrong in its own way.
 */

/** What a goal is about. States and transitions have the names of reports. */
export type Topic =
  /** `from` is an active leaf of the transition's source, or null for any. */
  | readonly [kind: 'transition', name: string, from: string | null]
  | readonly [kind: 'ignored', event: string, state: string]
  | readonly [kind: 'guard', transition: string, result: boolean]
  | readonly [kind: 'timer', id: string]
  | readonly [kind: 'state', name: string]
  | readonly [kind: 'edge', index: number];

/** How a path must treat the topic. A value is the number that the graph has given it. */
export type Condition =
  | readonly [kind: 'any']
  | readonly [kind: 'into' | 'beside', state: string]
  | readonly [kind: 'changing' | 'keeping' | 'could change' | 'showing', field: string]
  | readonly [kind: 'example', index: number]
  | readonly [kind: 'value', field: string, value: number]
  | readonly [kind: 'values', field: string, value: number, otherField: string, otherValue: number]
  | readonly [kind: 'followed by', transition: string]
  | readonly [kind: 'then ignored', event: string]
  | readonly [kind: 'starts' | 'cancels' | 'restarts' | 'beside timer', timer: string]
  | readonly [kind: 'late' | 'late in the next call', actor: string, end: 'result' | 'failure']
  | readonly [kind: 'another input', actor: string, field: string];

export type GoalId = readonly [Topic, Condition];

export const ANY: readonly Condition[] = [['any']];

/** A map whose keys are goals. It compares their parts, so no name of a user can make two goals equal. */
export class GoalMap<Value> {
  /** In the order of their insertion. */
  readonly values: Value[] = [];
  readonly #root = new Map<unknown, unknown>();

  get(id: GoalId): Value | undefined {
    return this.#findBranch(id).get(id[1].at(-1));
  }

  getOrInsertComputed(id: GoalId, create: (id: GoalId) => Value): Value {
    const branch = this.#findBranch(id);
    const key = id[1].at(-1);
    const known = branch.get(key);
    if (known !== undefined) return known;
    const value = create(id);
    branch.set(key, value);
    this.values.push(value);
    return value;
  }

  /** The kind of a topic or condition decides its length, so the last part of the goal leads to a value. */
  #findBranch([topic, condition]: GoalId): Map<unknown, Value> {
    let branch = this.#root;
    for (const part of topic) branch = descend(branch, part);
    for (let index = 0; index < condition.length - 1; index += 1) branch = descend(branch, condition[index]);
    return branch as Map<unknown, Value>;
  }
}

function descend(branch: Map<unknown, unknown>, part: unknown): Map<unknown, unknown> {
  return (branch.get(part) ?? branch.getOrInsert(part, new Map())) as Map<unknown, unknown>;
}

/** Each topic under each condition. */
export function combine(topics: readonly Topic[], conditions: readonly Condition[]): GoalId[] {
  return topics.flatMap((topic) => conditions.map((condition): GoalId => [topic, condition]));
}

/** Each leaf that the step enters. A history state or an eventless transition may choose among several. */
export function listEntries({ from, to }: Edge): Condition[] {
  return to.leaves.filter((leaf) => !from.leaves.includes(leaf)).map(({ name }) => ['into', name]);
}

/** Each field that the step changes, and each that it keeps at a value other than its first. */
export function listEffects({ from, to }: Edge): Condition[] {
  return Object.entries(to.values).flatMap(([field, value]): Condition[] => {
    if (value !== from.values[field]) return [['changing', field]];
    return value === 0 ? [] : [['keeping', field]];
  });
}

/** Each active leaf of the parallel regions. */
export function listNeighbours({ from }: Edge): Condition[] {
  return from.leaves.length < 2 ? [] : from.leaves.map(({ name }) => ['beside', name]);
}

/** The goals of `pathsOf` for a step that takes a transition. */
export function listPathGoals(edge: Edge): GoalId[] {
  return combine(edge.topics, [...ANY, ...listEntries(edge), ...listEffects(edge), ...listNeighbours(edge)]);
}
