import type { AnyStateNode } from 'xstate';
import type { SendOperation, SettleOperation } from '../../machines/operations.ts';
import type { ActorChange, ActorState } from '../actors/actor-state.ts';
import { type AtAnotherTime, differenceOf, notDeterministic } from '../actors/determinism.ts';
import { statesOf } from '../actors/invokes.ts';
import { ACTOR, type AppliedEvent, MachineActors, partsOf } from '../actors/machine-actors.ts';
import type { MachineType } from '../actors/machine-type.ts';
import { copyOf } from '../actors/plain.ts';
import { inWords, UsageError } from '../kit/usage.ts';
import type { Actors, Copy, Past, Roles, Scenario } from './scenario.ts';

/** The actors of a scenario without a cluster, one event at a time. This is the model of both the checker and the search. */

/** An actor, and what properties can ask about its past. */
export type Observed = {
  readonly state: ActorState;
  /** The paths of its states so far, sorted. */
  readonly visited: readonly string[];
  readonly emitted: { readonly [type: string]: number };
};

/** The actors that had an event, by their names `type/id`. */
export type World = { readonly [name: string]: Observed };

/** Counts stop here, so that an actor which emits for ever has a finite number of states. */
const MOST_EMITTED = 3;

export function typeOf({ types }: Scenario, name: string): MachineType {
  return types.get(partsOf(name)[0]) as MachineType;
}

/** What an operation changes. The world stays as it is. */
export function applied(
  scenario: Scenario,
  world: World,
  op: SendOperation | SettleOperation,
  index: number,
): AppliedEvent {
  let lost: string | null = null;
  const of = (type: string) => {
    if (!scenario.types.has(type))
      lost = `${op.actor} ${op.id} sends an event to the type "${type}", which the scenario lacks: add an actor of it to "actors"`;
    return scenario.types.get(type) ?? null;
  };
  const actors = new MachineActors(
    { of },
    {
      get(name) {
        const state = world[name.slice(ACTOR.length)]?.state;
        return state && [0, JSON.stringify(state)];
      },
      set() {},
    },
  );
  let result: AppliedEvent | undefined;
  actors.onApplied = (one) => {
    result = { ...one, changes: copyOf(one.changes), failure: one.failure ?? lost };
  };
  actors.perform(op, index);
  return result as AppliedEvent;
}

/** Applies an operation again, with another clock. Returns the message if that has another result, and null otherwise. */
export function secondRunDiffers(
  scenario: Scenario,
  world: World,
  first: AppliedEvent,
  atAnotherTime: AtAnotherTime,
): string | null {
  const again = atAnotherTime(() => applied(scenario, world, first.op, first.index));
  const found = differenceOf(first.changes, again.changes, 'in a second run');
  return found && notDeterministic(first, found);
}

/** The error that a machine has thrown, or with which an actor has ended; null for none. */
export function failureIn({ op, failure, changes }: AppliedEvent): string | null {
  const [, failed] = changes.find(([, { status }]) => status === 'error') ?? [];
  const isDefault = op.type === 'settle' && 'output' in op.what && op.what.output === null;
  const hint = isDefault ? '. The output was null: list real ones in "results" of the scenario' : '';
  return failed === undefined ? failure : `${failed.output}${hint}`;
}

/** Whether a failure is a finding. With guessed events, only objects that JSON cannot hold are the machine's fault for certain. */
export function isFinding(
  { isGuessed }: Pick<Scenario, 'isGuessed'>,
  failure: string | null,
): failure is string {
  return failure !== null && (!isGuessed || / is an? \w+, which is no JSON|it spawns an actor/.test(failure));
}

/** The changed actors, with their past. */
export function observe(scenario: Scenario, world: World, changes: readonly ActorChange[]): World {
  return Object.fromEntries(
    changes.map(([name, state, events]) => {
      const before = actorIn(scenario, world, name);
      const visited = new Set([...before.visited, ...pathsOf(typeOf(scenario, name).nodesOf(state.value))]);
      const emitted = { ...before.emitted };
      for (const { type } of events) emitted[type] = Math.min(MOST_EMITTED, (emitted[type] ?? 0) + 1);
      return [name, { state, visited: [...visited].sort(), emitted }];
    }),
  );
}

/** An actor; without events, it is in its first state. */
export function actorIn(scenario: Scenario, world: World, name: string): Observed {
  const known = world[name];
  if (known !== undefined) return known;
  const type = typeOf(scenario, name);
  const state = type.initialState(partsOf(name)[1]);
  return { state, visited: pathsOf(type.nodesOf(state.value)), emitted: {} };
}

/** The actors of a copy, as properties get them. */
export function actorsIn(scenario: Scenario, world: World, { names }: Copy): Actors<Roles> {
  return Object.fromEntries(
    [...names].map(([role, name]) => {
      const type = typeOf(scenario, name);
      const { state, visited, emitted } = actorIn(scenario, world, name);
      const past: Past = {
        was(path) {
          if (visited.includes(path)) return true;
          const all = pathsOf(statesOf(type.machine.root));
          if (all.includes(path)) return false;
          throw new UsageError(
            `a property asks whether ${role} was "${path}"`,
            `its states are ${inWords(all, 'and')}`,
          );
        },
        timesEmitted: (event) => emitted[event] ?? 0,
      };
      return [role, { ...type.snapshotOf(state), ...past }];
    }),
  );
}

/** The paths of states, such as `shipping.packed`. The root has none. */
export function pathsOf(nodes: readonly AnyStateNode[]): readonly string[] {
  return nodes.map(({ path }) => path.join('.')).filter((path) => path !== '');
}
