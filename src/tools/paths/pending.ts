import type { AnyEventObject, AnyMachineSnapshot } from 'xstate';
import type { SeededValues } from './seeds.ts';
import { serializeExactly } from './serialize.ts';
import { type Timer, Timers, toWholeMs } from './timers.ts';

/** What an actor knows beyond its snapshot. */
export type Pending = {
  /** The timers of the events that the machine has sent to itself, including those of `after`. */
  readonly timers: Timers;
  /** The events of these timers, by the id of the timer. */
  readonly scheduled: ReadonlyMap<string, Scheduled>;
  /** The ids of the children that have ended, and that the machine has not stopped yet. */
  readonly ended: readonly string[];
  readonly seeded: SeededValues;
  readonly last: StepRecord;
};

/** A delayed event. `sendId` is the id that the machine has given it for `cancel`. */
export type Scheduled = {
  readonly event: AnyEventObject;
  readonly delayMs: number;
  readonly sendId: string | undefined;
  readonly isCancellable: boolean;
};

/** A named action, with the parameters that the machine has computed for it. */
export type NamedAction = { readonly type: string; readonly params: unknown };

/** `name` is that of the child's logic in `setup`, or else its id. */
export type StartedChild = {
  readonly id: string;
  readonly name: string;
  readonly input: unknown;
  readonly isImplemented: boolean;
  /** Whether a newer child has taken its id. At the start of a machine, XState starts the newer child first. */
  readonly isReplaced?: boolean;
};

/** What the step that has led to a snapshot has done. */
export type StepRecord = {
  /** The timers that it has started, in that order. It may have cancelled some again. */
  readonly timers: readonly Timer[];
  readonly children: readonly StartedChild[];
  /** The actors that it has stopped. */
  readonly stopped: readonly unknown[];
  readonly actions: readonly NamedAction[];
  /** The snapshots that the actor has left at once, because its mailbox had another event. */
  readonly passed: readonly AnyMachineSnapshot[];
  /** The name of a child machine that has work which the step has not followed: a timer, an event or a failure. */
  readonly busyChild: string | undefined;
  /** The seed of its random numbers. */
  readonly seed: number;
};

const NOTHING: Pending = {
  timers: Timers.NONE,
  scheduled: new Map(),
  ended: [],
  seeded: [],
  last: { timers: [], children: [], stopped: [], actions: [], passed: [], busyChild: undefined, seed: 0 },
};
const bySnapshot = new WeakMap<object, Pending>();
/** A caller may send the same event as a timer, so only the identity of the object tells them apart. */
const timerIds = new WeakMap<object, string>();

export function pendingOf(snapshot: unknown): Pending {
  return bySnapshot.get(snapshot as object) ?? NOTHING;
}

/** Returns a copy of the snapshot, because XState returns the same object after an event that no transition takes. */
export function withPending(snapshot: AnyMachineSnapshot, pending: Pending): AnyMachineSnapshot {
  const copy = { ...snapshot };
  bySnapshot.set(copy, pending);
  return copy;
}

/** Returns the snapshot after a step that has done nothing. */
export function afterIdleStep(snapshot: AnyMachineSnapshot): AnyMachineSnapshot {
  return withPending(snapshot, { ...pendingOf(snapshot), last: NOTHING.last });
}

/** The event with which a running timer fires. */
export function createTimerEvent(snapshot: unknown, id: string): AnyEventObject {
  const event = { ...pendingOf(snapshot).scheduled.get(id)!.event };
  timerIds.set(event, id);
  return event;
}

/** The id of the timer that fires with an event. Only a timer sends the event of an `after`, which is also its id. */
export function timerOf(event: AnyEventObject | undefined): string | undefined {
  if (event === undefined) return undefined;
  return timerIds.get(event) ?? (event.type.startsWith('xstate.after.') ? event.type : undefined);
}

/**
 * The running timers and the ended children of a snapshot.
 * @param isBounded whether the model merges contexts. The data and the ids of events often grow with them, and are left out
 */
export function serializePending({ timers, scheduled, ended }: Pending, isBounded: boolean): string {
  const running = timers.running.map(({ id }) => {
    const { event, sendId, isCancellable } = scheduled.get(id)!;
    return `${id} ${isCancellable} ${isBounded || id.startsWith('xstate.') ? '' : serializeExactly([event, sendId])}`;
  });
  return `${running} ${ended}`;
}

/** The id of the child whose end an event reports. */
export function endedChildOf(type: string): string | undefined {
  return /^xstate\.(?:done|error)\.actor\.(.*[^*])$/s.exec(type)?.[1];
}

/** Changes the timers of an actor during one step, by the rules of XState's scheduler. */
export class Scheduler {
  readonly started: Timer[] = [];
  readonly #before: Timers;
  #timers: Timers;
  #scheduled: Pending['scheduled'];

  constructor({ timers, scheduled }: Pending) {
    this.#before = timers;
    this.#timers = timers;
    this.#scheduled = scheduled;
  }

  /** The timers after the step, once any time may have passed. */
  finish(): Pick<Pending, 'timers' | 'scheduled'> {
    const timers = this.#timers === this.#before ? this.#timers : this.#timers.wait();
    return { timers, scheduled: this.#scheduled };
  }

  /** A second event with the same `sendId` does not replace the first. Both arrive. */
  schedule(event: AnyEventObject, delayMs: number, sendId: string | undefined): void {
    this.release(sendId);
    if (delayMs === Number.POSITIVE_INFINITY) return;
    let id = event.type;
    for (let copy = 2; this.#scheduled.has(id); copy += 1) id = `${event.type} #${copy}`;
    const timer = { id, delayMs: toWholeMs(delayMs) };
    this.#timers = this.#timers.start(timer);
    this.#scheduled = new Map(this.#scheduled).set(id, {
      event,
      delayMs: timer.delayMs,
      sendId,
      isCancellable: sendId !== undefined,
    });
    this.started.push(timer);
  }

  cancel(sendId: string): void {
    const [id] = this.#find(sendId) ?? [];
    if (id === undefined) return;
    this.#timers = this.#timers.cancel(id);
    this.#remove(id);
  }

  /** @returns the event of the timer, unless that timer is not running */
  fire(id: string): AnyEventObject | undefined {
    const fired = this.#scheduled.get(id);
    this.#timers = this.#timers.fire(id);
    this.#remove(id);
    this.release(fired?.sendId);
    return fired?.event;
  }

  /** XState can cancel only the latest timer with a `sendId`, and none once another timer with that id has fired. */
  release(sendId: string | undefined): void {
    const [id, scheduled] = this.#find(sendId) ?? [];
    if (id !== undefined)
      this.#scheduled = new Map(this.#scheduled).set(id, { ...scheduled!, isCancellable: false });
  }

  #find(sendId: string | undefined) {
    return [...this.#scheduled].find(([, one]) => one.isCancellable && one.sendId === sendId);
  }

  #remove(id: string): void {
    this.#scheduled = new Map([...this.#scheduled].filter(([other]) => other !== id));
  }
}
