import type { AnyActorLogic, AnyEventObject, AnyStateMachine, AnyStateNode } from 'xstate';
import type { ActorRow } from '../../machines/durable/changes.ts';
import type { Json } from '../../machines/json.ts';
import { richText } from '../client/values.ts';
import type { LiveActor, LiveTimer } from './live-actor.ts';
import { isActiveIn, rebindInvokes, rebindTimers, runMigrations } from './migration.ts';
import {
  buildRow,
  type ChildRecord,
  type Data,
  type Details,
  type MachineRecord,
  parseDetails,
  parseView,
  viewText,
} from './record.ts';
import { isJson, type Refs, refusing, Unstorable } from './values.ts';
import type { Actor, Snapshot } from './xstate-internals.ts';
import * as xstate from './xstate-internals.ts';

/**
 * Saves a live actor as a row, and loads it from one. XState's persisted snapshot does not suffice: it has no timers, loses
 * refs other than those of direct children, and drops a child whose logic is missing.
 */

/** The most characters of a row. It must fit into one message between nodes, even after JSON escaping. */
export const MAX_ROW_LENGTH = 4_000_000;
/** The most timers and children of one actor. Each step copies all of them, so more would keep the owner busy. */
const MAX_PARTS = 10_000;

type Fields = { [name: string]: unknown };

/** @throws Unstorable when a value cannot be stored, or the actor is too large */
export function save(live: LiveActor): ActorRow {
  const { root, types, type } = live;
  const snapshot = xstate.snapshotOf(root);
  const { value, status, context, output } = snapshot;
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
  // A child that has ended stays as long as a value refers to it.
  const refs: Refs = {
    refOf: () => undefined,
    addressOf(one) {
      const address = live.addressOf(one);
      if (address?.[0] === live.name) keep(live.findActor(address[1]));
      return address;
    },
  };
  let children: readonly Actor[];
  let text: string | undefined;
  let isPlain: boolean;
  do {
    children = [...kept];
    const data: Data = {};
    if (output !== undefined) data.output = output;
    if (children.length > 0) data.children = children.map((child) => saveChildData(live, child, runs(child)));
    if (timers.length > 0) data.events = timers.map(({ event }) => event);
    const seen = new Set<object>();
    isPlain = isJson(context, seen) && isJson(data, seen);
    const pathOf = (path: string) => describePath(path, children, timers);
    if (!isPlain) text = types.codec.encode({ context, ...data }, pathOf, refs);
    else text = Object.keys(data).length === 0 ? undefined : JSON.stringify(data);
  } while (kept.size > children.length);

  const details = {
    version: type.version || undefined,
    history: xstate.saveHistory(snapshot),
    children:
      children.length === 0 ? undefined : children.map((child) => buildChildRecord(live, child, runs)),
    timers: timers.length === 0 ? undefined : timers.map(({ event: _, ...timer }) => timer),
    spawned: live.spawned || undefined,
    data: text,
  };
  const view = isPlain
    ? viewText(value, status, JSON.stringify(context), JSON.stringify(output ?? null))
    : richText({ value, status, context: context ?? null, output: output ?? null });
  const row = buildRow(view, details as Details);
  if (row.view.length + row.details.length <= MAX_ROW_LENGTH) return row;
  throw new Unstorable(`its state has more than ${MAX_ROW_LENGTH} characters; split it into several actors`);
}

function childrenOf(actor: Actor): { [slot: string]: Actor | undefined } {
  return (xstate.snapshotOf(actor).children ?? {}) as never;
}

/** Describes a path within `Data` for an error message. */
function describePath(path: string, children: readonly Actor[], timers: readonly LiveTimer[]): string {
  const [, list, position, rest = ''] = /^\.(children|events)\[(\d+)\]\.?(.*)$/s.exec(path) ?? [];
  if (list === undefined) return path.slice(1);
  if (list === 'children') return `${rest} of its child "${children[Number(position)]?.id}"`;
  return `${rest} of its delayed event ${timers[Number(position)]?.event.type}`;
}

/** The fields of a child's snapshot that hold values of the user. */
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
  // The parent has received these values in an event, and most machines never read them from the child again. So a
  // value that cannot be stored is dropped, and only a later read of it fails.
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
    invocation: runs(child) ? invocation : undefined,
  } as ChildRecord;
}

/** The state with which an operator replaces that of an actor. A field that is left out stays as it is. */
export type Replacement = { readonly value?: unknown; readonly context?: unknown };

/**
 * Loads a row into a new live actor, and adapts it to the present code. A suspended actor gets the state that it had
 * before the failure.
 * @param replacement replaces the stored state. States that it leaves lose their timers and invocations, and states
 * that it enters start theirs. No action runs
 * @returns whether a migration has run
 * @throws Error when the code cannot read the row; the message says why
 */
export function load(live: LiveActor, row: ActorRow, replacement?: Replacement): boolean {
  live.phase = 'loading';
  const { value, context, status } = parseView(row);
  const details = parseDetails(row);
  const { children = [], timers = [] } = details;
  // Stored values can contain actor refs, and migrations need those values. So create blank actors first, then decode
  // the values, and give the actors their state last.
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

  const loader = new Loader(live, children);
  const own = {
    status: status === 'error' || status === 'paused' || replacement ? 'active' : status,
    context: data.context ?? context,
    output: replacement ? undefined : data.output,
  };
  loader.machine(
    live.root,
    live.type.machine,
    { version: details.version, history: details.history, value } as ChildRecord,
    own,
    replacement,
    status === 'done',
  );
  for (const [position, record] of children.entries())
    loader.child(actors.get(record.key) as Actor, record, data.children?.[position] as Snapshot);
  for (const actor of actors.values()) if (!loader.ended.has(actor)) actor.start();
  live.phase = 'stepping';
  for (const [actor, node] of loader.entered) enter(live, actor, node);
  return loader.hasMigrated;
}

/** Gives the actors of a row their logic and their snapshots, parents first. */
class Loader {
  hasMigrated = false;
  readonly ended = new Set<Actor>();
  /** States that are active only since a migration or a change of the code. */
  readonly entered: (readonly [Actor, AnyStateNode])[] = [];
  readonly #live: LiveActor;
  readonly #records: readonly ChildRecord[];
  readonly #invokes = new Map<ChildRecord, AnyStateNode['invoke'][number] | null>();

  constructor(live: LiveActor, records: readonly ChildRecord[]) {
    this.#live = live;
    this.#records = records;
  }

  /**
   * Restores the root or a child machine. @param wasDone the stored actor was done, so no state has its timers or
   * invocations yet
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
    let current = { value: record.value as unknown, context: data.context };
    if (isOutdated && (replacement?.value === undefined || replacement.context === undefined)) {
      current = runMigrations(chain, current, record.version ?? '', version);
      this.hasMigrated = true;
    }
    if (replacement !== undefined) current = { ...current, ...replacement };
    const isMoved = replacement?.value !== undefined;
    const resolved = resolve(machine, isMoved ? checkValue(machine.root, current.value) : current.value);
    const status = data.status === 'active' ? resolved.status : data.status;
    const historyValue = loadHistory(machine, record, isOutdated || replacement !== undefined);
    const { output, error } = data;
    const snapshot = {
      ...resolved,
      status,
      context: current.context,
      output,
      error,
      children: {},
      historyValue,
    };
    xstate.setLogic(actor, logic, snapshot);
    if (status !== 'active') this.#end(actor);
    if (this.ended.has(actor)) return;

    const key = live.keyOf(actor);
    const nodes = xstate.activeNodes(resolved);
    const entered = nodes.filter(({ path }) => wasDone || !isActiveIn(record.value, path));
    for (const node of entered) this.entered.push([actor, node]);
    if (live.timers.length > 0) this.#rebindTimers(key, nodes, isMoved ? [] : entered);
    const invoked = this.#records.filter(({ parent, isInvoked }) => isInvoked && parent === key);
    if (invoked.length === 0) return;
    const invokes = nodes.flatMap(({ invoke }) => invoke);
    // After an operator has replaced the state, the new state may invoke a different service under the same id. That
    // call must not inherit the old child's idempotency key.
    const isKept = ({ id, src }: ChildRecord, invoke: AnyStateNode['invoke'][number]) =>
      invoke.id === id && (invoke.src === src || !entered.some((node) => node.invoke.includes(invoke)));
    const pairs = isMoved
      ? invoked.map((child) => [child, invokes.find((invoke) => isKept(child, invoke)) ?? null] as const)
      : rebindInvokes(nodes, invoked, isOutdated && entered.length > 0);
    for (const [child, invoke] of pairs) this.#invokes.set(child, invoke);
  }

  child(actor: Actor, record: ChildRecord, { $lost, ...data }: Snapshot): void {
    const live = this.#live;
    const parent = xstate.parentOf(actor) as Actor;
    const invoke = this.#invokes.get(record);
    if (record.hasEnded || invoke === null || this.#isCutOff(parent)) this.#end(actor);
    const hasEnded = this.ended.has(actor);
    const src = String(invoke?.src ?? record.src);
    const logic = live.types.findLogic(live.machineAbove(actor), src);
    actor.src = src;
    if (invoke) xstate.identify(actor, invoke.id, record.key);
    if (!hasEnded)
      xstate.link(actor, record.systemId, invoke ? !!invoke.onSnapshot : record.isSynced === true);
    if (record.slot !== undefined && invoke !== null) childrenOf(parent)[invoke?.id ?? record.slot] = actor;
    try {
      if (logic === undefined) throw new Error(`setup({ actors }) lacks "${src}"`);
      if ((xstate.machineOf(logic) === null) !== (record.value === undefined))
        throw new Error(`"${src}" has become another kind of actor`);
      live.adopt(actor, logic, record.invocation);
      if (record.value !== undefined) this.machine(actor, logic, record, data as Snapshot);
      else xstate.setLogic(actor, actor.logic, xstate.restoreSnapshot(actor, logic, data as Snapshot));
    } catch (error) {
      if (!hasEnded) throw new Error(`its child "${record.id}" does not fit: ${(error as Error).message}`);
      // The child has ended and runs no code, so it needs no logic. Keep only its data.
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

  /**
   * Whether a change of the code has ended this actor, and so its children. If it had failed by itself, they go on, as
   * in XState.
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

  #rebindTimers(
    from: string | undefined,
    nodes: readonly AnyStateNode[],
    entered: readonly AnyStateNode[],
  ): void {
    const live = this.#live;
    const own = live.timers.filter((timer) => timer.from === from);
    const rebound = rebindTimers(nodes, entered, own);
    if (rebound.size === 0) return;
    live.timers = live.timers.flatMap((timer) => {
      const id = timer.from === from ? rebound.get(timer.id ?? '') : undefined;
      return id === undefined ? [timer] : id === null ? [] : [{ ...timer, id, event: { type: id } }];
    });
  }
}

/**
 * Checks a state value of an operator. XState accepts many wrong ones, such as two siblings or a history state.
 * @returns it with parallel regions in the order of the machine. XState 5.33 takes their priority from the order of the keys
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
 * Restores the history states of a machine.
 * @param mayForget a migration has run. Migrations cannot edit history states, so entries for removed states are
 * dropped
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

/** Starts the timers and invocations of a state that became active without a transition, unless they exist already. */
function enter(live: LiveActor, actor: Actor, node: AnyStateNode): void {
  const { machine } = node;
  const args = { context: xstate.snapshotOf(actor).context, event: { type: 'xstate.init' }, self: actor };
  const evaluate = (given: unknown) =>
    typeof given === 'function' ? given({ ...args, system: actor.system }) : given;
  for (const { eventType, delay } of node.after) {
    if (live.timers.some(({ id, from }) => id === eventType && from === live.keyOf(actor))) continue;
    const ms = evaluate(typeof delay === 'string' ? machine.implementations.delays[delay] : delay);
    live.schedule(actor, actor, { type: eventType }, ms, eventType);
  }
  for (const { id, src, systemId, input, onSnapshot } of node.invoke) {
    const logic = live.types.findLogic(machine, String(src));
    if (logic === undefined || childrenOf(actor)[id] !== undefined) continue;
    const options = { id, src, systemId, input: evaluate(input), syncSnapshot: !!onSnapshot };
    const child = xstate.createChild(actor, logic, options);
    childrenOf(actor)[id] = child;
    child.start();
  }
}
