import type { AnyActorLogic, AnyStateMachine } from 'xstate';
import type { Json } from '../../../../machines/util/index.ts';
import { describeSpawns, describeState, statePathOf } from '../model/declarations.ts';
import type { ChildRecord, Declaration } from '../model/record.ts';
import { type ChartState, listSpawns, statesOf } from '../model/xstate.ts';
import { type DeclarationChange, matchDeclarations } from './matching.ts';

/** This file has helpers for loading a stored actor after a deploy has changed its machine. */

/**
 * Matches an actor's stored timers and children to the current machine. Returns the new id for each old id.
 * @param nodes the active states
 * @param entered the active states that were not active in the stored actor
 */
export function matchMachine(
  machine: AnyStateMachine,
  nodes: readonly ChartState[],
  entered: readonly ChartState[],
  stored: Omit<DeclarationChange, 'after' | 'inactive' | 'states'>,
): ReadonlyMap<string, string> {
  const inactive = statesOf(machine).filter((node) => !nodes.includes(node));
  return matchDeclarations({
    ...stored,
    after: [...nodes.flatMap(describeState), ...describeSpawns(machine)],
    inactive: inactive.flatMap(describeState),
    states: new Map([
      ...inactive.map((node) => [statePathOf(node), 'inactive'] as const),
      ...nodes.map((node) => [statePathOf(node), entered.includes(node) ? 'entered' : 'kept'] as const),
    ]),
  });
}

/**
 * Updates stored transition targets that a migration has renamed. To find a target's new name, it runs the migration on
 * an imaginary actor in that state.
 * @param migrate returns the migrated form of a state value
 */
export function renameTargets(
  machine: AnyStateMachine,
  declarations: readonly Declaration[],
  migrate: (value: Json) => unknown,
): readonly Declaration[] {
  const states = statesOf(machine);
  const paths = new Set(states.map(statePathOf));
  const targets = new Set(states.flatMap(describeState).flatMap((declaration) => declaration.targets));
  const rename = (target: string): string => {
    if (paths.has(target)) return target;
    const value = (target.split('.') as Json[]).reduceRight((inner, key) => ({ [key as string]: inner }));
    try {
      const [only, ...more] = listLeaves(migrate(value)).filter((path) => targets.has(path));
      return only !== undefined && more.length === 0 ? only : target;
    } catch {
      // The migration throws for this state. Keep the old name, and let the other matching rules decide.
      return target;
    }
  };
  return declarations.map((declaration) =>
    declaration.kind === 'spawn'
      ? declaration
      : { ...declaration, targets: [...new Set(declaration.targets.map(rename))].sort() },
  );
}

/**
 * Returns the `systemId` that a deploy has added to the `spawnChild` action of a running child. A `systemId` must be
 * unique, so the result is undefined if several actions or children match.
 * @param running all running children of the actor
 */
export function findAddedSystemId(
  parent: AnyStateMachine,
  child: ChildRecord,
  logic: AnyActorLogic | undefined,
  running: readonly ChildRecord[],
): string | undefined {
  if (!listSpawns(parent).some(({ systemId }) => systemId !== undefined)) return undefined;
  const isSole = () => !running.some((other) => other !== child && other.src === child.src);
  const actions = listSpawns(parent).filter(
    ({ src, id }) =>
      (src === child.src || src === logic) && (typeof id === 'string' ? id === child.id : isSole()),
  );
  const [systemId, ...others] = new Set(actions.map((action) => action.systemId));
  if (typeof systemId !== 'string' || others.length > 0) return undefined;
  return running.some((other) => other.systemId === systemId) ? undefined : systemId;
}

/** Returns the paths of the innermost states of a state value. */
function listLeaves(value: unknown): readonly string[] {
  if (typeof value === 'string') return [value];
  return Object.entries(value ?? {}).flatMap(([key, inner]) =>
    listLeaves(inner).map((path) => `${key}.${path}`),
  );
}
