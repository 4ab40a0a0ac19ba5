import type { AnyActor, AnyEventObject, AnyMachineSnapshot } from 'xstate';
import { isAfter } from '../../core/xstate/events.ts';
import { chooseTime, type Draw } from './clock.ts';
import type { SeededValues } from './seeds.ts';
import { type Timer, Timers, toWholeMs } from './timers.ts';

/** What an actor knows beyond its snapshot. */
export type Pending = {
  /** The timers of the machine and its descendants, including those of `after`. */
  readonly timers: Timers;
  /** The events of these timers, by the id of the timer. */
  readonly scheduled: ReadonlyMap<string, Scheduled>;
  /** The ids of the children without an implementation that have ended, and that the machine has not stopped yet. */
  readonly ended: readonly string[];
  readonly seeded: SeededValues;
  /** The values that steps have computed from the clock. */
  readonly stamps: ReadonlySet<unknown>;
  readonly last: StepRecord;
  /** The actors that take the next step. `rewind` gives them the state that they have at this snapshot. */
  readonly sandbox?: {
    send(before: AnyMachineSnapshot, event: AnyEventObject): AnyMachineSnapshot;
    listUndelivered(child: AnyActor): string[];
    hasSeen(fact: string): boolean;
    readonly hasLearned: boolean;
  };
  readonly rewind?: () => void;
  readonly hasChildren?: boolean;
};

/** A delayed event. `sendId` is its id for `cancel`, and `owner` names a source that is not the machine itself. */
export type Scheduled = {
  readonly source: AnyActor;
  readonly target: AnyActor;
  readonly owner: string | undefined;
  readonly event: AnyEventObject;
  readonly delayMs: number;
  readonly sendId: string | undefined;
  readonly isReleased?: true;
};

/** A named action, with the parameters that the machine has computed for it. */
export type NamedAction = { readonly type: string; readonly params: unknown };

/** `name` is that of the child's logic in `setup`, or else its id. */
export type StartedChild = {
  readonly id: string;
  readonly name: string;
  readonly input: unknown;
  /** Whether a newer child has taken its id. At the start of a machine, XState starts the newer child first. */
  readonly isReplaced?: boolean;
};

/** What the step that has led to a snapshot has done. */
export type StepRecord = ReturnType<typeof createStepRecord>;

export function createStepRecord() {
  return {
    /** The timers that it has started, in that order. It may have cancelled some again. */
    timers: [] as Timer[],
    children: [] as StartedChild[],
    /** The actors that it has stopped. */
    stopped: [] as unknown[],
    actions: [] as NamedAction[],
    /** The emitted events. `owner` names a descendant that has emitted one, and `id` is that of the emitting actor. */
    emitted: [] as {
      readonly event: AnyEventObject;
      readonly owner: string | undefined;
      readonly id: string;
    }[],
    /** The random numbers that it has drawn. */
    draws: [] as Draw[],
    /** The snapshots that the actor has left at once, because it got another event. */
    passed: [] as AnyMachineSnapshot[],
    /** The time since the start, if the step has read the clock. */
    readingMs: undefined as number | undefined,
  };
}

/** The events that the machine itself has emitted. */
export function listOwn({ emitted }: StepRecord): AnyEventObject[] {
  return emitted.flatMap(({ event, owner }) => (owner === undefined ? [event] : []));
}

const NOTHING: Pending = {
  timers: Timers.NONE,
  scheduled: new Map(),
  ended: [],
  seeded: [],
  stamps: new Set(),
  last: createStepRecord(),
};
const bySnapshot = new WeakMap<object, Pending>();
/** A caller may send the same event as a timer, so only the identity of the object tells them apart. */
const timerIds = new WeakMap<object, string>();
const readings = new WeakMap<object, { readonly timeMs: number; readonly seed: number | undefined }>();

export function pendingOf(snapshot: unknown): Pending {
  return bySnapshot.get(snapshot as object) ?? NOTHING;
}

/**
 * Returns a copy of the snapshot, because XState returns the same object after an event that no transition takes. Paths
 * share their child actors, so a read of `context` or `children` rewinds those to this snapshot.
 */
export function withPending(snapshot: AnyMachineSnapshot, pending: Pending): AnyMachineSnapshot {
  const copy = { ...snapshot };
  for (const field of pending.hasChildren ? (['context', 'children'] as const) : []) {
    const value = copy[field];
    Object.defineProperty(copy, field, { get: () => pending.rewind!() ?? value });
  }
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

/** A copy of an event or an input whose step reads this time from the clock, and draws its random numbers from this seed. */
export function withTime<Cause extends object>(event: Cause, timeMs: number, seed?: number): Cause {
  const copy = { ...event };
  readings.set(copy, { timeMs, seed });
  if (timerIds.has(event)) timerIds.set(copy, timerIds.get(event)!);
  return copy;
}

/** The id of the timer that fires with an event. Only a timer sends the event of an `after`, which is also its id. */
export function timerOf(event: AnyEventObject | undefined): string | undefined {
  if (event === undefined) return undefined;
  return timerIds.get(event) ?? (isAfter(event.type) ? event.type : undefined);
}

/** Changes the timers during one step, by the rules of XState's scheduler, and gives the step its time. */
export class Scheduler {
  /** The timer that has caused the step. */
  readonly fired: Scheduled | undefined;
  /** The seed of the step's random numbers, if its path has chosen one. */
  readonly seed: number | undefined;
  readonly #before: Timers;
  readonly #event: AnyEventObject | undefined;
  /** A reading of the clock restricts the timers as they were at the beginning, so the changes wait for the end. */
  readonly #changes: (Timer | string)[] = [];
  #scheduled: Pending['scheduled'];
  readonly #givenMs: number | undefined;
  #readingMs: number | undefined;

  /** @param event undefined for the start, which has an input */
  constructor({ timers, scheduled }: Pending, event: AnyEventObject | undefined, input?: unknown) {
    const given = readings.get(event ?? (input as object));
    [this.#givenMs, this.seed] = [given?.timeMs, given?.seed];
    const id = timerOf(event) ?? '';
    this.fired = scheduled.get(id);
    this.#before = this.fired ? timers.fire(id) : timers;
    this.#event = event;
    this.#scheduled = scheduled;
    if (this.fired === undefined) return;
    this.#remove(id);
    this.release(this.fired.source, this.fired.sendId);
  }

  readClock(): number {
    const [earliestMs, latestMs] = this.#exact.span;
    // The latest time of a timer may need an event in the millisecond of another one.
    const span = [earliestMs, this.fired ? Math.max(earliestMs, latestMs - 1) : latestMs] as const;
    this.#readingMs ??= this.#givenMs ?? chooseTime(span);
    return this.#readingMs;
  }

  /** The timers after the step, once any time may have passed. */
  finish(record: StepRecord): Pick<Pending, 'timers' | 'scheduled'> {
    record.readingMs = this.#readingMs;
    record.timers = this.#changes.filter((change) => typeof change !== 'string');
    let timers = this.#before;
    if (this.#readingMs !== undefined) timers = this.#exact.read(this.#readingMs);
    else if (timers.readingMs !== null) timers = this.#exact;
    for (const change of this.#changes)
      timers = typeof change === 'string' ? timers.cancel(change) : timers.start(change);
    const isSame = timers === this.#before && this.#event !== undefined && this.fired === undefined;
    return { timers: isSame ? timers : timers.wait(), scheduled: this.#scheduled };
  }

  /** A second event with the same `sendId` does not replace the first. Both arrive. */
  schedule(given: Scheduled): void {
    this.release(given.source, given.sendId);
    if (given.delayMs === Number.POSITIVE_INFINITY) return;
    const name = given.owner === undefined ? given.event.type : `${given.owner}: ${given.event.type}`;
    let id = name;
    for (let copy = 2; this.#scheduled.has(id); copy += 1) id = `${name} #${copy}`;
    const delayMs = toWholeMs(given.delayMs);
    this.#scheduled = new Map(this.#scheduled).set(id, { ...given, delayMs });
    this.#changes.push({ id, delayMs });
  }

  cancel(source: AnyActor, sendId: string): void {
    for (const [id] of this.#find(source, sendId)) this.#remove(id);
  }

  cancelAll(source: AnyActor): void {
    for (const [id, one] of this.#scheduled) if (one.source === source && !one.isReleased) this.#remove(id);
  }

  /** XState can cancel only the latest timer with a `sendId`, and none once another timer with that id has fired. */
  release(source: AnyActor, sendId: string | undefined): void {
    for (const [id, one] of sendId === undefined ? [] : this.#find(source, sendId))
      this.#scheduled = new Map(this.#scheduled).set(id, { ...one, isReleased: true });
  }

  /** The timers at the beginning of the step, for a test with a fake clock. */
  get #exact(): Timers {
    return this.fired ? this.#before : this.#before.beforeDue();
  }

  #find(source: AnyActor, sendId: string) {
    return [...this.#scheduled].filter(
      ([, one]) => one.source === source && one.sendId === sendId && !one.isReleased,
    );
  }

  #remove(id: string): void {
    this.#scheduled = new Map([...this.#scheduled].filter(([other]) => other !== id));
    this.#changes.push(id);
  }
}
