import {
  type AnyActorLogic,
  type AnyActorRef,
  type AnyEventObject,
  type AnyMachineSnapshot,
  type AnyStateMachine,
  type AnyStateNode,
  createActor,
  type InspectionEvent,
} from 'xstate';
import type { Json } from '../../../../machines/util/index.ts';
import { ACTIONS, isInlineSrc, isInternal, REJECTED, RESOLVED, STOP } from '../../../core/xstate/events.ts';
import {
  activeStates,
  type ChartState,
  detectInvocationKind,
  findActionDelayError,
  hasParentField,
  identify,
  interceptActions,
  interceptSystem,
  isSynced,
  outlineOf,
  PLACEHOLDER_LOGIC,
  type Snapshot,
  scopeOf,
  setLogic,
  setupOf,
  snapshotOf,
  takenIn,
} from '../../../core/xstate/index.ts';
import { activeNodes, nodesById, patchActiveNodes } from '../../../core/xstate/layout.ts';
import type { InvocationKind, MachineRecord } from './record.ts';

export * from '../../../core/xstate/index.ts';
export { detectInvocationKind, nodesById };

/**
 * Connects durable actors to XState. XState runs the machines, while these functions take over its timers, promise
 * startup and persistence. `test/server/actors/` tests them against the oldest and newest supported XState versions.
 */

/** A machine's `snapshot.children`. */
export type Slots = { [slot: string]: Actor | undefined };
/** An XState actor, as durable actors use it. */
export type Actor = Pick<AnyActorRef, 'start' | 'subscribe' | 'on'> & {
  id: string;
  sessionId: string;
  systemId: string | undefined;
  src: string | AnyActorLogic;
  logic: AnyActorLogic;
  getSnapshot(): Snapshot;
  readonly system: System;
  readonly options: { id?: string; input?: unknown };
  ref: Actor;
};

/** Hooks that intercept the timers, messages and logging of an XState actor system. */
export type SystemHooks = {
  /** Called when an actor is created, before it computes its initial snapshot. */
  onActor(actor: Actor): void;
  /**
   * Called after each microstep.
   * @param isTaken whether the microstep took a transition that has a target or an action
   */
  onMicrostep(actor: Actor, isTaken: boolean): void;
  /** Called for each `stopChild` action, including those with which XState ends invocations. */
  onStopChild(): void;
  /** Called when an actor has resolved the target of a `sendTo` action. */
  onSendTo(actor: Actor, to: unknown): void;
  /** Fails the step, even if XState or user code catches the error. */
  fail(error: Error): never;
  /** Replaces actor refs in `value` that belong to other in-memory copies of the actor with this copy's refs. */
  withOwnRefs<T>(value: T): T;
  relay(source: Actor | undefined, target: Actor, event: AnyEventObject): void;
  schedule(source: Actor, target: Actor, event: AnyEventObject, delayMs: number, id?: string): void;
  /** Cancels the actor's timer with the given id, or all of its timers if `id` is undefined. */
  cancel(source: Actor, id?: string): void;
  /** Called when `system.get` does not find the id in the local actor system. */
  find(systemId: string): unknown;
  log(...parts: unknown[]): void;
};

type System = {
  hooks?: SystemHooks;
  scheduler: object;
  get(systemId: string): unknown;
  inspect(observer: unknown): unknown;
  getSnapshot(): unknown;
  getAll(): { readonly [systemId: string]: unknown };
  /** XState's original `getAll`, saved here because `redirectSystem` overrides `getAll`. */
  getOwn: System['getAll'];
  /** XState's original `get`. */
  findOwn: System['get'];
};

/** Creates a new XState actor system and returns its root actor. The root's logic must be set later. */
export function createRoot(name: string, systemId: string | undefined, hooks: SystemHooks): Actor {
  const root = createActor(PLACEHOLDER_LOGIC, {
    ...(systemId !== undefined && { systemId }),
    logger: (...parts) => hooks.log(...parts),
  }) as unknown as Actor;
  identify(root, name, name);
  const { system } = root;
  const { get } = system;
  const overrides: Partial<System> = {
    hooks,
    getOwn: system.getAll,
    findOwn: get,
    get: (systemId) => get(systemId) ?? hooks.find(systemId),
  };
  Object.assign(system, overrides);
  const inspect = (inspection: InspectionEvent) => {
    const actor = inspection.actorRef as unknown as Actor;
    if (inspection.type === '@xstate.actor') hooks.onActor(actor);
    else if (inspection.type === '@xstate.action') {
      const { type, params } = inspection.action;
      const error = findActionDelayError(inspection.action);
      if (error !== null) hooks.fail(error);
      if (type === ACTIONS.sendTo) hooks.onSendTo(actor.ref, (params as { to: never }).to);
      else if (type === ACTIONS.stopChild) hooks.onStopChild();
    } else if (inspection.type === '@xstate.microstep') {
      hooks.onMicrostep(
        actor,
        takenIn(inspection).some(({ target, actions }) => target !== undefined || actions.length > 0),
      );
      if (inspection.snapshot.status === 'done') stopChildrenOneByOne(actor, inspection.snapshot);
    }
  };
  interceptSystem<Actor>(system, (source, target, event) => hooks.relay(source, target, event), inspect, {
    schedule: (...given: Parameters<SystemHooks['schedule']>) => hooks.schedule(...given),
    cancel: (source: Actor, id: unknown) => hooks.cancel(source, String(id)),
    cancelAll: (source: Actor) => hooks.cancel(source),
  });
  return root;
}

/** Up to this many children, XState's own way to stop them is fast enough. */
const FEW_CHILDREN = 16;

/**
 * Stops the children of a machine that has just finished. XState would do so next, but it copies `snapshot.children`
 * for each child, which takes two seconds for 1,000 of them. So it gets one child at a time here, and then sees none.
 * See test/project/xstate-workarounds.test.ts.
 */
function stopChildrenOneByOne(actor: Actor, snapshot: Snapshot): void {
  const scope = scopeOf(actor);
  const { children, machine } = snapshot as Snapshot & { children: Slots; machine: AnyStateMachine };
  const all = Object.values(children);
  if (all.length <= FEW_CHILDREN) return;
  snapshot.children = {};
  scope.defer(() => Object.assign(snapshot, { children }));
  for (const child of all)
    machine.transition({ ...snapshot, children: { child } } as never, STOP_EVENT, scope as never);
}

/** Returns the actors that are registered in an actor's own system, by their `systemId`. */
export function listRegistered({ system }: Actor): ReturnType<System['getAll']> {
  return system.getOwn();
}

/**
 * Patches an actor's XState system for use by invocations, after the actor's step has ended.
 * @param listAll returns the registered actors, for `system.getAll` and `system.get`
 * @param refuse returns a throwing stub for a method that cannot work outside a step
 */
export function redirectSystem(
  { system }: Actor,
  listAll: System['getAll'],
  refuse: (method: string) => () => never,
): void {
  const overrides: Partial<System> = {
    getAll: listAll,
    get(systemId) {
      const all = listAll();
      return Object.hasOwn(all, systemId) ? all[systemId] : system.hooks?.find(systemId);
    },
    inspect: refuse('system.inspect'),
    getSnapshot: refuse('system.getSnapshot'),
    scheduler: {
      schedule: refuse('system.scheduler.schedule'),
      cancel: refuse('system.scheduler.cancel'),
      cancelAll: refuse('system.scheduler.cancelAll'),
    },
  };
  Object.assign(system, overrides);
}

/** Creates a child actor. If `logic` is omitted, the child gets a placeholder logic. */
export function createChild(parent: Actor, logic = PLACEHOLDER_LOGIC, options: object = {}): Actor {
  return createActor(logic, { ...options, parent: parent as unknown as AnyActorRef }) as unknown as Actor;
}

export function childrenOf(actor: Actor): Slots {
  return (snapshotOf(actor).children ?? {}) as Slots;
}

/** Returns the `SystemHooks` of an actor's system, or undefined if `value` is not an actor in a `createRoot` system. */
export function hooksOf(value: object): SystemHooks | undefined {
  return hasParentField(value) ? (value as Partial<Actor>).system?.hooks : undefined;
}

/** Returns a child's registered `systemId`, and whether it reports its snapshots to its parent. */
export function linksOf(actor: Actor): { readonly systemId: string | undefined; readonly isSynced: boolean } {
  const { systemId, system } = actor;
  const isRegistered = systemId !== undefined && system.findOwn(systemId) === actor;
  return { systemId: isRegistered ? systemId : undefined, isSynced: isSynced(actor) };
}

/** Sets the logic of a placeholder actor, and computes its initial snapshot. */
export function initialize(actor: Actor, logic: AnyActorLogic, input: unknown): void {
  actor.options.input = input;
  setLogic(actor, logic, undefined);
  setLogic(actor, logic, logic.getInitialSnapshot(scopeOf(actor), input));
}

/** Restores the snapshot of a non-machine actor, such as a promise or reducer, from its persisted form. */
export function restoreSnapshot(actor: Actor, logic: AnyActorLogic, persisted: Snapshot): Snapshot {
  return logic.restoreSnapshot?.(persisted as never, scopeOf(actor)) ?? persisted;
}

/** Makes the actor skip user-defined actions. XState's built-in actions still run. */
export function skipOwnActions(actor: Actor): void {
  interceptActions(actor, (action, execute) => (isInternal(action.type) ? execute(action) : undefined));
}

/** The prefix of the stored `src` of a child whose logic was passed inline to `spawnChild`. */
export const INLINE_SPAWN = '#action ';

/**
 * Looks up an actor logic by `src`, which is either a name from `setup` or XState's generated name for an inline
 * `invoke`.
 */
export function findInvokedLogic(machine: AnyStateMachine, src: string): AnyActorLogic | undefined {
  const { actors } = setupOf(machine);
  if (!isInlineSrc(src)) return Object.hasOwn(actors, src) ? (actors[src] as AnyActorLogic) : undefined;
  const [, position, id = ''] = /\.(\d+)\.(.*)/s.exec(src) ?? [];
  const logic = outlineOf(machine).statesById.get(id)?.invocations[Number(position)]?.config.src;
  return typeof logic === 'object' ? logic : undefined;
}

/** The options that XState keeps on a `spawnChild` action. */
type Spawn = { readonly [option in 'type' | 'src' | 'id' | 'input' | 'systemId']?: unknown };

const spawns = new WeakMap<AnyStateMachine, readonly Spawn[]>();

/** Lists all `spawnChild` actions of a machine. */
export function listSpawns(machine: AnyStateMachine): readonly Spawn[] {
  return spawns.getOrInsertComputed(machine, () => locateSpawns(machine).flatMap(([, actions]) => actions));
}

/** Lists the logics passed inline to a machine's `spawnChild` actions, each labeled with the action's location. */
export function listSpawnedLogics(machine: AnyStateMachine) {
  return locateSpawns(machine).flatMap(([location, actions]) =>
    actions
      .filter(({ src }) => typeof src === 'object')
      .map((action, at) => [`${location} ${at}`, action.src as AnyActorLogic, action] as const),
  );
}

function locateSpawns(machine: AnyStateMachine): (readonly [location: string, readonly Spawn[]])[] {
  const lists = Object.entries(setupOf(machine).actions).map(([name, one]): [string, readonly unknown[]] => [
    name,
    [one],
  ]);
  for (const { id, entry, exit, on, always } of outlineOf(machine).statesById.values()) {
    lists.push([`${id} entry`, entry], [`${id} exit`, exit]);
    for (const [event, transitions] of [...on, ['always', always] as const])
      lists.push([`${id} on ${event}`, transitions.flatMap((one) => one.actions)]);
  }
  const isSpawn = (action: Spawn | undefined) => action?.type === ACTIONS.spawnChild;
  return lists.map(([location, actions]) => [location, (actions as Spawn[]).filter(isSpawn)]);
}

/**
 * The maximum number of resolved state values cached per machine. The cache is cleared when it is full. A limit is
 * needed because parallel states can combine into a huge number of values.
 */
const MAX_RESOLVED = 10_000;
const resolvedSnapshots = new WeakMap<AnyStateMachine, Map<string, AnyMachineSnapshot>>();

/**
 * Returns a snapshot of the machine in the given state, with an empty context.
 * @throws Error if `value` names a state that the machine does not have
 */
export function resolveValue(machine: AnyStateMachine, value: unknown): AnyMachineSnapshot {
  const cache = resolvedSnapshots.get(machine) ?? new Map<string, AnyMachineSnapshot>();
  const key = typeof value === 'string' ? `.${value}` : JSON.stringify(value);
  let snapshot = cache.get(key);
  if (snapshot === undefined) {
    snapshot = machine.resolveState({ value: value as never, context: {} }) as AnyMachineSnapshot;
    if (cache.size >= MAX_RESOLVED) cache.clear();
    resolvedSnapshots.set(machine, cache.set(key, snapshot));
  }
  return snapshot;
}

/** Returns the states that are active in `value`, or null if it names a state that the machine does not have. */
export function resolveStates(machine: AnyStateMachine, value: Json): readonly ChartState[] | null {
  try {
    return activeStates(resolveValue(machine, value));
  } catch {
    return null;
  }
}

/** Returns the event types of the `after`s in a snapshot's active states. */
export function listAfters(snapshot: object): ReadonlySet<string> {
  return new Set(activeStates(snapshot).flatMap(({ after }) => after.map(({ event }) => event)));
}

export function saveHistory(snapshot: Snapshot): MachineRecord['history'] {
  const entries = Object.entries((snapshot.historyValue ?? {}) as { [id: string]: AnyStateNode[] });
  if (entries.length === 0) return undefined;
  return Object.fromEntries(entries.map(([id, nodes]) => [id, nodes.map((node) => node.id)]));
}

/**
 * Returns the ids of the active states in entry order, or undefined if that order need not be stored. The order matters
 * because XState tries the `always` transitions of parallel regions in it, and the first one wins a conflict.
 * See test/project/xstate-workarounds.test.ts.
 */
export function saveOrder(snapshot: Snapshot): MachineRecord['order'] {
  const nodes = activeNodes(snapshot);
  if (!nodes.some(({ always }) => always?.length)) return undefined;
  const listLeaves = (all: readonly AnyStateNode[]) =>
    all.filter(({ type }) => type === 'atomic' || type === 'final');
  const derived = listLeaves(activeNodes(resolveValue(snapshot.machine as AnyStateMachine, snapshot.value)));
  const isDerived = listLeaves(nodes).every((node, position) => node === derived[position]);
  return isDerived ? undefined : nodes.map(({ id }) => id);
}

/** Returns a snapshot patch that sorts the active states into the saved order. States added by a deploy come last. */
export function restoreOrder(snapshot: Snapshot, order: MachineRecord['order']): object {
  if (order === undefined) return {};
  const rankOf = ({ id }: AnyStateNode) => (order.includes(id) ? order.indexOf(id) : order.length);
  return patchActiveNodes(activeNodes(snapshot).toSorted((a, b) => rankOf(a) - rankOf(b)));
}

const STOP_EVENT = { type: STOP };

/**
 * Wraps an actor logic so that it tracks its snapshot as usual but never starts its asynchronous work. The real work is
 * started separately, after the step commits.
 * @param forward receives the events sent to a callback actor
 */
export function withoutWork(
  logic: AnyActorLogic,
  kind: InvocationKind,
  forward: (event: AnyEventObject) => void,
): AnyActorLogic {
  const transition: AnyActorLogic['transition'] = (snapshot, event, scope) => {
    if (snapshot.status !== 'active') return snapshot;
    if (event.type === STOP) return { ...snapshot, status: 'stopped', input: undefined };
    if (event.type === RESOLVED) return { ...snapshot, status: 'done', output: event.data, input: undefined };
    if (event.type === REJECTED) return { ...snapshot, status: 'error', error: event.data, input: undefined };
    if (kind !== 'callback') return logic.transition(snapshot, event, scope);
    forward(event);
    return snapshot;
  };
  return { ...logic, start: () => {}, transition };
}

/** A handle to a running invocation. Both methods propagate exceptions from user code. */
export type Work = { receive(event: AnyEventObject): void; stop(): void };

/** Starts an invoked child's asynchronous work. Any events that it sends are passed to `SystemHooks.relay`. */
export function startWork(actor: Actor, logic: AnyActorLogic): Work {
  const scope = scopeOf(actor);
  logic.start?.(snapshotOf(actor), scope);
  return {
    receive: (event) =>
      void logic.transition(snapshotOf(actor), actor.system.hooks?.withOwnRefs(event), scope),
    stop() {
      const before = snapshotOf(actor);
      setLogic(actor, actor.logic, { ...before, status: 'stopped' });
      logic.transition(before, STOP_EVENT, scope);
    },
  };
}
