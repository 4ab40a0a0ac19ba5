import type { AnyActor, AnyActorScope, AnyEventObject, AnyMachineSnapshot, AnyStateMachine } from 'xstate';
import { listChildren } from './children.ts';
import {
  endedChildOf,
  type NamedAction,
  type Pending,
  pendingOf,
  Scheduler,
  timerOf,
  withPending,
} from './pending.ts';
import { createEventLimit, internalsOf, isNamedAction, type ResolvedAction } from './sandbox.ts';
import type { Activity, StepSystem } from './step-system.ts';

/**
 * One step of an actor: its start or an event, and then every event that reaches its mailbox while no time passes. It
 * follows XState's `Actor`, but leaves the snapshot before the step unchanged, and executes no custom action.
 */
export class ActorStep {
  readonly emitted: AnyEventObject[] = [];
  readonly #machine: AnyStateMachine;
  readonly #system: StepSystem;
  readonly #scheduler: Scheduler;
  readonly #activity: Activity;
  /** What an actor does once a macrostep is complete, in order. */
  readonly #deferred: (() => void)[] = [];
  readonly #actions: NamedAction[] = [];
  readonly #stopped: unknown[] = [];
  readonly #passed: AnyMachineSnapshot[] = [];
  #ended: readonly string[];
  /** The number of children that earlier macrosteps have started. */
  #committed = 0;

  /** @param before undefined for the start */
  constructor(machine: AnyStateMachine, system: StepSystem, before: AnyMachineSnapshot | undefined) {
    this.#machine = machine;
    this.#system = system;
    this.#scheduler = new Scheduler(pendingOf(before));
    this.#activity = { snapshot: before, mailbox: [], children: [], busyChild: undefined };
    this.#ended = pendingOf(before).ended;
  }

  /** The latest snapshot. */
  get snapshot(): AnyMachineSnapshot {
    return this.#activity.snapshot!;
  }

  start(input: unknown): void {
    this.#run({ type: 'xstate.init' }, (scope) => {
      const first: AnyMachineSnapshot = this.#machine.getInitialSnapshot(scope, input);
      // An actor starts its first children before it executes any action.
      this.#deferred.unshift(() => {
        for (const child of Object.values<AnyActor | undefined>(first.children))
          if (first.status === 'active' && child?.getSnapshot().status === 'active') child.start();
      });
      return first;
    });
  }

  send(given: AnyEventObject): void {
    const timer = timerOf(given);
    const event = (timer !== undefined && this.#scheduler.fire(timer)) || given;
    this.#run(event, (scope) => this.#machine.transition(this.snapshot, event, scope));
  }

  /** Returns the last snapshot, for which `pendingOf` has the results of this step. */
  finish(seeded: Pending['seeded'], seed: number): AnyMachineSnapshot {
    const { children, busyChild } = this.#activity;
    const last = {
      timers: this.#scheduler.started,
      children,
      stopped: this.#stopped,
      actions: this.#actions,
      passed: this.#passed,
      busyChild,
      seed,
    };
    return withPending(this.snapshot, { ...this.#scheduler.finish(), ended: this.#ended, seeded, last });
  }

  #run(event: AnyEventObject, compute: (scope: AnyActorScope) => AnyMachineSnapshot): void {
    const { self } = this.#system;
    const scope: AnyActorScope = {
      self,
      id: self.id,
      sessionId: self.sessionId,
      system: self.system,
      logger() {},
      emit() {},
      defer: (effect) => this.#defer(effect),
      stopChild: (child) => internalsOf(child as AnyActor)._stop(),
      // An actor executes its first actions only when it is started.
      actionExecutor: (action) =>
        this.#activity.snapshot === undefined
          ? this.#defer(() => this.#execute(action))
          : this.#execute(action),
    };
    this.#system.run(this.#activity, () => {
      this.#commit(event, compute(scope));
      const countEvent = createEventLimit(this.#machine.options?.maxIterations);
      for (const next of this.#activity.mailbox) {
        if (this.snapshot.status !== 'active') break;
        countEvent(next);
        this.#passed.push(this.snapshot);
        this.#commit(next, this.#machine.transition(this.snapshot, next, scope));
      }
    });
  }

  /** Ends a macrostep. */
  #commit(event: AnyEventObject, after: AnyMachineSnapshot): void {
    const { snapshot: before, children } = this.#activity;
    this.#committed = children.length;
    this.#activity.snapshot = after;
    // An effect may defer another.
    for (const effect of this.#deferred) effect();
    this.#deferred.length = 0;
    const started = children.slice(this.#committed).map(({ id }) => id);
    // An actor without an implementation is no child.
    const remains = (id: string) =>
      after.children[id] === undefined
        ? after._nodes.some(({ invoke }) => invoke.some((one) => one.id === id))
        : after.children[id] === before?.children[id];
    const ended = new Set(this.#ended.concat(endedChildOf(event.type) ?? []));
    this.#ended = [...ended].filter((id) => !started.includes(id) && remains(id)).sort();
  }

  #defer(effect: () => void): void {
    this.#deferred.push(effect);
  }

  #execute(action: ResolvedAction): void {
    const { type, params } = action;
    if (isNamedAction(action, this.#machine)) {
      this.#actions.push({ type, params });
      return;
    }
    const { event, delay, id, sendId, actorRef } = Object(params);
    if (type === 'xstate.emit') this.emitted.push(event);
    if (type === 'xstate.stopChild') this.#stopped.push(params);
    if (type === 'xstate.cancel') this.#defer(() => this.#scheduler.cancel(sendId));
    if (type === 'xstate.raise' && typeof delay === 'number')
      this.#defer(() => this.#scheduler.schedule(event, delay, id));
    // XState fills in `to` later, if the same state invokes that child.
    if (type === 'xstate.sendTo') this.#defer(() => this.#sendTo(Object(params).to, event, delay, id));
    if (type === 'xstate.spawnChild' && actorRef === undefined)
      this.#defer(() => this.#noteUnimplemented(id));
    if (type === 'xstate.spawnChild' || (type === 'xstate.stopChild' && this.#system.isNew(params)))
      (action.exec as () => void)();
  }

  #sendTo(to: AnyActor | undefined, event: AnyEventObject, delay: unknown, id: string | undefined): void {
    if (typeof delay !== 'number') {
      if (this.#system.includes(to)) to!.send(event);
    } else if (to === this.#system.self) {
      this.#scheduler.schedule(event, delay, id);
    } else {
      this.#scheduler.release(id);
      this.#system.noteBusy(to);
    }
  }

  /** An invocation without an implementation counts as a call, too. XState computes no input for it. */
  #noteUnimplemented(id: string): void {
    const { children } = this.#activity;
    const child = listChildren(this.snapshot).find((one) => one.id === id);
    // A step may enter the same state twice.
    const isKnown = children.slice(this.#committed).some((one) => one.id === id);
    if (child !== undefined && !isKnown && this.snapshot.status === 'active')
      children.push({ id, name: child.name, input: undefined, isImplemented: false });
  }
}
