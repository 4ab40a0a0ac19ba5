import type { AnyEventObject, AnyMachineSnapshot } from 'xstate';
import { fromJson } from '../../../../machines/util/index.ts';
import { inWords, UsageError } from '../../../core/util/index.ts';
import { SIMULATED_FAILURE } from '../../../tools/paths/index.ts';
import { endOfInvocation } from '../../actors/executor/attempts.ts';
import type { ActorType } from '../../actors/model/actor-types.ts';
import type { InvocationResult } from '../../actors/model/environment.ts';
import { parseDetails, parseValue, restingStateOf, splitName } from '../../actors/model/record.ts';
import { type ChartState, resolveStates, snapshotOf, statesOf } from '../../actors/model/xstate.ts';
import type { Cause } from '../../actors/step/cause.ts';
import { LiveActor } from '../../actors/step/live-actor.ts';
import { load } from '../../actors/step/restore.ts';
import { step } from '../../actors/step/step.ts';
import type { StepContext } from '../../actors/step/step-context.ts';
import type { ActorRow, OutboxMessage } from '../../wire/actor-changes.ts';
import {
  type Actors,
  type Copy,
  CREATE,
  type InFlight,
  type Past,
  type Roles,
  type Scenario,
} from './scenario.ts';

/** The actors of a scenario as properties see them. The checker of histories and the search share this. */

/** An actor, and what properties can ask about its past. */
export type Observed = {
  readonly row: ActorRow;
  /** The paths of its states so far, sorted. */
  readonly visited: readonly string[];
  readonly emitted: { readonly [type: string]: number };
  /** Its running timers by their keys, ordered by start. Only the search has them. */
  readonly timers?: readonly { readonly id: string; readonly delayMs: number }[];
};

export type ScenarioWorld = {
  /** The actors that exist, by their names `type/id`. */
  readonly actors: { readonly [name: string]: Observed };
  /** The events between them that are in flight, oldest first for each sender and receiver. */
  readonly outbox: readonly OutboxMessage[];
  /** The random ids and numbers in the stored actors and events. Only a search that has read something has them. */
  readonly randomWords?: readonly string[];
  /** What the search knows about the time, once a step has read a clock. Times are milliseconds since that step. */
  readonly clock?: {
    /** The earliest time of the next step. */
    readonly nowMs: number;
    /** The earliest time of each timer that has started since, by the name of its actor and its key. */
    readonly dueMs: { readonly [timer: string]: number };
    /** The words in the stored actors and events that show a time. */
    readonly timestamps: readonly string[];
  };
};

/** The stored times are all 0, and all steps have the same token. So equal states are equal data. */
export const STILL: StepContext = { nowMs: 0, epoch: '', token: '', log() {}, sendLater() {} };

/** Counts stop here, so that an actor which emits for ever has a finite number of states. */
const MAX_EMITTED = 3;

export function typeOf({ types }: Scenario, name: string): ActorType {
  return types.get(splitName(name)[0])!;
}

/** The active states of an actor. */
export function nodesIn(scenario: Scenario, name: string, row: ActorRow): readonly ChartState[] {
  return resolveStates(typeOf(scenario, name).machine, parseValue(row)) ?? [];
}

/** The cause of the step in which the actor `name` gets the result of its invocation `key`. */
export function causeOfResult(name: string, key: string, result: InvocationResult): Cause {
  return { type: 'invocation', from: key, to: [name, key], event: endOfInvocation(result) };
}

/** Whether a step would fail with any data: a value cannot be stored, or the machine does not handle a rejection. */
export function failsWithAnyData(failure: string): boolean {
  return failure.includes(' cannot be stored: ') || failure.includes(SIMULATED_FAILURE);
}

/** Whether a failure is a finding. Guessed events may be nonsense. */
export function isFinding({ guess }: Scenario, failure: string | undefined): failure is string {
  if (failure === undefined || failure.endsWith('deploy the later code')) return false;
  if (guess === null || guess.alwaysThrows || failsWithAnyData(failure)) return true;
  return guess.bugs.some((message) => failure.includes(message));
}

/** The failure of a step, with a hint if a default of the scenario may have caused it. */
export function failureText(failure: string, event: { readonly data?: unknown } | undefined): string {
  if (failure.includes(SIMULATED_FAILURE))
    return `${failure}. Add an onError, or list only outputs in "results" of the scenario if it cannot fail`;
  return event?.data === null
    ? `${failure}. The output was null: list real ones in "results" of the scenario`
    : failure;
}

/** An actor after a step, with its past. @param emitted the emitted events as JSON */
export function observe(
  scenario: Scenario,
  name: string,
  before: Observed | undefined,
  row: ActorRow,
  emitted: string,
): Observed {
  const earlier = before?.visited ?? firstStateOf(scenario, name).visited;
  const visited = new Set([...earlier, ...pathsOf(nodesIn(scenario, name, row))]);
  const counts = { ...before?.emitted };
  for (const { type } of fromJson(emitted) as AnyEventObject[])
    counts[type] = Math.min(MAX_EMITTED, (counts[type] ?? 0) + 1);
  return { row, visited: [...visited].sort(), emitted: counts };
}

const firstStates = new WeakMap<Scenario, Map<string, Observed>>();

/** An actor that does not exist yet. @throws UsageError when it cannot start */
export function firstStateOf(scenario: Scenario, name: string): Observed {
  const known = firstStates.getOrInsertComputed(scenario, () => new Map());
  if (known.has(name)) return known.get(name)!;
  const result = step(scenario.types, name, null, { type: 'create' }, STILL);
  if (result.kind !== 'stepped') {
    const hint = 'export a scenario that gives it an input: { machine, input } (docs/test-your-actors.md)';
    throw new UsageError(String(result.failure?.text), hint);
  }
  const { row } = result;
  // A simulation of many seeds meets ever new names.
  if (known.size > 10_000) known.clear();
  return known.getOrInsert(name, { row, visited: pathsOf(nodesIn(scenario, name, row)), emitted: {} });
}

/**
 * The requests of clients for a copy: its events, and `CREATE` for each actor that begins by itself.
 * @throws UsageError when an actor cannot start
 */
export function requestsOf(
  scenario: Scenario,
  { names, events }: Copy = scenario.copy(null),
): Copy['events'] {
  const starters = [...names.values()].filter((name) => {
    const { row } = firstStateOf(scenario, name);
    return row.dueMs !== null || row.needsRecovery || restingStateOf(row) === 'done' || events.length === 0;
  });
  return [...events, ...starters.map((to) => ({ to, event: CREATE }))];
}

const snapshots = new WeakMap<ActorRow, AnyMachineSnapshot>();

/** The XState snapshot of an actor, with its children. */
export function snapshotIn(scenario: Scenario, name: string, row: ActorRow): AnyMachineSnapshot {
  const known = snapshots.get(row);
  if (known !== undefined) return known;
  const types =
    parseDetails(row).version === (typeOf(scenario, name).version || undefined)
      ? scenario.types
      : scenario.latest;
  const live = new LiveActor(types, types.get(splitName(name)[0])!, name, STILL);
  load(live, row);
  live.phase = 'discarded';
  const snapshot = { ...snapshotOf(live.root), status: row.summary.status } as AnyMachineSnapshot;
  snapshots.set(row, snapshot);
  return snapshot;
}

/** The arguments of a property: the actors of a copy, and the events that are in flight to them. */
export function argumentsIn(
  scenario: Scenario,
  world: ScenarioWorld,
  { names }: Copy,
): [Actors<Roles>, readonly InFlight[]] {
  const actors = [...names].map(([role, name]) => {
    const { row, visited, emitted } = world.actors[name] ?? firstStateOf(scenario, name);
    const past: Past = {
      was(path) {
        if (visited.includes(path)) return true;
        const all = pathsOf(statesOf(typeOf(scenario, name).machine));
        if (all.includes(path)) return false;
        throw new UsageError(
          `a property asks whether ${role} was "${path}"`,
          `its states are ${inWords(all, 'and')}`,
        );
      },
      timesEmitted: (event) => emitted[event] ?? 0,
    };
    return [role, { ...snapshotIn(scenario, name, row), ...past }];
  });
  const roles = new Map([...names].map(([role, name]) => [name, role]));
  const messages = world.outbox.flatMap(({ from, to, event }) => {
    const role = roles.get(to);
    if (role === undefined) return [];
    return {
      from: roles.get(from) ?? from,
      to: role,
      event: scenario.types.codec.decode(event) as AnyEventObject,
    };
  });
  return [Object.fromEntries(actors), messages];
}

/** The paths of states, such as `shipping.packed`. The root has none. */
export function pathsOf(nodes: readonly ChartState[]): readonly string[] {
  return nodes.map(({ name }) => name).filter((name) => name !== '');
}

/** The states in which an actor of this type could stay, other than the `seen` ones, as `order in state paid`. */
export function listUnseenStates({ name, machine }: ActorType, seen: ReadonlySet<string>): string[] {
  const lasting = statesOf(machine).filter(
    ({ type, config, parent }) =>
      type !== 'history' && !config.always && (type !== 'final' || !parent?.parent),
  );
  return pathsOf(lasting).flatMap((path) => (seen.has(path) ? [] : [`${name} in state ${path}`]));
}
