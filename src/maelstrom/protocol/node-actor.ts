import type {
  AnyActor,
  AnyActorRef,
  AnyActorScope,
  AnyEventObject,
  AnyMachineSnapshot,
  AnyStateMachine,
  AnyStateNode,
  InspectionEvent,
} from 'xstate';
import type { JsonEvent } from '../../../machines/operations.ts';
import { type Readings, withoutIo, withReadings } from '../../host/virtual-globals.ts';
import type { ActorStep } from '../../runtime/chart-actor.ts';
import { copyOf, stateText } from '../../runtime/plain-data.ts';
import { SERVICE_NAMES } from '../../trace/format.ts';
import { messageOf } from '../../util/format.ts';
import type { ProtocolDefinition } from './definition.ts';
import type { ProtocolInput, SendEvent } from './messages.ts';
import { ChartError, deepFreeze, toJsonText } from './values.ts';

/**
 * One node of a user's protocol: a stock XState actor with its children, for which we supply the timers and the network.
 * Real nodes, the simulator and the model checker share it. Equal causes and readings lead to equal states, so a node
 * can be replayed. This file has all uses of XState's internals that protocols need.
 */

export type Cause =
  /** The ids of `rpc` continue after `lastCallId`. They must differ from those before a crash. */
  | { readonly type: 'start'; readonly input: ProtocolInput; readonly lastCallId: number }
  | { readonly type: 'message'; readonly src: string; readonly body: JsonEvent }
  | { readonly type: 'timer'; readonly name: string };

/** What one cause has led to, in the root and in all children. */
export type Step = {
  readonly sent: SendEvent<JsonEvent>[];
  /** The timers that were set, in that order, with their delays in milliseconds; null for a cancelled one. */
  readonly timers: Map<string, number | null>;
  /** What the chart has read from the clock and the PRNG, if the caller has supplied those. */
  readonly readings: number[];
  /** The events that the machines have handled. */
  readonly transitions: ActorStep[];
};

export type Timer = {
  readonly source: AnyActorRef;
  readonly target: AnyActorRef;
  readonly event: AnyEventObject;
};

export type NodeActorOptions = {
  /** Whether to freeze all contexts, and to refuse real timers and I/O. A real node does not pay for that. */
  readonly isStrict: boolean;
  /** Collects the states that machines enter, including transient ones, and the types of their events. */
  readonly reached?: Set<AnyStateNode | string> | undefined;
};

/** A running actor. `transition` is the one that it is taking. */
type Member = {
  readonly path: string;
  timers: Set<string>;
  snapshot: unknown;
  transition: (ActorStep & { snapshot: unknown; effects: SendEvent[]; isIgnored: boolean }) | null;
  call: string | null;
};

/** The path of the root. A child's path is that of its parent, a slash, and its id. */
export const ROOT = 'node';
/** More transitions without an event than this count as an endless loop, and so do more events in one step. */
const MAX_MICROSTEPS = 10_000;
const MAX_EVENTS = 1_000_000;
const CHILD_EVENT = /^xstate\.(done\.actor|error\.actor|snapshot)\./;
const USE_RPC =
  'a node can wait only for messages, "after" timers and child machines, so use rpc for a request';

/** Maelstrom's clients are c1, c2 and so on. The simulator also has c-n1. */
export function isClient(name: string): boolean {
  return /^c[\d-]/.test(name);
}

export class NodeActor {
  /** The root and its running descendants, by their paths. */
  readonly actors = new Map<string, AnyActorRef>();
  /** The running timers, by their names. */
  timers = new Map<string, Timer>();
  /** The `rpc` actors that wait for a reply, by destination and `msg_id`. */
  readonly calls = new Map<string, AnyActorRef>();
  lastCallId = 0;
  /** The number of children that were spawned without an id. */
  anonymousChildren = 0;
  /** The durable fields as JSON, as of the latest call of `takeDurableChanges`. */
  readonly stored = new Map<string, string>();
  readonly #storedValues = new Map<string, unknown>();
  readonly #protocol: ProtocolDefinition;
  readonly #options: NodeActorOptions;
  readonly #members = new Map<AnyActorRef, Member>();
  /** Clients whose names do not follow Maelstrom's pattern may get replies, too. */
  readonly #addresses = new Set(SERVICE_NAMES);
  #input: ProtocolInput = { id: '', nodes: [], stored: {} };
  #root: AnyActor | null = null;
  #step: Step | null = null;
  #ended: AnyActorRef[] = [];
  #failure: { readonly error: unknown } | null = null;
  /** The root's state before the latest step, and the event of that step. */
  #place: { readonly state: unknown; readonly event: string } = { state: {}, event: '' };

  constructor(protocol: ProtocolDefinition, options: NodeActorOptions) {
    this.#protocol = protocol;
    this.#options = options;
  }

  get snapshot(): AnyMachineSnapshot {
    return this.#root?.getSnapshot();
  }

  /**
   * Starts the node, or gives it a message or a timeout.
   * @param read replaces the clock and the random numbers of the process
   * @throws ChartError that names the node, the state and the event. The node must then get no more steps
   */
  step(cause: Cause, read?: Readings): Step {
    const step: Step = { sent: [], timers: new Map(), readings: [], transitions: [] };
    this.#step = step;
    try {
      if (read === undefined) this.#dispatch(cause);
      else this.#dispatchVirtually(cause, read, step.readings);
      if (this.#failure !== null) throw this.#failure.error;
      this.#removeEnded();
      return step;
    } catch (error) {
      this.#failure = { error };
      throw this.#explain(error);
    } finally {
      this.#step = null;
    }
  }

  /**
   * Returns the durable fields that have changed since the last call, as JSON; null for one that is undefined.
   * @throws ChartError if a field would come back with another value
   */
  takeDurableChanges(): [field: string, json: string | null][] {
    const { context } = this.snapshot;
    try {
      return this.#protocol.durable.flatMap((field) => {
        if (!(field in context))
          throw new ChartError(`lacks the durable field "${field}"; give it an initial value, such as null`);
        return context[field] === this.#storedValues.get(field) ? [] : [[field, this.#store(field)]];
      });
    } catch (error) {
      this.#failure = { error };
      throw this.#explain(error);
    }
  }

  /**
   * Returns a function that takes this node back to its present state, and says whether it could. Without children, that
   * state is only an immutable snapshot and a few fields. With children now, the result is null.
   */
  checkpoint(): (() => boolean) | null {
    const isAlone = () =>
      this.actors.size === 1 && this.snapshot.status === 'active' && this.#failure === null;
    if (!isAlone()) return null;
    const { snapshot, lastCallId, anonymousChildren } = this;
    const root = this.#root as AnyActor;
    const timers = [...this.timers];
    return () => {
      if (!isAlone()) return false;
      Reflect.set(root, '_snapshot', snapshot);
      this.lastCallId = lastCallId;
      this.anonymousChildren = anonymousChildren;
      this.timers = new Map(timers);
      (this.#members.get(root) as Member).timers = new Set(this.timers.keys());
      return true;
    };
  }

  #store(field: string): string | null {
    const value = this.snapshot.context[field];
    this.#storedValues.set(field, value);
    if (value !== undefined) {
      const json = toJsonText(value, `the durable field "${field}"`);
      // A later change in place would never reach the disk.
      deepFreeze(value);
      this.stored.set(field, json);
      return json;
    }
    this.stored.delete(field);
    const { createActor, node } = this.#protocol;
    const { context } = createActor(node, { input: { ...this.#input, stored: {} } }).getSnapshot();
    if ((context[field] ?? null) === null) return null;
    throw new ChartError(
      `sets the durable field "${field}" to undefined, so a crash would bring back its initial value; use null`,
    );
  }

  #dispatchVirtually(cause: Cause, read: Readings, readings: number[]): void {
    const record: Readings = (source) => {
      const value = read(source);
      readings.push(value);
      return value;
    };
    const run = () => withReadings(record, () => this.#dispatch(cause));
    if (this.#options.isStrict) withoutIo((name) => this.#fail(`calls ${name}; ${USE_RPC}`), run);
    else run();
  }

  #dispatch(cause: Cause): void {
    if (cause.type === 'start') return this.#start(cause);
    if (cause.type === 'message') return this.#receive(cause);
    const timer = this.timers.get(cause.name);
    if (timer === undefined) this.#fail(`has no timer "${cause.name}"`);
    this.#place = { state: this.snapshot.value, event: timer.event.type };
    this.#clearTimer(cause.name);
    if (this.#members.has(timer.target)) timer.target.send(timer.event);
  }

  #start({ input, lastCallId }: Cause & { type: 'start' }): void {
    const { createActor, node } = this.#protocol;
    this.#input = input;
    this.lastCallId = lastCallId;
    this.#place = { state: node.root.initial.target?.[0]?.key ?? {}, event: 'xstate.init' };
    for (const name of input.nodes) this.#addresses.add(name);
    for (const field of Object.keys(input.stored)) this.#storedValues.set(field, Symbol('restored'));
    this.#root = createActor(node, {
      id: ROOT,
      input: copyOf(input),
      // biome-ignore lint/suspicious/noConsole: this is where the `log` actions of a user's chart write.
      logger: (...values) => console.error(...values),
      inspect: (event) => this.#inspect(event),
    });
    this.#root.subscribe({
      error: (error) => {
        this.#failure ??= { error };
      },
    });
    this.#root.start();
  }

  #receive({ src, body }: Cause & { type: 'message' }): void {
    this.#place = { state: this.snapshot.value, event: body.type };
    if (!isClient(src)) this.#addresses.add(src);
    if (this.#options.isStrict) deepFreeze(body);
    const caller = body.in_reply_to === undefined ? undefined : this.calls.get(`${src} ${body.in_reply_to}`);
    if (caller !== undefined) return caller.send({ type: 'actorum.reply', body });
    if (body.type === 'topology' && isClient(src) && !this.#protocol.node.events.includes('topology')) {
      // A chart that talks to all nodes need not know about Maelstrom's suggested topology.
      this.#send(src, { type: 'topology_ok', in_reply_to: body.msg_id });
    } else if (this.snapshot.status === 'active') this.#root?.send({ ...body, src } as AnyEventObject);
  }

  #inspect(inspected: InspectionEvent): void {
    const actor = inspected.actorRef as AnyActor;
    switch (inspected.type) {
      case '@xstate.actor':
        return this.#adopt(actor);
      case '@xstate.event':
        if (this.#step === null)
          throw this.#explain(new ChartError(`sends "${inspected.event.type}" after that step; ${USE_RPC}`));
        if (inspected.event.type === 'xstate.init') this.#register(actor);
        return;
      case '@xstate.microstep':
        this.#options.reached?.add(inspected.event.type);
        for (const { source } of inspected._transitions) this.#options.reached?.add(source);
        return this.#beginTransition(actor, inspected.event, inspected._transitions.length === 0);
      case '@xstate.snapshot':
        return this.#endTransition(actor, inspected.snapshot as AnyMachineSnapshot);
    }
  }

  /** Called from the constructor of each actor, before its first snapshot. */
  #adopt(actor: AnyActor): void {
    const { logic } = actor;
    if ('root' in logic) {
      if (!Number.isFinite(logic.options?.maxIterations))
        logic.options = { ...logic.options, maxIterations: MAX_MICROSTEPS };
      if (!Object.hasOwn(logic.root, 'next')) bypassCacheForChildren(logic.root);
    } else if (logic.start !== undefined && logic.id !== 'rpc') {
      this.#fail(`invokes a promise, a callback or an observable; ${USE_RPC}`);
    }
    // XState would number them across all nodes of this process.
    if (actor.id === actor.sessionId) actor.id = `x:${++this.anonymousChildren}`;
    if (actor._parent === undefined) actor.system.scheduler = this.#createScheduler();
    const scope: AnyActorScope = Reflect.get(actor, '_actorScope');
    const { emit, actionExecutor } = scope;
    scope.emit = (event) => {
      if (event.type === 'send' || event.type === 'actorum.call') this.#sendFrom(actor, event);
      emit(event);
    };
    scope.actionExecutor = (action) => {
      const { type, exec } = action;
      if (type.startsWith('xstate.') || exec === undefined) return actionExecutor(action);
      actionExecutor({ ...action, exec: (info, params) => this.#refusePromise(exec(info, params)) });
    };
  }

  /** Called when an actor starts. A state that is re-entered has stopped its previous child by then. */
  #register(actor: AnyActor): void {
    if (this.#members.has(actor)) return;
    const parent = actor._parent && (this.#members.get(actor._parent)?.path ?? ROOT);
    const path = findFreeName(this.actors, parent === undefined ? ROOT : `${parent}/${actor.id}`);
    this.actors.set(path, actor);
    this.#members.set(actor, { path, timers: new Set(), snapshot: null, transition: null, call: null });
    if ('root' in actor.logic) this.#beginTransition(actor, { type: 'xstate.init' });
  }

  /** Called when an actor is done, has failed, or was stopped. */
  #unregister(actor: AnyActorRef): void {
    const member = this.#members.get(actor);
    if (member === undefined) return;
    // XState reports no transition for a machine that has thrown.
    if (actor.getSnapshot().status === 'error' && 'root' in (actor as AnyActor).logic)
      this.#beginTransition(actor as AnyActor, { type: 'xstate.error' });
    this.#endTransition(actor, actor.getSnapshot());
    for (const name of member.timers) this.#clearTimer(name);
    if (member.call !== null) this.calls.delete(member.call);
    if (member.path !== ROOT) this.actors.delete(member.path);
    this.#members.delete(actor);
    this.#ended.push(actor);
  }

  /** XState keeps a spawned child in `children` for ever. An invoked one leaves with its state. */
  #removeEnded(): void {
    for (const child of this.#ended.splice(0)) {
      const { children, _nodes: states }: AnyMachineSnapshot = child._parent?.getSnapshot() ?? {};
      // `spawnChild` without an id uses the key "undefined".
      const key = [child.id, 'undefined'].find((id) => children?.[id] === child);
      if (key !== undefined && !states.some(({ invoke }) => invoke.some(({ id }) => id === key)))
        delete children[key];
    }
  }

  #beginTransition(actor: AnyActor, event: AnyEventObject, isIgnored = false): void {
    const member = this.#members.get(actor);
    if (member?.transition) member.transition.isIgnored &&= isIgnored;
    if (member === undefined || member.transition !== null) return;
    const machine: AnyStateMachine = actor.logic;
    const { path, snapshot: before } = member;
    // The suffix separates it from our own charts, such as "raft".
    const chart = `${machine.id} ${path === ROOT ? 'node' : 'child'}`;
    member.transition = {
      actor: path,
      chart,
      machine,
      event,
      before,
      snapshot: before,
      effects: [],
      isIgnored,
    };
    if ((this.#step as Step).transitions.push(member.transition) > MAX_EVENTS)
      this.#fail('has actors that send events to each other without end');
  }

  #endTransition(actor: AnyActorRef, snapshot: AnyMachineSnapshot): void {
    const member = this.#members.get(actor);
    if (member === undefined) return;
    if (member.transition !== null) member.transition.snapshot = snapshot;
    member.transition = null;
    member.snapshot = snapshot;
    const { isStrict, reached } = this.#options;
    if (reached !== undefined) for (const state of snapshot._nodes ?? []) reached.add(state);
    if (isStrict) this.#enforce(() => deepFreeze(snapshot.context));
  }

  /** XState's own scheduler reads the clock and draws random ids, which would count as readings of the chart. */
  #createScheduler(): AnyActor['system']['scheduler'] {
    return {
      schedule: (source, target, event, delayMs, id) => {
        const { path, timers } = this.#members.get(source) as Member;
        const name = id === undefined ? findFreeName(this.timers, `${path}: ${event.type}`) : `${path} ${id}`;
        timers.add(name);
        this.timers.set(name, { source, target, event });
        this.#step?.timers.delete(name);
        // As in Node, a timer takes at least 1 ms. Otherwise a loop of timers would stop virtual time.
        this.#step?.timers.set(name, Math.max(1, delayMs || 0));
      },
      cancel: (source, id) => this.#clearTimer(`${this.#members.get(source)?.path} ${id}`),
      cancelAll: (actor) => this.#unregister(actor),
    };
  }

  #clearTimer(name: string): void {
    const timer = this.timers.get(name);
    if (timer === undefined) return;
    this.timers.delete(name);
    this.#members.get(timer.source)?.timers.delete(name);
    this.#step?.timers.set(name, null);
  }

  #sendFrom(actor: AnyActorRef, { type, dest, body }: AnyEventObject): void {
    const member = this.#members.get(actor) as Member;
    if (type === 'send') {
      const message = this.#send(dest, body);
      member.transition?.effects.push(message);
      return;
    }
    this.lastCallId += 1;
    member.call = `${dest} ${this.lastCallId}`;
    this.calls.set(member.call, actor);
    const request = this.#send(dest, { ...body, msg_id: this.lastCallId });
    this.#members.get(actor._parent as AnyActorRef)?.transition?.effects.push(request);
  }

  #send(dest: string, body: AnyEventObject): SendEvent {
    if (typeof body?.type !== 'string')
      this.#fail(`sends the body ${JSON.stringify(body)}; a body is an object with a "type"`);
    if (!this.#addresses.has(dest) && !isClient(dest)) {
      const nodes = this.#input.nodes.join(', ');
      this.#fail(`sends "${body.type}" to the unknown node ${JSON.stringify(dest)}; the nodes are ${nodes}`);
    }
    const json = this.#enforce(() => toJsonText(body, `the message "${body.type}"`));
    const message = { type: 'send', dest, body: JSON.parse(json) } as const;
    this.#step?.sent.push(message);
    return message;
  }

  #refusePromise(result: unknown): void {
    if (!(result instanceof Promise)) return;
    // An unhandled rejection would end the process before it has reported the error below.
    result.catch(() => {});
    this.#fail(`has an action that returns a promise; ${USE_RPC}`);
  }

  /** Applies a rule. If it throws, the step fails, even if the chart's `onError` catches the error. */
  #enforce<T>(rule: () => T): T {
    try {
      return rule();
    } catch (error) {
      this.#failure ??= { error };
      throw error;
    }
  }

  #fail(problem: string): never {
    this.#failure ??= { error: new ChartError(problem) };
    throw this.#failure.error;
  }

  #explain(error: unknown): ChartError {
    const { state, event } = this.#place;
    const place = `${this.#input.id}, in state "${stateText(state) || this.#protocol.node.id}" on event "${event}"`;
    return new ChartError(`${place}: the chart ${describeError(error)}`, { cause: error });
  }
}

/**
 * Each state caches its transitions for every type of event for ever, and the types of a child's events contain its id.
 * For those events, a temporary object stands in for the state as the key of that cache.
 */
function bypassCacheForChildren(state: AnyStateNode): void {
  const next = Reflect.get(state, 'next');
  Reflect.set(state, 'next', (snapshot: AnyMachineSnapshot, event: AnyEventObject) =>
    next.call(CHILD_EVENT.test(event.type) ? Object.create(state) : state, snapshot, event),
  );
  for (const inner of Object.values(state.states)) bypassCacheForChildren(inner);
}

/** Appends a number if the name is taken. It bisects, because a busy node has thousands of equal timers. */
function findFreeName(names: ReadonlyMap<string, unknown>, wanted: string): string {
  if (!names.has(wanted)) return wanted;
  let free = 2;
  while (names.has(`${wanted} #${free}`)) free *= 2;
  for (let distance = free / 4; distance >= 1; distance /= 2)
    if (!names.has(`${wanted} #${free - distance}`)) free -= distance;
  return `${wanted} #${free}`;
}

function describeError(error: unknown): string {
  if (error instanceof ChartError) return error.message;
  if (Object(error).type === 'error')
    return `does not handle the reply ${JSON.stringify(error)}; give its rpc an onError transition`;
  const text = `${messageOf(error)}${locate(error)}`;
  if (error instanceof TypeError && /read only|not extensible|Cannot delete/.test(text))
    return `changes its context or an event in place: ${text}; return a copy from assign()`;
  if (text.startsWith('Unable to send event to actor'))
    return `throws: ${text} A spawned child is removed when it is done, so look it up in self.getSnapshot().children first`;
  return `throws: ${text}`;
}

/** The innermost place of the stack that is in the user's code, which XState has called: ` (/app/raft.ts:4:31)`. */
function locate(error: unknown): string {
  const frames = String(Object(error).stack).match(/(?<=^ +at (?:.* \()?)[^()\n]+:\d+:\d+(?=\)?$)/gm) ?? [];
  const end = frames.findIndex((frame) => /node_modules[/\\]xstate/.test(frame));
  const called = frames
    .slice(0, end < 0 ? undefined : end)
    .filter((frame) => !/^node:|[/\\]dist[/\\](actorum|protocol|chunk-\w+)\.js/.test(frame));
  const frame = called.find((one) => !one.includes('node_modules')) ?? called[0];
  return frame === undefined ? '' : ` (${frame.replace(/^file:\/\/|\?.*?(?=:\d+:\d+$)/g, '')})`;
}
