import { isActiveIn } from '../../../core/util/index.ts';
import type { ActorRow, OutboxMessage } from '../../wire/actor-changes.ts';
import { type ActorType, type ActorTypes, listEventTypes } from '../model/actor-types.ts';
import {
  eventTypeOf,
  isDamaged,
  parseDetails,
  parseValue,
  restingStateOf,
  splitName,
  withStatus,
} from '../model/record.ts';
import { describeError } from '../model/values.ts';
import { resolveStates } from '../model/xstate.ts';
import { prepareMessage } from './delivery.ts';
import { LiveActor } from './live-actor.ts';
import { describeMissingType, formatName } from './refusals.ts';
import { restore } from './restore.ts';
import { save } from './save.ts';
import type { StepContext } from './step-context.ts';

/** This file shows a stored actor as the current code would load it, without taking a step. */

/** The result of reading an actor: its row, and the event types that it can currently handle (`accepts`). */
export type Shown = {
  readonly row: ActorRow;
  readonly accepts: readonly string[];
  /** The reason why this process cannot load the actor. Omitted if it loaded successfully. */
  readonly fault?: string;
  /** Descriptions of the running timers and children that loading with the current code would stop. */
  readonly dropped?: readonly string[];
  /** The event types of the actor's timers that the current code does not handle. These would become dead letters. */
  readonly unknown?: readonly string[];
};

/** Reports whether the current code would load the actor unchanged, without a migration. This runs no user code. */
export function isCurrent(types: ActorTypes, name: string, row: ActorRow): boolean {
  const type = types.get(splitName(name)[0]);
  const { version = '', code, timers, children } = parseDetails(row, name);
  if (type === undefined || isDamaged(row) || version !== type.version) return false;
  if (timers !== undefined || children !== undefined) return code === types.fingerprint;
  const value = parseValue(row);
  return resolveStates(type.machine, value)?.every(({ path }) => isActiveIn(value, path)) === true;
}

/** Reads an actor without running user code. Returns null if the actor needs a migration first. */
export function showAsStored(types: ActorTypes, name: string, row: ActorRow): Shown | null {
  const type = types.get(splitName(name)[0]);
  if (type === undefined || !isCurrent(types, name, row)) return null;
  return { row, accepts: listAccepted(type, row) };
}

function listAccepted({ machine }: ActorType, row: ActorRow): readonly string[] {
  return row.summary.status === 'active' ? listEventTypes(machine, parseValue(row)) : [];
}

/**
 * Reads an actor, applying migrations in memory only. The result lacks the timers and invocations that a migration
 * starts, because they exist only once a step has stored them. If the actor cannot be loaded, the result has the status
 * `error` and includes the reason.
 */
export function show(types: ActorTypes, name: string, row: ActorRow, context: StepContext): Shown {
  const type = types.get(splitName(name)[0]);
  if (type === undefined) return { row, accepts: [] };
  const live = new LiveActor(types, type, name, context);
  try {
    const isHalted = ['suspended', 'paused'].includes(restingStateOf(row));
    const { hasChanged, dropped, start } = restore(live, row);
    for (const { key } of live.stored?.index.all ?? []) live.loadChild(key);
    const migrated = hasChanged ? save(live) : row;
    const unknown = live.timers.pending.filter((timer) => live.lacksEventOf(timer)).map(eventTypeOf);
    // Also try to start and save the timers and invocations of the migration, to detect errors that a step would hit.
    if (start()) save(live);
    const shown = isHalted ? row : migrated;
    return { row: shown, accepts: listAccepted(type, shown), dropped, unknown };
  } catch (error) {
    return showUnreadable(row, `${formatName(name)} cannot be read by this code: ${describeError(error)}`);
  } finally {
    live.phase = 'discarded';
  }
}

/**
 * Returns why the current code would make a message a dead letter, or undefined if it would not. Nothing is delivered.
 * @param row the receiver's row. It is needed only for a message to a child
 */
export function explainUnknown(
  types: ActorTypes,
  message: OutboxMessage,
  row: ActorRow | null,
  context: StepContext,
): string | undefined {
  const type = types.get(splitName(message.to)[0]);
  if (type === undefined) return describeMissingType(message.to);
  const live = new LiveActor(types, type, message.to, context);
  try {
    if (row === null) live.root.logic = type.machine;
    else restore(live, row);
    const delivery = prepareMessage(live, message);
    return 'unknown' in delivery ? delivery.unknown : undefined;
  } catch {
    // The receiver cannot be loaded. The message would then wait in the outbox, and not become a dead letter.
    return undefined;
  } finally {
    live.phase = 'discarded';
  }
}

/** Builds the read result for an actor that cannot be loaded: the status is `error`, and the output is `reason`. */
export function showUnreadable(row: ActorRow, reason: string): Shown {
  return { row: withStatus(row, 'error', reason), accepts: [], fault: reason };
}
