import type { AnyActorLogic, AnyEventObject, AnyStateMachine } from 'xstate';
import type { JsonText } from '../../../../machines/util/index.ts';
import { richText } from '../../../client/wire/rich-json.ts';
import { isPrimitive, replaceObjects } from '../../../core/util/index.ts';
import { isAfter } from '../../../core/xstate/events.ts';
import type { KeySpelling } from '../../wire/actor-changes.ts';
import { type ActorType, type ActorTypes, knowsEvent } from '../model/actor-types.ts';
import { Capture } from '../model/capture.ts';
import type { DataSource } from '../model/child-data.ts';
import { ContextCache } from '../model/context-cache.ts';
import type { ChildIndex } from '../model/details.ts';
import {
  type ChildRecord,
  type Details,
  eventTypeOf,
  type Invocation,
  type MachineRecord,
  splitName,
  type TimerRecord,
} from '../model/record.ts';
import { respell } from '../model/spelling.ts';
import { type Refs, shortText, Unstorable } from '../model/values.ts';
import type { Actor } from '../model/xstate.ts';
import * as xstate from '../model/xstate.ts';
import { DerivedKeys } from './keys.ts';
import { LiveTimers } from './live-timers.ts';
import { ADDRESS, RemoteRefs } from './remote-refs.ts';
import type { Address, StepContext, TimeAccount } from './step-context.ts';
/** A child that is in memory. */
export type LiveChild = {
  readonly actor: Actor;
  /** The original logic. That of `actor` is wrapped if the child is an invocation. */
  readonly logic: AnyActorLogic;
  /** The record from which the child was loaded. A new child has none. */
  readonly record: ChildRecord | undefined;
  invocation?: Invocation | undefined;
  /** Set for a finished child whose logic this code lacks or cannot apply. It is stored again as it was. */
  readonly unread?: MachineRecord;
};

/** The row behind an in-memory actor, from which its children are loaded on first use. */
export type StoredChildren = {
  readonly details: Details;
  readonly index: ChildIndex;
  /** What the data of the children is rebuilt from. It may be null after `release`. */
  readonly source: DataSource | null;
  /** Returns a new ref to a stored child, which is not loaded yet. */
  createRef(record: ChildRecord): Actor;
  /** Reports whether these are the `snapshot.children` of a machine as it was loaded. */
  isUnchanged(slots: xstate.Slots): boolean;
  /** Frees the row. Refs that exist can still be loaded, but no other child is found. */
  release(): void;
};

/** The maximum combined number of timers and children per actor. A step that exceeds it fails. */
export const MAX_PARTS = 10_000;
export const TOO_MANY_PARTS = `it has more than ${MAX_PARTS} timers and children at once; split it into several actors, or remove finished children with stopChild`;
/**
 * XState copies `snapshot.children` whenever it starts or stops a child. Once a step has done so this often, its time
 * is mostly XState's, and no longer counts against the step timeout.
 */
const MANY_CHILDREN = 20;

/**
 * The maximum number of microsteps per step. A step that exceeds it is assumed to be in an infinite loop, and fails.
 */
const MAX_MICROSTEPS = 100_000;
const UNREAD_LOGIC = {
  getPersistedSnapshot: ({ value, children, ...data }: xstate.Snapshot) => data,
} as unknown as AnyActorLogic;

/**
 * An in-memory XState actor and its children, created to run a single step. Instead of setting timers, starting
 * invocations or messaging other top-level actors, it records these effects so that they can be committed first.
 * `restore.ts` loads it, and `save.ts` saves it.
 */
export class LiveActor implements xstate.SystemHooks, Refs {
  readonly types: ActorTypes;
  readonly type: ActorType;
  readonly name: string;
  readonly root: Actor;
  readonly contextCache: ContextCache;
  /** The descendants that this copy has loaded or created, by key. New ones are in creation order. */
  readonly children = new Map<string, LiveChild>();
  /** Null for a new actor. */
  stored: StoredChildren | null = null;
  readonly timers: LiveTimers;
  /** The number of children spawned without an explicit id. Used to generate their ids. */
  spawned = 0;
  readonly emitted: JsonText[] = [];
  /** The events that this step has sent to other top-level actors. */
  readonly outgoing: (readonly [to: Address, event: Capture<AnyEventObject>])[] = [];
  readonly forCallbacks: (readonly [key: string, event: Capture<AnyEventObject>])[] = [];
  /**
   * The notifications that the actor and its children produced for subscribers and listeners during this step, in
   * order.
   */
  readonly notifications: (readonly [
    Actor,
    kind: 'next' | 'error' | 'complete' | 'emit',
    value?: unknown,
  ])[] = [];
  /**
   * Determines what happens when an event is sent:
   * - `loading`, `discarded`: the event is dropped.
   * - `stepping`: the event is delivered as part of the current step.
   * - `ended`: the event is queued to trigger a later step.
   */
  phase: 'loading' | 'stepping' | 'ended' | 'discarded' = 'stepping';
  readonly #context: StepContext;
  /** The refs to descendants, loaded or not, by key. */
  #refs: Map<string, Actor> | null = null;
  /** The children that this copy has created, by their parents. Those of the root are left out. */
  #newChildren: Map<Actor, Actor[]> | null = null;
  #onRef: ((child: Actor) => void) | null = null;
  /** The number of children that this step has started or stopped. */
  #childActions = 0;
  #remoteRefs: RemoteRefs | null = null;
  #labels: WeakMap<object, number> | null = null;
  /** The actors that took a transition for the event being delivered. */
  #transitionedActors: Actor[] = [];
  #microsteps = 0;
  #keyCount = 0;
  /** Set if the step has a stored cause. Otherwise its keys come from its token. */
  #derivedKeys: DerivedKeys | null = null;
  /** The most recent `type/id` name that `system.get` failed to resolve. `onSendTo` reports it as an error. */
  #unresolvedName: string | null = null;
  #fault: Error | null = null;
  #spelling: KeySpelling | undefined;

  constructor(types: ActorTypes, type: ActorType, name: string, context: StepContext) {
    this.types = types;
    this.type = type;
    this.name = name;
    this.contextCache = new ContextCache(name);
    this.#context = context;
    this.timers = new LiveTimers();
    this.root = xstate.createRoot(name, type.systemId, this);
    this.observe(this.root);
  }

  /** How derived keys write values. It is stored, so that a later change of `meta.classes` changes no key. */
  get spelling(): KeySpelling | undefined {
    const temporal = this.types.codec.temporalName;
    return temporal === undefined ? this.#spelling : { temporal, ...this.#spelling };
  }

  set spelling(spelling: KeySpelling | undefined) {
    this.#spelling = spelling;
  }

  /** Resets what applies to a single step, so that another one can run before the save. */
  beginNextStep(): void {
    this.#microsteps = 0;
    this.#childActions = 0;
    this.#unresolvedName = null;
  }

  /** Runs a function, and charges its time to an account. */
  runAs<T>(account: TimeAccount, run: () => T): T {
    const { chargeTo } = this.#context;
    if (chargeTo === undefined) return run();
    const before = chargeTo(account);
    try {
      return run();
    } finally {
      chargeTo(before);
    }
  }

  /** Fails the step, even if XState or user code catches the error. */
  fail(error: Error): never {
    this.#fault ??= error;
    throw this.#fault;
  }

  /** Makes all further keys of this step follow from its stored cause. The model checker keeps its numbered keys. */
  deriveKeysFrom(...cause: readonly string[]): void {
    if (this.#context.token !== '') this.#derivedKeys = new DerivedKeys([this.name, ...cause]);
  }

  /** Returns the id of the outgoing message at this position in the step. */
  createMessageId(to: string, event: AnyEventObject, position: number): string {
    return this.#derivedKeys?.create(['message', to, event.type]) ?? `${this.#context.token}.${position}`;
  }

  /** Starts the machine in its initial state. Rethrows any error from the machine. */
  create(input: unknown): void {
    xstate.initialize(this.root, this.type.machine, input);
    this.root.start();
    this.#throwIfFailed();
  }

  /**
   * Delivers an event to this actor or one of its children, or records it as an outgoing message to another actor.
   * Rethrows any error from the machine.
   * @returns false if the event was for the root actor and triggered no transition
   */
  deliver(to: Address, event: AnyEventObject): boolean {
    this.#transitionedActors = [];
    this.#route(to, event);
    this.#throwIfFailed();
    return this.#transitionedActors.includes(this.root) || to[0] !== this.name || to[1] !== undefined;
  }

  /**
   * Delivers an event to the root or a child. Rethrows any error from the machine.
   * @returns false if the receiver has ended, or is a machine that took no transition
   */
  offer(receiver: Actor, event: AnyEventObject): boolean {
    if (!xstate.isRunning(receiver)) return false;
    this.deliver(this.#addressOfKey(this.keyOf(receiver)), event);
    return this.#transitionedActors.includes(receiver) || xstate.machineOf(receiver.logic) === null;
  }

  /**
   * Removes a timer and delivers its event. Rethrows any error from the machine. If the machine does not know the event
   * type, the event goes to the outbox, where it waits as a dead letter for a later deploy.
   */
  fire(timer: TimerRecord): true {
    this.deriveKeysFrom('timer', timer.key);
    this.timers.takeFired(timer);
    const to = (timer.to as Address) ?? this.#addressOfKey(timer.from);
    if (this.lacksEventOf(timer)) this.outgoing.push([to, this.#capture(this.eventOf(timer))]);
    else this.deliver(to, this.eventOf(timer));
    return true;
  }

  /** Returns the event of a timer. This loads the child that has set it. */
  eventOf(timer: TimerRecord): AnyEventObject {
    const sender = timer.from === undefined ? this.root : this.loadChild(timer.from)?.actor;
    return (sender && this.timers.findEvents(sender)?.[timer.key]) ?? { type: eventTypeOf(timer) };
  }

  /** True if the timer's receiver is this actor or one of its child machines, and does not know the event type at all. */
  lacksEventOf(timer: TimerRecord): boolean {
    const { id, from, to } = timer;
    if ((to !== undefined && to[0] !== this.name) || isAfter(id)) return false;
    const receiver = this.findActor(to === undefined ? from : to[1]);
    const machine = receiver && xstate.isRunning(receiver) ? xstate.machineOf(receiver.logic) : null;
    return machine !== null && !knowsEvent(machine, eventTypeOf(timer));
  }

  /** Returns the child with the given key, or undefined if there is none. Returns the root if `key` is undefined. */
  findActor(key: string | undefined): Actor | undefined {
    if (key === undefined) return this.root;
    const existing = this.#refs?.get(key);
    if (existing !== undefined) return existing;
    const record = this.stored?.index.get(key);
    return record && this.findStored(record);
  }

  /** Returns the ref to a stored child, without loading it. */
  findStored(record: ChildRecord): Actor {
    return this.#refs?.get(record.key) ?? this.#addRef(this.stored!.createRef(record));
  }

  /** Returns the child with the given key, and loads it if necessary. */
  loadChild(key: string): LiveChild | undefined {
    const actor = this.findActor(key);
    if (actor !== undefined) xstate.snapshotOf(actor);
    return this.children.get(key);
  }

  /** Calls a function with the root and with each ref to a child, including those that are created later. */
  forEachRef(visit: (actor: Actor) => void): void {
    visit(this.root);
    for (const child of this.#refs?.values() ?? []) visit(child);
    this.#onRef = visit;
  }

  /** Returns a child's key, or undefined for the root actor. */
  keyOf(actor: Actor | undefined): string | undefined {
    return actor === this.root ? undefined : actor?.sessionId;
  }

  /** Returns the version that the current code has for the root or a child machine. */
  versionOf(actor: Actor, machine: AnyStateMachine): string {
    return (actor === this.root ? this.type : this.types.findVersions(machine)).version;
  }

  /** Returns the machine of the child's nearest ancestor that is a state machine. */
  machineAbove(child: Actor): AnyStateMachine {
    const parent = xstate.parentOf(child)!;
    return xstate.machineOf(parent.logic) ?? this.machineAbove(parent);
  }

  /**
   * Registers a child. If it is a promise, callback or observable, its logic is wrapped so that the asynchronous work
   * does not start during the step.
   */
  adopt(child: Actor, logic: AnyActorLogic, record?: ChildRecord): void {
    const kind = xstate.detectInvocationKind(logic);
    const { nowMs, sinceMs = nowMs, epoch, traceparent } = this.#context;
    const invocation =
      kind === null
        ? undefined
        : { ...(record?.invocation ?? { sinceMs, epoch, attempts: 1, traceparent }), kind };
    this.children.set(child.sessionId, { actor: child, logic, record, invocation });
    const forward = (event: AnyEventObject) =>
      void this.forCallbacks.push([child.sessionId, this.#capture(event)]);
    child.logic = kind === null ? logic : xstate.withoutWork(logic, kind, forward);
  }

  /**
   * Prepares the open invocations of a suspended, paused or imported actor to run under their idempotency keys.
   * @param starts the amount to add to each attempt counter
   */
  restartInvocations(starts: 0 | 1): void {
    const { epoch, traceparent } = this.#context;
    for (const { key, invocation } of this.stored?.index.all ?? []) if (invocation) this.loadChild(key);
    for (const child of this.children.values()) {
      if (child.invocation === undefined) continue;
      const { kind, sinceMs } = child.invocation;
      const attempts = (child.record?.invocation?.attempts ?? 0) + starts;
      child.invocation = { kind, sinceMs, epoch, attempts, traceparent };
    }
  }

  /** Registers a finished child without its logic. It will never run again, and only preserves its snapshot. */
  adoptUnread(child: Actor, snapshot: xstate.Snapshot, { version, history, order }: MachineRecord): void {
    const record = this.stored?.index.get(child.sessionId);
    const unread = { version, history, order };
    this.children.set(child.sessionId, { actor: child, logic: UNREAD_LOGIC, record, unread });
    xstate.setLogic(child, UNREAD_LOGIC, { ...snapshot, children: {} });
  }

  onActor(child: Actor): void {
    if (this.phase === 'ended')
      throw new Error(`${this.name} gets children only within its steps; call createActor without "parent"`);
    if (this.phase !== 'stepping') return;
    this.observe(child);
    this.#countChildAction();
    const id = xstate.lacksId(child) ? `x:${++this.spawned}` : child.id;
    const key =
      this.#deriveChildKey(child) ??
      this.#createKey(`${this.name}/${id}/`, (candidate) => this.findActor(candidate) !== undefined);
    xstate.identify(child, id, key);
    this.adopt(this.#addRef(child), child.logic);
    const parent = xstate.parentOf(child)!;
    if (parent === this.root) return;
    this.#newChildren ??= new Map();
    this.#newChildren.getOrInsert(parent, []).push(child);
  }

  onStopChild(): void {
    this.#countChildAction();
  }

  onMicrostep(actor: Actor, isTaken: boolean): void {
    if (isTaken && this.#transitionedActors.at(-1) !== actor) this.#transitionedActors.push(actor);
    this.#microsteps += 1;
    if (this.#microsteps <= MAX_MICROSTEPS) return;
    this.fail(
      new Error(
        `it takes more than ${MAX_MICROSTEPS} transitions at once, which is probably an infinite loop`,
      ),
    );
  }

  /**
   * Fails the step if `sendTo` targets an unknown actor type. Otherwise XState would silently deliver the event back to
   * the sender.
   */
  onSendTo(actor: Actor, to: unknown): void {
    if (to !== actor || this.#unresolvedName === null) return;
    const [type] = splitName(this.#unresolvedName);
    this.#fault ??= new Error(
      `it sends an event to ${this.#unresolvedName}, and there is no actor type "${type}"`,
    );
  }

  find(systemId: string): unknown {
    if (typeof systemId !== 'string' || !systemId.includes('/')) return undefined;
    const name = this.types.resolveAddress(systemId);
    this.#unresolvedName = name === null ? systemId : null;
    return name === null ? undefined : this.refOf([name]);
  }

  relay(source: Actor | undefined, target: Actor, event: AnyEventObject): void {
    if (this.phase === 'loading' || this.phase === 'discarded') return;
    const to = this.addressOf(target);
    // The target is not a durable actor, but one that user code created with `createActor`. Deliver directly.
    if (to === undefined) return xstate.post(target, event);
    if (this.phase === 'stepping') return this.#route(to, event);
    const from =
      source !== undefined && this.children.get(source.sessionId)?.invocation ? source.sessionId : null;
    this.#context.sendLater(this.name, from, to, event);
  }

  schedule(source: Actor, target: Actor, event: AnyEventObject, delayMs: number, id?: string): void {
    if (delayMs === Number.POSITIVE_INFINITY) return;
    const to = this.addressOf(target);
    if (to === undefined) throw new Error(`it delays ${event.type} for an actor that it has not spawned`);
    const from = this.keyOf(source);
    const ms = Math.max(0, delayMs);
    const timer = {
      key:
        this.#derivedKeys?.create(['timer', stableIdOf(source), id, to[0], event?.type]) ??
        this.#createKey('', (key) => this.timers.pending.some((other) => other.key === key)),
      dueMs: this.#context.nowMs + this.types.environment.scaleDelay(ms),
      id: id === undefined ? undefined : String(id),
      type: event?.type === id ? undefined : String(event?.type),
      from,
      to: target === source ? undefined : (to as readonly string[]),
    };
    this.#context.onTimer?.(timer.key, ms);
    this.timers.add(timer, source, event);
  }

  /** Sets a timer for a fixed time in Unix milliseconds, which may have passed. */
  scheduleAt(
    source: Actor,
    target: Actor,
    event: AnyEventObject,
    fixed: Pick<TimerRecord, 'dueMs' | 'id' | 'isShadowed'>,
  ): void {
    this.schedule(source, target, event, 0, fixed.isShadowed ? undefined : fixed.id);
    this.timers.fixLatest(fixed);
  }

  cancel(source: Actor, id?: string): void {
    this.timers.cancel(this.keyOf(source), id);
  }

  log(...parts: unknown[]): void {
    const format = (part: unknown) => (typeof part === 'string' ? part : shortText(part));
    this.runAs('runtime', () => this.#context.log(this.name, parts.map(format).join(' ')));
  }

  addressOf(value: object): (Address & readonly string[]) | undefined {
    if (isPrimitive(value))
      throw new Error(
        `it sends an event to ${String(value)}, which is not an actor ref; system.get('type/id') gives one`,
      );
    if (ADDRESS in value) return value[ADDRESS] as never;
    const hooks = xstate.hooksOf(value);
    return hooks instanceof LiveActor
      ? (hooks.#addressOfKey(hooks.keyOf(value as Actor)) as never)
      : undefined;
  }

  /** See `Refs.labels`. */
  get labels(): WeakMap<object, number> {
    this.#labels ??= new WeakMap();
    return this.#labels;
  }

  /** Returns an actor ref for an address. A ref to another top-level actor supports `send`, but not `getSnapshot`. */
  refOf(address: readonly string[]): object {
    const [name = '', key] = address;
    const localActor = name === this.name ? this.findActor(key) : undefined;
    return localActor ?? this.#remote.refOf(address);
  }

  /**
   * Replaces the actor refs in `value` with this in-memory copy's own refs. Each step and each invocation has its own
   * copy of the actor. XState compares refs by identity, so a copy must see only one ref per actor.
   */
  withOwnRefs<T>(value: T, limit?: number): T {
    const toOwnRef = (object: object) => {
      const address = this.addressOf(object);
      if (address === undefined) return object;
      const localActor = address[0] === this.name ? this.findActor(address[1]) : undefined;
      return (
        localActor ??
        (this.phase === 'ended' ? this.#remote.intern(object as Actor, address) : this.refOf(address))
      );
    };
    return replaceObjects(value, toOwnRef, limit);
  }

  get #remote(): RemoteRefs {
    this.#remoteRefs ??= new RemoteRefs(this, (child) => this.#onRef?.(child));
    return this.#remoteRefs;
  }

  /**
   * Subscribes to an actor to record its notifications and emitted events. The subscription includes an error handler,
   * because without one XState would rethrow the actor's errors asynchronously.
   */
  observe(actor: Actor): void {
    if (!this.types.environment.runsActions) xstate.skipOwnActions(actor);
    xstate.detachExecutor(actor);
    const recordNotification = (kind: LiveActor['notifications'][number][1], value?: unknown) => {
      if (this.phase === 'stepping') this.notifications.push([actor, kind, value]);
    };
    const onEnd = (kind: 'error' | 'complete', error?: unknown) => {
      if (this.phase === 'stepping' && actor !== this.root) this.#stopChildrenOf(actor);
      recordNotification(kind, error);
    };
    actor.subscribe({
      next: (snapshot) => recordNotification('next', snapshot),
      error: (error) => onEnd('error', error),
      complete: () => onEnd('complete'),
    });
    actor.on('*', (event) => {
      if (actor === this.root) this.#recordEmitted(event);
      recordNotification('emit', event);
    });
  }

  /**
   * Stops the children that an ended machine has left running. XState stops none if the machine has failed, and never
   * one whose place in `snapshot.children` a later child has taken.
   */
  #stopChildrenOf(parent: Actor): void {
    if (xstate.machineOf(parent.logic) === null) return;
    const stored = (this.stored?.index.childrenOf(parent.sessionId) ?? []).filter(
      ({ hasEnded }) => !hasEnded,
    );
    const children = [
      ...stored.map((record) => this.findStored(record)),
      ...(this.#newChildren?.get(parent) ?? []),
    ];
    for (const child of children) {
      const wasRunning = xstate.isRunning(child);
      this.runAs('runtime', () => xstate.stop(child));
      // A child that has never started notifies no subscriber of its end.
      if (!wasRunning) this.#stopChildrenOf(child);
    }
  }

  #recordEmitted(event: AnyEventObject): void {
    try {
      this.emitted.push(this.runAs('runtime', () => richText(this.types.codec.cleanErrors(event, this))));
    } catch (error) {
      // XState would only report the error of a listener.
      this.#fault ??= error as Error;
    }
  }

  #capture(event: AnyEventObject): Capture<AnyEventObject> {
    return this.runAs('runtime', () => new Capture(event, this.types.codec));
  }

  #addRef(child: Actor): Actor {
    this.#refs ??= new Map();
    this.#refs.set(child.sessionId, child);
    this.#onRef?.(child);
    return child;
  }

  #countChildAction(): void {
    this.#childActions += 1;
    if (this.#childActions === MANY_CHILDREN) this.#context.chargeTo?.('runtime');
  }

  #addressOfKey(key: string | undefined): Address {
    return key === undefined ? [this.name] : [this.name, key];
  }

  #route(to: Address, event: AnyEventObject): void {
    if (to[0] !== this.name) return void this.outgoing.push([to, this.#capture(event)]);
    const actor = this.findActor(to[1]);
    if (actor !== undefined) xstate.post(actor, event);
  }

  /**
   * Derives the key of a new child. Its input is part of the key, because a restored step that starts a child with
   * another input does different work.
   */
  #deriveChildKey(child: Actor): string | undefined {
    if (this.#derivedKeys === null) return undefined;
    const id = xstate.lacksId(child) ? 'x' : child.id;
    const src =
      typeof child.src === 'string' ? child.src : this.types.findSrc(this.machineAbove(child), child.logic);
    const work = ['child', stableIdOf(xstate.parentOf(child)!), id, src, this.#encodeInput(child)];
    return `${this.name}/${id}/${this.#derivedKeys.create(work)}`;
  }

  #encodeInput({ options }: Actor): string | null {
    try {
      return this.runAs('runtime', () =>
        respell(this.types.codec.encode(options.input ?? null, String, this), this.spelling),
      );
    } catch (error) {
      // A child machine may get an input that it does not store. For an invocation, saving reports the error.
      if (error instanceof Unstorable) return null;
      throw error;
    }
  }

  /**
   * Generates a unique key for a timer or child. In `actorum check`, where the step token is empty, it uses the lowest
   * unused number so that identical states produce identical rows.
   */
  #createKey(prefix: string, isUsed: (key: string) => boolean): string {
    const { token } = this.#context;
    let number = token === '' ? 0 : this.#keyCount++;
    while (token === '' && isUsed(`${prefix}.${number}`)) number += 1;
    return `${prefix}${token}.${number}`;
  }

  #throwIfFailed(): void {
    if (this.#fault !== null) throw this.#fault;
    const { status, error } = xstate.snapshotOf(this.root);
    if (status === 'error') throw error;
  }
}

/** Returns an actor's id for a derived key. A generated id depends on earlier steps, so the actor's key replaces it. */
function stableIdOf({ id, sessionId }: Actor): string {
  return /^x:\d+$/.test(id) ? sessionId : id;
}
