import type { ActorRow, RowDelta } from '../../../machines/durable/changes.ts';
import { canonical, type Json } from '../../../machines/json.ts';
import { diffRows } from '../../protocol/delta.ts';
import { isRunning, RESOLVED, snapshotOf } from '../model/xstate-internals.ts';
import type { LiveActor, SaveGroup } from '../step/live-actor.ts';
import type { HeldEvent, JobCause } from './protocol.ts';

/** A smaller row is saved after each step, which gives every entry of its history an exact context. */
const MIN_ROW_LENGTH = 50_000;
/** No further step joins this long after the first one, so that other actors get their turns. */
const MAX_MS = 10;
/**
 * Limits the characters that the store processes for the deferred steps of one save. It may write and stream the view
 * of each. It only checksums the details, so they count for less.
 */
const MAX_DEFERRED_LENGTH = 8_000_000;
const DETAILS_SHARE = 1 / 8;

/** Reports whether the step for this cause may share its save: it is the result of a promise of a large actor. */
export function maySaveTogether(
  row: ActorRow | null,
  cause: JobCause | { readonly type: string },
): cause is HeldEvent {
  if (!('eventType' in cause) || cause.eventType !== RESOLVED || cause.to[1] !== cause.from) return false;
  return row?.summary.status === 'active' && row.view.length + row.details.length >= MIN_ROW_LENGTH;
}

/**
 * Consecutive results for one large actor that run on the same in-memory copy. Each is a step with an entry in the
 * history, but only the last one changes the row. If it is lost, all of the promises are still open in the store.
 */
export class SharedSave implements SaveGroup {
  live: LiveActor | null = null;
  /** The results whose steps have begun. */
  readonly members: HeldEvent[] = [];
  /** The result that could join after the running step. */
  next: HeldEvent | undefined;
  /** The delta of each deferred step, which leaves the row as it is. */
  delta: RowDelta | undefined;
  readonly #row: ActorRow;
  readonly #nowMs: () => number;
  #endMs: number | undefined;

  constructor(row: ActorRow, nowMs: () => number) {
    this.#row = row;
    this.#nowMs = nowMs;
  }

  defer(live: LiveActor): boolean {
    const { value, status } = snapshotOf(live.root);
    this.#endMs ??= this.#nowMs() + MAX_MS;
    if (this.next?.from == null || this.#nowMs() > this.#endMs) return false;
    const { view, details } = this.#row;
    if (this.members.length * (view.length + DETAILS_SHARE * details.length) > MAX_DEFERRED_LENGTH)
      return false;
    // States, events and invocations are committed with the step that has caused them.
    if (hasNewInvocation(live)) return false;
    if (status !== 'active' || canonical(value as Json) !== this.#row.summary.value) return false;
    if (live.emitted.length + live.outgoing.length + live.forCallbacks.length > 0) return false;
    // The result of a cancelled promise takes no step, and so could not save.
    const source = live.children.get(this.next.from);
    const isOpen = source
      ? isRunning(source.actor)
      : live.stored?.index.get(this.next.from)?.hasEnded === false;
    if (!isOpen) return false;
    this.live = live;
    this.delta ??= diffRows(this.#row, this.#row);
    return true;
  }
}

/** An invocation starts only if it is stored, and the next step could stop it before that. */
function hasNewInvocation({ children }: LiveActor): boolean {
  for (const { record, invocation } of children.values()) if (invocation && !record) return true;
  return false;
}
