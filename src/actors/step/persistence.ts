import type { AnyActorLogic, AnyEventObject, AnyStateMachine, AnyStateNode } from 'xstate';
import type { ActorRow } from '../../../machines/durable/changes.ts';
import { canonical, type Json, type JsonText } from '../../../machines/json.ts';
import type { ActorView } from '../../../machines/operations.ts';
import { plainText, type Types, withTypes } from '../../protocol/rich-json.ts';
import { describeSpawns, describeState } from '../model/declarations.ts';
import type { Indexed } from '../model/indexes.ts';
import { isActiveIn, type Migration, runMigrations } from '../model/migration.ts';
import {
  buildRow,
  type ChildRecord,
  type Data,
  type Declaration,
  type Details,
  type MachineRecord,
  parseDetails,
  parseView,
  viewText,
} from '../model/record.ts';
import { isJson, type Refs, refusing, Unstorable } from '../model/values.ts';
import type { Actor, Snapshot } from '../model/xstate-internals.ts';
import * as xstate from '../model/xstate-internals.ts';
import type { LiveActor, LiveTimer } from './live-actor.ts';
import { formatDeclaration } from './matching.ts';
import { findAddedSystemId, matchMachine, renameTargets } from './upgrade.ts';

/**
 * This file converts between in-memory actors and stored rows. XState's persisted snapshots are not sufficient: they
 * omit timers, lose all refs except those to direct children, and drop children whose logic is missing.
 */

/**
 * The maximum size of an actor's row, in characters. Saving a larger actor fails, because a row must fit in one message
 * between nodes, even after JSON escaping.
 */
export const MAX_ROW_LENGTH = 4_000_000;
/**
 * The maximum combined number of timers and children per actor. Saving an actor with more fails. The limit keeps steps
 * fast, since every step copies all of them.
 */
const MAX_PARTS = 10_000;

type Fields = { [name: string]: unknown };

/**
 * Serializes an in-memory actor to a row.
 * @param indexed the actor's indexed fields. Required if the row will be committed
 * @throws Unstorable if a value cannot be serialized or the actor is too large
 */
export function save(live: LiveActor, indexed?: Indexed): ActorRow {
  const { root, types, type } = live;
  const snapshot = xstate.snapshotOf(root);
  const { status, context, output } = snapshot;
  const runs = (actor: Actor | undefined) =>
    status === 'active' && actor !== undefined && xstate.isRunning(actor);
  const timers = live.timers.filter(({ to, from }) =>
    to === undefined || to[0] === live.name
      ? runs(live.findActor(to === undefined ? from : to[1]))
      : runs(root),
  );
  const kept = new Set<Actor>();
  const keep = (actor: Actor | undefined): void => {
    if (actor === undefined || !live.children.has(actor) || kept.has(actor)) return;
    keep(xstate.parentOf(actor));
    kept.add(actor);
  };
  for (const actor of live.children.size === 0 ? [] : [root, ...live.children.keys()]) {
    if (!runs(actor)) continue;
    keep(actor);
    for (const child of Object.values(childrenOf(actor))) keep(child);
  }
  if (timers.length + kept.size > MAX_PARTS)
    throw new Unstorable(
      `it has more than ${MAX_PARTS} timers and children at once; split it into several actors`,
    );
  // Keep a terminated child for as long as any stored value holds a ref to it.
  const refs: Refs = {
    refOf: (address) => live.refOf(address),
    addressOf(one) {
      const address = live.addressOf(one);
      if (address?.[0] === live.name) keep(live.findActor(address[1]));
      return address;
    },
  };
  let children: readonly Actor[];
  let text: string | undefined;
  /** The actor's data after an encode and decode round trip, or null if the data is plain JSON. */
  let stored: Data | null;
  do {
    children = [...kept];
    const data: Data = {};
    if (output !== undefined) data.output = output;
    if (children.length > 0) data.children = children.map((child) => saveChildData(live, child, runs(child)));
    if (timers.length > 0) data.events = timers.map(({ event }) => event);
    const seen = new Set<object>();
    const isPlain = isJson(context, seen) && isJson(data, seen);
    const pathOf = (path: string) => describePath(path, children, timers);
    stored = null;
    if (!isPlain) ({ text, copy: stored } = types.codec.store({ context, ...data }, pathOf, refs));
    else text = Object.keys(data).length === 0 ? undefined : JSON.stringify(data);
  } while (kept.size > children.length);

  const details = {
    version: type.version || undefined,
    code: timers.length + children.length === 0 ? undefined : types.fingerprint,
    history: xstate.saveHistory(snapshot),
    order: xstate.saveOrder(snapshot),
    declared: timers.length + children.length === 0 ? undefined : listDeclarations(live, root),
    children:
      children.length === 0 ? undefined : children.map((child) => buildChildRecord(live, child, runs)),
    timers: timers.length === 0 ? undefined : timers.map(({ event: _, ...timer }) => timer),
    spawned: live.spawned || undefined,
    data: text,
  };
  const view = buildView(snapshot, stored);
  const row = buildRow(
    { view, value: canonical(snapshot.value as Json), status: status as ActorView['status'], ...indexed },
    details as Details,
  );
  if (row.view.length + row.details.length <= MAX_ROW_LENGTH) return row;
  throw new Unstorable(`its state has more than ${MAX_ROW_LENGTH} characters; split it into several actors`);
}

/**
 * Serializes the client-visible state of an actor: its state value, status, context and output.
 * @param stored the context and output after a codec round trip, or null if they are plain JSON
 */
function buildView({ value, status, context, output }: Snapshot, stored: Data | null): JsonText {
  // Record in `$types` that the output is really null, because a missing output is also written as null.
  const types: Types = output === null ? [['null', 'output']] : [];
  const text =
    stored === null
      ? viewText(value, status, context, output)
      : plainText({ value, status, context: stored.context ?? null, output: stored.output ?? null }, types);
  return withTypes(text, types);
}

function childrenOf(actor: Actor): { [slot: string]: Actor | undefined } {
  return (xstate.snapshotOf(actor).children ?? {}) as never;
}

/** Turns a property path within `Data` into a readable description for error messages. */
function describePath(path: string, children: readonly Actor[], timers: readonly LiveTimer[]): string {
  const [, list, position, rest = ''] = /^\.(children|events)\[(\d+)\]\.?(.*)$/s.exec(path) ?? [];
  if (list === undefined) return path.slice(1);
  if (list === 'children') return `${rest} of its child "${children[Number(position)]?.id}"`;
  return `${rest} of its delayed event ${timers[Number(position)]?.event.type}`;
}

/** Returns the fields of a child's snapshot that contain application data, such as its context and output. */
function saveChildData(live: LiveActor, child: Actor, runs: boolean): Fields {
  const snapshot = xstate.snapshotOf(child);
  const { logic, invocation } = live.children.get(child) ?? {};
  const { status, context, output, error } = snapshot;
  const isMachine = xstate.machineOf(logic) !== null;
  const all = isMachine ? { status, context, output, error } : logic?.getPersistedSnapshot(snapshot as never);
  const data: Fields = Object.fromEntries(
    Object.entries(all ?? {}).filter(([, field]) => field !== undefined),
  );
  const lost: Fields = { ...(snapshot.$lost as Fields | undefined) };
  // The parent has already received the child's results in events, and rarely reads the fields below from the child. So
  // if one cannot be serialized, drop it instead of failing the step. Reading a dropped field throws an error.
  for (const name of [...(runs ? [] : ['output', 'error', 'input']), ...(invocation ? ['context'] : [])]) {
    if (data[name] === undefined) continue;
    delete lost[name];
    try {
      live.types.codec.encode(data[name], (path) => `${name}${path} of the child "${child.id}"`, live);
    } catch (fault) {
      if (!(fault instanceof Unstorable)) throw fault;
      lost[name] = fault.message;
      delete data[name];
    }
  }
  delete data.$lost;
  return Object.keys(lost).length === 0 ? data : { ...data, $lost: lost };
}

function buildChildRecord(live: LiveActor, child: Actor, runs: (actor: Actor) => boolean): ChildRecord {
  const parent = xstate.parentOf(child) as Actor;
  const snapshot = xstate.snapshotOf(child);
  const { logic, invocation } = live.children.get(child) as NonNullable<ReturnType<typeof live.children.get>>;
  const src = typeof child.src === 'string' ? child.src : live.types.findSrc(live.machineAbove(child), logic);
  if (src === undefined && runs(child)) {
    const advice = 'add its logic to setup({ actors }), so that another node can find it';
    throw new Unstorable(`its child "${child.id}" cannot be stored: ${advice}`);
  }
  const siblings = runs(parent) ? childrenOf(parent) : {};
  const slot =
    siblings[child.id] === child ? child.id : siblings.undefined === child ? 'undefined' : undefined;
  const invokes = xstate.activeNodes(xstate.snapshotOf(parent)).flatMap(({ invoke }) => invoke);
  const machine = xstate.machineOf(logic);
  const { systemId, isSynced } = xstate.linksOf(child);
  return {
    key: child.sessionId,
    id: child.id,
    parent: live.keyOf(parent),
    slot,
    src: src ?? '',
    systemId: runs(child) ? systemId : undefined,
    isInvoked: invokes.some(({ id }) => id === slot) || undefined,
    isSynced: isSynced || undefined,
    hasEnded: !runs(child) || undefined,
    value: snapshot.value,
    version: (machine && live.types.findVersions(machine).version) || undefined,
    history: xstate.saveHistory(snapshot),
    order: xstate.saveOrder(snapshot),
    declared: machine && runs(child) ? listDeclarations(live, child) : undefined,
    invocation: runs(child) ? invocation : undefined,
  } as ChildRecord;
}

/**
 * Lists the `after` and `invoke` declarations of the active states. They are matched to the new code after a deploy.
 */
function listDeclarations(live: LiveActor, actor: Actor): readonly Declaration[] | undefined {
  const declared = xstate.activeNodes(xstate.snapshotOf(actor)).flatMap(describeState);
  const spawns = describeSpawns(xstate.machineOf(actor.logic) as AnyStateMachine);
  if (spawns.length > 0 && [...live.children.keys()].some((child) => xstate.parentOf(child) === actor))
    declared.push(...spawns);
  return declared.length === 0 ? undefined : declared;
}

/** The new state that an operator supplies to overwrite an actor's state. Omitted fields keep their current values. */
export type Replacement = { readonly value?: unknown; readonly context?: unknown };

/** Describes how loading with the current code has changed a stored actor. */
export type Upgrade = {
  /** Whether a migration ran, a state became active, or a running timer or child was renamed or stopped. */
  readonly hasChanged: boolean;
  /** Descriptions of the running timers and children that loading has stopped, for the log. */
  readonly dropped: readonly string[];
  /**
   * Starts the timers and invocations of the states that became active without a transition.
   * @returns whether anything was started
   */
  start(): boolean;
};

/** Restores an actor from its row, and starts the timers and invocations of any states that a migration has entered. */
export function load(live: LiveActor, row: ActorRow): void {
  restore(live, row).start();
}

/**
 * Loads a row into a new in-memory actor, migrating it to the current machine version. A suspended actor is restored to
 * the state it had before it failed.
 * @param replacement overrides the stored state. Timers and invocations are stopped for exited states and started for
 * entered states, but no actions run
 * @throws Error if the row is incompatible with the current machine
 */
export function restore(live: LiveActor, row: ActorRow, replacement?: Replacement): Upgrade {
  live.phase = 'loading';
  const { value, context, status } = parseView(row);
  const details = parseDetails(row);
  const { children = [], timers = [] } = details;
  // Stored values can contain actor refs, and migrations need those values. So first create placeholder actors, then
  // decode the values, and finally restore each actor's state.
  const actors = new Map<string | undefined, Actor>().set(undefined, live.root);
  for (const { key, id, parent } of children) {
    const child = xstate.createChild(actors.get(parent) as Actor);
    xstate.identify(child, id, key);
    live.children.set(child, { logic: child.logic });
    actors.set(key, child);
  }
  const data = (details.data === undefined ? {} : live.types.codec.decode(details.data, live)) as Data;
  live.spawned = details.spawned ?? 0;
  live.timers = timers.map((timer, position) => ({
    ...timer,
    event: data.events?.[position] as AnyEventObject,
  }));

  const loader = new Loader(live, children, details.code === live.types.fingerprint);
  const own = {
    status: status === 'error' || status === 'paused' || replacement ? 'active' : status,
    context: data.context ?? context,
    output: replacement ? undefined : data.output,
  };
  loader.machine(
    live.root,
    live.type.machine,
    {
      version: details.version,
      history: details.history,
      order: details.order,
      declared: details.declared,
      value,
    } as ChildRecord,
    own,
    replacement,
    status === 'done',
  );
  for (const [position, record] of children.entries())
    loader.child(actors.get(record.key) as Actor, record, data.children?.[position] as Snapshot);
  for (const actor of actors.values()) if (!loader.ended.has(actor)) actor.start();
  live.phase = 'stepping';
  const start = () =>
    loader.toStart.map(([actor, node, ids]) => enter(live, actor, node, ids)).includes(true);
  return { hasChanged: loader.hasChanged, dropped: loader.dropped, start };
}

/** Restores the logic and snapshot of a stored actor and each of its children, parents first. */
class Loader {
  hasChanged = false;
  readonly dropped: string[] = [];
  readonly ended = new Set<Actor>();
  /** The states whose timers and invocations must start after loading. If `ids` is given, only those start. */
  readonly toStart: (readonly [Actor, AnyStateNode, ids?: readonly string[]])[] = [];
  readonly #live: LiveActor;
  readonly #records: readonly ChildRecord[];
  readonly #isSameCode: boolean;
  /** Maps each stored child to its `invoke` (or, in `#spawns`, its `src`) in the current code. Null stops the child. */
  readonly #invokes = new Map<ChildRecord, AnyStateNode['invoke'][number] | null>();
  readonly #spawns = new Map<ChildRecord, string | null>();
  readonly #addedSystemIds = new Set<string>();
  #running: readonly ChildRecord[] | undefined;

  constructor(live: LiveActor, records: readonly ChildRecord[], isSameCode: boolean) {
    this.#live = live;
    this.#records = records;
    this.#isSameCode = isSameCode;
  }

  /**
   * Restores the root machine or a child machine.
   * @param wasDone whether the stored actor had finished. If so, all its active states are treated as newly entered
   */
  machine(
    actor: Actor,
    logic: AnyActorLogic,
    record: MachineRecord & { value?: Json },
    data: Snapshot,
    replacement?: Replacement,
    wasDone = false,
  ): void {
    const live = this.#live;
    const machine = xstate.machineOf(logic) as AnyStateMachine;
    const { version, chain } = actor === live.root ? live.type : live.types.findVersions(machine);
    const isOutdated = (record.version ?? '') !== version;
    let current: Migration = { value: record.value, context: data.context, settled: NONE_SETTLED, start: [] };
    let { declared } = record;
    if (isOutdated && (replacement?.value === undefined || replacement.context === undefined)) {
      const migrate = (value: unknown, context: unknown) =>
        runMigrations(chain, { value, context }, record.version ?? '', version);
      // `renameTargets` runs the migration on trial values. Give it copies, since a migration may mutate the context.
      const { codec } = live.types;
      const copy = () => codec.decode(codec.encode(data.context, String, live), live);
      declared &&= renameTargets(machine, declared, (value) => migrate(value, copy()).value);
      current = migrate(record.value, data.context);
      this.hasChanged = true;
    }
    if (replacement !== undefined) current = { ...current, ...replacement };
    const isMoved = replacement?.value !== undefined;
    const resolved = resolve(machine, isMoved ? checkValue(machine.root, current.value) : current.value);
    const status = data.status === 'active' ? resolved.status : data.status;
    const historyValue = loadHistory(machine, record, isOutdated || replacement !== undefined);
    const { output, error } = data;
    const snapshot = {
      ...resolved,
      ...(!isMoved && xstate.restoreOrder(resolved, record.order)),
      status,
      context: current.context,
      output,
      error,
      children: {},
      historyValue,
    };
    xstate.setLogic(actor, logic, snapshot);
    if (data.status === 'active' && status !== 'active') this.#noteDropped(actor, declared, new Map());
    if (status !== 'active') this.#end(actor);
    if (this.ended.has(actor)) return;

    const nodes = xstate.activeNodes(resolved);
    const entered = nodes.filter(({ path }) => wasDone || !isActiveIn(record.value, path));
    for (const node of nodes) {
      if (entered.includes(node)) this.toStart.push([actor, node]);
      else if (current.start.length > 0) this.toStart.push([actor, node, current.start]);
    }
    this.hasChanged ||= entered.length > 0;
    if (live.timers.length + this.#records.length === 0) return;
    if (this.#isSameCode && !isMoved) return this.#rebindChildren(actor, nodes, (id) => id);
    const matches = matchMachine(machine, nodes, entered, {
      before: declared ?? [...nodes.flatMap(describeState), ...describeSpawns(machine)],
      running: this.#listRunning(actor),
      settled: current.settled,
      isReplaced: isMoved,
    });
    if (!isMoved) this.#noteDropped(actor, declared, matches);
    this.hasChanged ||= [...this.#listRunning(actor)].some((id) => matches.get(id) !== id);
    this.#rebindTimers(actor, matches);
    this.#rebindChildren(actor, nodes, (id) => matches.get(id));
  }

  child(actor: Actor, record: ChildRecord, { $lost, ...data }: Snapshot): void {
    const live = this.#live;
    const parent = xstate.parentOf(actor) as Actor;
    const invoke = this.#invokes.get(record);
    const spawn = this.#spawns.get(record);
    const isDropped = invoke === null || (spawn === null && !record.hasEnded);
    if (record.hasEnded || isDropped || this.#isCutOff(parent)) this.#end(actor);
    const hasEnded = this.ended.has(actor);
    const src = String(invoke?.src ?? spawn ?? record.src);
    const logic = live.types.findLogic(live.machineAbove(actor), src);
    actor.src = src;
    if (invoke) xstate.identify(actor, invoke.id, record.key);
    if (!hasEnded)
      xstate.link(
        actor,
        invoke ? invoke.systemId : (record.systemId ?? this.#findSystemId(actor, record, logic)),
        invoke ? !!invoke.onSnapshot : record.isSynced === true,
      );
    if (record.slot !== undefined && !isDropped) childrenOf(parent)[invoke?.id ?? record.slot] = actor;
    try {
      if (logic === undefined) throw new Error(`setup({ actors }) lacks "${src}"`);
      if ((xstate.machineOf(logic) === null) !== (record.value === undefined))
        throw new Error(`"${src}" has become another kind of actor`);
      live.adopt(actor, logic, record.invocation);
      if (record.value !== undefined) this.machine(actor, logic, record, data as Snapshot);
      else xstate.setLogic(actor, actor.logic, xstate.restoreSnapshot(actor, logic, data as Snapshot));
    } catch (error) {
      if (!hasEnded) throw new Error(`its child "${record.id}" does not fit: ${(error as Error).message}`);
      // The child has terminated and will never run again. Give it a stub logic that only preserves its snapshot.
      const remains = { getPersistedSnapshot: (snapshot: unknown) => snapshot } as AnyActorLogic;
      live.children.set(actor, { logic: remains });
      xstate.setLogic(actor, remains, { ...data, value: record.value } as never);
    }
    const snapshot = xstate.snapshotOf(actor);
    if ($lost !== undefined) snapshot.$lost = $lost;
    for (const [name, text] of Object.entries($lost ?? {})) {
      const get = refusing(() => new Unstorable(text));
      Object.defineProperty(snapshot, name, { get, enumerable: false, configurable: true });
    }
  }

  #findSystemId(actor: Actor, record: ChildRecord, logic: AnyActorLogic | undefined): string | undefined {
    if (this.#isSameCode) return undefined;
    this.#running ??= this.#records.filter(({ hasEnded }) => !hasEnded);
    const systemId = findAddedSystemId(this.#live.machineAbove(actor), record, logic, this.#running);
    if (systemId === undefined || this.#addedSystemIds.has(systemId)) return undefined;
    this.#addedSystemIds.add(systemId);
    return systemId;
  }

  /**
   * Reports whether this actor was stopped during loading (by a code change, for example), in which case its children
   * must stop too. The children of an actor that failed on its own keep running, as in XState.
   */
  #isCutOff(actor: Actor): boolean {
    return (
      this.ended.has(actor) && !this.#records.some(({ key, hasEnded }) => hasEnded && key === actor.sessionId)
    );
  }

  #end(actor: Actor): void {
    this.ended.add(actor);
    xstate.markEnded(actor);
    this.#live.cancel(actor);
  }

  /** Returns the declaration ids of a machine's running `after` timers, invocations and inline-spawned children. */
  #listRunning(actor: Actor): ReadonlySet<string> {
    const key = this.#live.keyOf(actor);
    const timers = this.#live.timers.filter((timer) => timer.from === key && isAfter(timer));
    const children = this.#records.filter(({ parent, hasEnded }) => parent === key && !hasEnded);
    return new Set([
      ...timers.map(({ id }) => id as string),
      ...children.filter(({ isInvoked }) => isInvoked).map(({ id }) => id),
      ...children.filter(isSpawnedInline).map(({ src }) => src),
    ]);
  }

  #noteDropped(
    actor: Actor,
    declared: MachineRecord['declared'],
    matches: ReadonlyMap<string, string>,
  ): void {
    const running = this.#listRunning(actor);
    for (const one of declared ?? [])
      if (running.has(one.id) && !matches.has(one.id)) this.dropped.push(formatDeclaration(one));
  }

  #rebindTimers(actor: Actor, matches: ReadonlyMap<string, string>): void {
    const live = this.#live;
    live.timers = live.timers.flatMap((timer) => {
      if (timer.from !== live.keyOf(actor) || !isAfter(timer)) return timer;
      const id = matches.get(timer.id as string);
      return id === undefined ? [] : { ...timer, id, event: { type: id } };
    });
  }

  /** Links stored children to their declarations in the current code. They keep their idempotency keys. */
  #rebindChildren(
    actor: Actor,
    nodes: readonly AnyStateNode[],
    follow: (id: string) => string | undefined,
  ): void {
    const key = this.#live.keyOf(actor);
    for (const record of this.#records) {
      if (record.parent !== key) continue;
      if (isSpawnedInline(record)) this.#spawns.set(record, follow(record.src) ?? null);
      if (!record.isInvoked) continue;
      const invoke = nodes.flatMap((node) => node.invoke).find(({ id }) => id === follow(record.id));
      this.#invokes.set(record, invoke ?? null);
    }
  }
}

const NONE_SETTLED: Migration['settled'] = new Map();

function isAfter({ id }: LiveTimer): boolean {
  return id?.startsWith('xstate.after.') === true;
}

function isSpawnedInline({ src, isInvoked }: ChildRecord): boolean {
  return !isInvoked && src.startsWith(xstate.INLINE_SPAWN);
}

/**
 * Validates a state value supplied by an operator. XState itself accepts many invalid values, such as two active
 * sibling states or a history state.
 * @returns the value with its parallel regions in definition order, because XState 5.33 prioritizes them by key order
 */
function checkValue(node: AnyStateNode, value: unknown): unknown {
  const isObject = typeof value === 'object' && value !== null && !Array.isArray(value);
  const parts =
    typeof value === 'string' ? [[value, undefined] as const] : isObject ? Object.entries(value) : null;
  const names = Object.keys(node.states).filter((name) => node.states[name]?.type !== 'history');
  const isOne = node.type !== 'compound' || parts?.length === 1;
  if (parts === null || !isOne || parts.some(([name]) => !names.includes(name))) {
    const where = node.path.length === 0 ? `the machine ${node.id}` : `the state ${node.path.join('.')}`;
    const known = names.length === 0 ? 'it has none' : `its states are ${names.join(', ')}`;
    throw new Unstorable(`${where} has no state ${JSON.stringify(value)}; ${known}`);
  }
  const given = new Map(parts);
  const regions = names.filter((name) => node.type === 'parallel' || given.has(name));
  return Object.fromEntries(
    regions.map((name) => {
      const inner = given.get(name);
      return [name, inner === undefined ? {} : checkValue(node.states[name] as AnyStateNode, inner)];
    }),
  );
}

function resolve(machine: AnyStateMachine, value: unknown): Snapshot {
  try {
    return xstate.resolveValue(machine, value) as unknown as Snapshot;
  } catch {
    const advice = `bring the state back, or give ${machine.id} a later version with meta.migrate`;
    throw new Error(
      `it is in the state ${JSON.stringify(value)}, which the machine ${machine.id} lacks: ${advice}`,
    );
  }
}

/**
 * Restores the values of a machine's history states.
 * @param mayForget whether to drop entries that refer to removed states instead of throwing. Set after a migration or a
 * state replacement, since neither can edit history states
 */
function loadHistory(machine: AnyStateMachine, { history }: MachineRecord, mayForget: boolean): object {
  if (history === undefined) return {};
  const entries = Object.entries(history).flatMap(([id, states]) => {
    const nodes = states.map((state) => xstate.stateById(machine, state));
    if (!nodes.includes(undefined)) return [[id, nodes] as const];
    if (mayForget || xstate.stateById(machine, id) === undefined) return [];
    const gone = states[nodes.indexOf(undefined)];
    throw new Error(
      `its history has the state ${gone}, which the machine lacks: give the machine a later version`,
    );
  });
  return Object.fromEntries(entries);
}

/**
 * Starts any missing timers and invocations for a state that became active without a transition, as in a migration.
 * @param ids if given, only the timers and invocations with these ids start
 * @returns whether anything was started
 */
function enter(live: LiveActor, actor: Actor, node: AnyStateNode, ids?: readonly string[]): boolean {
  let hasStarted = false;
  const { machine } = node;
  const args = { context: xstate.snapshotOf(actor).context, event: { type: 'xstate.init' }, self: actor };
  const evaluate = (given: unknown) =>
    typeof given === 'function' ? given({ ...args, system: actor.system }) : given;
  for (const { eventType, delay } of node.after) {
    if (live.timers.some(({ id, from }) => id === eventType && from === live.keyOf(actor))) continue;
    if (ids?.includes(eventType) === false) continue;
    hasStarted = true;
    const ms = evaluate(typeof delay === 'string' ? machine.implementations.delays[delay] : delay);
    live.schedule(actor, actor, { type: eventType }, ms, eventType);
  }
  for (const { id, src, systemId, input, onSnapshot } of node.invoke) {
    const logic = live.types.findLogic(machine, String(src));
    if (logic === undefined || childrenOf(actor)[id] !== undefined || ids?.includes(id) === false) continue;
    hasStarted = true;
    const options = { id, src, systemId, input: evaluate(input), syncSnapshot: !!onSnapshot };
    const child = xstate.createChild(actor, logic, options);
    childrenOf(actor)[id] = child;
    child.start();
  }
  return hasStarted;
}
