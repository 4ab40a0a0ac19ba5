import type { AnyEventObject, AnyMachineSnapshot } from 'xstate';
import type { SeededValues } from './seeds.ts';
import { type Timer, Timers, toWholeMs } from './timers.ts';

/** What an actor knows beyond its snapshot. */
export type Pending = {
  /** The timers of `after`. Their ids are the types of their events. */
  readonly timers: Timers;
  /** The ids of the children that have ended, and that the machine has not stopped yet. */
  readonly ended: readonly string[];
  readonly seeded: SeededValues;
  /** The timers that the last step has started, in that order. It may have cancelled some again. */
  readonly startedTimers: readonly Timer[];
  /** The ids of the invocations that the last step has started. */
  readonly invoked: readonly string[];
};

/** An action as XState passes it to the executor. */
export type ResolvedAction = { readonly type: string; readonly params: unknown };

const NOTHING: Pending = { timers: Timers.NONE, ended: [], seeded: [], startedTimers: [], invoked: [] };
const bySnapshot = new WeakMap<object, Pending>();

export function pendingOf(snapshot: unknown): Pending {
  return bySnapshot.get(snapshot as object) ?? NOTHING;
}

/** Returns a copy of the snapshot, because XState returns the same object after an event that no transition takes. */
export function withPending(snapshot: AnyMachineSnapshot, pending: Pending): AnyMachineSnapshot {
  const copy = { ...snapshot };
  bySnapshot.set(copy, pending);
  return copy;
}

/** Whether an event is that of an `after`. */
export function isDelay(type: string): boolean {
  return type.startsWith('xstate.after.');
}

/** The id of the child whose end an event reports. */
export function endedChildOf(type: string): string | undefined {
  return /^xstate\.(?:done|error)\.actor\.(.*[^*])$/s.exec(type)?.[1];
}

/** Returns the snapshot after a step, with the timers and children as the step has left them. */
export function trackPending(
  before: AnyMachineSnapshot | undefined,
  event: AnyEventObject,
  actions: readonly ResolvedAction[],
  after: AnyMachineSnapshot,
  seeded: SeededValues,
): AnyMachineSnapshot {
  const pending = pendingOf(before);
  let timers = pending.timers.fire(event.type);
  const wereEnded = pending.ended.concat(endedChildOf(event.type) ?? []);
  const startedTimers: Timer[] = [];
  const invoked: string[] = [];
  for (const { type, params } of actions) {
    if (type === 'xstate.cancel') timers = timers.cancel(Object(params).sendId);
    if (type === 'xstate.spawnChild') invoked.push(Object(params).id);
    if (type !== 'xstate.raise') continue;
    const { id, delay } = Object(params);
    if (typeof delay !== 'number' || !isDelay(String(id))) continue;
    timers = timers.cancel(id).start({ id, delayMs: delay });
    startedTimers.push({ id, delayMs: toWholeMs(delay) });
  }
  // An actor without an implementation is no child.
  const remains = (id: string) =>
    after.children[id] === undefined
      ? after._nodes.some(({ invoke }) => invoke.some((one) => one.id === id))
      : after.children[id] === before?.children[id];
  const ended = [...new Set(wereEnded.filter((id) => !invoked.includes(id) && remains(id)))].sort();
  if (pending === NOTHING && timers.running.length + ended.length + seeded.length + invoked.length === 0)
    return after;
  return withPending(after, {
    timers: timers === pending.timers ? timers : timers.wait(),
    ended,
    seeded,
    startedTimers,
    invoked,
  });
}
