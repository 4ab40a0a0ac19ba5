import type {
  AnyActor,
  AnyActorLogic,
  AnyEventObject,
  AnyMachineSnapshot,
  createActor,
  InspectionEvent,
} from 'xstate';
import {
  inspectorOf,
  interceptActions,
  interceptSystem,
  isRunning,
  parentOf,
  post,
  type ResolvedAction,
  saveActor,
  scopeOf,
  takenIn,
  unregister,
} from './actors.ts';
import { findActionDelayError } from './delays.ts';
import { type ChartTransition, transitionOf } from './outline.ts';

/** What a `Host` does with the timers, invocations, actions and events of its actors. */
export type HostPolicy = {
  /** Called before an actor computes its first snapshot. It may refuse or replace the actor's logic. */
  onCreate(actor: AnyActor): void;
  onStart(actor: AnyActor): void;
  /** Returns the event that the target gets; null for none. */
  onEvent(target: AnyActor, event: AnyEventObject): AnyEventObject | null;
  onMicrostep(
    actor: AnyActor,
    taken: readonly ChartTransition[],
    snapshot: AnyMachineSnapshot,
    event: AnyEventObject,
  ): void;
  onSnapshot(actor: AnyActor, snapshot: AnyMachineSnapshot): void;
  onEmit(actor: AnyActor, event: AnyEventObject): void;
  /** Called when an actor is done, has failed, or was stopped. Its timers must end. */
  onEnd(actor: AnyActor): void;
  runAction(actor: AnyActor, action: ResolvedAction, execute: (action: ResolvedAction) => void): void;
  /** The owner of the host fires a timer, by sending the event to the target. */
  schedule(source: AnyActor, target: AnyActor, event: AnyEventObject, delayMs: number, id?: string): void;
  cancel(source: AnyActor, id: string): void;
};

/** A linked list of the actors that have ended. A chart may still refer to one, and a rewind may revive it. */
type Ending = { readonly restore: () => void; readonly previous: Ending | null; readonly length: number };

/** Runs a system of stock XState actors under a policy, and can rewind it. Protocols and `pathsOf` run on it. */
export class Host {
  /** The number of children that were spawned without an id. */
  anonymousChildren = 0;
  readonly #policy: HostPolicy;
  #running = new Set<AnyActor>();
  /** The actors that were created or have ended since the latest checkpoint; null before the first one. */
  #changed: AnyActor[] | null = null;
  #endings: Ending = { restore() {}, previous: null, length: 0 };

  constructor(policy: HostPolicy) {
    this.#policy = policy;
  }

  /** Creates the root of the system. @param create the `createActor` of the XState that has made the logic */
  createRoot(create: typeof createActor, logic: AnyActorLogic, options: object = {}): AnyActor {
    let isNew = true;
    const inspect = ({ actorRef }: InspectionEvent) => {
      if (isNew) this.#takeOver(actorRef as AnyActor);
      isNew = false;
    };
    return create(logic, { ...options, inspect });
  }

  /** Saves the state of all actors, and returns a function that restores it, also from another branch of a search. */
  checkpoint(): () => void {
    for (const actor of this.#changed ?? []) {
      if (isRunning(actor)) continue;
      unregister(actor);
      const previous = this.#endings;
      this.#endings = { restore: saveActor(actor), previous, length: previous.length + 1 };
    }
    this.#changed = [];
    const [running, endings, anonymous] = [[...this.#running], this.#endings, this.anonymousChildren];
    const restores = running.map(saveActor);
    return () => {
      for (const actor of this.#running) unregister(actor);
      for (const actor of this.#changed!.splice(0)) unregister(actor);
      // The actors that have ended on both branches need no change.
      for (let [wanted, present] = [endings, this.#endings]; wanted !== present;) {
        if (wanted.length < present.length) present = present.previous!;
        else {
          wanted.restore();
          wanted = wanted.previous!;
        }
      }
      for (const restore of restores) restore();
      [this.#running, this.#endings, this.anonymousChildren] = [new Set(running), endings, anonymous];
    };
  }

  /** Replaces XState's scheduler, which reads the clock and draws random ids, and its delivery of events. */
  #takeOver(root: AnyActor): void {
    const policy = this.#policy;
    const { system } = root;
    const [notifyInspectors, addInspector] = [inspectorOf(system), system.inspect];
    // XState copies each event for its inspectors, so they are only called once the chart has added one.
    let hasInspectors = false;
    system.inspect = (observer) => {
      hasInspectors = true;
      return addInspector(observer);
    };
    const inspect = (inspection: InspectionEvent) => {
      this.#inspect(inspection);
      if (hasInspectors) notifyInspectors(inspection);
    };
    const relay = (sourceRef: AnyActor | undefined, target: AnyActor, given: AnyEventObject) => {
      const event = policy.onEvent(target, given);
      if (event === null) return;
      if (hasInspectors) notifyInspectors({ type: '@xstate.event', sourceRef, actorRef: target, event });
      post(target, event);
    };
    const cancelAll = (actor: AnyActor) => {
      this.#running.delete(actor);
      this.#changed?.push(actor);
      policy.onEnd(actor);
    };
    interceptSystem(system, relay, inspect, { schedule: policy.schedule, cancel: policy.cancel, cancelAll });
    this.#adopt(root);
  }

  #inspect(inspection: InspectionEvent): void {
    const actor = inspection.actorRef as AnyActor;
    switch (inspection.type) {
      case '@xstate.actor':
        return this.#adopt(actor);
      // All other events pass through the relay.
      case '@xstate.event':
        this.#running.add(actor);
        return this.#policy.onStart(actor);
      case '@xstate.microstep': {
        const { snapshot, event } = inspection;
        const taken = takenIn(inspection).map(transitionOf);
        return this.#policy.onMicrostep(actor, taken, snapshot as AnyMachineSnapshot, event);
      }
      case '@xstate.snapshot':
        return this.#policy.onSnapshot(actor, inspection.snapshot as AnyMachineSnapshot);
    }
  }

  #adopt(actor: AnyActor): void {
    const policy = this.#policy;
    // XState would number anonymous children across all systems of this process.
    if (actor.id === actor.sessionId && parentOf(actor)) actor.id = `x:${++this.anonymousChildren}`;
    policy.onCreate(actor);
    this.#changed?.push(actor);
    const { emit } = scopeOf(actor);
    scopeOf(actor).emit = (event) => {
      policy.onEmit(actor, event);
      emit(event);
    };
    interceptActions(actor, (action, execute) => {
      const error = findActionDelayError(action);
      if (error !== null) throw error;
      policy.runAction(actor, action, execute);
    });
  }
}
