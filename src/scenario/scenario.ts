import type { AnyStateMachine, EmittedFrom, EventFromLogic, SnapshotFrom } from 'xstate';
import type { ActorEvent, PromiseResult } from '../actors/actor-state.ts';
import { statesOf } from '../actors/invokes.ts';
import { MachineType } from '../actors/machine-type.ts';
import { toPlain } from '../actors/plain.ts';
import { isNamed } from '../charts/machines.ts';
import { inWords, UsageError } from '../kit/usage.ts';

/** An actor of a scenario: its machine, or the machine with a fixed id, which other machines contain. */
type Role = AnyStateMachine | { readonly machine: AnyStateMachine; readonly id: string };
export type Roles = { readonly [name: string]: Role };
type MachineOf<R> = R extends AnyStateMachine
  ? R
  : R extends { readonly machine: infer M extends AnyStateMachine }
    ? M
    : never;
type Events<A> = { readonly [Name in keyof A]?: readonly EventFromLogic<MachineOf<A[Name]>>[] };

/** What a property can ask about the past of an actor. */
export type Past<Emitted extends string = string> = {
  /** Whether the actor is or was in a state, such as `paid` or `shipping.packed`. States that it only passed within one event do not count. */
  was(state: string): boolean;
  /** How often the actor has emitted an event of this type: 0, 1, 2, or 3 for three times and more. */
  timesEmitted(type: Emitted): number;
};

/** The actors as a property sees them: XState snapshots with their past. An actor without events is in its first state. */
export type Actors<A> = {
  readonly [Name in keyof A]: SnapshotFrom<MachineOf<A[Name]>> &
    Past<EmittedFrom<MachineOf<A[Name]>>['type']>;
};

/** A property, made by `always`, `sometimes` or `eventually`. */
export type Property<A = Roles> = {
  (actors: Actors<A>, messages: readonly never[]): boolean;
  readonly kind: 'always' | 'sometimes' | 'eventually';
  readonly name: string;
  readonly holds: (actors: Actors<A>, messages: readonly never[]) => boolean;
};

export type ScenarioOptions<A extends Roles = Roles> = {
  /** The actors, by names of your choice. Their types are the ids of their machines. */
  readonly actors: A;
  /** The events that clients send, in any order and again and again. A function gets the ids of the actors. */
  readonly events: Events<A> | ((ids: { readonly [Name in keyof A]: string }) => Events<A>);
  /**
   * How promises can end, by the `id` or `src` of their `invoke`. They are never run. Without an entry, a promise ends with
   * the output `null`, or with an error if its state has an `onError`.
   */
  readonly results?: {
    readonly [invoked: string]: readonly ({ readonly output: unknown } | { readonly error: unknown })[];
  };
  /** The most events of clients in one run of `actorum check`. Default: 6. */
  readonly maxEvents?: number;
  readonly properties?: readonly Property<A>[];
};

/** One copy of the actors of a scenario. A simulation plays many, because actors come to an end. */
export type Copy = {
  /** The name `type/id` of each actor, by its name in the scenario. */
  readonly names: ReadonlyMap<string, string>;
  readonly events: readonly { readonly to: string; readonly event: ActorEvent }[];
};

/** Longer delays are shortened, so that they end in a run. Shorter ones are lengthened, so that loops do not fill it. */
const MIDDLE_MS = 500;

/** The time for a delay in a run. Delays keep their order: 1 ms takes 0.2 s, 30 minutes 1.4 s, and a year 4.7 s. */
export function standInMs(ms: number): number {
  return MIDDLE_MS * Math.sqrt(Math.sqrt(Math.sqrt(Math.max(0.5, ms) / MIDDLE_MS)));
}

/** The checked options of a scenario. `actorum sim`, `test` and `check` share it. */
export class Scenario {
  /** The machines, with stand-ins for their delays and promises. */
  readonly types = new Map<string, MachineType>();
  readonly properties: readonly Property[];
  readonly maxEvents: number;
  /** The module has no scenario, so its events were guessed. A machine may then throw, which is no finding. */
  readonly isGuessed: boolean;
  readonly #roles: readonly { readonly role: string; readonly type: string; readonly id: string | null }[];
  readonly #options: ScenarioOptions;

  /** @throws UsageError when the options contradict the machines, or a machine cannot be replicated */
  constructor(options: ScenarioOptions, isGuessed = false) {
    this.#options = options;
    this.isGuessed = isGuessed;
    this.properties = options.properties ?? [];
    this.maxEvents = options.maxEvents ?? 6;
    if (!Number.isInteger(this.maxEvents) || this.maxEvents < 1) {
      throw new UsageError(
        `"maxEvents" of the scenario is ${this.maxEvents}`,
        'it takes a whole number from 1',
      );
    }
    this.#roles = Object.entries(options.actors ?? {}).map(([role, given]) => {
      const { machine, id } = given && 'machine' in given ? given : { machine: given, id: null };
      return { role, type: this.#addType(role, machine), id };
    });
    const invoked = [...this.types.values()].flatMap(({ machine }) =>
      statesOf(machine.root).flatMap(({ invoke }) => invoke.flatMap(({ id, src }) => [id, String(src)])),
    );
    requireKnown('results', options.results, [...new Set(invoked)], 'promise');
    if (this.copy(null).events.length === 0) {
      throw new UsageError(
        'the actors get no events',
        'list some in "events" of a scenario, such as { order: [{ type: "PAY" }] }',
      );
    }
  }

  /** Whether there can be several copies. An actor with a fixed id would be part of all of them. */
  get hasCopies(): boolean {
    return this.#roles.every(({ id }) => id === null);
  }

  /** @param number becomes the end of each id, as in `ann-7`; null for ids without a number */
  copy(number: number | null): Copy {
    const ids = Object.fromEntries(
      this.#roles.map(({ role, id }) => [role, id ?? (number === null ? role : `${role}-${number}`)]),
    );
    const names = new Map(this.#roles.map(({ role, type }) => [role, `${type}/${ids[role]}`]));
    const given = this.#options.events;
    const events = typeof given === 'function' ? given(ids) : given;
    requireKnown('events', events, [...names.keys()], 'actor');
    return {
      names,
      events: [...names].flatMap(([role, to]) =>
        (events?.[role] ?? []).map((event) => ({ to, event: eventFor(role, event) })),
      ),
    };
  }

  #addType(role: string, machine: AnyStateMachine): string {
    if (typeof machine?.resolveState !== 'function') {
      throw new UsageError(
        `the actor "${role}" is no machine`,
        'give it a machine of XState, or { machine, id }',
      );
    }
    const known = [...this.types.values()].find((type) => type.machine === machine);
    if (known !== undefined) return known.name;
    const name = isNamed(machine) ? machine.id : role;
    if (this.types.has(name))
      throw new UsageError(`the scenario has two machines "${name}"`, 'give each its own id');
    const given = new Map(
      Object.entries(this.#options.results ?? {}).map(([key, some]) => [
        key,
        some.map((one) => resultFor(key, one)),
      ]),
    );
    const resultsOf = (child: string, src: string) =>
      given.get(child) ?? given.get(src) ?? [{ output: null }, ...errorsOf(machine, child)];
    this.types.set(name, new MachineType(name, machine, [], { delayMs: standInMs, resultsOf }));
    return name;
  }
}

/** An error for a promise, if the machine expects one. */
export function errorsOf(machine: AnyStateMachine, child: string): readonly PromiseResult[] {
  const error = { name: 'Error', message: `${child} has failed` };
  return machine.events.includes(`xstate.error.actor.${child}`) ? [{ error }] : [];
}

/** @throws UsageError unless each field of the option has a known name and a list with at least one item */
function requireKnown(
  option: string,
  given: object | undefined,
  known: readonly string[],
  what: string,
): void {
  for (const [name, list] of Object.entries(given ?? {})) {
    if (!known.includes(name)) {
      const hint = known.length === 0 ? 'it has none' : `it has ${inWords(known, 'and')}`;
      throw new UsageError(`"${option}" names "${name}", which is no ${what} of the scenario`, hint);
    }
    if (!Array.isArray(list) || list.length === 0) {
      throw new UsageError(
        `"${option}" has no list for "${name}", or an empty one`,
        'list at least one item, or leave the name out',
      );
    }
  }
}

function eventFor(role: string, event: { readonly type?: unknown } | null): ActorEvent {
  if (typeof event?.type === 'string' && !event.type.startsWith('xstate.'))
    return toPlain(event, `an event for ${role}`) as ActorEvent;
  throw new UsageError(
    `"events" has ${JSON.stringify(event)} for "${role}"`,
    'it takes events of clients, such as { type: "PAY" }',
  );
}

function resultFor(
  key: string,
  result: { readonly output?: unknown; readonly error?: unknown },
): PromiseResult {
  const where = `a result of ${key}`;
  if (result?.error instanceof Error)
    return { error: { name: result.error.name, message: result.error.message } };
  if (result?.error !== undefined) return { error: toPlain(result.error, where) };
  if (Object.hasOwn(result ?? {}, 'output')) return { output: toPlain(result.output ?? null, where) };
  throw new UsageError(`${where} is ${JSON.stringify(result)}`, 'it takes { output: … } or { error: … }');
}
