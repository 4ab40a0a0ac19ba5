import type { AnyActorLogic, AnyStateMachine } from 'xstate';
import type { Json, JsonText } from '../../../../machines/util/index.ts';
import { define, isActiveIn } from '../../../core/util/index.ts';
import { isFields } from '../../../core/wire/index.ts';
import { INIT, isAfter } from '../../../core/xstate/events.ts';
import { findDelayError, type Snapshot } from '../../../core/xstate/index.ts';
import type { ActorRow } from '../../wire/actor-changes.ts';
import { type DataSource, readData, sharesData } from '../model/child-data.ts';
import { describeSpawns, describeState } from '../model/declarations.ts';
import { ChildIndex } from '../model/details.ts';
import { type Migration, runMigrations } from '../model/migration.ts';
import {
  type ChildData,
  type ChildRecord,
  DAMAGED_MESSAGE,
  type Details,
  decodeView,
  isDamaged,
  type MachineRecord,
  parseDetails,
  type TimerRecord,
} from '../model/record.ts';
import { findRowSpelling } from '../model/spelling.ts';
import { createThrowingStub, describeError, Unstorable } from '../model/values.ts';
import type { Actor, ChartInvocation, ChartState, Slots } from '../model/xstate.ts';
import * as xstate from '../model/xstate.ts';
import { keepInstances } from './kept-instances.ts';
import type { LiveActor, StoredChildren } from './live-actor.ts';
import { formatDeclaration } from './matching.ts';
import { findAddedSystemId, matchMachine, renameTargets } from './upgrade.ts';

/**
 * This file converts a row to an in-memory actor. If the same code has stored the row, each child is loaded on first
 * use. After a deploy all children are loaded at once, so that they are migrated and matched together.
 */

/** Thrown during a step if a child that is used for the first time cannot be loaded. */
export class UnreadableChild extends Error {}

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

export const NO_UPGRADE: Upgrade = { hasChanged: false, dropped: [], start: () => false };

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
  const loader = live.runAs('runtime', () => {
    const created = new Loader(live, row, replacement);
    created.load();
    return created;
  });
  const start = () =>
    loader.toStart.map(([actor, node, ids]) => startStateWork(live, actor, node, ids)).includes(true);
  return { hasChanged: loader.hasChanged, dropped: loader.dropped, start };
}

/**
 * Connects an in-memory actor to a row that the current code has stored, for an invocation. Not even the root is loaded
 * before its first use, and the actor takes no step.
 */
export function bindActorToRow(live: LiveActor, row: ActorRow): void {
  new Loader(live, row, undefined).attach();
}

/** What is stored for a machine, besides its application data. */
type StoredMachine = MachineRecord & Pick<Details, 'declared'> & { readonly value?: Json | undefined };

/** Restores the logic and snapshot of a stored actor and of its children, parents first. */
class Loader implements StoredChildren {
  details: Details;
  index: ChildIndex;
  source: DataSource | null;
  hasChanged = false;
  readonly dropped: string[] = [];
  /** The states whose timers and invocations must start after loading. If `ids` is given, only those start. */
  readonly toStart: (readonly [Actor, ChartState, ids?: readonly string[]])[] = [];
  readonly #live: LiveActor;
  #view: JsonText | null;
  readonly #replacement: Replacement | undefined;
  readonly #isSameCode: boolean;
  readonly #isLazy: boolean;
  readonly #ended = new Set<Actor>();
  #lazySlots: Set<Slots> | undefined;
  /** Whether the actor that is being loaded can take events. After its step, it only provides its snapshot. */
  #isForStep = true;
  /** Maps each stored child to its `invoke` (or, in `#spawns`, its `src`) in the current code. Null stops the child. */
  readonly #invokes = new Map<ChildRecord, ChartInvocation | null>();
  readonly #spawns = new Map<ChildRecord, string | null>();
  readonly #addedSystemIds = new Set<string>();
  #runningChildren: readonly ChildRecord[] | undefined;

  constructor(live: LiveActor, row: ActorRow, replacement: Replacement | undefined) {
    if (isDamaged(row)) throw new Error(DAMAGED_MESSAGE);
    this.details = parseDetails(row, live.name);
    this.index = ChildIndex.of(this.details);
    this.source = { view: row.view, index: this.index };
    this.#live = live;
    this.#view = row.view;
    this.#replacement = replacement;
    this.#isSameCode = this.details.code === live.types.fingerprint;
    this.#isLazy = this.#isSameCode && replacement === undefined;
    live.stored = this;
  }

  load(): void {
    const live = this.#live;
    live.phase = 'loading';
    live.spawned = this.details.spawned ?? 0;
    live.spelling = findRowSpelling(this.#view!, this.details);
    live.timers.pending = this.details.timers?.slice() ?? [];
    this.#loadRoot();
    if (this.#isLazy) this.#registerChildren();
    else for (const record of this.index.all) this.#loadChild(live.findStored(record), record, this.source);
    live.phase = 'stepping';
  }

  attach(): void {
    const live = this.#live;
    live.phase = 'ended';
    live.root.logic = live.type.machine;
    xstate.deferSnapshot(live.root, () => this.#loadOnFirstUse(() => this.#loadRoot()));
    this.#registerChildren();
  }

  createRef(record: ChildRecord): Actor {
    const parent = this.#live.findActor(record.parent)!;
    if (!this.#isLazy) {
      // Values can contain refs, and migrations need those values. So a child begins as a placeholder.
      const child = xstate.createChild(parent);
      xstate.identify(child, record.id, record.key);
      return child;
    }
    // The ref may outlive `release`. It keeps the row in memory only if it needs it.
    const source = sharesData(record) ? this.source : null;
    return xstate.createLazyChild(parent, record.id, record.key, (child) =>
      this.#loadOnFirstUse(() => {
        xstate.completeChild(child);
        this.#loadChild(child, record, source);
      }),
    );
  }

  isUnchanged(slots: Slots): boolean {
    return this.#lazySlots?.has(slots) === true;
  }

  release(): void {
    // A `snapshot.children` that was read before can still create refs.
    if (this.#lazySlots === undefined || !this.index.all.some(sharesData)) this.source = null;
    this.details = {};
    this.index = ChildIndex.of(this.details);
    this.#view = null;
    this.#live.contextCache.release();
  }

  #registerChildren(): void {
    for (const record of this.index.named) xstate.register(this.#live.findStored(record), record.systemId!);
  }

  /** Loads a part of the actor on its first use, which may be in the middle of a step or after it. */
  #loadOnFirstUse(load: () => void): void {
    const live = this.#live;
    const { phase } = live;
    if (phase !== 'loading') this.#isForStep = phase === 'stepping';
    live.phase = 'loading';
    try {
      live.runAs('runtime', load);
    } catch (error) {
      live.fail(new UnreadableChild(describeError(error)));
    } finally {
      live.phase = phase;
    }
  }

  #loadRoot(): void {
    if (this.#view === null) return;
    const live = this.#live;
    const replacement = this.#replacement;
    const { version, history, order, declared } = this.details;
    live.root.logic = live.type.machine;
    const { value, status, context, output, $events } = decodeView(
      live.types.codec,
      this.#view,
      this.details,
      live,
      live.contextCache,
    );
    if ($events !== undefined) live.timers.addEvents(live.root, $events);
    const data = {
      status: status === 'error' || status === 'paused' || replacement ? 'active' : status,
      context,
      output: replacement ? undefined : output,
    };
    const stored = { version, history, order, declared, value };
    this.#loadMachine(live.root, live.type.machine, stored, data, replacement, status === 'done');
    this.#start(live.root);
  }

  /** Starts a loaded actor. It gets its children afterwards, because XState would start, and so load, all of them. */
  #start(actor: Actor): void {
    if (!this.#ended.has(actor)) actor.start();
    if (!this.#isLazy || this.index.all.length === 0 || xstate.snapshotOf(actor).children === undefined)
      return;
    const key = this.#live.keyOf(actor);
    const { index } = this;
    const slots = createLazySlots(this.#live, () => index.childrenOf(key));
    xstate.snapshotOf(actor).children = slots;
    this.#lazySlots ??= new Set();
    this.#lazySlots.add(slots);
  }

  /**
   * Restores the root machine or a child machine.
   * @param wasDone whether the stored actor had finished. If so, all its active states are treated as newly entered
   */
  #loadMachine(
    actor: Actor,
    logic: AnyActorLogic,
    record: StoredMachine,
    data: Snapshot,
    replacement?: Replacement,
    wasDone = false,
  ): void {
    const live = this.#live;
    const machine = xstate.machineOf(logic)!;
    const { version, chain } = actor === live.root ? live.type : live.types.findVersions(machine);
    const isOutdated = (record.version ?? '') !== version;
    let current: Migration = {
      value: record.value,
      context: data.context,
      settled: NO_MIGRATION_MATCHES,
      start: [],
    };
    let { declared } = record;
    if (isOutdated && (replacement?.value === undefined || replacement.context === undefined)) {
      const migrate = (value: unknown, context: unknown) =>
        live.runAs('user', () => runMigrations(chain, { value, context }, record.version ?? '', version));
      // `renameTargets` runs the migration on trial values. Give it copies, since a migration may mutate the context.
      const { codec } = live.types;
      const copy = () => codec.decode(codec.encode(data.context, String, live), live);
      declared &&= renameTargets(machine, declared, (value) => migrate(value, copy()).value);
      current = migrate(record.value, data.context);
      this.hasChanged = true;
    }
    const { context: oldContext } = current;
    if (replacement !== undefined) current = { ...current, ...replacement };
    // A context that was not migrated may have classes where the current code expects plain data.
    if (replacement?.context !== undefined && (!isOutdated || replacement.value === undefined))
      current = { ...current, context: keepInstances(live.types.codec, live, oldContext, current.context) };
    const isStateReplaced = replacement?.value !== undefined;
    const resolved = resolveOrExplain(
      machine,
      isStateReplaced ? checkValue(xstate.outlineOf(machine).root, current.value) : current.value,
    );
    const status = data.status === 'active' ? resolved.status : data.status;
    const historyValue = loadHistory(machine, record, isOutdated || replacement !== undefined);
    const { output, error } = data;
    const snapshot = {
      ...resolved,
      ...(!isStateReplaced && xstate.restoreOrder(resolved, record.order)),
      status,
      context: current.context,
      output,
      error,
      children: {},
      historyValue,
    };
    xstate.setLogic(actor, logic, snapshot);
    const nodes = xstate.activeStates(resolved);
    const entered = nodes.filter(({ path }) => wasDone || !isActiveIn(record.value, path));
    if (data.status === 'active' && !isStateReplaced && !this.#ended.has(actor))
      checkCompletion(actor, resolved, entered);
    if (data.status === 'active' && status !== 'active') this.#noteDropped(actor, declared, new Map());
    if (status !== 'active') this.#markEnded(actor);
    if (this.#ended.has(actor)) return;

    for (const node of nodes) {
      if (entered.includes(node)) this.toStart.push([actor, node]);
      else if (current.start.length > 0) this.toStart.push([actor, node, current.start]);
    }
    this.hasChanged ||= entered.length > 0;
    if (this.#isLazy || live.timers.pending.length + this.index.all.length === 0) return;
    const currentDeclarations = [...nodes.flatMap(describeState), ...describeSpawns(machine)];
    // A deploy leaves most children as they are, and matching thousands of them is slow.
    const isUntouched =
      actor !== live.root && !isOutdated && JSON.stringify(declared) === JSON.stringify(currentDeclarations);
    if ((this.#isSameCode || isUntouched) && !isStateReplaced)
      return this.#rebindChildren(actor, nodes, (id) => id);
    const matches = matchMachine(machine, nodes, entered, {
      before: declared ?? currentDeclarations,
      running: this.#listRunning(actor),
      settled: current.settled,
      isReplaced: isStateReplaced,
    });
    if (!isStateReplaced) this.#noteDropped(actor, declared, matches);
    this.hasChanged ||= [...this.#listRunning(actor)].some((id) => matches.get(id) !== id);
    this.#rebindTimers(actor, matches);
    this.#rebindChildren(actor, nodes, (id) => matches.get(id));
  }

  #loadChild(actor: Actor, record: ChildRecord, source: DataSource | null): void {
    const live = this.#live;
    const text = readData(record, source!);
    const decode = () => live.types.codec.decode(text, live) as ChildData;
    const { $lost, $events, ...data } = decode();
    if ($events !== undefined) live.timers.addEvents(actor, $events);
    if (this.#isForStep) live.observe(actor);
    const parent = xstate.parentOf(actor)!;
    const invoke = this.#invokes.get(record);
    const spawn = this.#spawns.get(record);
    const isDropped = invoke === null || (spawn === null && !record.hasEnded);
    if (record.hasEnded || isDropped || this.#wasStoppedByLoading(parent)) this.#markEnded(actor);
    const hasEnded = this.#ended.has(actor);
    const src = invoke?.src ?? spawn ?? record.src;
    const parentMachine = live.machineAbove(actor);
    const logic = live.children.get(parent.sessionId)?.unread
      ? undefined
      : live.types.findLogic(parentMachine, src);
    actor.src = src;
    if (invoke) xstate.identify(actor, invoke.id, record.key);
    if (!hasEnded)
      xstate.link(
        actor,
        invoke ? invoke.config.systemId : (record.systemId ?? this.#findSystemId(actor, record, logic)),
        this.#isForStep && (invoke ? !!invoke.config.onSnapshot : record.isSynced),
      );
    if (!this.#isLazy && record.slot !== undefined && !isDropped)
      xstate.childrenOf(parent)[invoke?.id ?? record.slot] = actor;
    try {
      if (logic === undefined) throw new Error(`setup({ actors }) lacks "${src}"`);
      if ((xstate.machineOf(logic) === null) !== (record.value === undefined))
        throw new Error(`"${src}" has become another kind of actor`);
      live.adopt(actor, logic, record);
      const declared = this.details.declarations?.find(([key]) => key === record.declared)?.[1];
      if (record.value !== undefined)
        this.#loadMachine(actor, logic, { ...record, declared }, data as Snapshot);
      else xstate.setLogic(actor, actor.logic, xstate.restoreSnapshot(actor, logic, data as Snapshot));
    } catch (error) {
      // A finished child may stay unreadable, unless it has another version: its parent can still read it, and would
      // misinterpret that data.
      if (!hasEnded || (record.hasEnded && !isDropped && this.#hasOtherVersion(record, logic)))
        throw new Error(`its child "${record.id}" is incompatible: ${(error as Error).message}`);
      // A failed migration may have changed `data`.
      const { $events: _, ...stored } = decode();
      live.adoptUnread(actor, { ...stored, value: record.value }, record);
    }
    if ($lost !== undefined) markLost(actor, $lost);
    this.#start(actor);
  }

  #hasOtherVersion({ value, version = '' }: ChildRecord, logic: AnyActorLogic | undefined): boolean {
    const machine = xstate.machineOf(logic);
    return (
      machine !== null && value !== undefined && this.#live.types.findVersions(machine).version !== version
    );
  }

  #findSystemId(actor: Actor, record: ChildRecord, logic: AnyActorLogic | undefined): string | undefined {
    if (this.#isSameCode) return undefined;
    this.#runningChildren ??= this.index.all.filter(({ hasEnded }) => !hasEnded);
    const systemId = findAddedSystemId(this.#live.machineAbove(actor), record, logic, this.#runningChildren);
    if (systemId === undefined || this.#addedSystemIds.has(systemId)) return undefined;
    this.#addedSystemIds.add(systemId);
    return systemId;
  }

  /**
   * Reports whether this actor was stopped during loading (by a code change, for example), in which case its children
   * must stop too. The children of an actor that failed on its own keep running, as in XState.
   */
  #wasStoppedByLoading(actor: Actor): boolean {
    return this.#ended.has(actor) && !this.#live.children.get(actor.sessionId)?.record?.hasEnded;
  }

  #markEnded(actor: Actor): void {
    this.#ended.add(actor);
    xstate.markEnded(actor);
    if (!this.#isLazy) this.#live.cancel(actor);
  }

  /** Returns the declaration ids of a machine's running `after` timers, invocations and inline-spawned children. */
  #listRunning(actor: Actor): ReadonlySet<string> {
    const key = this.#live.keyOf(actor);
    const timers = this.#live.timers.pending.filter((timer) => timer.from === key && isAfter(timer.id));
    const children = this.index.childrenOf(key).filter(({ hasEnded }) => !hasEnded);
    return new Set([
      ...timers.map(({ id }) => id!),
      ...children.filter(({ isInvoked }) => isInvoked).map(({ id }) => id),
      ...children.filter(isSpawnedInline).map(({ src }) => src),
    ]);
  }

  #noteDropped(actor: Actor, declared: Details['declared'], matches: ReadonlyMap<string, string>): void {
    const running = this.#listRunning(actor);
    for (const declaration of declared ?? [])
      if (running.has(declaration.id) && !matches.has(declaration.id))
        this.dropped.push(formatDeclaration(declaration));
  }

  #rebindTimers(actor: Actor, matches: ReadonlyMap<string, string>): void {
    const live = this.#live;
    const key = live.keyOf(actor);
    const isAfterOfActor = (timer: TimerRecord) => timer.from === key && isAfter(timer.id);
    live.timers.pending = live.timers.pending
      .filter((timer) => !isAfterOfActor(timer) || matches.has(timer.id!))
      .map((timer) => (isAfterOfActor(timer) ? { ...timer, id: matches.get(timer.id!) } : timer));
  }

  /** Links stored children to their declarations in the current code. They keep their idempotency keys. */
  #rebindChildren(
    actor: Actor,
    nodes: readonly ChartState[],
    mapId: (id: string) => string | undefined,
  ): void {
    for (const record of this.index.childrenOf(this.#live.keyOf(actor))) {
      if (isSpawnedInline(record)) this.#spawns.set(record, mapId(record.src) ?? null);
      if (!record.isInvoked) continue;
      const invoke = nodes.flatMap((node) => node.invocations).find(({ id }) => id === mapId(record.id));
      this.#invokes.set(record, invoke ?? null);
    }
  }
}

/**
 * The number of reads after which a lazy `snapshot.children` creates all its refs. Until then, each read searches the
 * stored records.
 */
const MAX_SEARCHES = 8;

/** Returns the `snapshot.children` of a stored machine. It creates the refs to all children only if they are listed. */
function createLazySlots(live: LiveActor, listRecords: () => readonly ChildRecord[]): Slots {
  const slots: Slots = {};
  let searches = 0;
  const fill = () => {
    for (const trap of Object.keys(traps)) Reflect.deleteProperty(traps, trap);
    for (const record of listRecords()) {
      if (record.slot === '__proto__') define(slots, record.slot, live.findStored(record));
      else if (record.slot !== undefined) slots[record.slot] = live.findStored(record);
    }
    return slots;
  };
  const traps: ProxyHandler<Slots> = {
    get(_, slot) {
      if (++searches > MAX_SEARCHES) return Reflect.get(fill(), slot);
      const record = listRecords().find((child) => child.slot === slot);
      return record === undefined ? Reflect.get(slots, slot) : live.findStored(record);
    },
    has: (_, slot) => slot in fill(),
    ownKeys: () => Reflect.ownKeys(fill()),
    getOwnPropertyDescriptor: (_, slot) => Reflect.getOwnPropertyDescriptor(fill(), slot),
    preventExtensions: () => Reflect.preventExtensions(fill()),
  };
  return new Proxy(slots, traps);
}

const NO_MIGRATION_MATCHES: Migration['settled'] = new Map();

function isSpawnedInline({ src, isInvoked }: ChildRecord): boolean {
  return !isInvoked && src.startsWith(xstate.INLINE_SPAWN);
}

/**
 * Validates a state value supplied by an operator. XState itself accepts many invalid values, such as two active
 * sibling states or a history state.
 * @returns the value with its parallel regions in definition order, because XState 5.33 prioritizes them by key order
 *   (test/project/xstate-workarounds.test.ts)
 */
export function checkValue(node: ChartState, value: unknown): unknown {
  const entries = isFields(value) ? Object.entries(value) : null;
  const parts = typeof value === 'string' ? [[value, undefined] as const] : entries;
  const names = node.children.filter(({ type }) => type !== 'history').map(({ key }) => key);
  const hasValidCount = node.type !== 'compound' || parts?.length === 1;
  if (parts === null || !hasValidCount || parts.some(([name]) => !names.includes(name))) {
    const where = node.path.length === 0 ? `the machine ${node.id}` : `the state ${node.name}`;
    const hint = names.length === 0 ? 'it has none' : `its states are ${names.join(', ')}`;
    throw new Unstorable(`${where} has no state ${JSON.stringify(value)}; ${hint}`);
  }
  const given = new Map(parts);
  const regions = names.filter((name) => node.type === 'parallel' || given.has(name));
  return Object.fromEntries(
    regions.map((name) => {
      const inner = given.get(name);
      return [name, inner === undefined ? {} : checkValue(node.byKey.get(name)!, inner)];
    }),
  );
}

/**
 * Refuses a final state that a deploy has made active, if something depends on it. Only a transition raises a done event
 * and computes an output.
 */
function checkCompletion(actor: Actor, resolved: Snapshot, entered: readonly ChartState[]): void {
  const refuse = (what: string) => {
    const advice = 'migrate it to a state that leads there with after: { 0: … }';
    throw new Error(
      `this code puts it in the final state ${JSON.stringify(resolved.value)} without ${what}: ${advice}`,
    );
  };
  if (resolved.status === 'done') {
    if (xstate.parentOf(actor) !== undefined) refuse('telling its parent');
    if (xstate.machineOf(actor.logic)?.config.output !== undefined) refuse('its output');
    return;
  }
  const isComplete = (node: ChartState): boolean => {
    const inner = xstate.activeStates(resolved).filter(({ parent }) => parent === node);
    if (node.type === 'parallel') return inner.every(isComplete);
    return node.type === 'final' || inner[0]?.type === 'final';
  };
  for (const final of entered.filter(({ type }) => type === 'final')) {
    for (let node = final.parent; node !== undefined && isComplete(node); node = node.parent)
      if (node.config.onDone !== undefined) refuse(`the onDone of ${node.id}`);
  }
}

function resolveOrExplain(machine: AnyStateMachine, value: unknown): Snapshot {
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
    const nodes = states.map((state) => xstate.nodesById(machine).get(state));
    if (!nodes.includes(undefined)) return [[id, nodes] as const];
    if (mayForget || xstate.nodesById(machine).get(id) === undefined) return [];
    const missingState = states[nodes.indexOf(undefined)];
    throw new Error(
      `its history has the state ${missingState}, which the machine lacks: give the machine a later version`,
    );
  });
  return Object.fromEntries(entries);
}

/**
 * Starts any missing timers and invocations for a state that became active without a transition, as in a migration.
 * @param ids if given, only the timers and invocations with these ids start
 * @returns whether anything was started
 */
export function startStateWork(
  live: LiveActor,
  actor: Actor,
  node: ChartState,
  ids?: readonly string[],
): boolean {
  let hasStarted = false;
  const { machine } = node;
  const args = { context: xstate.snapshotOf(actor).context, event: { type: INIT }, self: actor };
  const evaluate = (given: unknown) =>
    typeof given === 'function' ? given({ ...args, system: actor.system }) : given;
  for (const { event: eventType, delay } of node.after) {
    if (live.timers.pending.some(({ id, from }) => id === eventType && from === live.keyOf(actor))) continue;
    if (ids?.includes(eventType) === false) continue;
    hasStarted = true;
    const ms = evaluate(typeof delay === 'string' ? xstate.setupOf(machine).delays[delay] : delay);
    const error = findDelayError(ms, eventType);
    if (error !== null) throw error;
    live.schedule(actor, actor, { type: eventType }, ms ?? 0, eventType);
  }
  for (const { id, src, config } of node.invocations) {
    const { systemId, input, onSnapshot } = config;
    const logic = live.types.findLogic(machine, String(src));
    if (logic === undefined || xstate.childrenOf(actor)[id] !== undefined || ids?.includes(id) === false)
      continue;
    hasStarted = true;
    const options = { id, src, systemId, input: evaluate(input), syncSnapshot: !!onSnapshot };
    const child = xstate.createChild(actor, logic, options);
    xstate.childrenOf(actor)[id] = child;
    child.start();
  }
  return hasStarted;
}

/**
 * Makes each field of a child's snapshot that could not be stored throw when it is read.
 * @param lost the message of the error, by the name of the field
 */
export function markLost(child: Actor, lost: NonNullable<ChildData['$lost']>): void {
  const snapshot = xstate.snapshotOf(child);
  snapshot.$lost = lost;
  for (const [name, text] of Object.entries(lost)) {
    const get = createThrowingStub(() => new Unstorable(text));
    Object.defineProperty(snapshot, name, { get, enumerable: false, configurable: true });
  }
}
