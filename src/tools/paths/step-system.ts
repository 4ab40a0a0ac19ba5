import {
  type AnyActor,
  type AnyActorRef,
  type AnyEventObject,
  type AnyMachineSnapshot,
  createActor,
  type InspectedMicrostepEvent,
  type InspectionEvent,
} from 'xstate';
import { toChild } from './children.ts';
import { noteMissing } from './missing.ts';
import type { StartedChild } from './pending.ts';
import {
  beforeStart,
  createEventLimit,
  createMicrostepLimit,
  IDLE,
  internalsOf,
  mute,
  runsMachine,
} from './sandbox.ts';

export type OnMicrostep = (microstep: InspectedMicrostepEvent) => void;

/** What the actors of the system do during one step. */
export type Activity = {
  /** The latest snapshot of the machine. Undefined during its start. */
  snapshot: AnyMachineSnapshot | undefined;
  readonly mailbox: AnyEventObject[];
  readonly children: StartedChild[];
  busyChild: string | undefined;
};

/**
 * The actor system in which a machine takes its steps. Many paths share the children of a snapshot, so these must not
 * change. A child machine therefore runs only during the step that starts it, without its custom actions. A timer, a
 * later event or a failure marks it as the `busyChild`, and has no other effect.
 */
export class StepSystem {
  readonly self: AnyActor;
  readonly #onMicrostep: OnMicrostep | undefined;
  /** The descendants that the running step has created. */
  readonly #created = new Set<AnyActor>();
  #activity: Activity | undefined;
  #countEvent = createEventLimit();
  #countMicrostep = createMicrostepLimit();
  /** The `systemId` of an actor that the running step has not found. */
  #absentId: string | undefined;

  constructor(id: string, onMicrostep?: OnMicrostep) {
    this.#onMicrostep = onMicrostep;
    // The parent lets a child machine use `sendParent`.
    this.self = createActor(IDLE, { id, parent: createActor(IDLE) });
    this.self.getSnapshot = () => this.#activity?.snapshot as never;
    internalsOf(this.self)._send = (event) => this.#receive(event);
    const { system } = this.self;
    const { getAll } = system;
    system.inspect((inspection) => this.#inspect(inspection));
    system.scheduler.schedule = (source) => this.noteBusy(source);
    system.getAll = () => ({ ...listRegistered(this.#activity?.snapshot), ...getAll() });
    system.get = (systemId) => {
      const actor = system.getAll()[systemId];
      if (actor === undefined) this.#absentId = String(systemId);
      return actor;
    };
  }

  /** Calls a function that takes a step, and records in `activity` what the actors do meanwhile. */
  run(activity: Activity, step: () => void): void {
    [this.#activity, this.#absentId, this.#countEvent] = [activity, undefined, createEventLimit()];
    this.#countMicrostep = createMicrostepLimit();
    let hasFailed = true;
    try {
      step();
      hasFailed = activity.snapshot?.status === 'error';
    } finally {
      // In an application, the machine may be part of a larger system.
      if (hasFailed && this.#absentId !== undefined)
        noteMissing(`the actor with the systemId "${this.#absentId}" (invoke it in the machine)`);
      for (const actor of this.#created) {
        internalsOf(actor)._send = () => this.noteBusy(actor);
        // A system refuses a `systemId` that another path has registered.
        internalsOf(actor).system._unregister(actor);
      }
      this.#created.clear();
      this.#activity = undefined;
    }
  }

  /** Whether the running step has created an actor, and so may change it. */
  isNew(actor: unknown): boolean {
    return this.#created.has(actor as AnyActor);
  }

  /** Whether an actor is the machine or one of its descendants. Any other actor belongs to the application. */
  includes(actor: AnyActorRef | undefined): boolean {
    return actor !== undefined && (actor === this.self || this.includes(actor._parent));
  }

  /** Notes that a descendant has work which no step will do. The test controls the actors that are not machines. */
  noteBusy(actor: AnyActorRef | undefined): void {
    if (this.#activity === undefined || !this.includes(actor) || !runsMachine(actor as AnyActor)) return;
    if (actor!._parent === this.self) this.#activity.busyChild = toChild(actor as AnyActor).name;
    else this.noteBusy(actor!._parent);
  }

  #receive(event: AnyEventObject): void {
    // A child may fail only because it lacks a browser or an implementation, so its parent goes on.
    const failed = [...this.#created].find(({ id }) => event.type === `xstate.error.actor.${id}`);
    if (failed === undefined) this.#activity?.mailbox.push(event);
    else this.noteBusy(failed);
  }

  #inspect(inspection: InspectionEvent): void {
    const actor = inspection.actorRef as AnyActor;
    if (inspection.type === '@xstate.microstep' && actor === this.self) this.#onMicrostep?.(inspection);
    if (inspection.type === '@xstate.microstep' && actor !== this.self) this.#countMicrostep();
    if (inspection.type === '@xstate.event' && actor !== this.self) this.#countEvent(inspection.event);
    if (inspection.type !== '@xstate.actor') return;
    this.#created.add(actor);
    mute(actor);
    if (actor._parent !== this.self) return;
    const { id, name } = toChild(actor);
    const child = { id, name, input: actor.options.input, isImplemented: true };
    beforeStart(actor, () => {
      const newest = [...this.#created].findLast((one) => one._parent === this.self && one.id === id);
      this.#activity?.children.push({ ...child, isReplaced: newest !== actor });
    });
  }
}

/** The descendants of a snapshot that have a `systemId`. */
function listRegistered(snapshot: unknown): Record<string, AnyActor> {
  const children: (AnyActor | undefined)[] = Object.values(Object(snapshot).children ?? {});
  const registered: Record<string, AnyActor> = {};
  for (const child of children) {
    if (child?.systemId !== undefined) registered[child.systemId] = child;
    Object.assign(registered, listRegistered(child?.getSnapshot()));
  }
  return registered;
}
