import type { AnyEventObject, AnyMachineSnapshot } from 'xstate';
import type { SeededValues } from './seeds.ts';
import { Timers } from './timers.ts';

/** What an actor knows beyond its snapshot. */
export type Pending = {
  /** The timers of `after`. Their ids are the types of their events. */
  readonly timers: Timers;
  /** The ids of the children that have ended, and that the machine has not stopped yet. */
  readonly ended: readonly string[];
  readonly seeded: SeededValues;
};

/** An action as XState passes it to the executor. */
export type ResolvedAction = { readonly type: string; readonly params: unknown };

const NOTHING: Pending = { timers: Timers.NONE, ended: [], seeded: [] };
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
  let ended = pending.ended.concat(endedChildOf(event.type) ?? []);
  for (const { type, params } of actions) {
    if (type === 'xstate.cancel') timers = timers.cancel(Object(params).sendId);
    if (type === 'xstate.spawnChild') ended = ended.filter((id) => id !== Object(params).id);
    if (type !== 'xstate.raise') continue;
    const { id, delay } = Object(params);
    if (typeof delay === 'number' && String(id).startsWith('xstate.after.'))
      timers = timers.cancel(id).start({ id, delayMs: delay });
  }
  // An actor without an implementation is no child.
  const remains = (id: string) =>
    after.children[id] === undefined
      ? after._nodes.some(({ invoke }) => invoke.some((one) => one.id === id))
      : after.children[id] === before?.children[id];
  ended = [...new Set(ended.filter(remains))].sort();
  if (pending === NOTHING && timers.running.length + ended.length + seeded.length === 0) return after;
  return withPending(after, { timers: timers === pending.timers ? timers : timers.wait(), ended, seeded });
}
