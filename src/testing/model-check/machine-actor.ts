import type {
  AnyActorRef,
  AnyMachineSnapshot,
  AnyStateMachine,
  EventObject,
  InputFrom,
  SnapshotFrom,
} from 'xstate';
import { createScope } from '../../runtime/accelerate/scope.ts';
import { checkXStateVersion } from '../../runtime/introspection/machines.ts';
import { inWords, UsageError } from '../../util/usage.ts';
import { isSame } from './digest.ts';
import type { Outcome, Sent } from './model.ts';

/** An actor: its machine, or the machine with what else it needs. */
export type ActorOptions<M extends AnyStateMachine = AnyStateMachine> = {
  readonly machine: M;
  readonly input?: InputFrom<M>;
  /**
   * How its invoked actors can end, by the `id` or `src` of the `invoke`: `{ output: 5 }` or `{ error: 'offline' }`. Without it, an
   * invoked actor ends with the output `undefined`, or with an error if the machine has an `onError`.
   */
  readonly results?: { readonly [invoked: string]: readonly Result[] };
  /** What survives a crash. The machine starts again with these fields in its input, beside `input`. */
  readonly keeps?: (snapshot: SnapshotFrom<M>) => object;
};
type Result = { readonly output: unknown } | { readonly error: unknown };

/** The state of an actor in the search. */
export type ActorState = {
  readonly snapshot: SnapshotFrom<AnyStateMachine>;
  /** Delayed events, which may come at any time. */
  readonly timers: readonly Timer[];
  /** Invoked and spawned actors that have not ended. */
  readonly running: readonly Running[];
};
type Timer = {
  /** Null if the machine gave none. */
  readonly id: string | null;
  readonly to: string;
  readonly event: EventObject;
};
type Running = { readonly id: string; readonly src: string };

/** The event of an actor that crashes. */
export const CRASH = 'actorum.crash';
export const TIMER = 'actorum.timer';
/** The end of a delay. Names the timer, or has all of it if it has no name. */
type TimerEvent = EventObject & Partial<Timer>;

function isMachine(value: unknown): value is AnyStateMachine {
  return typeof (value as Partial<AnyStateMachine> | undefined)?.getInitialSnapshot === 'function';
}

function timerEvent({ id, to, event }: Timer): TimerEvent {
  return id === null ? { type: TIMER, to, event } : { type: TIMER, id };
}

type Children = { readonly [id: string]: AnyActorRef | undefined };

/** One actor of a system: runs its machine without carrying out its actions. */
export class MachineActor {
  readonly #name: string;
  readonly #options: ActorOptions;
  /** Who gets emitted events that do not say where they go. Undefined if the system does not say it either. */
  readonly #receivers: readonly string[] | undefined;
  readonly #names: readonly string[];
  readonly #steps: DetachedMachine;

  constructor(
    name: string,
    actor: AnyStateMachine | ActorOptions,
    receivers: readonly string[] | undefined,
    names: readonly string[],
  ) {
    this.#name = name;
    for (const one of [actor, (actor as ActorOptions | undefined)?.machine]) checkXStateVersion(one, name);
    this.#options = isMachine(actor) ? { machine: actor } : (actor as ActorOptions);
    if (!isMachine(this.#options?.machine)) {
      throw new UsageError(
        `the actor "${name}" is no machine`,
        'give it a machine of XState, or { machine, input, results, keeps }',
      );
    }
    this.#names = names;
    this.#receivers = receivers;
    const references = new Map(names.map((other) => [other, referenceTo(other)]));
    this.#steps = new DetachedMachine(this.#options.machine, (other) => references.get(other));
  }

  get machine(): AnyStateMachine {
    return this.#options.machine;
  }

  get input(): unknown {
    return this.#options.input;
  }

  start(restored?: object): Outcome<ActorState, EventObject> {
    const { input } = this.#options;
    const given = restored === undefined ? input : { ...(input as object), ...restored };
    return this.#finish(this.#steps.start(given), {}, { timers: [], running: [] });
  }

  step(state: ActorState, event: EventObject): readonly Outcome<ActorState, EventObject>[] {
    const { keeps } = this.#options;
    if (event.type === CRASH) return [this.start(keeps?.(state.snapshot))];
    const timer =
      event.type === TIMER ? state.timers.find((one) => isSame(timerEvent(one), event)) : undefined;
    const timers = state.timers.filter((one) => one !== timer);
    if (timer !== undefined && timer.to !== this.#name) {
      return [
        {
          local: { ...state, timers },
          sent: [{ to: timer.to, event: this.#signed(timer.event) }],
          note: null,
        },
      ];
    }
    const ended = /^xstate\.(?:done|error)\.actor\.(.+)$/.exec(event.type)?.[1];
    const running = ended === undefined ? state.running : state.running.filter(({ id }) => id !== ended);
    const step = this.#steps.step(state.snapshot, timer?.event ?? event);
    return [this.#finish(step, state.snapshot.children as Children, { timers, running })];
  }

  timeouts({ snapshot, timers, running }: ActorState): readonly EventObject[] {
    if (snapshot.status !== 'active') return [];
    return [...timers.map(timerEvent), ...running.flatMap((one) => this.#endsOf(one))];
  }

  /** How an invoked actor can end. */
  #endsOf({ id, src }: Running): readonly EventObject[] {
    const { results = {}, machine } = this.#options;
    const error = `xstate.error.actor.${id}`;
    const expected = results[id] ??
      results[src] ?? [
        { output: undefined },
        ...(machine.events.includes(error) ? [{ error: new Error(`${src} has failed`) }] : []),
      ];
    return expected.map((result) =>
      'error' in result
        ? { type: error, error: result.error, actorId: id }
        : { type: `xstate.done.actor.${id}`, output: result.output, actorId: id },
    );
  }

  /** Carries out what concerns other actors and time. Custom actions are not executed. */
  #finish(
    { snapshot, actions }: DetachedStep,
    childrenBefore: Children,
    { timers, running }: Pick<ActorState, 'timers' | 'running'>,
  ): Outcome<ActorState, EventObject> {
    const sent: Sent<EventObject>[] = [];
    let waiting = timers;
    for (const { type, params } of actions) {
      const event = params?.event as EventObject;
      if (type === 'xstate.cancel') waiting = waiting.filter(({ id }) => id !== params.sendId);
      else if (type === 'xstate.emit') {
        for (const to of this.#receiversOf(event)) sent.push({ to, event: this.#signed(event) });
      } else if (type === 'xstate.raise' || type === 'xstate.sendTo') {
        const to = type === 'xstate.raise' ? this.#name : this.#nameOf(params.to as AnyActorRef);
        // An event for a callback or another actor that does not run here.
        if (to === null) continue;
        if (params.delay !== undefined) {
          const timer = { id: (params.id as string | undefined) ?? null, to, event };
          waiting = [...waiting.filter((one) => !isSame(timerEvent(one), timerEvent(timer))), timer];
        } else if (type === 'xstate.sendTo') sent.push({ to, event: this.#signed(event) });
      }
    }
    const children = this.#runningIn(snapshot.children as Children, childrenBefore, running);
    return { local: { snapshot, timers: waiting, running: children }, sent, note: null };
  }

  /** The children that have started in the latest step, and those that were running before and still are. */
  #runningIn(children: Children, childrenBefore: Children, before: readonly Running[]): readonly Running[] {
    return Object.entries(children).flatMap(([id, child]) => {
      if (child === undefined) {
        throw new UsageError(
          `${this.#name} starts the actor "${id}", which its machine does not implement`,
          'add it with setup({ actors }) or machine.provide({ actors })',
        );
      }
      if (child === childrenBefore[id]) return before.filter((one) => one.id === id);
      const { src, logic } = child as AnyActorRef & { readonly logic: object };
      if ('root' in logic) {
        throw new UsageError(
          `${this.#name} starts a machine as its child "${id}", which a check cannot follow`,
          'make the child an actor of the system, and let the two send each other events',
        );
      }
      return [{ id, src: typeof src === 'string' ? src : id }];
    });
  }

  #receiversOf(event: EventObject): readonly string[] {
    const { to } = event as EventObject & { readonly to?: unknown };
    if (typeof to === 'string' && this.#names.includes(to)) return [to];
    if (typeof to === 'string' && this.#receivers === undefined) {
      throw new UsageError(
        `${this.#name} emits ${event.type} to "${to}", which is not an actor of the system`,
        `the actors are ${inWords(this.#names, 'and')}; if "to" means something else, say in "connect" who gets it`,
      );
    }
    return this.#receivers ?? [];
  }

  /** The actor that gets an event; null for one that the actor has started itself. */
  #nameOf(target: AnyActorRef): string | null {
    if (target === this.#steps.self) return this.#name;
    if ('logic' in target) return null;
    return target.id;
  }

  /** The event with the name of its sender. */
  #signed(event: EventObject): EventObject {
    return { from: this.#name, ...event } as EventObject;
  }
}

/** An action of a step. XState would carry it out with `exec`. */
type MachineAction = {
  readonly type: string;
  readonly params: { readonly [name: string]: unknown };
  readonly info: unknown;
  readonly exec?: (info: unknown, params: unknown) => void;
};
type DetachedStep = {
  readonly snapshot: AnyMachineSnapshot;
  readonly actions: readonly MachineAction[];
};

/** How many events an actor may send itself in one step. Beyond that, it would probably go on for ever. */
const MAX_EVENTS = 1000;

/** Steps any XState machine, and returns its actions instead of carrying them out. */
class DetachedMachine {
  readonly machine: AnyStateMachine;
  /** What actions know as `self`. */
  readonly self: AnyActorRef;
  readonly #scope: Parameters<AnyStateMachine['transition']>[2];
  #actions: MachineAction[] = [];
  /** The children of the latest state, so that a new one gets an unused id. */
  #children: Children = {};

  /** @param find returns the actor that `system.get(name)` finds */
  constructor(machine: AnyStateMachine, find: (name: string) => AnyActorRef | undefined) {
    this.machine = machine;
    const scope = createScope(machine, () => {});
    const _bookId = () => {
      let number = 0;
      while (Object.hasOwn(this.#children, `x:${number}`)) number += 1;
      return `x:${number}`;
    };
    Object.assign(scope.system, { get: find, _bookId });
    this.self = scope.self;
    this.#scope = {
      ...scope,
      actionExecutor: (action: unknown) => this.#actions.push(action as MachineAction),
      // XState would start spawned actors here.
      defer: () => {},
    } as typeof scope;
  }

  /** @throws what the machine throws */
  start(input: unknown): DetachedStep {
    this.#actions = [];
    this.#children = {};
    const snapshot = this.machine.getInitialSnapshot(this.#scope, input);
    // XState does not throw errors on entering the first state, but stores them in the snapshot.
    if (snapshot.status === 'error') throw snapshot.error;
    return this.#follow(snapshot as AnyMachineSnapshot);
  }

  /** @throws what the machine throws */
  step(before: AnyMachineSnapshot, event: EventObject): DetachedStep {
    this.#actions = [];
    return this.#follow(this.#transition(before, event));
  }

  #transition(before: AnyMachineSnapshot, event: EventObject): AnyMachineSnapshot {
    this.#children = before.children as Children;
    return this.machine.transition(before, event, this.#scope) as AnyMachineSnapshot;
  }

  /** Delivers the events that the actor has sent to itself. XState would put them into its mailbox. */
  #follow(first: AnyMachineSnapshot): DetachedStep {
    let snapshot = first;
    let count = 0;
    // Each event can add actions.
    for (const { type, params } of this.#actions) {
      if (type !== 'xstate.sendTo' || params.to !== this.self || params.delay !== undefined) continue;
      if (snapshot.status !== 'active') break;
      count += 1;
      if (count > MAX_EVENTS) throw new Error(`it sends itself more than ${MAX_EVENTS} events at once`);
      snapshot = this.#transition(snapshot, params.event as EventObject);
    }
    return { snapshot, actions: this.#actions };
  }
}

/** An actor elsewhere, as `system.get` returns it. Events for it are in the actions of a step. */
function referenceTo(name: string): AnyActorRef {
  return { id: name, sessionId: name, send: () => {} } as unknown as AnyActorRef;
}
