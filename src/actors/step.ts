import type { AnyEventObject, AnyStateNode, SnapshotFrom } from 'xstate';
import { type ActorRow, headOf, type OutboxMessage } from '../../machines/durable/changes.ts';
import {
  type CauseType,
  type DurableActorEvent,
  durableActorMachine,
  type Resting,
} from '../../machines/durable/durable-actor.machine.ts';
import { encodeRow } from '../../machines/durable/encoding.ts';
import type { Json } from '../../machines/json.ts';
import { ERROR, type Outcome } from '../../machines/operations.ts';
import { richText } from '../client/values.ts';
import { bytesOfJson } from '../protocol/values.ts';
import { stateText } from '../runtime/plain-data.ts';
import { createStepper } from '../runtime/step.ts';
import { type ActorType, type ActorTypes, takenBy } from './actor-types.ts';
import { type Address, LiveActor, type StepContext } from './live-actor.ts';
import { isLater } from './migration.ts';
import { load, MAX_ROW_LENGTH, type Replacement, save } from './persistence.ts';
import {
  detailsOf,
  failedView,
  type Invocation,
  invocationsOf,
  partsOf,
  pausedRow,
  restingStateOf,
  rowOf,
  viewOf,
} from './record.ts';
import { reasonOf, Unstorable } from './values.ts';
import { activeNodes, isRunning, nodesOf, REJECTED, RESOLVED, snapshotOf } from './xstate-internals.ts';

/**
 * One step of a durable actor: a stored row and a cause give a new row. The owner, `actorum check` and the checker of
 * histories share this function. It keeps nothing between calls, so no step can depend on an actor that stayed in memory.
 */

/** Why an actor takes a step. Events and inputs in texts are encoded by `values.ts`. */
export type Cause = { readonly traceparent?: string | undefined } & (
  | { readonly type: 'create'; readonly input?: string | undefined }
  | { readonly type: 'send'; readonly event: string }
  | { readonly type: 'retry' | 'pause' | 'resume' | 'remove' | 'recover' }
  /** `state` is an encoded `Replacement`. */
  | { readonly type: 'replace'; readonly state: string }
  /** Fires the timer with this key, or else the next one, although it is not due. */
  | { readonly type: 'fire'; readonly timer?: string | undefined }
  | { readonly type: 'message'; readonly message: OutboxMessage }
  | { readonly type: 'timer'; readonly key: string }
  /** @see StepContext.sendLater */
  | {
      readonly type: 'invocation';
      readonly from: string | null;
      readonly to: Address;
      readonly event: AnyEventObject;
    }
);

/** Changes of a row that run no code of the user. */
export type Edit =
  /** Fires the first timer, if it is due at this time. It then becomes the cause `timer`. */
  | { readonly type: 'due'; readonly untilMs: number }
  /** Deletes a finished actor, unless it has had a step after `index`. It then becomes the cause `remove`. */
  | { readonly type: 'expire'; readonly index: number }
  /** Records the attempts of invocations, by their keys. */
  | { readonly type: 'attempt'; readonly invocations: ReadonlyMap<string, Invocation> }
  | { readonly type: 'suspend'; readonly reason: string };

/** What a step has led to. It is empty for a cause that no longer concerns the actor. */
export type StepResult = {
  /** Null deletes the actor. Left out if it stays as it is. */
  row?: ActorRow | null;
  /** The emitted events as a JSON list; present with each row. */
  emitted?: string;
  sent?: readonly OutboxMessage[];
  /** The error for the client. */
  refusal?: Extract<Outcome, { type: 'error' }>;
  /** The message stays in the outbox. */
  isHeld?: true;
  /** What has gone wrong, for the log. */
  failure?: { readonly text: string; readonly isUnreadable: boolean; readonly stack?: string | undefined };
  /** Events for running callbacks, by their keys. */
  forCallbacks?: LiveActor['forCallbacks'];
  /** The copy in which the step has run, if the actor had invocations before it. */
  live?: LiveActor | undefined;
  /** The event that the machine got. */
  event?: AnyEventObject | undefined;
  /** The state value in which the actor has ignored that event. */
  ignoredIn?: Json;
  /** The states in which a child has got that event. */
  childStates?: readonly AnyStateNode[] | undefined;
};

/** The end of the user's code, as an event of the chart. */
type MachineRun = Pick<
  StepResult,
  'event' | 'sent' | 'forCallbacks' | 'live' | 'row' | 'emitted' | 'failure' | 'ignoredIn' | 'childStates'
> & {
  readonly ended: DurableActorEvent;
};

const stepper = createStepper(durableActorMachine);
const RESTING = new Map(
  (['absent', 'active', 'paused', 'done', 'suspended'] satisfies Resting[]).map((value) => [
    value,
    stepper.machine.resolveState({ value, context: { isExplicit: false, step: null } }),
  ]),
);

/**
 * @param name the actor, as `type/id`
 * @param row null for an actor that does not exist
 * @param fault fails the step with this reason, without running the user's code
 */
export function step(
  types: ActorTypes,
  name: string,
  row: ActorRow | null,
  cause: Cause,
  context: StepContext,
  fault: string | null = null,
): StepResult {
  const type = types.get(partsOf(name)[0]);
  if (type === undefined) return withoutType(name, cause);
  // The child has ended with its deleted actor. A late answer to it creates no new one.
  if (row === null && cause.type === 'message' && cause.message.child !== undefined) return {};
  const resting = restingStateOf(row);
  const isExplicit = type.isExplicit && types.environment.enforcesExplicitCreation;
  const before = stepper.at(RESTING.get(resting) as SnapshotFrom<typeof durableActorMachine>, {
    isExplicit,
    step: null,
  });
  const isOutdated = () => row !== null && isLater(type.version, detailsOf(row).version ?? '');
  let { snapshot, effects } = stepper.step(
    before,
    cause.type === 'recover' ? { type: 'recover', isOutdated: isOutdated() } : { type: cause.type },
  );
  let ran: MachineRun | null = null;
  if (effects[0]?.type === 'run') {
    const run = () => runMachine(types, type, name, row, resting, cause, context, fault);
    const seed = () => `${name} ${context.token} ${row?.view}`;
    ran = types.environment.runStep(context.nowMs, seed, run);
    ({ effects } = stepper.step(snapshot, ran.ended));
  }
  const result: StepResult = { event: ran?.event };
  if (ran?.failure !== undefined) result.failure = ran.failure;
  if (ran?.ignoredIn !== undefined) result.ignoredIn = ran.ignoredIn;
  if (ran?.childStates !== undefined) result.childStates = ran.childStates;
  for (const effect of effects) {
    if (effect.type === 'write') write(result, ran as MachineRun);
    else if (effect.type === 'hold') result.isHeld = true;
    else if (effect.type === 'erase') Object.assign(result, row === null ? {} : { row: null });
    else if (effect.type === 'suspend')
      Object.assign(result, suspended(row as ActorRow, ran?.failure?.text ?? '', ran?.failure?.stack));
    else if (effect.type === 'pause')
      Object.assign(result, { row: pausedRow(result.row ?? (row as ActorRow)), emitted: '[]' });
    else if (effect.type === 'refuse') result.refusal = refusalOf(type, name, row, cause.type, ran);
  }
  return result;
}

function write(result: StepResult, { row, emitted, sent, forCallbacks, live }: MachineRun): void {
  result.row = row as ActorRow;
  result.emitted = emitted as string;
  result.sent = sent as readonly OutboxMessage[];
  result.forCallbacks = forCallbacks as LiveActor['forCallbacks'];
  result.live = live;
}

/** The actor as it was, with the status `error`. */
function suspended(row: ActorRow, reason: string, stack?: string): Pick<StepResult, 'row' | 'emitted'> {
  const details = {
    ...detailsOf(row),
    suspended: reason,
    ...(stack && { stack: stack.slice(0, MAX_STACK_LENGTH) }),
  };
  return { row: rowOf(failedView(row.view, reason), details), emitted: '[]' };
}

/** An actor in messages: `order o-17`. */
export function titleOf(name: string): string {
  return partsOf(name).join(' ');
}

function withoutType(name: string, cause: Cause): StepResult {
  const text = `${titleOf(name)} cannot be read: the process that runs it has no machine "${partsOf(name)[0]}"; start it with that machine`;
  const failure = { text, isUnreadable: true };
  if (cause.type === 'message') return { failure, isHeld: true };
  return { failure, refusal: { type: 'error', code: ERROR.keyDoesNotExist, text } };
}

const IGNORED = { type: 'step.ignored' } as const;
const MAX_REASON_LENGTH = 2000;
const MAX_STACK_LENGTH = 8000;
/** HTTP could neither read nor delete an actor with a longer id. */
const MAX_ID_BYTES = 1024;
/** A step must fit into one message between nodes, together with the event in its history. */
const MAX_STEP_BYTES = 12_100_000;

function runMachine(
  types: ActorTypes,
  type: ActorType,
  name: string,
  stored: ActorRow | null,
  resting: Resting,
  cause: Cause,
  context: StepContext,
  fault: string | null,
): MachineRun {
  const instances: LiveActor[] = [];
  const begin = (own: StepContext) =>
    instances[instances.push(new LiveActor(types, type, name, own)) - 1] as LiveActor;
  let event: AnyEventObject | undefined;
  let childStates: MachineRun['childStates'];
  let isReading = false;
  try {
    if (fault !== null) throw new Error(fault);
    let row = stored;
    if (row === null) {
      // The first event meets the stored state. Otherwise it could change a context that the machine gives to all actors.
      const first = begin({ ...context, token: context.token && `${context.token}c` });
      first.create(inputOf(first, cause));
      row = save(first);
    }
    if (cause.type !== 'create') {
      const live = begin(context);
      const replacement =
        cause.type === 'replace' ? (types.codec.decode(cause.state, live) as Replacement) : undefined;
      isReading = replacement === undefined;
      const hasMigrated = load(live, row, replacement);
      // The sender may have a class that this code lacks.
      isReading = cause.type === 'message';
      const delivery = deliveryOf(live, cause);
      isReading = false;
      event = delivery?.event;
      if (cause.type === 'message' && cause.message.child !== undefined) {
        const child = live.actorOf(cause.message.child);
        childStates = child && activeNodes(snapshotOf(child));
      }
      const isResumed = resting === 'suspended' || resting === 'paused';
      const staysPaused = cause.type === 'replace' && resting === 'paused';
      if (isResumed) restartInvocations(live, row, context, staysPaused ? 0 : 1);
      const isRepair = isResumed || cause.type === 'resume' || cause.type === 'replace';
      if (!(delivery?.run() ?? (isRepair || (hasMigrated && cause.type === 'recover')))) {
        const ignoredIn = snapshotOf(live.root).value as Json;
        return { ended: IGNORED, event, ignoredIn, ...(stored === null ? { row } : {}) };
      }
      row = save(live);
    }
    const last = instances.at(-1) as LiveActor;
    const both = <T>(listOf: (live: LiveActor) => T[]) =>
      instances.length === 1 ? listOf(last) : instances.flatMap(listOf);
    const emitted = both((live) => live.emitted);
    const ran: MachineRun = {
      ended: { type: 'step.taken', isFinal: snapshotOf(last.root).status !== 'active' },
      row,
      event,
      childStates,
      emitted: emitted.length === 0 ? '[]' : `[${emitted.map(richText)}]`,
      sent: messagesOf(instances, context),
      forCallbacks: both((live) => live.forCallbacks),
      live: stored?.needsRecovery ? last : undefined,
    };
    checkSize(row, ran);
    for (const live of instances) live.phase = 'ended';
    instances.length = 0;
    return ran;
  } catch (error) {
    const on = hasType(event) && cause.type !== 'invocation' ? event.type : nameOfCause(stored, cause);
    const what = isReading ? 'cannot be read by this code' : `fails on ${on}`;
    const text = `${titleOf(name)} ${what}: ${reasonOf(error).slice(0, MAX_REASON_LENGTH).replaceAll('\n', ' ')}`;
    const isOwn = isReading || fault !== null || error instanceof Unstorable;
    const stack =
      !isOwn && error instanceof Error && typeof error.stack === 'string' ? error.stack : undefined;
    const ended = { type: isReading ? 'step.unreadable' : 'step.failed' } as const;
    return { ended, event, failure: { text, isUnreadable: isReading, stack } };
  } finally {
    for (const live of instances) live.phase = 'discarded';
  }
}

function inputOf({ types, type, name }: LiveActor, cause: Cause): unknown {
  if (cause.type === 'create' && cause.input !== undefined) return types.codec.decode(cause.input);
  return types.environment.defaultInput(name, type.schemas);
}

/** The event of a cause. `run` gives it to the actor, and returns whether the result counts. Null for a cause without one. */
function deliveryOf(
  live: LiveActor,
  cause: Cause,
): { readonly event: AnyEventObject; run(): boolean } | null {
  const { codec, environment } = live.types;
  if (cause.type === 'timer') {
    const timer = live.timers.find(({ key }) => key === cause.key);
    // A deploy may have removed the `after` of the timer. The actor is then saved without it.
    if (timer === undefined) return { event: { type: 'xstate.after' }, run: () => true };
    return { event: timer.event, run: () => live.fire(timer) };
  }
  if (cause.type === 'fire') {
    const timer = live.timers.find(({ key }) => key === (cause.timer ?? key));
    return timer === undefined ? null : { event: timer.event, run: () => live.fire(timer) };
  }
  if (cause.type === 'invocation') {
    const { from, to, event } = cause;
    const source = live.actorOf(from ?? undefined);
    if (source === undefined || !isRunning(source)) return null;
    return {
      event,
      run: () => live.deliver(to, event),
    };
  }
  if (cause.type !== 'send' && cause.type !== 'message') return null;
  const { event: text, child } = cause.type === 'send' ? { ...cause, child: undefined } : cause.message;
  const event = codec.decode(text, live) as AnyEventObject;
  if (cause.type === 'send' && environment.refusesEvent(event.type)) return { event, run: () => false };
  const to: Address = child === undefined ? [live.name] : [live.name, child];
  return { event, run: () => live.deliver(to, event) };
}

/** After a suspension or a pause, the invocations start again under their keys. @param starts 0 if they go on waiting */
function restartInvocations(
  live: LiveActor,
  row: ActorRow,
  { epoch, traceparent }: StepContext,
  starts: 0 | 1,
): void {
  const earlier = new Map(detailsOf(row).children?.map(({ key, invocation }) => [key, invocation?.attempts]));
  for (const [{ sessionId }, child] of live.children) {
    if (child.invocation === undefined) continue;
    const { kind, sinceMs } = child.invocation;
    child.invocation = {
      kind,
      sinceMs,
      epoch,
      attempts: (earlier.get(sessionId) ?? 0) + starts,
      traceparent,
    };
  }
}

function messagesOf(
  instances: readonly LiveActor[],
  { token, traceparent }: StepContext,
): readonly OutboxMessage[] {
  if (instances.every(({ outgoing }) => outgoing.length === 0)) return [];
  return instances
    .flatMap((live) => live.outgoing.map((one) => [live, ...one] as const))
    .map(([live, [to, child], event], position) => {
      // The receiver would fail on it at each retry.
      if (!hasType(event)) throw new Unstorable(`its event for ${to} has no type`);
      if (new TextEncoder().encode(partsOf(to)[1]).length > MAX_ID_BYTES)
        throw new Unstorable(`it sends ${event.type} to an id of more than ${MAX_ID_BYTES} bytes`);
      return {
        id: `${token}.${position}`,
        from: live.name,
        to,
        ...(child === undefined ? {} : { child }),
        ...(traceparent === undefined ? {} : { traceparent }),
        event: live.types.codec.encode(event, (path) => `event${path} for ${to}`, live),
      };
    });
}

/** The user's code can send any value as an event. */
function hasType(event: unknown): event is AnyEventObject {
  return typeof (event as Partial<AnyEventObject> | null | undefined)?.type === 'string';
}

function nameOfCause(row: ActorRow | null, cause: Cause): string {
  if (cause.type === 'invocation') {
    if (!hasType(cause.event)) return 'an event without a type';
    const { type } = cause.event;
    const promise = invocationsOf(row).find(({ key }) => key === cause.from);
    if (promise === undefined || (type !== RESOLVED && type !== REJECTED)) return type;
    // XState numbers an `invoke` without an id, as in `0.order.charging`.
    const name = /^\d+\./.test(promise.id) && !promise.src.startsWith('xstate.') ? promise.src : promise.id;
    return `the ${type === RESOLVED ? 'output' : 'error'} of its promise ${name}`;
  }
  const text = cause.type === 'send' ? cause.event : cause.type === 'message' ? cause.message.event : '';
  const type = !text.startsWith('{') ? null : (JSON.parse(text) as AnyEventObject).type;
  return (
    type ?? (row === null ? 'its creation' : cause.type === 'replace' ? 'its new state' : `a ${cause.type}`)
  );
}

function refusalOf(
  type: ActorType,
  name: string,
  row: ActorRow | null,
  cause: CauseType,
  ran: MachineRun | null,
): Extract<Outcome, { type: 'error' }> {
  const title = titleOf(name);
  const shown = row ?? ran?.row;
  if (shown == null && ran === null) {
    const advice = cause === 'send' ? '; its type asks for explicit creation, so create it with PUT' : '';
    return { type: 'error', code: ERROR.keyDoesNotExist, text: `${title} does not exist${advice}` };
  }
  const { value = null, status = 'error' } = shown == null ? {} : headOf(shown.view);
  const takes = status === 'active' && !ran?.failure?.isUnreadable ? takenBy(type.machine, value) : [];
  const refused = (text: string) =>
    ({ type: 'error', code: ERROR.abort, text, refusal: { value, takes } }) as const;
  if (ran?.failure !== undefined) return refused(ran.failure.text);
  if (cause === 'create') return refused(`${title} exists already`);
  if (status === 'paused') return refused(`${title} is paused; resume it first`);
  if (cause === 'retry') return refused(`${title} is not suspended, so there is nothing to retry`);
  if (status === 'done' && cause !== 'send')
    return refused(`${title} is done, so there is nothing to ${cause}`);
  if (status === 'error')
    return refused(
      `${viewOf(shown as ActorRow).output}. It is suspended until it is retried, replaced or deleted`,
    );
  if (cause === 'fire') return refused(`${title} has no such timer; it may have fired or been cancelled`);
  const event = String(ran?.event?.type);
  const where = status === 'active' ? stateText(value) || status : status;
  const why = takes.includes(event)
    ? `a condition refuses this ${event}`
    : takes.length === 0
      ? 'it takes no events'
      : `it takes ${takes.join(', ')}, not ${event}`;
  return refused(`${title} ${row === null ? 'does not exist, and would start as' : 'is'} ${where}: ${why}`);
}

/** An actor as a read shows it, and the types of events that it takes. */
export type Shown = {
  readonly row: ActorRow;
  readonly takes: readonly string[];
  /** Why the code cannot read it. */
  readonly fault?: string;
};

/** Shows an actor without running the user's code; null if the row has another version, or an unknown state. */
export function showAsStored(types: ActorTypes, name: string, row: ActorRow): Shown | null {
  const type = types.get(partsOf(name)[0]);
  const { value, status } = headOf(row.view);
  if (type === undefined || (detailsOf(row).version ?? '') !== type.version) return null;
  if (nodesOf(type.machine, value) === null) return null;
  return { row, takes: status === 'active' ? takenBy(type.machine, value) : [] };
}

/** Shows an actor after its migrations. If the code cannot read it, it has the status `error` and the reason. Nothing is stored. */
export function show(types: ActorTypes, name: string, row: ActorRow, context: StepContext): Shown {
  const type = types.get(partsOf(name)[0]);
  if (type === undefined) return { row, takes: [] };
  const live = new LiveActor(types, type, name, context);
  try {
    const isHalted = ['suspended', 'paused'].includes(restingStateOf(row));
    const migrated = load(live, row) ? save(live) : row;
    const shown = isHalted ? row : migrated;
    const { value, status } = headOf(shown.view);
    return { row: shown, takes: status === 'active' ? takenBy(type.machine, value) : [] };
  } catch (error) {
    return unreadable(row, `${titleOf(name)} cannot be read by this code: ${reasonOf(error)}`);
  } finally {
    live.phase = 'discarded';
  }
}

/** Shows an actor that the code cannot read. */
export function unreadable(row: ActorRow, reason: string): Shown {
  return { row: { ...row, view: failedView(row.view, reason) }, takes: [], fault: reason };
}

/** Carries out an edit. A suspended or paused actor stays as it is. */
export function edited(row: ActorRow, edit: Exclude<Edit, { type: 'due' | 'expire' }>): StepResult {
  const details = detailsOf(row);
  if (details.suspended !== undefined || details.isPaused) return {};
  if (edit.type === 'suspend') {
    const failure = { text: edit.reason, isUnreadable: false };
    return row.needsRecovery ? { ...suspended(row, edit.reason), failure } : {};
  }
  const { children = [] } = details;
  const counted = children.map((child) => {
    const invocation = child.invocation && edit.invocations.get(child.key);
    return invocation === undefined ? child : { ...child, invocation };
  });
  if (counted.every((child, position) => child === children[position])) return {};
  return { row: rowOf(row.view, { ...details, children: counted }) };
}

/** @throws Unstorable if no follower could receive the step */
function checkSize(row: ActorRow, { emitted = '', sent = [] }: MachineRun): void {
  let length = emitted.length;
  for (const { from, to, event } of sent) length += 200 + from.length + to.length + event.length;
  if (length > MAX_ROW_LENGTH)
    throw new Unstorable(`the events that it sends and emits have more than ${MAX_ROW_LENGTH} characters`);
  // A character takes at most three bytes, also with its escape.
  if (3 * (length + row.view.length + row.details.length) <= MAX_STEP_BYTES) return;
  if (bytesOfJson([encodeRow(row), emitted, sent]) > MAX_STEP_BYTES)
    throw new Unstorable('its state and the events that it sends and emits have more than 12 MB together');
}
