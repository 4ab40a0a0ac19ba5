import type { AnyStateMachine, AnyStateNode } from 'xstate';
import type { Json } from '../../machines/json.ts';
import { listStates } from './actor-types.ts';
import { describeSpawns, describeState, pathOf } from './declarations.ts';
import { type Change, matchDeclarations } from './matching.ts';
import type { Declaration } from './record.ts';

/** This file compares one stored machine of an actor with the current code, for `persistence.ts`. */

/**
 * Matches the stored declarations of a machine to those of its active states.
 * @param nodes the active states
 * @param entered the active states that were not active in the stored actor
 * @see matchDeclarations
 */
export function matchMachine(
  machine: AnyStateMachine,
  nodes: readonly AnyStateNode[],
  entered: readonly AnyStateNode[],
  stored: Omit<Change, 'after' | 'inactive' | 'states'>,
): ReadonlyMap<string, string> {
  const inactive = listStates(machine.root).filter((node) => !nodes.includes(node));
  return matchDeclarations({
    ...stored,
    after: [...nodes.flatMap(describeState), ...describeSpawns(machine)],
    inactive: inactive.flatMap(describeState),
    states: new Map([
      ...inactive.map((node) => [pathOf(node), 'inactive'] as const),
      ...nodes.map((node) => [pathOf(node), entered.includes(node) ? 'entered' : 'kept'] as const),
    ]),
  });
}

/**
 * Updates the targets that the machine no longer has. A migration that renames a state does so for the actors in it, so
 * the migration is asked where an actor in that target would be now.
 * @param migrate returns the migrated form of a state value
 */
export function renameTargets(
  machine: AnyStateMachine,
  declarations: readonly Declaration[],
  migrate: (value: Json) => unknown,
): readonly Declaration[] {
  const states = listStates(machine.root);
  const paths = new Set(states.map(pathOf));
  const targets = new Set(states.flatMap(describeState).flatMap((one) => one.targets));
  const rename = (target: string): string => {
    if (paths.has(target)) return target;
    const value = (target.split('.') as Json[]).reduceRight((inner, key) => ({ [key as string]: inner }));
    try {
      const [only, ...more] = listLeaves(migrate(value)).filter((path) => targets.has(path));
      return only !== undefined && more.length === 0 ? only : target;
    } catch {
      // The migration does not expect this value. The match then rests on other evidence, or is unclear.
      return target;
    }
  };
  return declarations.map((one) =>
    one.kind === 'spawn' ? one : { ...one, targets: [...new Set(one.targets.map(rename))].sort() },
  );
}

/** Returns the paths of the innermost states of a state value. */
function listLeaves(value: unknown): readonly string[] {
  if (typeof value === 'string') return [value];
  return Object.entries(value ?? {}).flatMap(([key, inner]) =>
    listLeaves(inner).map((path) => `${key}.${path}`),
  );
}
