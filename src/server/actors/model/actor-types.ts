import type { AnyActorLogic, AnyStateMachine } from 'xstate';
import type { Json } from '../../../../machines/util/index.ts';
import { checkXStateVersion, findUnknownNames, MODULE_MACHINES } from '../../../core/runtime/index.ts';
import { hash, UsageError } from '../../../core/util/index.ts';
import { isInlineSrc, isInternal, ROUTE, takesEvent } from '../../../core/xstate/events.ts';
import { outlineOf, setupOf, statesOf } from '../../../core/xstate/index.ts';
import { DURATION_OPTIONS, durationOf } from '../../util/duration.ts';
import { RETENTION_MS } from '../../wire/idempotency.ts';
import { describeSpawns, describeState } from './declarations.ts';
import type { ChildIndex } from './details.ts';
import { type Environment, REAL_ENVIRONMENT } from './environment.ts';
import { type Indexes, type IndexFunction, readIndexes } from './indexes.ts';
import { type MachineName, nameMachines } from './machine-names.ts';
import { buildChain, isLaterVersion, type Migrate, type MigrationChain } from './migration.ts';
import { type ChildRecord, nameOf, splitName } from './record.ts';
import { readSchemas, type Schemas } from './schemas.ts';
import { assignCounters } from './shared-limits.ts';
import { type Counters, checkSources, type DefinedSource, type SourceOptions } from './sources.ts';
import { Codec, type StoredClass } from './values.ts';
import {
  findInvokedLogic,
  INLINE_SPAWN,
  listSpawnedLogics,
  listSpawns,
  machineOf,
  resolveStates,
} from './xstate.ts';

/**
 * The fields of a machine's `meta` that Actorum reads. See docs/actors.md.
 *
 * @example
 * meta: { migrate: ({ value, context }) => ({ value, context: { ...context, tip: 0 } }) } satisfies DurableMeta
 */
export type DurableMeta = {
  /** With `explicit`, an event without an `input` for an unknown id fails, and creates no actor. Default: `implicit`. */
  readonly creation?: 'implicit' | 'explicit';
  /** Whether clients may send `xstate.route`, which enters any state that has a `route`. Default: false. */
  readonly allowRoutes?: boolean;
  /**
   * A function that migrates from the previous version, or an object that maps each earlier version to its migration.
   */
  readonly migrate?: Migrate | { readonly [from: string]: Migrate };
  /**
   * The number of steps to keep in each actor's history, from 0 to 100,000. By default, the last 100 steps are kept, up
   * to a total size of 4 MB.
   */
  readonly history?: number;
  /**
   * How long to keep finished actors before deleting them, in milliseconds, as a string such as `30 days`, or as a
   * `Duration`. Default: forever.
   */
  readonly retention?: number | string | Temporal.Duration;
  /**
   * How long an actor remembers a caller's idempotency key, in milliseconds, as a string such as `3 days`, or as a
   * `Duration`. Default: seven days. Minimum: one minute.
   */
  readonly idempotencyRetention?: number | string | Temporal.Duration;
  /** The name under which children find the actor with `system.get`, like the option `systemId` of `createActor`. */
  readonly systemId?: string;
  /** Secondary indexes for looking up actors. Each function computes one field after every step, and must be pure. */
  readonly indexes?: { readonly [name: string]: IndexFunction };
  readonly classes?: { readonly [name: string]: StoredClass };
  /**
   * Concurrency, timeout and retry options for promise actors. Each key is a name from `setup({ actors })`, or the `id`
   * of an `invoke` with inline logic.
   */
  readonly sources?: { readonly [name: string]: SourceOptions };
};

/** The server-only fields of `meta`. Clients omit them from the result of `getMeta()`. */
export const CLUSTER_META: readonly string[] = [
  'creation',
  'allowRoutes',
  'migrate',
  'history',
  'retention',
  'idempotencyRetention',
  'systemId',
  'indexes',
  'classes',
  'sources',
] satisfies (keyof DurableMeta)[];

/** The definition of one kind of durable actor, such as `order`: the user's machine and its validated settings. */
export type ActorType = {
  readonly name: string;
  /** The latest version of the machine. Earlier versions are used only for their migrations. */
  readonly machine: AnyStateMachine;
  /** The machine object that the user's module exports. It differs from `machine` only after a simulated deploy. */
  readonly exported: AnyStateMachine;
  /** The machine's version, or the empty string if it has none. */
  readonly version: string;
  readonly chain: MigrationChain;
  /** Whether actors must be created explicitly. If true, an event sent to an unknown id does not create an actor. */
  readonly isExplicit: boolean;
  /** Whether clients may send `xstate.route`. */
  readonly allowsRoutes: boolean;
  /** The number of steps to keep in each actor's history, or null to use the default. */
  readonly historySteps: number | null;
  /** How long to keep finished actors, or null to keep them forever. */
  readonly retentionMs: number | null;
  /** How long to remember an idempotency key that a caller has chosen. */
  readonly idempotencyRetentionMs: number;
  readonly systemId: string | undefined;
  readonly indexes: Indexes;
  /** The limits of the machine's sources, and then of each machine that it can invoke or spawn. */
  readonly sourceLimits: readonly SourceLimits[];
  /** Whether any possible child machine of this actor type has an `after` or an `invoke`. */
  readonly childrenHaveWork: boolean;
  /** The schemas for validating client-supplied events and inputs, or null if the machine has none. */
  readonly schemas: Schemas | null;
};

type Limits = { readonly [Name in 'concurrency' | 'rate']?: SourceOptions[Name] | undefined };

/** What a node needs to name the limit for which an invocation waits. It is plain data, so an `Outline` has it. */
type SourceLimits = {
  /** The limits of each source of one machine, by the source's name. */
  readonly sources: ReadonlyMap<string, Limits>;
  /** The position of each child machine in `ActorType.sourceLimits`, by its `src`. */
  readonly children: ReadonlyMap<string, number>;
};

type NamedMachine = {
  readonly name: string;
  readonly machine: AnyStateMachine;
  readonly authorize?: unknown;
  readonly file?: string;
  /** Settings that the executor has read from the user's machine. Set if `machine` is only a copy without its code. */
  readonly outlined?: Partial<ActorType>;
};

/**
 * The maximum number of steps that `meta.history` may keep per actor. A limit is needed because deleting an actor
 * blocks the node until the actor's whole history has been removed.
 */
const MAX_HISTORY = 100_000;
/** The prefix of `src` for a child whose logic was given inline, and not by a name from `setup({ actors })`. */
const INLINE_PREFIX = '#';

/** The registry of the actor types (user machines) that a node can run. */
export class ActorTypes {
  readonly codec = new Codec();
  readonly environment: Environment;
  /** The `authorize` hook exported by the user's modules. The HTTP server calls it to authorize requests. */
  readonly authorize: unknown;
  /** The paths of the modules that export the machines, where known. */
  readonly files: readonly string[];
  /**
   * A hash of the versions, states, timers, invocations and names of all machines. If a stored actor has the same
   * fingerprint, no deploy has changed these, so the actor can be loaded as it is.
   */
  readonly fingerprint: number;
  readonly #types = new Map<string, ActorType>();
  readonly #sources = new Map<AnyStateMachine | undefined, Map<string, DefinedSource>>();
  readonly #machineNames: ReadonlyMap<AnyStateMachine | undefined, MachineName>;
  /** The counters of the sources that have a limit, by their names. */
  readonly #counters: ReadonlyMap<string, Counters>;
  readonly #inlineLogics = new WeakMap<AnyStateMachine, ReadonlyMap<string, AnyActorLogic>>();

  /**
   * @param machines the machines to register. Machines with the same name are treated as versions of one actor type
   * @throws UsageError if two machines have the same name and version, `meta` has an invalid value, or the limits
   * under one `limitName` differ
   */
  constructor(machines: readonly NamedMachine[], environment = REAL_ENVIRONMENT) {
    this.environment = environment;
    this.files = [...new Set(machines.flatMap(({ file }) => file ?? []))];
    this.authorize = machines[0]?.authorize;
    for (const { name, machine } of machines) checkXStateVersion(machine, name);
    for (const name of new Set(machines.map((one) => one.name))) {
      const versions = machines.flatMap((one) => (one.name === name ? [one.machine] : []));
      const type = buildType(name, versions, machines);
      const { outlined } = machines.find((one) => one.name === name) ?? {};
      this.#types.set(name, { ...type, ...environment.deploy(type), ...outlined });
    }
    for (const { machine } of machines) {
      for (const part of listMachines(machine)) {
        const { classes = {} } = (part.config.meta ?? {}) as DurableMeta;
        for (const [name, given] of Object.entries(classes)) this.codec.register(name, given);
        checkSources(part, listSources(part));
        checkInitialStates(part);
      }
    }
    this.#machineNames = nameMachines(this.all, this.#listSpawnableMachines(), listChildren);
    this.#counters = assignCounters(
      [...this.#machineNames].flatMap(([machine, name]) => listConfiguredSources(machine!, name)),
    );
    this.fingerprint = hash(
      0,
      JSON.stringify(this.#listKnownMachines().map((one) => this.#describeForFingerprint(one))),
    );
  }

  get all(): readonly ActorType[] {
    return [...this.#types.values()];
  }

  get names(): readonly string[] {
    return [...this.#types.keys()];
  }

  /**
   * Describes each name that XState cannot resolve. These are only warnings, because an application may provide some
   * actions only in the browser.
   */
  listWarnings(): readonly string[] {
    const unknown = findUnknownNames(this.all.map(({ exported }) => exported));
    return unknown.map(({ message, hint }) => `${message}; ${hint}`);
  }

  get(name: string): ActorType | undefined {
    return this.#types.get(name);
  }

  /**
   * Returns a child machine's version and migrations. If the machine is also registered as an actor type, they are
   * taken from that actor type.
   */
  findVersions(machine: AnyStateMachine): Pick<ActorType, 'version' | 'chain'> {
    for (const type of this.#types.values()) if (type.exported === machine) return type;
    return { version: machine.version ?? '', chain: buildChain([machine]) };
  }

  /**
   * Converts `text`, an argument of `system.get` such as `order/o-17`, into a canonical actor name. Returns null if
   * `text` does not start with a known actor type.
   */
  resolveAddress(text: string): string | null {
    let found: string | null = null;
    for (const type of this.#types.keys()) {
      const hasTypePrefix = text.length > type.length + 1 && text.startsWith(`${type}/`);
      if (hasTypePrefix && type.length > (found?.length ?? -1)) found = type;
      // The text may be an actor's `self.id`, whose type prefix is already escaped.
      else if (!hasTypePrefix && text.startsWith(nameOf(type, '')) && text !== nameOf(type, '')) return text;
    }
    return found === null ? null : nameOf(found, text.slice(found.length + 1));
  }

  /** Looks up a stored child's logic by its `src`. Returns undefined if the current machine no longer defines it. */
  findLogic(parent: AnyStateMachine, src: string): AnyActorLogic | undefined {
    return findInvokedLogic(parent, src) ?? this.#listInlineLogics(parent).get(src);
  }

  /**
   * Returns the source (logic name and retry options) for a stored invocation. If the current machine no longer
   * defines that logic, the result has no options set.
   */
  findSource(actor: string, children: ChildIndex, child: ChildRecord): DefinedSource {
    const kind = child.invocation?.kind;
    const [type] = splitName(actor);
    const root = this.get(type)?.machine;
    const findParentMachine = ({ parent }: ChildRecord): AnyStateMachine | undefined => {
      const record = parent === undefined ? undefined : children.get(parent);
      const parentMachine = record === undefined ? undefined : findParentMachine(record);
      return (
        (record && parentMachine && machineOf(this.findLogic(parentMachine, record.src))) ??
        parentMachine ??
        root
      );
    };
    const machine = findParentMachine(child);
    const name = sourceNameOf(child);
    const sourcesOfMachine = this.#sources.get(machine) ?? new Map<string, DefinedSource>();
    const isPromise = kind === 'promise';
    this.#sources.set(machine, sourcesOfMachine);
    return sourcesOfMachine.getOrInsertComputed(`${kind} ${name}`, () => {
      const fullName = `${this.#machineNames.get(machine)?.name ?? machine?.id}/${name}`;
      const options = (machine?.config.meta as DurableMeta | undefined)?.sources?.[name];
      const counters = this.#counters.get(fullName);
      return { ...(isPromise && { ...options, ...(counters && { counters }) }), name: fullName, isPromise };
    });
  }

  /** Like `findSource`, but it also works without the user's code. Returns undefined below an inline `spawn`. */
  findLimits(actor: string, children: ChildIndex, child: ChildRecord): Limits | undefined {
    const limits = this.get(splitName(actor)[0])?.sourceLimits ?? [];
    const findOwner = ({ parent }: ChildRecord): SourceLimits | undefined => {
      const record = parent === undefined ? undefined : children.get(parent);
      return limits[record === undefined ? 0 : (findOwner(record)?.children.get(record.src) ?? -1)];
    };
    const owner = findOwner(child);
    return owner && (owner.sources.get(sourceNameOf(child)) ?? {});
  }

  /**
   * Returns a stable name for a logic that was spawned inline, so that any process can look it up with `findLogic`.
   * Returns undefined if the logic has no such name.
   */
  findSrc(parent: AnyStateMachine, logic: AnyActorLogic): string | undefined {
    const named = Object.entries(setupOf(parent).actors);
    return [...named, ...this.#listInlineLogics(parent)].find(([, candidate]) => candidate === logic)?.[0];
  }

  /**
   * Returns the actor logics that a machine can spawn inline, keyed by a generated name. The name is based on the type
   * name for a registered actor type, on the id (if unique) for any other machine, and on the action's location for a
   * logic passed to `spawnChild`.
   */
  #listInlineLogics(parent: AnyStateMachine): ReadonlyMap<string, AnyActorLogic> {
    if (this.#inlineLogics.has(parent)) return this.#inlineLogics.get(parent)!;
    const unique = this.#listUniqueMachines();
    const logics = new Map<string, AnyActorLogic>([
      ...this.all.map(({ name, exported }) => [`${INLINE_PREFIX}type ${name}`, exported] as const),
      ...unique.map((machine) => [`${INLINE_PREFIX}machine ${machine.id}`, machine] as const),
      ...listSpawnedLogics(parent).map(([location, logic]) => [INLINE_SPAWN + location, logic] as const),
    ]);
    return this.#inlineLogics.getOrInsert(parent, logics);
  }

  /** Lists the machines that a function can pass to `spawn`. */
  #listSpawnableMachines(): readonly AnyStateMachine[] {
    return [...this.all.map(({ exported }) => exported), ...this.#listUniqueMachines()];
  }

  #listUniqueMachines(): readonly AnyStateMachine[] {
    const byId = Map.groupBy(this.#listKnownMachines(), ({ id }) => id);
    return [...byId.values()].flatMap((machines) => (machines.length === 1 ? machines : []));
  }

  #listKnownMachines(): readonly AnyStateMachine[] {
    const roots = this.all.map(({ exported }) => exported);
    const loaded = roots.flatMap(
      (root) => (root as { [MODULE_MACHINES]?: AnyStateMachine[] })[MODULE_MACHINES] ?? [],
    );
    return [...new Set([...roots.flatMap((root) => listMachines(root)), ...loaded])];
  }

  #describeForFingerprint(exported: AnyStateMachine): unknown {
    const { machine = exported, version = exported.version } =
      this.all.find((type) => type.exported === exported) ?? {};
    const { id, config } = machine;
    return {
      id,
      version,
      states: statesOf(machine).map((node) => [node.id, node.path, node.type, describeState(node)]),
      spawns: describeSpawns(machine),
      systemIds: listSpawns(machine).flatMap(({ systemId }) => systemId ?? []),
      actors: Object.entries(setupOf(machine).actors).map(([name, logic]) => [
        name,
        machineOf(logic)?.id,
        // A reducer has no `start`. If a deploy gives it one, its stored children become invocations.
        typeof (logic as AnyActorLogic | undefined)?.start,
      ]),
      classes: Object.keys((config.meta as DurableMeta | undefined)?.classes ?? {}),
    };
  }
}

function buildType(
  name: string,
  machines: readonly AnyStateMachine[],
  allMachines: readonly NamedMachine[],
): ActorType {
  if (name === '') throw new UsageError('an actor type has an empty name', 'give the machine an id');
  const versions = machines.toSorted((a, b) => (isLaterVersion(a.version ?? '', b.version ?? '') ? 1 : -1));
  if (new Set(versions.map(({ version }) => version ?? '')).size < versions.length) {
    const advice = 'give each its own id, or its own "version" if they are versions of the same machine';
    throw new UsageError(`there are two machines "${name}"`, advice);
  }
  const machine = versions.at(-1)!;
  const {
    creation = 'implicit',
    history,
    systemId,
    allowRoutes,
  } = (machine.config.meta ?? {}) as DurableMeta;
  if (creation !== 'implicit' && creation !== 'explicit') {
    const text = `meta.creation of ${name} is ${JSON.stringify(creation)}`;
    throw new UsageError(text, 'it takes "implicit" or "explicit"');
  }
  if (history !== undefined && !(Number.isInteger(history) && history >= 0 && history <= MAX_HISTORY)) {
    const text = `meta.history of ${name} is ${JSON.stringify(history)}`;
    throw new UsageError(text, `it takes a number of steps from 0 to ${MAX_HISTORY}`);
  }
  const keyRetentionMs = readDuration(name, machine, 'idempotencyRetention') ?? RETENTION_MS.plain;
  if (systemId !== undefined && (typeof systemId !== 'string' || systemId === ''))
    throw new UsageError(
      `meta.systemId of ${name} is ${JSON.stringify(systemId)}`,
      'it takes a name, such as "root"',
    );
  return {
    name,
    machine,
    exported: machine,
    systemId,
    childrenHaveWork: listChildMachines(machine, allMachines).some(hasTimersOrInvocations),
    sourceLimits: listSourceLimits(machine),
    historySteps: history ?? null,
    retentionMs: readDuration(name, machine, 'retention'),
    idempotencyRetentionMs: Math.min(
      Math.max(Math.ceil(keyRetentionMs), RETENTION_MS.least),
      RETENTION_MS.most,
    ),
    indexes: readIndexes(name, machine),
    schemas: readSchemas(name, machine),
    version: machine.version ?? '',
    chain: buildChain(versions),
    isExplicit: creation === 'explicit',
    allowsRoutes: allowRoutes === true,
  };
}

/** Parses a duration field of the machine's `meta` into milliseconds. Returns null if the field is not set. */
function readDuration(
  name: string,
  machine: AnyStateMachine,
  field: 'retention' | 'idempotencyRetention',
): number | null {
  const duration = (machine.config.meta as DurableMeta | undefined)?.[field];
  if (duration === undefined) return null;
  const ms = durationOf(duration);
  if (ms !== null) return ms;
  const formatted = typeof duration === 'number' ? duration : JSON.stringify(duration);
  throw new UsageError(`meta.${field} of ${name} is ${formatted}`, `it takes ${DURATION_OPTIONS}`);
}

/** Reports whether a machine has an `after` or an `invoke`. */
export function hasTimersOrInvocations(machine: AnyStateMachine): boolean {
  return outlineOf(machine).delays.length + outlineOf(machine).invocations.length > 0;
}

/**
 * Lists the machines that can be children of `root`. A `spawn` call inside a function cannot be detected, so the list
 * includes every other machine that the module has created and not exported.
 */
function listChildMachines(
  root: AnyStateMachine,
  allMachines: readonly NamedMachine[],
): readonly AnyStateMachine[] {
  const loaded = (root as { [MODULE_MACHINES]?: AnyStateMachine[] })[MODULE_MACHINES] ?? [];
  const declared = new Set(allMachines.flatMap(({ machine }) => listMachines(machine)));
  return [...listMachines(root).slice(1), ...loaded.filter((machine) => !declared.has(machine))];
}

/**
 * Checks at startup that every `initial` state exists. XState would notice only when an actor enters the parent state.
 */
function checkInitialStates(machine: AnyStateMachine): void {
  for (const { id, type, config } of statesOf(machine)) {
    const initial = typeof config.initial === 'object' ? config.initial.target : config.initial;
    if (type === 'compound' && typeof initial === 'string' && config.states?.[initial] === undefined)
      throw new UsageError(
        `the initial state "${initial}" of ${id} does not exist`,
        `its states are ${Object.keys(config.states ?? {}).join(', ')}`,
      );
  }
}

/** Lists the name in `meta.sources`, the logic and the `src` of each actor of a machine. */
function listSources(machine: AnyStateMachine) {
  const named = Object.keys(setupOf(machine).actors).map((src) => ({ name: src, src }));
  const inline = outlineOf(machine).invocations.filter(({ src }) => isInlineSrc(src));
  return [...named, ...inline].map(({ name, src }) => [name, findInvokedLogic(machine, src), src] as const);
}

/** Lists the sources that have options, with their full names. */
function listConfiguredSources(machine: AnyStateMachine, { name, formerNames }: MachineName) {
  const logics = new Map(listSources(machine).map(([key, logic]) => [key, logic]));
  const { sources = {} } = (machine.config.meta ?? {}) as DurableMeta;
  return Object.entries(sources).map(([key, options]) => ({
    name: `${name}/${key}`,
    formerNames: formerNames.map((former) => `${former}/${key}`),
    logic: logics.get(key),
    options,
  }));
}

function listChildren(machine: AnyStateMachine): readonly (readonly [name: string, AnyStateMachine])[] {
  return [...listSources(machine), ...listSpawnedLogics(machine)].flatMap(([name, logic]) => {
    const child = machineOf(logic);
    return child === null ? [] : [[name, child] as const];
  });
}

function sourceNameOf({ id, src }: ChildRecord): string {
  return isInlineSrc(src) ? id : src;
}

function listSourceLimits(root: AnyStateMachine): readonly SourceLimits[] {
  const machines = listMachines(root);
  return machines.map((machine) => {
    const options = (machine.config.meta as DurableMeta | undefined)?.sources;
    const sources = listSources(machine);
    return {
      sources: new Map(
        sources.map(([id]) => [id, { concurrency: options?.[id]?.concurrency, rate: options?.[id]?.rate }]),
      ),
      children: new Map(sources.map(([, logic, src]) => [src, machines.indexOf(machineOf(logic)!)])),
    };
  });
}

/** Returns a machine and every machine that it can invoke or spawn, directly or indirectly. */
export function listMachines(root: AnyStateMachine): readonly AnyStateMachine[] {
  const machines = new Set([root]);
  for (const machine of machines) for (const [, child] of listChildren(machine)) machines.add(child);
  return [...machines];
}

/**
 * Reports whether any state of a machine has a transition for this event type. Wildcards and forbidden transitions
 * count. The machines that it invokes or spawns do not.
 */
export function knowsEvent(machine: AnyStateMachine, type: string): boolean {
  return outlineOf(machine).descriptors.some((descriptor) => takesEvent(descriptor, type));
}

/** Returns the event types that a machine has transitions for in the given state. Guards are not evaluated. */
export function listEventTypes(machine: AnyStateMachine, value: Json): readonly string[] {
  const nodes = (resolveStates(machine, value) ?? []).toSorted((a, b) => a.order - b.order);
  const types = nodes.flatMap(({ events }) => events);
  return [...new Set(types)].filter((type) => !isInternal(type));
}

/** Returns why a client may not send an event, if it is an `xstate.route` for a type that has not opted in; else null. */
export function findRouteProblem({ name, allowsRoutes }: ActorType, eventType: string): string | null {
  if (eventType !== ROUTE || allowsRoutes) return null;
  return `clients may not send ${ROUTE} to ${name}; to allow it, give the machine meta: { allowRoutes: true }`;
}
