import type { AnyActorRef, AnyMachineSnapshot, AnyStateMachine, EventObject } from 'xstate';
import { createScope } from '../../runtime/accelerate/scope.ts';

/** An action of a step. XState would carry it out with `exec`. */
export type MachineAction = {
  readonly type: string;
  readonly params: { readonly [name: string]: unknown };
  readonly info: unknown;
  readonly exec?: (info: unknown, params: unknown) => void;
};
export type DetachedStep = {
  readonly snapshot: AnyMachineSnapshot;
  readonly actions: readonly MachineAction[];
};
type Children = { readonly [id: string]: AnyActorRef | undefined };

/** How many events an actor may send itself in one step. Beyond that, it would probably go on for ever. */
const MAX_EVENTS = 1000;

/** Steps any XState machine, and returns its actions instead of carrying them out. */
export class DetachedMachine {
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
export function referenceTo(name: string): AnyActorRef {
  return { id: name, sessionId: name, send: () => {} } as unknown as AnyActorRef;
}
