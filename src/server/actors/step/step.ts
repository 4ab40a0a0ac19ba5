import type { AnyEventObject } from 'xstate';
import { invariant } from '../../../../machines/assert.ts';
import { ERROR } from '../../../../machines/error-codes.ts';
import { jsonList } from '../../../../machines/json-text.ts';
import { fromJson } from '../../../../machines/parse-json.ts';
import { type ActorRequest, isRequestType } from '../../../../machines/server/actor-requests.ts';
import {
  type CauseType,
  type DurableActorEffect,
  type DurableActorEvent,
  durableActorMachine,
  type Resting,
} from '../../../../machines/server/durable-actor.machine.ts';
import { stateText } from '../../../core/runtime/plain-data.ts';
import { createStepper } from '../../../core/runtime/step.ts';
import { isActiveIn } from '../../../core/util/state-paths.ts';
import { bytesOfJson } from '../../../core/wire/values.ts';
import { isRunning, snapshotOf } from '../../../core/xstate/actors.ts';
import { type ActorRow, measureRow, type OutboxMessage } from '../../wire/actor-changes.ts';
import { encodeRow } from '../../wire/actor-encoding.ts';
import { type ActorType, type ActorTypes, knowsEvent, listEventTypes } from '../model/actor-types.ts';
import { MAX_EVENT_PARTS } from '../model/capture.ts';
import { hideCredentials } from '../model/error-fields.ts';
import { computeFields, hasFailed, isStale, refillFields } from '../model/indexes.ts';
import { isLaterVersion } from '../model/migration.ts';
import {
  DAMAGED_MESSAGE,
  eventTypeOf,
  type Invocation,
  isDamaged,
  listInvocations,
  parseDetails,
  parseValue,
  parseView,
  pausedRow,
  restingStateOf,
  splitName,
  withDetails,
  withStatus,
} from '../model/record.ts';
import { describeError, Unstorable } from '../model/values.ts';
import {
  END_EVENT_TYPES,
  FAILURE_EVENT_TYPES,
  machineOf,
  REJECTED,
  RESOLVED,
  resolveNodes,
} from '../model/xstate.ts';
import { importActor } from './import.ts';
import { type Address, LiveActor, type StepContext } from './live-actor.ts';
import { NO_UPGRADE, type Replacement, restore, UnreadableChild } from './restore.ts';
import {
  type Diagnostics,
  HELD,
  type InvocationUpdate,
  refuse,
  type Stepped,
  type StepResult,
  UNCHANGED,
  type UserCodeFailure,
} from './result.ts';
import { MAX_ROW_LENGTH, save } from './save.ts';

/**
 * This file executes one step of a durable actor: given the stored row and a trigger, it computes the new row. It is
 * shared by the runtime, `actorum check` and the history checker. It keeps no state between calls, so a step depends
 * only on what is stored.
 */

/**
 * The trigger of a step, such as a client request, a timer or a message. String events and inputs are encoded by
 * `values.ts`.
 */
export type Cause = { readonly traceparent?: string | undefined } & (
  | ActorRequest
  | { readonly type: 'retry'; readonly hasDeadLetters: boolean }
  | { readonly type: 'recover' }
  /** Saves the migration of an active actor only if it starts a timer or an invocation. */
  | { readonly type: 'migrate'; readonly onlyToStart: true }
  /** Recomputes the actor's indexed fields, without running a transition or saving a migration. */
  | { readonly type: 'index' }
  | { readonly type: 'message'; readonly message: OutboxMessage; readonly checked?: Checked | undefined }
  | { readonly type: 'timer'; readonly key: string }
  /** An event sent asynchronously by an invocation or an action. See `StepContext.sendLater`. */
  | {
      readonly type: 'invocation';
      readonly from: string | null;
      readonly to: Address;
      readonly event: AnyEventObject;
    }
);

/** The result of validating an external event, which an application has sent with the SQL function `actorum.send`. */
export type Checked =
  | { readonly kind: 'invalid'; readonly reason: string }
  /** `event` and `input` are the schemas' outputs. `creationProblem` says why the event cannot create a missing actor. */
  | {
      readonly kind: 'valid';
      readonly event: string;
      readonly input?: string | undefined;
      readonly creationProblem?: string | undefined;
    };

/** Internal jobs that the runtime handles itself, without running user code. */
export type Edit =
  /** Changes nothing itself. The actor's timers that are due by `untilMs` fire ahead of it. */
  | { readonly type: 'due'; readonly untilMs: number }
  /** Deletes an expired actor. If the actor has had no step since `index`, this job becomes a `remove` step. */
  | { readonly type: 'expire'; readonly index: number }
  /** Saves the updated attempt counters of invocations. The map is keyed by invocation key. */
  | { readonly type: 'attempt'; readonly invocations: ReadonlyMap<string, Invocation> }
  | ({ readonly type: 'suspend' } & Suspension);

/** A fault outside a step. It suspends the actor only if its `source` still runs. An invocation is named by its key. */
export type Suspension = UserCodeFault & {
  readonly source: 'actor' | 'invocations' | { readonly key: string };
};

/** Describes a failure of user code that is not an exception, such as a missed deadline or an executor crash. */
export type UserCodeFault = { readonly reason: string; readonly stack?: string | undefined };

/** What the user's code has thrown, for the `onError` hook. */
type Thrown = { readonly thrown?: unknown };

/** How the user's machine has run. The `durable-actor` chart gets this as an event, and decides what follows. */
type MachineRun = Diagnostics &
  Thrown &
  (
    | { readonly type: 'step.taken'; readonly isFinal: boolean; readonly result: LiveResult }
    | { readonly type: 'step.ignored'; readonly row: ActorRow }
    | { readonly type: 'step.unknown'; readonly reason: string; readonly isRefused?: true }
    | { readonly type: 'step.failed' | 'step.unreadable'; readonly failure: UserCodeFailure }
  );

/** A result inside the executor, where it may refer to objects of user code. */
export type LiveResult = StepResult & Thrown & { readonly forInvocations?: InvocationUpdate | undefined };

const stepper = createStepper(durableActorMachine);
const RESTING_SNAPSHOTS = new Map(
  (['absent', 'active', 'paused', 'done', 'suspended'] satisfies Resting[]).map((value) => [
    value,
    stepper.machine.resolveState({ value, context: { isExplicit: false, step: null } }),
  ]),
);

/**
 * Executes one step of an actor, and returns the result without storing it.
 * @param name the actor's name, as `type/id`
 * @param row the actor's stored row, or null if it does not exist
 * @param fault if set, the step fails with this fault without running user code
 */
export function step(
  types: ActorTypes,
  name: string,
  row: ActorRow | null,
  cause: Cause,
  context: StepContext,
  fault: UserCodeFault | null = null,
): LiveResult {
  const type = types.get(splitName(name)[0]);
  if (type === undefined) return refuseUnknownType(name, cause);
  if (cause.type === 'index')
    return row === null ? UNCHANGED : reindex(types, type, name, row, context, fault);
  const checked = cause.type === 'message' ? cause.checked : undefined;
  if (checked?.kind === 'invalid') return { kind: 'deadLetter', reason: checked.reason };
  if (checked?.creationProblem && row === null)
    return { kind: 'deadLetter', reason: checked.creationProblem };
  // Drop a message addressed to a child of a deleted actor. Delivering it would recreate the actor.
  if (row === null && cause.type === 'message' && cause.message.child !== undefined) return UNCHANGED;
  const resting = restingStateOf(row);
  if ('onlyToStart' in cause && (row === null || resting !== 'active' || isCurrent(types, name, row)))
    return UNCHANGED;
  const isExplicit = type.isExplicit && types.environment.enforcesExplicitCreation;
  const before = stepper.at(RESTING_SNAPSHOTS.get(resting)!, {
    isExplicit,
    step: null,
  });
  const chartEvent = toChartEvent(type, row, cause);
  let { snapshot, effects } = stepper.step(before, chartEvent);
  let machineRun: MachineRun | null = null;
  if (effects[0]?.type === 'run') {
    const run = () => runMachine(types, type, name, row, resting, cause, context, fault);
    const seed = () => `${name} ${context.token} ${row?.view}`;
    machineRun = fault !== null ? run() : types.environment.runStep(context.nowMs, seed, run);
    ({ effects } = stepper.step(snapshot, machineRun));
  }
  // A read gives an incompatible actor the status `error`, so a retry must not call it healthy.
  const findMisfit = () =>
    row === null || isCurrent(types, name, row)
      ? undefined
      : (fault?.reason ?? show(types, name, row, context).fault);
  const result = applyEffects(effects, row, machineRun, () =>
    buildRefusal(type, name, row, chartEvent.type as CauseType, machineRun, findMisfit),
  );
  if (row !== null && isDamaged(row) && (result.kind === 'stepped' || result.kind === 'suspended'))
    return isRequestType(cause.type)
      ? refuse(ERROR.abort, `${formatName(name)} cannot change: ${DAMAGED_MESSAGE}`)
      : HELD;
  if (machineRun === null || machineRun.type === 'step.taken') return result;
  return { event: machineRun.event, failure: machineRun.failure, thrown: machineRun.thrown, ...result };
}

function toChartEvent(
  { version }: ActorType,
  row: ActorRow | null,
  cause: Exclude<Cause, { type: 'index' }>,
): DurableActorEvent {
  if (cause.type === 'retry')
    return { type: 'retry', hasDeadLetters: 'hasDeadLetters' in cause && cause.hasDeadLetters };
  if (cause.type === 'send' || cause.type === 'message')
    return { type: cause.type, hasInput: inputTextOf(cause) !== undefined };
  if (cause.type === 'import') return { type: 'create' };
  if (cause.type !== 'recover') return { type: cause.type };
  return { type: 'recover', isOutdated: row !== null && isLaterVersion(version, row.summary.version) };
}

/** Carries out what the chart has decided. The first effect determines the kind of the result. */
function applyEffects(
  [effect, next]: readonly DurableActorEffect[],
  row: ActorRow | null,
  machineRun: MachineRun | null,
  refuseRequest: () => StepResult,
): LiveResult {
  switch (effect?.type) {
    case 'write':
      invariant(machineRun?.type === 'step.taken', 'only a step that was taken is written');
      return next?.type === 'pause' && machineRun.result.kind === 'stepped'
        ? { ...machineRun.result, row: pausedRow(machineRun.result.row) }
        : machineRun.result;
    case 'suspend':
      invariant(row !== null && machineRun?.type === 'step.failed', 'only a failed step suspends its actor');
      return suspend(row, machineRun.failure);
    case 'keep':
      invariant(machineRun?.type === 'step.unknown', 'only an unknown event becomes a dead letter');
      return {
        kind: 'deadLetter',
        reason: machineRun.reason,
        ...(machineRun.isRefused && { isRefused: true }),
      };
    case 'pause':
      return recordRepair(row && pausedRow(row));
    case 'discard':
      return recordRepair(row);
    case 'erase':
      return row === null ? UNCHANGED : { kind: 'deleted' };
    case 'refuse':
      return refuseRequest();
    case 'hold':
      return HELD;
    case 'run':
    case undefined:
      return UNCHANGED;
  }
}

/** Recomputes an actor's indexed fields. The result has a new row only if the stored fields were outdated. */
function reindex(
  types: ActorTypes,
  type: ActorType,
  name: string,
  row: ActorRow,
  context: StepContext,
  fault: UserCodeFault | null,
): StepResult {
  const stored = { fields: row.fields, stamp: row.summary.stamp };
  if (!isStale(type.indexes, stored.stamp) && !hasFailed(stored.stamp)) return UNCHANGED;
  const live = new LiveActor(types, type, name, context);
  const compute = () => {
    try {
      if (fault !== null) throw new Error(fault.reason);
      restore(live, row);
      return refillFields(type, stored, snapshotOf(live.root) as never);
    } catch (error) {
      return refillFields(type, stored, describeError(error));
    } finally {
      live.phase = 'discarded';
    }
  };
  const { fields, stamp, failure } = types.environment.runStep(context.nowMs, () => name, compute);
  const refilled = { ...row, fields, summary: { ...row.summary, stamp } };
  const result: StepResult = stamp === stored.stamp ? UNCHANGED : { kind: 'updated', row: refilled };
  if (failure === null) return result;
  const text = `lookups do not find ${formatName(name)}: ${failure.slice(0, MAX_REASON_LENGTH)}`;
  return { ...result, failure: { text, isUnreadable: true } };
}

/** Stores a repair that runs no machine as a step, so that the history shows it. */
function recordRepair(row: ActorRow | null): StepResult {
  return row === null ? UNCHANGED : { kind: 'stepped', row, emitted: '[]', sent: [], isIgnored: false };
}

/** Suspends an actor: sets its status to `error` and records the reason, but keeps its state. */
function suspend(row: ActorRow, failure: UserCodeFailure): StepResult {
  const { text: reason, stack } = failure;
  const details = { suspended: reason, ...(stack && { stack: stack.slice(0, MAX_STACK_LENGTH) }) };
  return { kind: 'suspended', row: withDetails(withStatus(row, 'error', reason), details), failure };
}

/** Formats an actor's name for errors and logs. For example, `order/o-17` becomes `order o-17`. */
export function formatName(name: string): string {
  return splitName(name).join(' ');
}

function refuseUnknownType(name: string, cause: Cause): StepResult {
  if (cause.type === 'discard') return UNCHANGED;
  if (cause.type === 'message') return { kind: 'deadLetter', reason: describeMissingType(name) };
  const text = `${formatName(name)} cannot be read: the process that runs it has no machine "${splitName(name)[0]}"; start it with that machine`;
  return { ...refuse(ERROR.keyDoesNotExist, text), failure: { text, isUnreadable: true } };
}

function describeMissingType(name: string): string {
  return `this code has no machine "${splitName(name)[0]}"`;
}

const MAX_REASON_LENGTH = 2000;
const MAX_STACK_LENGTH = 8000;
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

function runMachine(
  types: ActorTypes,
  type: ActorType,
  name: string,
  stored: ActorRow | null,
  resting: Resting,
  cause: Cause,
  context: StepContext,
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
    instances[instances.push(new LiveActor(types, type, name, instanceContext)) - 1]!;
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
      if (cause.type === 'message') first.deriveKeysFrom('creation', cause.message.id);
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

function isCreation({ type }: Cause): boolean {
  return type === 'create' || type === 'import';
}

function saveIndexed(live: LiveActor): ActorRow {
  return save(live, computeFields(live.type, snapshotOf(live.root) as never));
}

/** Reports whether a trigger is background maintenance: recovery, reindexing or background migration. */
export function isInspection(cause: { readonly type: Cause['type'] }): boolean {
  return cause.type === 'recover' || cause.type === 'index' || 'onlyToStart' in cause;
}

/** Reports whether a step that delivers no event is stored. The flags tell what loading has done to the actor. */
function mustStoreStep(cause: Cause, hasChanged: boolean, hasStarted: boolean): boolean {
  if ('onlyToStart' in cause) return hasStarted;
  if (cause.type === 'recover') return hasChanged;
  return isRequestType(cause.type) && cause.type !== 'fire';
}

/** Returns the encoded event of a request or a message, and an empty text for other triggers. */
export function eventTextOf(cause: Cause | Edit): string {
  if (cause.type === 'send') return cause.event;
  if (cause.type !== 'message') return '';
  return cause.checked?.kind === 'valid' ? cause.checked.event : cause.message.event;
}

/** Returns the encoded input with which a request or a message creates a missing actor, if it has one. */
export function inputTextOf(cause: Cause | Edit): string | undefined {
  if (cause.type !== 'message') return 'input' in cause ? cause.input : undefined;
  return cause.checked?.kind === 'valid' ? cause.checked.input : cause.message.input;
}

function resolveInput({ types, type, name }: LiveActor, cause: Cause): unknown {
  const input = inputTextOf(cause);
  if (input !== undefined) return types.codec.decode(input);
  return types.environment.defaultInput(name, type.schemas);
}

/** An event for the machine. `run` delivers it, and reports whether it had an effect. */
type Delivery = { readonly event: AnyEventObject; run(): boolean };
/** The reason why the current code cannot handle a message, which then becomes a dead letter. */
type UnknownMessage = { readonly unknown: string };

/** Returns the event that `cause` should deliver, or null if there is none. */
function prepareDelivery(live: LiveActor, cause: Cause): Delivery | UnknownMessage | null {
  const { codec, environment } = live.types;
  if (cause.type === 'timer') {
    const timer = live.timers.find(({ key }) => key === cause.key);
    // The timer is missing if a deploy removed its `after` transition. In that case, just save the actor without it.
    if (timer === undefined) return { event: { type: 'xstate.after' }, run: () => true };
    return { event: live.eventOf(timer), run: () => live.fire(timer) };
  }
  if (cause.type === 'fire') {
    const timer = live.timers.find(({ key }) => key === (cause.timer ?? key));
    return timer === undefined ? null : { event: live.eventOf(timer), run: () => live.fire(timer) };
  }
  if (cause.type === 'invocation') {
    const { from, to } = cause;
    const source = live.findActor(from ?? undefined);
    if (source === undefined || !isRunning(source)) return null;
    const event = live.withOwnRefs(cause.event, MAX_EVENT_PARTS);
    // An invocation ends once. Its other events are not stored, and each attempt may send different ones.
    if (to[1] === from && END_EVENT_TYPES.includes(event?.type))
      live.deriveKeysFrom(event.type, source.sessionId);
    if (FAILURE_EVENT_TYPES.includes(event?.type)) codec.noteRejection(event.data, live);
    return { event, run: () => live.deliver(to, event) };
  }
  if (cause.type === 'message') return prepareMessage(live, { ...cause.message, event: eventTextOf(cause) });
  if (cause.type !== 'send') return null;
  const event = codec.decode(cause.event, live) as AnyEventObject;
  return { event, run: () => !environment.refusesEvent(event.type) && live.deliver([live.name], event) };
}

function prepareMessage(
  live: LiveActor,
  { id, event: text, child, invocation }: OutboxMessage,
): Delivery | UnknownMessage {
  if (live.types.environment.lacksMessages) return { unknown: 'this build knows no events of other actors' };
  let event: AnyEventObject;
  try {
    event = live.types.codec.decode(text, live) as AnyEventObject;
  } catch (error) {
    // Decoding can fail if the sender ran different code and used a class that is not registered here.
    return { unknown: describeError(error).slice(0, MAX_REASON_LENGTH) };
  }
  const receiver = live.findActor(child);
  const machine = machineOf(receiver?.logic);
  const sender = live.findActor(invocation);
  if (invocation !== undefined && (sender === undefined || !isRunning(sender)))
    return { event, run: () => false };
  if (machine !== null && !knowsEvent(machine, event.type))
    return { unknown: `the machine ${machine.id} does not know ${event.type}` };
  live.deriveKeysFrom('message', id);
  return { event, run: () => receiver !== undefined && live.offer(receiver, event) };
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
        event: live.types.codec.encode(event, (path) => `event${path} for ${to}`, live),
      };
    });
}

/** Reports whether a value is a valid event. The check is needed because user code can send anything. */
function hasType(event: unknown): event is AnyEventObject {
  return typeof (event as Partial<AnyEventObject> | null | undefined)?.type === 'string';
}

function describeCause(row: ActorRow | null, cause: Cause): string {
  if (cause.type === 'invocation') {
    if (!hasType(cause.event)) return 'an event without a type';
    const { type } = cause.event;
    const promise = listInvocations(row).find(({ key }) => key === cause.from);
    if (promise === undefined || (type !== RESOLVED && type !== REJECTED)) return type;
    // If XState generated the promise's id (such as `0.order.charging`), show the more readable name from `setup`
    // instead.
    const name = /^\d+\./.test(promise.id) && !promise.src.startsWith('xstate.') ? promise.src : promise.id;
    return `the ${type === RESOLVED ? 'output' : 'error'} of its promise ${name}`;
  }
  const text = eventTextOf(cause);
  const type = !text.startsWith('{') ? null : (fromJson(text) as AnyEventObject).type;
  if (cause.type === 'migrate') return 'its migration';
  return (
    type ?? (row === null ? 'its creation' : cause.type === 'replace' ? 'its new state' : `a ${cause.type}`)
  );
}

function buildRefusal(
  type: ActorType,
  name: string,
  row: ActorRow | null,
  cause: CauseType,
  machineRun: MachineRun | null,
  findMisfit: () => string | undefined,
): StepResult {
  const title = formatName(name);
  const shown = machineRun?.type === 'step.ignored' ? machineRun.row : row;
  if (shown === null && machineRun === null) {
    const advice =
      cause === 'send'
        ? '; its type requires explicit creation, so create it with PUT, or send the event with an input'
        : '';
    return refuse(ERROR.keyDoesNotExist, `${title} does not exist${advice}`);
  }
  const { value = null, status = 'error', output } = shown === null ? {} : parseView(shown);
  const accepts =
    status === 'active' && !machineRun?.failure?.isUnreadable ? listEventTypes(type.machine, value) : [];
  const refused = (text: string) => refuse(ERROR.abort, text, { refusal: { value, accepts } });
  if (machineRun?.failure !== undefined) return refused(machineRun.failure.text);
  if (cause === 'create') return refused(`${title} exists already`);
  if (status === 'paused') return refused(`${title} is paused; resume it first`);
  const misfit = cause === 'retry' ? findMisfit() : undefined;
  if (misfit !== undefined)
    return refused(`${misfit}. A retry cannot help: deploy code that can read it, or replace its state`);
  if (cause === 'retry')
    return refused(
      `${title} is not suspended and has no dead letters to redeliver, so there is nothing to retry`,
    );
  if (status === 'done' && cause !== 'send')
    return refused(`${title} is done, so there is nothing to ${cause}`);
  if (status === 'error')
    return refused(`${output}. It is suspended until it is retried, replaced or deleted`);
  if (cause === 'migrate') return refused(`${title} needs no migration`);
  if (cause === 'fire') return refused(`${title} has no such timer; it may have fired or been cancelled`);
  const event = String(machineRun?.event?.type);
  const where = status === 'active' ? stateText(value) || status : status;
  const why = accepts.includes(event)
    ? `a guard refuses this ${event}`
    : accepts.length === 0
      ? 'it accepts no events'
      : `it accepts ${accepts.join(', ')}, not ${event}`;
  return refused(`${title} ${row === null ? 'does not exist, and would start as' : 'is'} ${where}: ${why}`);
}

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
  return resolveNodes(type.machine, value)?.every(({ path }) => isActiveIn(value, path)) === true;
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
    const unknown = live.timers.filter((timer) => live.lacksEventOf(timer)).map(eventTypeOf);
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

/** Applies an internal update to an actor's row. Does nothing unless the actor is active. */
export function applyEdit(
  name: string,
  row: ActorRow,
  edit: Exclude<Edit, { type: 'due' | 'expire' }>,
): StepResult {
  if (row.summary.status !== 'active' || isDamaged(row)) return UNCHANGED;
  if (edit.type === 'suspend') {
    const { reason, stack, source } = edit;
    if (source === 'invocations' && !row.needsRecovery) return UNCHANGED;
    if (typeof source === 'object' && !listInvocations(row).some(({ key }) => key === source.key))
      return UNCHANGED;
    return suspend(row, { text: reason, isUnreadable: false, stack });
  }
  const { children = [] } = parseDetails(row, name);
  const updatedChildren = children.map((child) => {
    const invocation = child.invocation && edit.invocations.get(child.key);
    return invocation === undefined ? child : { ...child, invocation };
  });
  if (updatedChildren.every((child, position) => child === children[position])) return UNCHANGED;
  return { kind: 'updated', row: withDetails(row, { children: updatedChildren }, name) };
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
