import {
  type AnyActorLogic,
  type AnyActorRef,
  type AnyEventObject,
  type AnyMachineSnapshot,
  type AnyStateMachine,
  type AnyStateNode,
  createActor,
} from 'xstate';
import type { Json } from '../../machines/json.ts';
import type { InvocationKind, MachineRecord } from './record.ts';

/**
 * Every use of XState's internals by durable actors. XState runs the machines; these functions replace its timers, the
 * start of its promises, and its persistence. `test/actors/` runs them with the oldest and the newest supported
 * version. Machines bring their own copy of XState, so nothing here uses `instanceof`.
 */

/** The snapshot of any logic. */
export type Snapshot = { readonly status: string; [field: string]: unknown };
type Scope = {
  id: string;
  sessionId: string;
  actionExecutor(action: { readonly type: string }): void;
};

/** An XState actor, with the fields that this file sets. */
export type Actor = Pick<AnyActorRef, 'start' | 'subscribe' | 'on'> & {
  id: string;
  sessionId: string;
  systemId: string | undefined;
  src: string | AnyActorLogic;
  logic: AnyActorLogic;
  getSnapshot(): Snapshot;
  readonly system: System;
  readonly options: { id?: string; input?: unknown };
  readonly _parent: Actor | undefined;
  readonly _actorScope: Scope;
  _snapshot: Snapshot;
  _syncSnapshot: boolean | undefined;
  _processingStatus: number;
  _send(event: AnyEventObject): void;
};

type Inspected = {
  readonly type: string;
  readonly actorRef: Actor;
  readonly action?: { readonly type: string; readonly params?: { readonly to?: unknown } };
  readonly _transitions?: readonly { readonly target?: unknown; readonly actions: readonly unknown[] }[];
};

/** The hooks through which a step takes over the timers, messages and logs of an XState system. */
export type SystemHost = {
  /** An actor was created. It has not computed its first snapshot yet. */
  onActor(actor: Actor): void;
  /** @param isTaken a transition with a target or an action was enabled */
  onMicrostep(actor: Actor, isTaken: boolean): void;
  /** An actor has resolved the target of a `sendTo`. */
  onSendTo(actor: Actor, to: unknown): void;
  relay(source: Actor | undefined, target: Actor, event: AnyEventObject): void;
  schedule(source: Actor, target: Actor, event: AnyEventObject, delayMs: number, id?: string): void;
  /** @param id undefined cancels all timers of the actor */
  cancel(source: Actor, id?: string): void;
  /** The fallback of `system.get`, for an id that is not registered in this system. */
  find(systemId: string): unknown;
  log(...parts: unknown[]): void;
};

type System = {
  host?: SystemHost;
  scheduler: object;
  get(systemId: string): unknown;
  getAll(): { readonly [systemId: string]: unknown };
  _set(systemId: string, actor: Actor): void;
  _relay: SystemHost['relay'];
  _sendInspectionEvent(event: Inspected): void;
};

const RUNNING = 1;
const STOPPED = 2;
const WAITING: Snapshot = { status: 'active' };
/** A placeholder logic, for an actor whose real logic is set later. */
const BLANK = { getInitialSnapshot: () => WAITING } as unknown as AnyActorLogic;

/** Creates the root of a new system. It has no logic yet. */
export function createRoot(name: string, host: SystemHost): Actor {
  const root = createActor(BLANK, { logger: (...parts) => host.log(...parts) }) as unknown as Actor;
  identify(root, name, name);
  const { system } = root;
  const { get } = system;
  // Assign all functions at once. V8 puts a function literal that is assigned to a property into the old generation,
  // which would keep the whole step in memory until a major collection (see `openSandbox`).
  const replaced: Partial<System> = {
    host,
    get: (systemId) => get(systemId) ?? host.find(systemId),
    _relay: (source, target, event) => host.relay(source, target, event),
    _sendInspectionEvent({ type, actorRef, action, _transitions = [] }) {
      if (type === '@xstate.actor') host.onActor(actorRef);
      else if (action?.type === 'xstate.sendTo') host.onSendTo(actorRef, action.params?.to);
      else if (type === '@xstate.microstep') {
        host.onMicrostep(
          actorRef,
          _transitions.some(({ target, actions }) => target !== undefined || actions.length > 0),
        );
      }
    },
    scheduler: {
      schedule: (...given: Parameters<SystemHost['schedule']>) => host.schedule(...given),
      cancel: (source: Actor, id: unknown) => host.cancel(source, String(id)),
      cancelAll: (source: Actor) => host.cancel(source),
    },
  };
  Object.assign(system, replaced);
  return root;
}

/** Makes `system.get` of a root find the actors of another copy of that root. */
export function redirectSystem({ system }: Actor, other: () => Actor): void {
  system.get = (systemId) => {
    const all = other().system.getAll();
    return Object.hasOwn(all, systemId) ? all[systemId] : system.host?.find(systemId);
  };
}

/** Creates a child, by default without logic. */
export function createChild(parent: Actor, logic = BLANK, options: object = {}): Actor {
  return createActor(logic, { ...options, parent: parent as unknown as AnyActorRef }) as unknown as Actor;
}

/** The host of the system to which a value belongs; undefined if it is no actor of a system of `createRoot`. */
export function hostOf(value: object): SystemHost | undefined {
  return Object.hasOwn(value, '_actorScope') ? (value as Actor).system.host : undefined;
}

export function identify(actor: Actor, id: string, sessionId: string): void {
  actor.id = actor._actorScope.id = id;
  actor.sessionId = actor._actorScope.sessionId = sessionId;
}

export function parentOf(actor: Actor): Actor | undefined {
  return actor._parent;
}

/** Whether the actor was created without an id, so that XState would make one up. */
export function lacksId(actor: Actor): boolean {
  return actor.options.id === undefined;
}

export function isRunning(actor: Actor): boolean {
  return actor._processingStatus === RUNNING;
}

/** The fields that connect a child with its system and its parent. */
export function linksOf(actor: Actor): { readonly systemId: string | undefined; readonly isSynced: boolean } {
  const { systemId, system } = actor;
  const isRegistered = systemId !== undefined && system.getAll()[systemId] === actor;
  return { systemId: isRegistered ? systemId : undefined, isSynced: actor._syncSnapshot === true };
}

export function link(actor: Actor, systemId: string | undefined, isSynced: boolean): void {
  actor.systemId = systemId;
  actor._syncSnapshot = isSynced;
}

/** Marks an actor that was never started as ended. */
export function markEnded(actor: Actor): void {
  actor._processingStatus = STOPPED;
}

/** Puts an event into the mailbox of an actor, which handles it at once unless it is busy. */
export function post(actor: Actor, event: AnyEventObject): void {
  // Skip a stopped actor. XState's development build would log a warning, and some versions throw if the event is not
  // JSON.
  if (actor._processingStatus !== STOPPED) actor._send(event);
}

/** The actor's own snapshot, even if `CommittedRefs` has replaced `getSnapshot`. */
export function snapshotOf(actor: Actor): Snapshot {
  return actor._snapshot;
}

/** Gives a blank actor its logic and its snapshot. */
export function setLogic(actor: Actor, logic: AnyActorLogic, snapshot: Snapshot): void {
  actor.logic = logic;
  actor._snapshot = snapshot;
}

/** Gives a blank actor its logic, and computes its initial snapshot. */
export function initialize(actor: Actor, logic: AnyActorLogic, input: unknown): void {
  actor.options.input = input;
  Object.assign(actor, { logic, _snapshot: undefined });
  actor._snapshot = logic.getInitialSnapshot(actor._actorScope as never, input);
}

/** The snapshot of a logic that is no machine, from its persisted form. */
export function restoreSnapshot(actor: Actor, logic: AnyActorLogic, persisted: Snapshot): Snapshot {
  return logic.restoreSnapshot?.(persisted as never, actor._actorScope as never) ?? persisted;
}

/** Makes the actor skip the user's action functions. XState's built-in actions still run. */
export function skipOwnActions({ _actorScope: scope }: Actor): void {
  const execute = scope.actionExecutor;
  scope.actionExecutor = (action) => (action.type.startsWith('xstate.') ? execute(action) : undefined);
}

/** The machine that a logic is or wraps; null for other logic. */
export function machineOf(logic: unknown): AnyStateMachine | null {
  return (logic as Partial<AnyStateMachine> | undefined)?.root?.machine ?? null;
}

/** The prefix of the `src` that XState generates for an `invoke` with inline logic. */
export const INLINE_INVOKE = 'xstate.invoke.';

/** Finds a logic by its `src`: a name in `setup`, or the name that XState has generated for an inline `invoke`. */
export function findInvokedLogic(machine: AnyStateMachine, src: string): AnyActorLogic | undefined {
  const [, position, id] = /^xstate\.invoke\.(\d+)\.(.*)/s.exec(src) ?? [];
  const { actors } = machine.implementations;
  if (id === undefined) return Object.hasOwn(actors, src) ? (actors[src] as AnyActorLogic) : undefined;
  const logic = [stateById(machine, id)?.config.invoke].flat()[Number(position)]?.src;
  return typeof logic === 'object' ? (logic as AnyActorLogic) : undefined;
}

/** The inline logics of a machine's `spawnChild` actions, each with a name for its location in the machine. */
export function listSpawnedLogics(
  machine: AnyStateMachine,
): readonly (readonly [location: string, AnyActorLogic])[] {
  const lists = Object.entries(machine.implementations.actions).map(
    ([name, action]): [string, readonly unknown[]] => [name, [action]],
  );
  for (const node of idMapOf(machine).values()) {
    const transitions = [...node.transitions, ['always', node.always ?? []] as const];
    lists.push([`${node.id} entry`, node.entry], [`${node.id} exit`, node.exit]);
    for (const [event, some] of transitions)
      lists.push([`${node.id} on ${event}`, some.flatMap((one) => one.actions)]);
  }
  type Spawn = { readonly type?: string; readonly src?: unknown } | undefined;
  return lists.flatMap(([location, actions]) =>
    (actions as readonly Spawn[])
      .filter((action) => action?.type === 'xstate.spawnChild' && typeof action.src === 'object')
      .map((action, at) => [`${location} ${at}`, action?.src as AnyActorLogic] as const),
  );
}

function idMapOf(machine: AnyStateMachine): ReadonlyMap<string, AnyStateNode> {
  return (machine as unknown as { readonly idMap: ReadonlyMap<string, AnyStateNode> }).idMap;
}

/** Unlike `getStateNodeById`, this also finds ids with dots. */
export function stateById(machine: AnyStateMachine, id: string): AnyStateNode | undefined {
  return idMapOf(machine).get(id);
}

/** The size limit of the cache of resolved state values. Parallel states can have very many values. */
const MAX_RESOLVED = 10_000;
const resolved = new WeakMap<AnyStateMachine, Map<string, AnyMachineSnapshot>>();

/** A snapshot of a machine for a state value, without context. @throws Error when the machine lacks a state of it */
export function resolveValue(machine: AnyStateMachine, value: unknown): AnyMachineSnapshot {
  const known = resolved.get(machine) ?? new Map<string, AnyMachineSnapshot>();
  const key = typeof value === 'string' ? `.${value}` : JSON.stringify(value);
  let snapshot = known.get(key);
  if (snapshot === undefined) {
    snapshot = machine.resolveState({ value: value as never, context: {} }) as AnyMachineSnapshot;
    if (known.size >= MAX_RESOLVED) known.clear();
    resolved.set(machine, known.set(key, snapshot));
  }
  return snapshot;
}

/** The active states for a state value; null if the machine lacks one. */
export function resolveNodes(machine: AnyStateMachine, value: Json): readonly AnyStateNode[] | null {
  try {
    return activeNodes(resolveValue(machine, value));
  } catch {
    return null;
  }
}

export function activeNodes(snapshot: object): readonly AnyStateNode[] {
  return (snapshot as Partial<AnyMachineSnapshot>)._nodes ?? [];
}

export function saveHistory(snapshot: Snapshot): MachineRecord['history'] {
  const entries = Object.entries((snapshot.historyValue ?? {}) as { [id: string]: AnyStateNode[] });
  if (entries.length === 0) return undefined;
  return Object.fromEntries(entries.map(([id, nodes]) => [id, nodes.map((node) => node.id)]));
}

/** The events that pass the result of an invocation to its child actor. */
export const RESOLVED = 'xstate.promise.resolve';
export const REJECTED = 'xstate.promise.reject';
const STOP = { type: 'xstate.stop' };

/** What kind of work a logic starts; null for machines and reducers, which only react to events. */
export function detectInvocationKind(logic: AnyActorLogic): InvocationKind | null {
  if (machineOf(logic) !== null || logic.start === undefined) return null;
  if (typeof logic.config !== 'function') return 'custom';
  // XState does not label its kinds of logic. Tell them apart by their initial snapshot and by one transition; neither
  // runs the user's code.
  const first = logic.getInitialSnapshot({} as never, undefined);
  if ('_subscription' in first) return 'observable';
  try {
    return logic.transition(first, { type: RESOLVED }, {} as never).status === 'done' ? 'promise' : 'custom';
  } catch {
    return 'callback';
  }
}

/**
 * The logic of a child whose work runs elsewhere, after the commit. It has the same snapshots, and starts nothing.
 * @param forward takes the events for a callback
 */
export function withoutWork(
  logic: AnyActorLogic,
  kind: InvocationKind,
  forward: (event: AnyEventObject) => void,
): AnyActorLogic {
  const transition: AnyActorLogic['transition'] = (snapshot, event, scope) => {
    if (snapshot.status !== 'active') return snapshot;
    if (event.type === STOP.type) return { ...snapshot, status: 'stopped', input: undefined };
    if (event.type === RESOLVED) return { ...snapshot, status: 'done', output: event.data, input: undefined };
    if (event.type === REJECTED) return { ...snapshot, status: 'error', error: event.data, input: undefined };
    if (kind !== 'callback') return logic.transition(snapshot, event, scope);
    forward(event);
    return snapshot;
  };
  return { ...logic, start: () => {}, transition };
}

/** The running work of a child. Both functions throw what the user's code throws. */
export type Work = { receive(event: AnyEventObject): void; stop(): void };

/** Starts the work of a child. What it sends goes through the `relay` of the child's system. */
export function startWork(actor: Actor, logic: AnyActorLogic): Work {
  const scope = actor._actorScope as never;
  logic.start?.(actor._snapshot, scope);
  return {
    receive: (event) => void logic.transition(actor._snapshot, event, scope),
    stop() {
      const before = actor._snapshot;
      actor._snapshot = { ...before, status: 'stopped' };
      logic.transition(before, STOP, scope);
    },
  };
}

/**
 * Collects all machines that a copy of XState creates, until `stop` is called.
 * @param xstate the exports of that copy
 */
export function watchMachines(xstate: object): {
  readonly machines: readonly AnyStateMachine[];
  stop(): void;
} {
  type Node = AnyStateNode & { _initialize(): void };
  const { prototype } = (xstate as { readonly StateNode: { readonly prototype: Node } }).StateNode;
  const { _initialize } = prototype;
  const machines: AnyStateMachine[] = [];
  prototype._initialize = function (this: Node) {
    if (this.parent === undefined) machines.push(this.machine);
    _initialize.call(this);
  };
  return { machines, stop: () => void Object.assign(prototype, { _initialize }) };
}
