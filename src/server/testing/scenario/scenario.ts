import type { AnyEventObject, AnyStateMachine, EmittedFrom, EventFromLogic, SnapshotFrom } from 'xstate';
import type { Claim } from '../../../core/maelstrom/index.ts';
import { type Exported, isNamed } from '../../../core/runtime/index.ts';
import { asObject, inWords, refuseUnknown, UsageError } from '../../../core/util/index.ts';
import { INIT, isInlineSrc, isInternal } from '../../../core/xstate/events.ts';
import { outlineOf, setupOf } from '../../../core/xstate/index.ts';
import { LAST_BUILD } from '../../../tools/faults/index.ts';
import { createFailure, findExamples } from '../../../tools/paths/index.ts';
import { ActorTypes, listMachines } from '../../actors/model/actor-types.ts';
import type { Environment, InvocationResult } from '../../actors/model/environment.ts';
import { type ChildRecord, nameOf, splitName } from '../../actors/model/record.ts';
import { createSimulatedEnvironment } from './environment.ts';
import type { Examples } from './examples.ts';

/**
 * An actor in a scenario: a machine, optionally with an input and with a fixed id that other machines refer to.
 * The default input is `{ id }`.
 */
export type Role =
  AnyStateMachine | { readonly machine: AnyStateMachine; readonly id?: string; readonly input?: unknown };
export type Roles = { readonly [name: string]: Role };
/** The machine that plays a role in a scenario. */
export type RoleMachine<R> = R extends AnyStateMachine
  ? R
  : R extends { readonly machine: infer M extends AnyStateMachine }
    ? M
    : never;
export type Events<A> = { readonly [Name in keyof A]?: readonly EventFromLogic<RoleMachine<A[Name]>>[] };

/** What a property can ask about the past of an actor. */
export type Past<Emitted extends string = string> = {
  /**
   * Whether the actor has ever been in a state, such as `paid` or `shipping.packed`. Transient states within a step do
   * not count.
   */
  was(state: string): boolean;
  /** How many times the actor has emitted an event of this type, capped at 3. */
  timesEmitted(type: Emitted): number;
};

/** The actors as a property sees them: XState snapshots with their past. An actor without events is in its first state. */
export type Actors<A> = {
  readonly [Name in keyof A]: SnapshotFrom<RoleMachine<A[Name]>> &
    Past<EmittedFrom<RoleMachine<A[Name]>>['type']>;
};

export type Property<A = Roles> = Claim<Actors<A>, readonly InFlight[]>;

/** An event between two actors, which are identified by their names in the scenario. */
export type InFlight = { readonly from: string; readonly to: string; readonly event: AnyEventObject };

export type ScenarioOptions<A extends Roles = Roles> = {
  /** The actors, by names of your choice. Their types are the ids of their machines. */
  readonly actors: A;
  /** The events that clients may send, in any order and any number of times. A function receives the actors' ids. */
  readonly events?: Events<A> | ((ids: { readonly [Name in keyof A]: string }) => Events<A>);
  /**
   * The possible results of invocations, keyed by the `id` or `src` of their `invoke`. The real logic never runs. By
   * default, a promise resolves with `null` or rejects, even without an `onError`; callbacks and observables never
   * finish.
   */
  readonly results?: {
    readonly [invoked: string]: readonly ({ readonly output: unknown } | { readonly error: unknown })[];
  };
  /** The maximum number of client events in one run of `actorum check`. Default: 6. */
  readonly maxEvents?: number;
  readonly properties?: readonly Property<A>[];
  /** Whether to run the machines' custom actions. Default: false, so that tests have no side effects. */
  readonly runsActions?: boolean;
};

const OPTIONS = ['actors', 'events', 'results', 'maxEvents', 'properties', 'runsActions'];

/** What is known about the machines of a module without a scenario. */
export type Guess = Pick<Examples, 'outputs' | 'errors'> & {
  /** The errors of the events that have thrown with every guess. */
  readonly failures: readonly string[];
  /** The messages of the errors that the machines throw without reading any guessed data. */
  readonly bugs: readonly string[];
  /** The states to which no guess has led, such as `order in state paid`. */
  readonly unreached: readonly string[];
  /** No step but the creation succeeds. */
  readonly alwaysThrows: boolean;
};

/** Stands among the events of clients for the creation of an actor. */
export const CREATE = { type: INIT } as const;

/** One copy of the actors of a scenario. A simulation plays many, because actors come to an end. */
export type Copy = {
  /** The name `type/id` of each actor, by its name in the scenario. */
  readonly names: ReadonlyMap<string, string>;
  readonly events: readonly { readonly to: string; readonly event: AnyEventObject }[];
};

/** The checked options of a scenario. `actorum sim` and `check` share it. */
export class Scenario {
  /** The machines in the simulated environment: as they are, and after the last possible deploy. */
  readonly types: ActorTypes;
  readonly latest: ActorTypes;
  readonly properties: readonly Property[];
  readonly maxEvents: number;
  /** Not null if the module has no scenario, so that its events were guessed. A machine may then throw. */
  readonly guess: Guess | null;
  readonly #machines: Exported[] = [];
  readonly #roles: readonly {
    readonly role: string;
    readonly type: string;
    readonly id: string | undefined;
    /** Encoded, so that each actor gets its own copy. */
    readonly input: string | null;
  }[];
  readonly #options: ScenarioOptions;

  /** @throws UsageError when the options contradict the machines */
  constructor(options: ScenarioOptions, guess: Guess | null = null) {
    refuseUnknown('scenario', options, OPTIONS);
    this.#options = options;
    this.guess = guess;
    this.properties = options.properties ?? [];
    if (this.properties.some(({ kind }) => kind === 'eventuallyAlways'))
      throw new UsageError('a scenario cannot have an eventuallyAlways property', 'use eventually');
    this.maxEvents = options.maxEvents ?? 6;
    if (!Number.isInteger(this.maxEvents) || this.maxEvents < 1) {
      throw new UsageError(
        `"maxEvents" of the scenario is ${this.maxEvents}`,
        'it takes a whole number from 1',
      );
    }
    const roles = Object.entries(options.actors ?? {}).map(([role, given]) => {
      const one: Exclude<Role, AnyStateMachine> = given && 'machine' in given ? given : { machine: given };
      refuseUnknown(`the actor "${role}"`, one, ['machine', 'id', 'input']);
      return { ...one, role, type: this.#addType(role, one.machine) };
    });
    if (roles.length === 0)
      throw new UsageError('the scenario has no actors', 'list them in "actors", such as { order }');
    this.types = this.typesOf(0);
    this.latest = this.typesOf(LAST_BUILD);
    this.#roles = roles.map(({ role, type, id, input }) => {
      return {
        role,
        type,
        id,
        input: input === undefined ? null : this.#encode(input, `the input of ${role}`),
      };
    });
    const invoked = this.#machines
      .flatMap(({ machine }) => listMachines(machine))
      .flatMap((one) => [
        ...outlineOf(one).invocations.flatMap(({ id, src }) => [id, src]),
        ...Object.keys(setupOf(one).actors),
      ]);
    requireKnown('results', options.results, [...new Set(invoked)], 'promise');
    for (const [key, some] of Object.entries(options.results ?? {}))
      for (const one of some) checkResult(key, one);
    this.copy(null);
  }

  /** The results with which an invocation can end. Without any, it stays open. */
  listResults({ id, src, invocation }: ChildRecord, root: AnyStateMachine): readonly InvocationResult[] {
    const child = { id, name: isInlineSrc(src) ? id : src };
    const given = findExamples(this.#options.results, { id, name: src });
    if (given !== undefined || invocation?.kind !== 'promise') return given ?? [];
    const outputs = findExamples(this.guess?.outputs, child) ?? [null];
    const errors = isRetriedForever(root, child.name)
      ? []
      : (findExamples(this.guess?.errors, child) ?? [{}]);
    return [
      ...outputs.map((output) => ({ output })),
      ...errors.map((fields) => {
        const { message: _message, stack: _stack, ...others } = asObject(fields);
        return { error: Object.assign(createFailure(child.name), others) };
      }),
    ];
  }

  /** The machines as a node has them after `build` deploys. @param onAttempt called when an invocation would start */
  typesOf(build: number, onAttempt: Environment['onAttempt'] = () => {}): ActorTypes {
    const { runsActions = false } = this.#options;
    const listResults = this.listResults.bind(this);
    const defaultInput = (name: string) => {
      const { input } =
        this.#roles.find((one) =>
          [name, name.replace(/-\d+$/, '')].includes(nameOf(one.type, one.id ?? one.role)),
        ) ??
        this.#roles.find(({ type }) => name.startsWith(nameOf(type, ''))) ??
        {};
      return input == null ? { id: splitName(name)[1] } : this.types.codec.decode(input);
    };
    const environment = createSimulatedEnvironment({
      build,
      runsActions,
      listResults,
      defaultInput,
      onAttempt,
    });
    return new ActorTypes(this.#machines, environment);
  }

  /** Whether there can be several copies. An actor with a fixed id would be part of all of them. */
  get hasCopies(): boolean {
    return this.#roles.every(({ id }) => id === undefined);
  }

  /** @param number becomes the end of each id, as in `ann-7`; null for ids without a number */
  copy(number: number | null): Copy {
    const ids = Object.fromEntries(
      this.#roles.map(({ role, id }) => [role, id ?? (number === null ? role : `${role}-${number}`)]),
    );
    const names = new Map(this.#roles.map(({ role, type }) => [role, nameOf(type, ids[role]!)]));
    const given = this.#options.events;
    const events = typeof given === 'function' ? given(ids) : given;
    requireKnown('events', events, [...names.keys()], 'actor');
    return {
      names,
      events: [...names].flatMap(([role, to]) =>
        (events?.[role] ?? []).map((event) => ({ to, event: this.#eventFor(role, event) })),
      ),
    };
  }

  #addType(role: string, machine: AnyStateMachine): string {
    if (typeof machine?.resolveState !== 'function') {
      throw new UsageError(
        `the actor "${role}" is not a machine`,
        'pass an XState machine, or { machine, id }',
      );
    }
    const known = this.#machines.find((type) => type.machine === machine);
    if (known !== undefined) return known.name;
    const name = isNamed(machine) ? machine.id : role;
    if (this.#machines.some((type) => type.name === name))
      throw new UsageError(`the scenario has two machines "${name}"`, 'give each its own id');
    this.#machines.push({ name, machine });
    return name;
  }

  #eventFor(role: string, event: { readonly type?: unknown } | null): AnyEventObject {
    if (typeof event?.type !== 'string' || isInternal(event.type)) {
      const text = `"events" has ${JSON.stringify(event)} for "${role}"`;
      throw new UsageError(text, 'it takes client events, such as { type: "PAY" }');
    }
    this.#encode(event, `an event for ${role}`);
    return event as AnyEventObject;
  }

  #encode(value: unknown, what: string): string {
    try {
      return this.types.codec.encode(value, (path) => `${path.slice(1) || 'all'} of ${what}`);
    } catch (error) {
      throw new UsageError(
        (error as Error).message,
        'docs/actors/machines.md lists the values that actors can hold',
      );
    }
  }
}

/** Whether the errors of a promise never reach its machine. */
function isRetriedForever(root: AnyStateMachine, name: string): boolean {
  return listMachines(root).some(
    ({ config }) => config.meta?.sources?.[name]?.retries === Number.POSITIVE_INFINITY,
  );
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

function checkResult(key: string, result: object | null): void {
  if (result !== null && typeof result === 'object' && ('output' in result || 'error' in result)) return;
  throw new UsageError(
    `a result of ${key} is ${JSON.stringify(result)}`,
    'it takes { output: … } or { error: … }',
  );
}
