import type { AnyMachineSnapshot } from 'xstate';
import { isActor } from './serialize.ts';

/**
 * Chooses the random numbers of a step. With new numbers in each step, a machine would have endless states. With the
 * same numbers, all items of a list would get the same id. So a step takes the first seed whose values are not in use.
 */

/** For each seed, the values that the last step with it has added to the machine. */
export type SeededValues = readonly (readonly unknown[])[];

/** The first seed without a value among the ids of children, or inside an object or collection of the context. */
export function findFreeSeed(seeded: SeededValues, snapshot: AnyMachineSnapshot | undefined): number {
  const nested = Object.values(snapshot?.context ?? {}).filter((value) => typeof value === 'object');
  const used = collectValues([nested, snapshot?.children]);
  return [...seeded, []].findIndex((values) => !values.some((value) => used.has(value)));
}

/** Notes the values that a step with this seed has added. */
export function recordSeed(
  seeded: SeededValues,
  seed: number,
  before: AnyMachineSnapshot | undefined,
  after: AnyMachineSnapshot,
): SeededValues {
  const known = collectValues([before?.context, before?.children]);
  const added = [...collectValues([after.context, after.children])].filter(
    (value) => Object(value) !== value && !known.has(value),
  );
  return seeded.map((values) => values.filter((value) => known.has(value))).toSpliced(seed, 1, added);
}

/** All keys and values inside the roots. The fields of an actor would lead to its whole system. */
export function collectValues(roots: readonly unknown[]): Set<unknown> {
  const values = new Set(roots);
  for (const value of values) {
    if (typeof value !== 'object' || value === null || isActor(value)) continue;
    const isCollection = Array.isArray(value) || value instanceof Map || value instanceof Set;
    for (const inner of isCollection ? value : [...Object.keys(value), ...Object.values(value)])
      values.add(inner);
  }
  return values;
}
