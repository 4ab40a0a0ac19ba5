import type { AnyActorLogic, AnyEventObject, AnyStateMachine } from 'xstate';
import type { ActorType, ActorTypes } from './actor-types.ts';
import { type Invocation, splitName, type TimerRecord } from './record.ts';
import { plainText, type Refs, refusing } from './values.ts';
import type { Actor } from './xstate-internals.ts';
import * as xstate from './xstate-internals.ts';

/** A top-level actor by its name, or one of its children by the name and its key. */
export type Address = readonly [name: string, child?: string];

/** What a step gets from its owner. */
export type StepContext = {
  /** The wall clock of the owner, in milliseconds since 1970. */
  readonly nowMs: number;
  readonly epoch: string;
  /** Identifies the step. Keys of timers, children and messages are made from it. It is empty in `actorum check`. */
  readonly token: string;
  /** The span of the step. Its invocations and its events for other actors continue that trace. */
  readonly traceparent?: string;
  /** Takes the output of XState's `log` action. */
  log(name: string, text: string): void;
  /**
   * Takes an event that the user's code sends after the step: from an invocation, or from an asynchronous action.
   * @param from the key of the invocation; null for other senders
   */
  sendLater(
    name: string,
    from: string | null,
    to: Address,
    event: AnyEventObject,
    traceparent?: string,
  ): void;
};

export type LiveTimer = { -readonly [Field in keyof TimerRecord]: TimerRecord[Field] } & {
  readonly event: AnyEventObject;
};

/** A child, with the logic that the user wrote. */
export type LiveChild = { logic: AnyActorLogic; invocation?: Invocation | undefined };

/** More microsteps than this in one step are an endless loop. */
const MAX_MICROSTEPS = 100_000;
const ADDRESS = Symbol('address');

/**
 * A real XState actor with its children, which lives for one step. It sets no timer, starts no invocation, and sends
 * nothing to other top-level actors. It collects all these as data for the commit. `persistence.ts` loads and saves it.
 */
export class LiveActor implements xstate.SystemHost, Refs {
  readonly types: ActorTypes;
  readonly type: ActorType;
  readonly name: string;
  readonly root: Actor;
  /** All children at any depth, in the order of their creation. */
  readonly children = new Map<Actor, LiveChild>();
  timers: LiveTimer[] = [];
  /** How many children without an id the actor has spawned. */
  spawned = 0;
  readonly emitted: AnyEventObject[] = [];
  /** Events for other top-level actors, and for callbacks by their keys. */
  readonly outgoing: (readonly [to: Address, event: AnyEventObject])[] = [];
  readonly forCallbacks: (readonly [key: string, event: AnyEventObject])[] = [];
  /** What the actor and its children have told their subscribers and listeners, in order. */
  readonly notifications: (readonly [
    Actor,
    kind: 'next' | 'error' | 'complete' | 'emit',
    value?: unknown,
  ])[] = [];
  /**
   * Decides what happens to a sent event. `loading` and `discarded` drop it, `stepping` delivers it, and `ended` passes
   * it to the owner, as the cause of a later step.
   */
  phase: 'loading' | 'stepping' | 'ended' | 'discarded' = 'stepping';
  readonly #context: StepContext;
  #remote: Map<string, object> | null = null;
  /** The root has taken a transition. */
  #hasMoved = false;
  #microsteps = 0;
  #keys = 0;
  /** The latest name that `system.get` did not find, if it looks like the name of a top-level actor. */
  #unknown: string | null = null;
  #fault: Error | null = null;

  constructor(types: ActorTypes, type: ActorType, name: string, context: StepContext) {
    this.types = types;
    this.type = type;
    this.name = name;
    this.#context = context;
    this.root = xstate.createRoot(name, this);
    this.#observe(this.root);
    if (!types.environment.runsActions) xstate.skipOwnActions(this.root);
  }

  /** Enters the first state. @throws what the machine throws */
  create(input: unknown): void {
    xstate.initialize(this.root, this.type.machine, input);
    this.root.start();
    this.#check();
  }

  /**
   * Gives an event to the actor or to a child, or puts it into the outbox.
   * @returns false if the event is for the actor itself, and no transition takes it
   * @throws what the machine throws
   */
  deliver(to: Address, event: AnyEventObject): boolean {
    this.#hasMoved = false;
    this.#route(to, event);
    this.#check();
    return this.#hasMoved || to[0] !== this.name || to[1] !== undefined;
  }

  /** Removes a timer, and sends its event. @throws what the machine throws */
  fire(timer: LiveTimer): true {
    this.timers = this.timers.filter((one) => one !== timer);
    // When a timer fires, XState can no longer cancel the other timers with the same id. Do the same here.
    for (const one of this.timers)
      if (one.id !== undefined && one.id === timer.id && one.from === timer.from) one.isShadowed = true;
    this.deliver((timer.to as Address) ?? this.#addressOfKey(timer.from), timer.event);
    return true;
  }

  /** The child with this key, or the root for none; undefined if it does not exist. */
  findActor(key: string | undefined): Actor | undefined {
    if (key === undefined) return this.root;
    for (const child of this.children.keys()) if (child.sessionId === key) return child;
    return undefined;
  }

  /** The key of a child; undefined for the root. */
  keyOf(actor: Actor | undefined): string | undefined {
    return actor === this.root ? undefined : actor?.sessionId;
  }

  /** The nearest machine above a child. */
  machineAbove(child: Actor): AnyStateMachine {
    const parent = xstate.parentOf(child) as Actor;
    return xstate.machineOf(parent.logic) ?? this.machineAbove(parent);
  }

  /**
   * Registers a child with its logic. If the logic is an invocation, the child gets a version of it that starts no
   * work.
   */
  adopt(child: Actor, logic: AnyActorLogic, stored?: Invocation): void {
    const kind = xstate.detectInvocationKind(logic);
    const { nowMs, epoch, traceparent } = this.#context;
    const invocation =
      kind === null
        ? undefined
        : { ...(stored ?? { sinceMs: nowMs, epoch, attempts: 1, traceparent }), kind };
    this.children.set(child, { logic, invocation });
    const forward = (event: AnyEventObject) => void this.forCallbacks.push([child.sessionId, event]);
    child.logic = kind === null ? logic : xstate.withoutWork(logic, kind, forward);
  }

  onActor(child: Actor): void {
    if (!this.types.environment.runsActions) xstate.skipOwnActions(child);
    this.#observe(child);
    if (this.phase !== 'stepping') return;
    const id = xstate.lacksId(child) ? `x:${++this.spawned}` : child.id;
    const key = this.#createKey(`${this.name}/${id}/`, (one) => this.findActor(one) !== undefined);
    xstate.identify(child, id, key);
    this.adopt(child, child.logic);
  }

  onMicrostep(actor: Actor, isTaken: boolean): void {
    this.#hasMoved ||= isTaken && actor === this.root;
    this.#microsteps += 1;
    if (this.#microsteps <= MAX_MICROSTEPS) return;
    this.#fault ??= new Error(
      `it takes more than ${MAX_MICROSTEPS} transitions at once, and probably never rests`,
    );
    throw this.#fault;
  }

  /**
   * Fails the step if it sends to an actor of an unknown type. XState would silently deliver that event to the sender
   * itself.
   */
  onSendTo(actor: Actor, to: unknown): void {
    if (to !== actor || this.#unknown === null) return;
    const [type] = splitName(this.#unknown);
    this.#fault ??= new Error(`it sends an event to ${this.#unknown}, and there is no actor type "${type}"`);
  }

  find(systemId: string): unknown {
    if (typeof systemId !== 'string' || !systemId.includes('/')) return undefined;
    const name = this.types.resolveAddress(systemId);
    this.#unknown = name === null ? systemId : null;
    return name === null ? undefined : this.refOf([name]);
  }

  relay(source: Actor | undefined, target: Actor, event: AnyEventObject): void {
    if (this.phase === 'loading' || this.phase === 'discarded') return;
    const to = this.addressOf(target);
    // The target is no durable actor: the user's module has created it with `createActor`. Deliver the event directly.
    if (to === undefined) return xstate.post(target, event);
    if (this.phase === 'stepping') return this.#route(to, event);
    const from = source !== undefined && this.children.get(source)?.invocation ? source.sessionId : null;
    // Copy the event. XState would handle it at once, so the sender may reuse the object for its next event.
    this.#context.sendLater(this.name, from, to, event?.constructor === Object ? { ...event } : event);
  }

  schedule(source: Actor, target: Actor, event: AnyEventObject, delayMs: number, id?: string): void {
    if (delayMs === Number.POSITIVE_INFINITY) return;
    const to = this.addressOf(target);
    if (to === undefined) throw new Error(`it delays ${event.type} for an actor that it has not spawned`);
    const from = this.keyOf(source);
    const ms = Math.max(0, delayMs) || 0;
    const timer: LiveTimer = {
      key: this.#createKey('', (key) => this.timers.some((one) => one.key === key)),
      dueMs: this.#context.nowMs + this.types.environment.scaleDelay(ms),
      event,
    };
    if (id !== undefined) timer.id = String(id);
    if (from !== undefined) timer.from = from;
    if (target !== source) timer.to = to as readonly string[];
    if (id !== undefined)
      for (const one of this.timers) if (one.id === timer.id && one.from === from) one.isShadowed = true;
    this.timers.splice(this.timers.findLastIndex(({ dueMs }) => dueMs <= timer.dueMs) + 1, 0, timer);
  }

  cancel(source: Actor, id?: string): void {
    const from = this.keyOf(source);
    this.timers = this.timers.filter(
      (one) => one.from !== from || one.isShadowed || (id !== undefined && one.id !== id),
    );
  }

  log(...parts: unknown[]): void {
    this.#context.log(
      this.name,
      parts.map((part) => (typeof part === 'string' ? part : plainText(part))).join(' '),
    );
  }

  addressOf(value: object): (Address & readonly string[]) | undefined {
    if (Object(value) !== value)
      throw new Error(
        `it sends an event to ${String(value)}, which is no actor ref; system.get('type/id') gives one`,
      );
    if (ADDRESS in value) return value[ADDRESS] as never;
    const host = xstate.hostOf(value);
    return host instanceof LiveActor ? (host.#addressOfKey(host.keyOf(value as Actor)) as never) : undefined;
  }

  /** The ref for an address. A ref to another top-level actor can only send events. */
  refOf(address: readonly string[]): object {
    const [name = '', key] = address;
    const own = name === this.name ? this.findActor(key) : undefined;
    if (own !== undefined) return own;
    this.#remote ??= new Map();
    const sessionId = key ?? name;
    const ref = this.#remote.get(sessionId) ?? {
      [ADDRESS]: address,
      id: sessionId,
      sessionId,
      send: (event: AnyEventObject) => this.relay(undefined, ref as Actor, event),
      toJSON: () => ({ xstate$$type: 1, id: sessionId }),
      getSnapshot: refusing(
        () =>
          new Error(`${sessionId} is another durable actor, so its snapshot is not here; send it an event`),
      ),
    };
    this.#remote.set(sessionId, ref);
    return ref;
  }

  /** Records what an actor notifies and emits. The error observer also keeps XState from rethrowing errors from a timer. */
  #observe(actor: Actor): void {
    const note = (kind: LiveActor['notifications'][number][1], value?: unknown) => {
      if (this.phase === 'stepping') this.notifications.push([actor, kind, value]);
    };
    actor.subscribe({
      next: (snapshot) => note('next', snapshot),
      error: (error) => note('error', error),
      complete: () => note('complete'),
    });
    actor.on('*', (event) => {
      if (actor === this.root) this.emitted.push(event);
      note('emit', event);
    });
  }

  #addressOfKey(key: string | undefined): Address {
    return key === undefined ? [this.name] : [this.name, key];
  }

  #route(to: Address, event: AnyEventObject): void {
    if (to[0] !== this.name) return void this.outgoing.push([to, event]);
    const actor = this.findActor(to[1]);
    if (actor !== undefined) xstate.post(actor, event);
  }

  /**
   * Creates a key for a timer or a child. With the empty token of `actorum check` it takes the lowest free number, so
   * that equal states have equal rows.
   */
  #createKey(prefix: string, isUsed: (key: string) => boolean): string {
    const { token } = this.#context;
    let number = token === '' ? 0 : this.#keys++;
    while (token === '' && isUsed(`${prefix}.${number}`)) number += 1;
    return `${prefix}${token}.${number}`;
  }

  #check(): void {
    if (this.#fault !== null) throw this.#fault;
    const { status, error } = xstate.snapshotOf(this.root);
    if (status === 'error') throw error;
  }
}
