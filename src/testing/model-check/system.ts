import type { AnyStateMachine, EventFromLogic, EventObject, SnapshotFrom } from 'xstate';
import { inWords, isUsageError, UsageError } from '../../util/usage.ts';
import { isSame } from './digest.ts';
import { type ActorOptions, type ActorState, CRASH, MachineActor } from './machine-actor.ts';
import { type ExternalEvent, type Model, type Sent, snapshotText, symmetries } from './model.ts';

/** Anybody's XState machines as a system for the exhaustive search. */

type Actors = { readonly [name: string]: AnyStateMachine | ActorOptions };
type MachineOf<A> = A extends AnyStateMachine
  ? A
  : A extends { readonly machine: infer M extends AnyStateMachine }
    ? M
    : never;
type Snapshots<A> = { readonly [Name in keyof A]: SnapshotFrom<MachineOf<A[Name]>> };

export type SystemOptions<A extends Actors> = {
  readonly actors: A;
  /**
   * Who gets the events that an actor emits. An emitted event with the name of an actor in `to` goes only there, and needs no
   * entry. The same is true of `sendTo(({ system }) => system.get('name'), …)`.
   */
  readonly connect?: { readonly [Name in keyof A]?: readonly (keyof A & string)[] };
  /** Events from outside. Each comes at most once, at any time. */
  readonly events?: { readonly [Name in keyof A]?: readonly EventFromLogic<MachineOf<A[Name]>>[] };
  /** How often an actor crashes and starts again with what it `keeps`. Default: 0. */
  readonly crashes?: number;
  /** Whether the network may deliver a message more than once. Default: yes. It may always lose, delay and reorder messages. */
  readonly duplicates?: boolean;
  /** Groups of actors that do the same, whatever their names are. The search then skips states that differ only in their names. */
  readonly symmetric?: readonly (readonly (keyof A & string)[])[];
  readonly properties: readonly Claim<Snapshots<A>>[];
};

/** A property of a system, made by `always`, `sometimes` or `eventually`. */
export type Claim<T> = {
  /** The same as `holds`. Only for results that are functions does TypeScript infer `T` from the actors beside them. */
  (actors: T, messages: readonly Sent<EventObject>[]): boolean;
  readonly kind: 'always' | 'sometimes' | 'eventually';
  readonly name: string;
  readonly holds: (actors: T, messages: readonly Sent<EventObject>[]) => boolean;
};

function claim<T>(kind: Claim<T>['kind'], name: string, holds: Claim<T>['holds']): Claim<T> {
  return Object.assign(Object.defineProperty(holds.bind(null), 'name', { value: name }), { kind, holds });
}

/** Holds in every state that the system can reach. */
export function always<T>(name: string, holds: Claim<T>['holds']): Claim<T> {
  return claim('always', name, holds);
}

/** Holds in at least one state. Guards against a check that explores nothing. */
export function sometimes<T>(name: string, holds: Claim<T>['holds']): Claim<T> {
  return claim('sometimes', name, holds);
}

/** Holds at some time in every run in which all `events` come, all messages arrive, once, and all delays end. */
export function eventually<T>(name: string, holds: Claim<T>['holds']): Claim<T> {
  return claim('eventually', name, holds);
}

type Shared = { readonly crashes: number; readonly pending: readonly Sent<EventObject>[] };
/**
 * @returns the model for `check`, and for `actorum check FILE` when a module exports it
 * @throws UsageError when an option names an actor that the system does not have, or something that is no machine
 */
export function system<const A extends Actors>(
  options: SystemOptions<A>,
): Model<ActorState, EventObject, Shared> {
  const {
    actors,
    connect = {},
    events = {},
    crashes = 0,
    duplicates = true,
    symmetric = [],
    properties,
  } = options;
  const names = Object.keys(actors);
  const links = new Map<string, readonly string[]>(Object.entries(connect));
  requireActors(names, 'connect', [...links.keys(), ...[...links.values()].flat()]);
  requireActors(names, 'events', Object.keys(events));
  requireActors(names, 'symmetric', symmetric.flat());
  const parts = new Map(
    Object.entries(actors).map(([name, actor]) => [
      name,
      new MachineActor(name, actor, links.get(name), names),
    ]),
  );
  const partOf = (name: string) => parts.get(name) as MachineActor;
  const pending = Object.entries(events as { readonly [name: string]: readonly EventObject[] }).flatMap(
    ([to, some]) => some.map((event) => ({ to, event })),
  );
  const exchanges = symmetries(symmetric);
  const machines = [...parts.values()].map(({ machine }) => machine);
  const description = {
    actors: Object.fromEntries(
      [...parts].map(([name, { machine, input }]) => [name, [machines.indexOf(machine), input]]),
    ),
    connect: Object.fromEntries([...links].map(([name, receivers]) => [name, new Set(receivers)])),
    events: new Set(pending),
  };
  if (!exchanges.every((exchanged) => isSame(description, description, exchanged))) {
    throw new UsageError(
      `the actors in "symmetric" differ: ${inWords(symmetric.flat(), 'and')}`,
      'give them the same machine, input, connections and events, or leave out "symmetric"',
    );
  }
  return {
    actors: names,
    symmetries: exchanges,
    shared: { crashes, pending },
    start(name) {
      try {
        return partOf(name).start();
      } catch (error) {
        if (!(error instanceof Error) || isUsageError(error)) throw error;
        throw new UsageError(`${name} fails when it starts: ${error.message}`, 'does it need an "input"?');
      }
    },
    step: (name, state, event) => partOf(name).step(state, event),
    timeouts: (name, state) => partOf(name).timeouts(state),
    externalEvents: (shared) =>
      [
        ...shared.pending.map((one, i) => ({
          ...one,
          isCertain: true,
          shared: { ...shared, pending: shared.pending.filter((_, k) => k !== i) },
        })),
        ...(shared.crashes === 0
          ? []
          : names.map((to) => ({
              to,
              event: { type: CRASH },
              shared: { ...shared, crashes: shared.crashes - 1 },
            }))),
      ] satisfies readonly ExternalEvent<EventObject, Shared>[],
    record: (shared) => shared,
    view: ({ snapshot, timers, running }) => {
      const { value, context, status, output, error, historyValue } =
        snapshot as SnapshotFrom<AnyStateMachine> & { historyValue: object };
      const history = Object.entries(historyValue).map(([id, nodes]) => [
        id,
        (nodes as { id: string }[]).map((node) => node.id),
      ]);
      return {
        value,
        context,
        status,
        output,
        error,
        history,
        timers: new Set(timers),
        running: new Set(running),
      };
    },
    show: snapshotText,
    isRepeatable: () => duplicates,
    properties: properties.map(({ kind, name, holds }) => ({
      kind,
      name,
      holds: (world) => {
        const snapshots = Object.fromEntries(
          names.map((one) => [one, world.actors[one]?.snapshot]),
        ) as Snapshots<A>;
        // Reading the messages costs time, so only properties that take them get them.
        return holds(snapshots, holds.length < 2 ? [] : world.messages);
      },
    })),
  };
}

function requireActors(names: readonly string[], option: string, given: readonly string[]): void {
  const unknown = given.find((name) => !names.includes(name));
  if (unknown === undefined) return;
  throw new UsageError(
    `"${option}" names "${unknown}", which is not an actor of the system`,
    `the actors are ${inWords(names, 'and')}`,
  );
}
