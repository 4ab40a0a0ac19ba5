import type { AnyEventObject } from 'xstate';
import { isRequestType } from '../../../../machines/server/actor-requests.ts';
import type { Resting } from '../../../../machines/server/index.ts';
import { jsonList } from '../../../../machines/util/index.ts';
import { bytesOfJson } from '../../../core/wire/index.ts';
import { END_EVENT_TYPES } from '../../../core/xstate/events.ts';
import { isRunning, snapshotOf } from '../../../core/xstate/index.ts';
import { type ActorRow, measureRow, type OutboxMessage } from '../../wire/actor-changes.ts';
import { encodeRow } from '../../wire/actor-encoding.ts';
import type { ActorType, ActorTypes } from '../model/actor-types.ts';
import { hideCredentials } from '../model/error-fields.ts';
import { computeFields } from '../model/indexes.ts';
import { splitName } from '../model/record.ts';
import { describeError, Unstorable } from '../model/values.ts';
import { type Cause, hasType, inputTextOf, isCreation, type UserCodeFault } from './cause.ts';
import { prepareDelivery } from './delivery.ts';
import { importActor } from './import.ts';
import { LiveActor } from './live-actor.ts';
import { describeCause, formatName, MAX_REASON_LENGTH } from './refusals.ts';
import { NO_UPGRADE, type Replacement, restore, UnreadableChild } from './restore.ts';
import type { LiveResult, MachineRun, Stepped, StepResult } from './result.ts';
import { MAX_ROW_LENGTH, save } from './save.ts';
import { isCurrent } from './show.ts';
import type { StepContext } from './step-context.ts';

/** This file runs the user's machine for one step: it loads the actor, delivers the event, and saves the result. */

/** Consecutive events that share an in-memory actor and one save. */
export type SaveGroup = {
  /** The actor that earlier events have left unsaved, or null for the first event. */
  readonly live: LiveActor | null;
  /** Called after an event is delivered. Returns true if the next one will continue on `live` and save it. */
  defer(live: LiveActor): boolean;
};

/** The context of a step that may share its save. */
export type GroupContext = StepContext & { readonly group?: SaveGroup | undefined };

/**
 * The maximum length of a recipient's actor id, in bytes. Sending to a longer id fails the step, because the HTTP API
 * could neither read nor delete such an actor.
 */
const MAX_ID_BYTES = 1024;
/**
 * The maximum encoded size of a step's result; a larger step fails. The result and its history entry must fit in one
 * message between nodes.
 */
const MAX_STEP_BYTES = 12_100_000;

export function runMachine(
  types: ActorTypes,
  type: ActorType,
  name: string,
  stored: ActorRow | null,
  resting: Resting,
  cause: Cause,
  context: GroupContext,
  givenFault: UserCodeFault | null,
): MachineRun {
  let fault = givenFault;
  const checkDeadline = () => {
    fault = context.findOverrun?.() ?? null;
    if (fault !== null) throw new Error(fault.reason);
  };
  const unsaved = context.group?.live;
  const instances: LiveActor[] = unsaved ? [unsaved] : [];
  const createInstance = (instanceContext: StepContext) =>
    instances[instances.push(new LiveActor(types, type, name, backdate(instanceContext, cause))) - 1]!;
  let event: AnyEventObject | undefined;
  let isIgnored = false;
  let isReading = false;
  try {
    if (fault !== null) throw new Error(fault.reason);
    let row = stored;
    if (row === null) {
      // Save the new actor and reload it before delivering its first event. Otherwise the event could mutate the
      // initial context object, which is shared by all actors of this machine. The creation's token must differ from
      // that of every step. Those end with a number in base 36, so the suffix needs the underscore.
      const first = createInstance({ ...context, token: context.token && `${context.token}_c` });
      if (cause.type === 'message') {
        first.spelling = cause.message.spelling;
        first.deriveKeysFrom('creation', cause.message.id);
      }
      if (cause.type === 'import') importActor(first, cause.state);
      else first.create(resolveInput(first, cause));
      checkDeadline();
      row = isCreation(cause) ? saveIndexed(first) : save(first);
    }
    if (!isCreation(cause)) {
      unsaved?.beginNextStep();
      const live = unsaved ?? createInstance(context);
      const replacement =
        cause.type === 'replace' ? (types.codec.decode(cause.state, live) as Replacement) : undefined;
      isReading = replacement === undefined;
      const upgrade = unsaved ? NO_UPGRADE : restore(live, row, replacement);
      const hasStarted = upgrade.start();
      isReading = false;
      const delivery = live.runAs('runtime', () => prepareDelivery(live, cause));
      if (delivery !== null && 'unknown' in delivery)
        return { type: 'step.unknown', reason: delivery.unknown };
      event = delivery?.event;
      const isResumed = resting === 'suspended' || resting === 'paused';
      const staysPaused = (cause.type === 'replace' || cause.type === 'migrate') && resting === 'paused';
      if (isResumed) live.restartInvocations(staysPaused ? 0 : 1);
      isIgnored = !(delivery?.run() ?? (isResumed || mustStoreStep(cause, upgrade.hasChanged, hasStarted)));
      checkDeadline();
      // The sender of an external event cannot get a refusal, and would never repeat the event.
      if (isIgnored && cause.type === 'message' && cause.message.isExternal) {
        const reason = `the state ${JSON.stringify(snapshotOf(live.root).value)} does not accept ${event?.type}`;
        return { type: 'step.unknown', reason, isRefused: true, event };
      }
      if (isIgnored && cause.type === 'recover' && !isCurrent(types, name, row))
        return { type: 'step.taken', isFinal: false, result: restamp(live, row) };
      // Commit an ignored message as a step anyway. No client gets a response, so only the history can show it.
      if (isIgnored && cause.type !== 'message') return { type: 'step.ignored', event, row };
      if (!upgrade.hasChanged && context.group?.defer(live)) {
        instances.length = 0;
        return { type: 'step.taken', isFinal: false, result: { kind: 'merged', event } };
      }
      row = saveIndexed(live);
      for (const description of upgrade.dropped)
        live.log(`its ${description} has stopped, because this code does not continue it`);
    }
    context.chargeTo?.('runtime');
    const last = instances.at(-1)!;
    const collectFromAll = <T>(listOf: (live: LiveActor) => T[]) =>
      instances.length === 1 ? listOf(last) : instances.flatMap(listOf);
    const emitted = collectFromAll((live) => live.emitted);
    const forCallbacks = collectFromAll((live) => live.forCallbacks);
    const watched = stored?.needsRecovery ? last : null;
    const result: Stepped & LiveResult = {
      kind: 'stepped',
      row,
      event,
      isIgnored,
      emitted: jsonList(emitted),
      sent: buildMessages(instances, context),
      forInvocations:
        watched !== null || forCallbacks.length > 0
          ? { live: watched, forCallbacks, rows: [stored ?? row, row], ended: collectFromAll(listEnded) }
          : undefined,
    };
    checkSize(result);
    for (const live of instances) live.phase = 'ended';
    instances.length = 0;
    return { type: 'step.taken', isFinal: snapshotOf(last.root).status !== 'active', result };
  } catch (error) {
    isReading ||= error instanceof UnreadableChild;
    const trigger = hasType(event) && cause.type !== 'invocation' ? event.type : describeCause(stored, cause);
    const what = isReading ? 'cannot be read by this code' : `fails on ${trigger}`;
    const text = `${formatName(name)} ${what}: ${describeError(error).slice(0, MAX_REASON_LENGTH).replaceAll('\n', ' ')}`;
    const isRuntimeError = isReading || fault !== null || error instanceof Unstorable;
    const stack =
      !isRuntimeError && error instanceof Error && typeof error.stack === 'string'
        ? hideCredentials(error.stack)
        : fault?.stack;
    const failure = { text, isUnreadable: isReading, stack };
    const thrown = fault === null ? error : undefined;
    // An external event must not suspend its actor. No client is waiting for the error, so keep it as a dead letter.
    if (cause.type === 'message' && cause.message.isExternal && !isReading)
      return { type: 'step.unknown', reason: text, event, failure, thrown };
    return { type: isReading ? 'step.unreadable' : 'step.failed', event, failure, thrown };
  } finally {
    for (const live of instances) live.phase = 'discarded';
  }
}

/** Makes invocations as old as the SQL call that causes them, because workers deliver such events at different times. */
function backdate(context: StepContext, cause: Cause): StepContext {
  if (cause.type !== 'message' || !cause.message.isExternal) return context;
  const { sentMs, sentMicros = 0 } = cause.message;
  return { ...context, sinceMs: sentMs + sentMicros / 1000 };
}

/**
 * Stores an actor that a deploy has not changed, with the fingerprint of the current code. Otherwise each group of
 * restarted invocations would load and match all of its children again.
 */
function restamp(live: LiveActor, { fields, summary: { stamp } }: ActorRow): StepResult {
  return { kind: 'updated', row: save(live, { fields, stamp }) };
}

/**
 * Keeps an asynchronous event that has suspended its actor, or has arrived after that, as a dead letter. A retry
 * delivers it. The end of an invocation is not kept, because that invocation runs again.
 * @param event the event as it was sent
 */
export function keepEvent(
  live: LiveActor,
  before: ActorRow,
  { from, to: [to, child] }: Extract<Cause, { type: 'invocation' }>,
  event: AnyEventObject,
  result: LiveResult,
): LiveResult {
  if (!hasType(event) || END_EVENT_TYPES.includes(event.type)) return result;
  try {
    const message: OutboxMessage = {
      id: live.createMessageId(to, event, 0),
      from: live.name,
      to,
      // The owner knows when the event has arrived, and sets that time.
      sentMs: 0,
      event: live.types.codec.encode(event, (path) => `event${path}`, live),
      ...(child !== undefined && { child }),
      ...(to === live.name && { isDeadLetter: true, ...(from !== null && { invocation: from }) }),
    };
    const sent = [message];
    checkSize({ row: before, emitted: '[]', sent });
    return result.kind === 'suspended' ? { ...result, sent } : { kind: 'updated', row: before, sent };
  } catch (error) {
    live.log(`it is suspended, and loses the event ${event.type}: ${describeError(error)}`);
    return result;
  }
}

function listEnded({ children }: LiveActor): string[] {
  const ended = [...children.values()].filter(({ actor, invocation }) => invocation && !isRunning(actor));
  return ended.map(({ actor }) => actor.sessionId);
}

function saveIndexed(live: LiveActor): ActorRow {
  return save(live, computeFields(live.type, snapshotOf(live.root) as never));
}

/** Reports whether a step that delivers no event is stored. The flags tell what loading has done to the actor. */
function mustStoreStep(cause: Cause, hasChanged: boolean, hasStarted: boolean): boolean {
  if ('onlyToStart' in cause) return hasStarted;
  if (cause.type === 'recover') return hasChanged;
  return isRequestType(cause.type) && cause.type !== 'fire';
}

function resolveInput({ types, type, name }: LiveActor, cause: Cause): unknown {
  const input = inputTextOf(cause);
  if (input !== undefined) return types.codec.decode(input);
  return types.environment.defaultInput(name, type.schemas);
}

function buildMessages(
  instances: readonly LiveActor[],
  { traceparent, nowMs }: StepContext,
): readonly OutboxMessage[] {
  if (instances.every(({ outgoing }) => outgoing.length === 0)) return [];
  return instances
    .flatMap((live) => live.outgoing.map(([to, sent]) => [live, to, sent.restore()] as const))
    .map(([live, [to, child], event], position) => {
      // Fail the sender's step if the event is invalid. Otherwise the message would be stored, and every attempt to
      // deliver it would fail.
      if (!hasType(event)) throw new Unstorable(`its event for ${to} has no type`);
      if (new TextEncoder().encode(splitName(to)[1]).length > MAX_ID_BYTES)
        throw new Unstorable(`it sends ${event.type} to an id of more than ${MAX_ID_BYTES} bytes`);
      return {
        id: live.createMessageId(to, event, position),
        from: live.name,
        to,
        sentMs: nowMs,
        ...(child === undefined ? {} : { child }),
        ...(traceparent === undefined ? {} : { traceparent }),
        ...(live.spelling === undefined ? {} : { spelling: live.spelling }),
        event: live.types.codec.encode(event, (path) => `event${path} for ${to}`, live),
      };
    });
}

/**
 * Checks that a step's result fits in one message between nodes.
 * @throws Unstorable if it is too large
 */
function checkSize({ row, emitted, sent }: Pick<Stepped, 'row' | 'emitted' | 'sent'>): void {
  let length = emitted.length;
  for (const { from, to, event } of sent) length += 200 + from.length + to.length + event.length;
  if (length > MAX_ROW_LENGTH)
    throw new Unstorable(`the events that it sends and emits have more than ${MAX_ROW_LENGTH} characters`);
  // Skip the exact byte count for small steps. Each character takes at most three bytes, even after escaping.
  if (3 * (length + measureRow(row)) <= MAX_STEP_BYTES) return;
  if (bytesOfJson([encodeRow(row), emitted, sent]) > MAX_STEP_BYTES)
    throw new Unstorable('its state and the events that it sends and emits have more than 12 MB together');
}
