import { type Observable, Subject } from 'rxjs';
import type { AnyStateMachine, EmittedFrom, EventFromLogic, InputFrom, SnapshotFrom } from 'xstate';
import type { Stepper } from './step.ts';

/**
 * How events pass between actors: `emit` puts them on an RxJS subject, and `listen` takes them from it.
 *
 * RxJS catches the errors of subscribers, and reports them later on a new stack. Until then, a node with a broken
 * invariant would respond to more messages. So `listen` keeps the error, and `emit` throws it: the actor that caused it
 * stops in the middle of its step, and the process ends.
 *
 * Actors use a bare subject without operators. Every effect of every step passes through it, so an operator would cost
 * time for each effect, and would catch errors itself. Operators are for observers: see `NodeStreams` in replica.ts.
 */

/** The number of `emit` calls that have not returned yet. */
let emitDepth = 0;
/** The error that a listener has thrown, until the innermost `emit` rethrows it. */
let pendingFailure: { readonly error: unknown } | null = null;

/** A subject, as its senders see it. Send with `emit`: a direct call of `next` does not throw the receiver's error. */
export type Inbox<T> = { readonly next: (value: T) => void };

/** @throws what a listener throws */
export function emit<T>(subject: Inbox<T>, value: NoInfer<T>): void {
  emitDepth += 1;
  subject.next(value);
  emitDepth -= 1;
  if (pendingFailure === null) return;
  const { error } = pendingFailure;
  pendingFailure = null;
  throw error;
}

/**
 * Subscribes to a source. If `handle` throws, the `emit` that called it throws the same error. Outside of an `emit`,
 * RxJS reports it.
 */
export function listen<T>(source: Observable<T>, handle: (value: T) => void): void {
  source.subscribe((value) => {
    try {
      handle(value);
    } catch (error) {
      if (emitDepth === 0) throw error;
      pendingFailure ??= { error };
    }
  });
}

/** Creates a subject that passes each event to `handle` at once, even while `handle` is running. See `Mailbox`. */
export function createInbox<T>(handle: (event: T) => void): Subject<T> {
  const inbox = new Subject<T>();
  listen(inbox, handle);
  return inbox;
}

/** For each type of effect, the inbox that gets it, or several in order. */
type Routes<Effect extends { readonly type: string }> = {
  readonly [E in Effect as E['type']]: Inbox<E> | readonly Inbox<E>[];
};

/** Feeds inboxes from an outlet. The compiler checks that each effect has a route, and that its inboxes accept it. */
export function connect<Effect extends { readonly type: string }>(
  outlet: Subject<Effect>,
  routes: NoInfer<Routes<Effect>>,
): void {
  const inboxesByType = new Map(
    Object.entries(routes).map(([type, inboxes]) => [type, [inboxes].flat() as Inbox<Effect>[]]),
  );
  listen(outlet, (effect) => {
    for (const inbox of inboxesByType.get(effect.type)!) emit(inbox, effect);
  });
}

/**
 * A queue of events for one handler. The handler completes one event before it gets the next. Each actor has a
 * mailbox, because an RxJS subject that is called from its own subscriber delivers out of order.
 */
export class Mailbox<T> {
  readonly #handle: (item: T) => void;
  #queuedItems: T[] = [];
  #isHandling = false;

  constructor(handle: (item: T) => void) {
    this.#handle = handle;
  }

  /**
   * @throws what the handler throws. The mailbox then handles nothing more, because its actor is in the middle of a
   * step.
   */
  post(item: T): void {
    if (this.#isHandling) {
      this.#queuedItems.push(item);
      return;
    }
    this.#isHandling = true;
    this.#handle(item);
    // Takes the whole queue at once: `shift` would take quadratic time for long queues.
    while (this.#queuedItems.length > 0) {
      const batch = this.#queuedItems;
      this.#queuedItems = [];
      for (const next of batch) this.#handle(next);
    }
    this.#isHandling = false;
  }
}

/** One step of an actor, as observers see it. */
export type ActorStep = {
  readonly actor: string;
  /** The id of its chart. */
  readonly chart: string;
  /** The chart itself, if it is one of the user's machines. */
  readonly machine?: AnyStateMachine;
  readonly event: { readonly type: string };
  /** In a user's protocol: whether no transition was enabled for the event. */
  readonly isIgnored?: boolean;
  /** In a user's protocol: the running timers of the whole node, by their names. Later steps change this map. */
  readonly timers?: ReadonlyMap<string, unknown>;
  /** The snapshot of the last step that observers saw; null for the first one. */
  readonly before: unknown;
  readonly snapshot: unknown;
  readonly effects: readonly { readonly type: string }[];
};

/** An actor: it has an inbox, the current snapshot of a chart, and an outlet. The chart makes all decisions. */
export class ChartActor<M extends AnyStateMachine> {
  readonly name: string;
  /** Takes events from `emit`. The actor completes the step for one event before it takes the next. */
  readonly inbox = new Subject<EventFromLogic<M>>();
  /** Emits the effects of each step, in the order of the chart. */
  readonly outlet = new Subject<EmittedFrom<M>>();
  readonly #stepper: Stepper<M>;
  readonly #steps: Subject<ActorStep> | undefined;
  #snapshot: SnapshotFrom<M> | undefined;
  /** The latest snapshot that observers have seen. */
  #lastObservedSnapshot: SnapshotFrom<M> | null = null;

  /** @param steps emits each step; costs nothing without an observer */
  constructor(name: string, stepper: Stepper<M>, steps?: Subject<ActorStep>) {
    this.name = name;
    this.#stepper = stepper;
    this.#steps = steps;
    const mailbox = new Mailbox<EventFromLogic<M>>((event) => this.#handleEvent(event));
    listen(this.inbox, (event) => mailbox.post(event));
  }

  get snapshot(): SnapshotFrom<M> {
    if (this.#snapshot === undefined) throw new Error(`the actor ${this.name} has not been started`);
    return this.#snapshot;
  }

  /** Continues from a snapshot. Virtual actors start in this way. */
  resume(snapshot: SnapshotFrom<M>): void {
    this.#snapshot = snapshot;
  }

  /** Enters the first state. Subscribe to the outlet before, because this may emit effects. */
  start(input: InputFrom<M>): void {
    const { snapshot, effects } = this.#stepper.start(input);
    this.#commitStep({ type: 'started' }, snapshot, effects);
  }

  #handleEvent(event: EventFromLogic<M>): void {
    const { snapshot, effects } = this.#stepper.step(this.snapshot, event);
    this.#commitStep(event, snapshot, effects);
  }

  #commitStep(event: { type: string }, snapshot: SnapshotFrom<M>, effects: readonly EmittedFrom<M>[]): void {
    this.#snapshot = snapshot;
    if (this.#steps?.observed) this.#notifyObservers(this.#steps, event, effects);
    for (const effect of effects) emit(this.outlet, effect);
  }

  #notifyObservers(
    steps: Subject<ActorStep>,
    event: { type: string },
    effects: readonly EmittedFrom<M>[],
  ): void {
    const before = this.#lastObservedSnapshot;
    const snapshot = this.snapshot;
    this.#lastObservedSnapshot = snapshot;
    emit(steps, { actor: this.name, chart: this.#stepper.machine.id, event, before, snapshot, effects });
  }
}

/** An event for one of many virtual actors, with the fields that identify that actor. */
export type Envelope<M extends AnyStateMachine> = { readonly event: EventFromLogic<M> };

/** How virtual actors are stored. Each function gets the envelope of the current event. */
export type VirtualActorStore<M extends AnyStateMachine, E extends Envelope<M>> = {
  /** The name that observers see, such as `register "x"`. */
  name(envelope: E): string;
  /** Builds the actor's snapshot from its stored data. */
  load(envelope: E): SnapshotFrom<M>;
};

/** An effect of a virtual actor, with the event that caused it and the snapshot after that event. */
export type VirtualEffect<M extends AnyStateMachine, E extends Envelope<M>> = {
  readonly cause: E;
  readonly effect: EmittedFrom<M>;
  readonly snapshot: SnapshotFrom<M>;
};

/**
 * Many actors of one chart behind one inbox and one outlet, such as a register for each key. Between two events an actor
 * is only its stored data (Bernstein et al., "Orleans: Distributed Virtual Actors", 2014). A listener of the outlet
 * stores what has changed.
 */
export class VirtualActors<M extends AnyStateMachine, E extends Envelope<M>> {
  /** Takes events from `emit`. One event is handled completely before the next. */
  readonly inbox = new Subject<E>();
  /** Emits the effects of each step, in the order of the chart. */
  readonly outlet = new Subject<VirtualEffect<M, E>>();

  /** @param steps emits each step; costs nothing without an observer */
  constructor(stepper: Stepper<M>, store: VirtualActorStore<M, E>, steps?: Subject<ActorStep>) {
    const chart = stepper.machine.id;
    const mailbox = new Mailbox<E>((cause) => {
      const { event } = cause;
      const { snapshot, effects } = stepper.step(store.load(cause), event);
      if (steps?.observed)
        emit(steps, { actor: store.name(cause), chart, event, before: null, snapshot, effects });
      for (const effect of effects) emit(this.outlet, { cause, effect, snapshot });
    });
    listen(this.inbox, (envelope) => mailbox.post(envelope));
  }
}
