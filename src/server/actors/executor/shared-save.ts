import type { AnyEventObject } from 'xstate';
import { canonical, type Json, type JsonText } from '../../../../machines/util/index.ts';
import { RESOLVED } from '../../../core/xstate/events.ts';
import { isRunning, snapshotOf } from '../../../core/xstate/index.ts';
import type { ActorRow } from '../../wire/actor-changes.ts';
import type { LiveActor } from '../step/live-actor.ts';
import type { SaveGroup } from '../step/run-machine.ts';
import type { HeldEvent, JobCause } from './protocol.ts';

/**
 * The minimum length of a row whose steps may share a save. A smaller row is cheap to save after each step, which gives
 * every entry of its history an exact context.
 */
const MIN_ROW_LENGTH = 50_000;
/** How long a group accepts further results after its first one. The limit lets other actors get their turns. */
const MAX_GROUP_MS = 10;
/** Limits the events in the history entry of one step. */
const MAX_EVENTS_LENGTH = 1_000_000;

/** Reports whether the step for this cause may share its save: it is the result of a promise of a large actor. */
export function maySaveTogether(
  row: ActorRow | null,
  cause: JobCause | { readonly type: string },
): cause is HeldEvent {
  if (!('eventType' in cause) || cause.eventType !== RESOLVED || cause.to[1] !== cause.from) return false;
  return row?.summary.status === 'active' && row.view.length + row.details.length >= MIN_ROW_LENGTH;
}

/**
 * Consecutive results for one large actor that run on the same in-memory copy. They form one step, with one index
 * and one entry in the history. If it is lost, all of the promises are still open in the store.
 */
export class SharedSave implements SaveGroup {
  live: LiveActor | null = null;
  /** The results whose delivery has begun. */
  readonly members: HeldEvent[] = [];
  /** The result that could join after the running one. */
  next: HeldEvent | undefined;
  /** The merged events, as the history shows them. */
  readonly texts: JsonText[] = [];
  /** @see StepReport.earlierEvents */
  readonly events: (AnyEventObject | null)[] = [];
  readonly beganMs: number;
  /** The wall-clock time of all members, because the history has one entry for them. */
  readonly timeMs: number;
  readonly #row: ActorRow;
  readonly #nowMs: () => number;
  #endMs: number | undefined;

  constructor(row: ActorRow, nowMs: () => number, timeMs: number) {
    this.timeMs = timeMs;
    this.#row = row;
    this.#nowMs = nowMs;
    this.beganMs = nowMs();
  }

  merge(text: JsonText, event: AnyEventObject | null): void {
    this.texts.push(text);
    this.events.push(event);
  }

  defer(live: LiveActor): boolean {
    const { value, status } = snapshotOf(live.root);
    this.#endMs ??= this.#nowMs() + MAX_GROUP_MS;
    if (this.next?.from == null || this.#nowMs() > this.#endMs) return false;
    if (this.texts.reduce((sum, { length }) => sum + length, 0) > MAX_EVENTS_LENGTH) return false;
    // A step that starts an invocation, changes the state or sends events must be saved at once, because those effects
    // are committed with the step that has caused them.
    if (hasNewInvocation(live)) return false;
    if (status !== 'active' || canonical(value as Json) !== this.#row.summary.value) return false;
    if (live.emitted.length + live.outgoing.length + live.forCallbacks.length > 0) return false;
    // The next result must be able to save the group. That of a cancelled promise takes no step, so it could not.
    const source = live.children.get(this.next.from);
    const isOpen = source
      ? isRunning(source.actor)
      : live.stored?.index.get(this.next.from)?.hasEnded === false;
    if (!isOpen) return false;
    this.live = live;
    return true;
  }
}

/**
 * Reports whether the step has started an invocation. That runs only once it is stored, and the next step of the group
 * could stop it before then.
 */
function hasNewInvocation({ children }: LiveActor): boolean {
  for (const { record, invocation } of children.values()) if (invocation && !record) return true;
  return false;
}
