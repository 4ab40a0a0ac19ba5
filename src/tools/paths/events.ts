import type {
  AnyActorLogic,
  AnyMachineSnapshot,
  AnyStateMachine,
  EventFromLogic,
  SnapshotFrom,
} from 'xstate';
import { durationText, eventText } from '../../core/runtime/introspection/labels.ts';
import { messageOf, truncated } from '../../core/util/format.ts';
import {
  childEventType,
  decodeEvent,
  endedChildOf,
  isInternal,
  ROUTE,
  takesEvent,
} from '../../core/xstate/events.ts';
import { detectInvocationKind } from '../../core/xstate/invocation-kind.ts';
import { activeStates, machineOf, outlineOf } from '../../core/xstate/outline.ts';
import { type Child, describeChild, isStub, listActors, listAwaited, listChildren } from './children.ts';
import { describeFieldsOf, describeMissingResult, watchFields } from './missing.ts';
import type { AnyModel, PartialModel } from './model.ts';
import { stateName } from './names.ts';
import { createTimerEvent, pendingOf, timerOf } from './pending.ts';

type Event = { readonly type: string; readonly [field: string]: unknown };

/** Stands for the events that only a wildcard takes: `other` for `*`, and `mouse.other` for `mouse.*`. */
const OTHER = 'other';

/** Which events are sent in a state: those that it handles, or any that the machine knows. */
export type Occasion = 'handled' | 'any';

/** For each event without an example, creates a version that notes when the machine reads its missing data. */
const watchers = new WeakMap<object, () => Event>();

export function watchedVersionOf(event: Event): Event {
  return watchers.get(event)?.() ?? event;
}

/** Whether an event, a result or an error comes from the user. All others are watched, or end a delay. */
export function isExample(event: Event): boolean {
  return !watchers.has(event) && timerOf(event) === undefined;
}

function withWatcher(event: Event, watch: (event: Event) => Event): Event {
  watchers.set(event, () => watch(event));
  return event;
}

function createBareEvent(type: string, known: object = {}): Event {
  return withWatcher({ type, ...known }, (event) =>
    watchFields(event, describeFieldsOf(`the event "${type}"`, 'events')),
  );
}

/**
 * The events that can happen in a state, those of the model first. A timer comes before a caller's event of the same
 * type, so that a path prefers to wait for it: that event may be internal.
 */
export function eventsIn<M extends AnyStateMachine>(
  model: PartialModel<M>,
  snapshot: SnapshotFrom<M>,
  occasion: Occasion = 'handled',
): EventFromLogic<M>[] {
  const { machine, events = [] } = model;
  const { status } = snapshot as AnyMachineSnapshot;
  const descriptors =
    status === 'active' ? [...new Set(activeStates(snapshot).flatMap((node) => node.events))] : [];
  const sent =
    occasion === 'any' && status !== 'error'
      ? [...descriptors, ...outlineOf(machine).descriptors.filter((one) => !isInternal(one))]
      : descriptors;
  const own: readonly Event[] =
    typeof events === 'function' ? [...events(snapshot)] : listSentEvents(machine, sent, events);
  if (status !== 'active') return own as EventFromLogic<M>[];
  const known = new Set(own.map(({ type }) => type));
  const routes = (outlineOf(machine).root.on.get(ROUTE) ?? []).map(({ target }) =>
    createBareEvent(ROUTE, { to: `#${target?.[0]?.id}` }),
  );
  const { timers } = pendingOf(snapshot);
  const delays = timers.running
    .filter(({ id }) => timers.canFire(id))
    .map(({ id }) => createTimerEvent(snapshot, id));
  const rivals = delays.filter(({ type }) => known.has(type) && !isInternal(type));
  const ends = [...listResults(model, snapshot, descriptors, occasion), ...delays, ...routes].filter(
    ({ type }) => !known.has(type),
  );
  return [...rivals, ...own, ...ends] as EventFromLogic<M>[];
}

/** Whether an active state has a transition for an event. */
export function isHandledIn(snapshot: AnyMachineSnapshot, type: string): boolean {
  return (
    snapshot.status === 'active' &&
    activeStates(snapshot).some(({ events }) => events.some((one) => takesEvent(one, type)))
  );
}

/** The types of the examples that no state of the machine handles, such as misspelt ones. */
export function listUnusedExamples({ machine, events = [] }: AnyModel): string[] {
  const types = new Set<string>(typeof events === 'function' ? [] : events.map(({ type }) => type));
  return [...types].filter((type) => !machine.events.some((descriptor) => takesEvent(descriptor, type)));
}

/** The events that a caller can send: the samples of each type that a descriptor takes, or the type alone. */
function listSentEvents(
  machine: AnyStateMachine,
  descriptors: readonly string[],
  samples: readonly Event[],
): Event[] {
  const sampleTypes = samples.map(({ type }) => type);
  const isSent = (type: string) => sampleTypes.includes(type) || !(isInternal(type) || type.endsWith('*'));
  const types = descriptors.flatMap((descriptor) => {
    if (descriptor !== '*' && !descriptor.endsWith('.*')) return [descriptor];
    // A spawned actor without an implementation leaves only its id.
    const named = [...machine.events, ...sampleTypes].filter((type) => takesEvent(descriptor, type));
    // A machine with samples for this wildcard may need their data.
    const hasOwnSample = named.some((type) => !machine.events.includes(type));
    return hasOwnSample ? named : [...named, descriptor.slice(0, -1) + OTHER];
  });
  return [...new Set(types)].filter(isSent).flatMap((type) => {
    const own = samples.filter((sample) => sample.type === type);
    return own.length === 0 ? [createBareEvent(type)] : own;
  });
}

/** The examples that an option such as `outputs` gives for a child. */
export function findExamples<T>(
  option: { readonly [actor: string]: readonly T[] } | undefined,
  { id, name }: Child,
): readonly T[] | undefined {
  const key = [id, name].find((one) => Object.hasOwn(option ?? {}, one));
  return key === undefined ? undefined : option?.[key];
}

/** The beginning of the message of `createFailure`. */
export const SIMULATED_FAILURE = 'simulated failure of';

/** The error with which a request fails if there is no example. It has no stack, which would differ between runs. */
export function createFailure(actor: string): Error {
  return Object.defineProperty(new Error(`${SIMULATED_FAILURE} ${actor}`), 'stack', { value: '' });
}

/** An actor without an implementation counts as a promise if the machine waits for its result. */
export function isPromise({ id, logic }: Child, snapshot: AnyMachineSnapshot): boolean {
  return logic
    ? detectInvocationKind(logic) === 'promise'
    : isHandledIn(snapshot, childEventType('done', id));
}

/** Whether a logic ends with a result: a promise, or a machine with a final state at its top. */
export function hasResult(logic: AnyActorLogic): boolean {
  const machine = machineOf(logic);
  const states = machine === null ? [] : outlineOf(machine).root.children;
  return detectInvocationKind(logic) === 'promise' || states.some(({ type }) => type === 'final');
}

type Results = Pick<AnyModel, 'outputs' | 'errors'>;

/** The events with which a child succeeds. */
export function listSuccesses({ outputs }: Results, child: Child): Event[] {
  const create = (output: unknown) => ({ type: childEventType('done', child.id), output, actorId: child.id });
  const watch = (event: Event) => watchFields(event, () => describeMissingResult(child.name));
  return findExamples(outputs, child)?.map(create) ?? [withWatcher(create(undefined), watch)];
}

/** The events with which a child fails. */
export function listFailures({ errors }: Results, child: Child): Event[] {
  const create = (error: unknown) => ({ type: childEventType('error', child.id), error, actorId: child.id });
  // Contexts often keep the error, so it stays a true `Error`, and only its prototype watches.
  const watch = () => {
    const describe = describeFieldsOf(`the error of "${child.name}"`, 'errors');
    const prototype = watchFields(Object.create(Error.prototype), describe);
    return create(Object.setPrototypeOf(createFailure(child.name), prototype));
  };
  return findExamples(errors, child)?.map(create) ?? [withWatcher(create(createFailure(child.name)), watch)];
}

/**
 * The events of the running children. A promise can always fail. Another actor fails only if the machine handles that,
 * or if `errors` has an example.
 */
function listResults(
  model: Results,
  snapshot: AnyMachineSnapshot,
  descriptors: readonly string[],
  occasion: Occasion,
): Event[] {
  const children = listChildren(snapshot);
  const named = [...new Set(descriptors.flatMap((type) => endedChildOf(type) ?? []))]
    .filter((id) => id in snapshot.children && !children.some((child) => child.id === id))
    .map((id) => ({ id, name: id, logic: undefined, isEnded: pendingOf(snapshot).ended.includes(id) }));
  const isHandled = (type: string) => descriptors.some((one) => takesEvent(one, type));
  return [...children, ...named].flatMap((child) => {
    const { id, isEnded } = child;
    if (isEnded) return [];
    const succeeds = canSucceed(
      model,
      snapshot,
      child,
      isHandled(childEventType('done', id)) || (occasion === 'any' && isPromise(child, snapshot)),
    );
    const fails =
      findExamples(model.errors, child) !== undefined ||
      isHandled(childEventType('error', id)) ||
      isPromise(child, snapshot);
    return [
      ...(succeeds ? listSuccesses(model, child) : []),
      ...(fails ? listFailures(model, child) : []),
      ...descriptors
        .filter((type) => type === childEventType('snapshot', id))
        .map((type) => createBareEvent(type)),
    ];
  });
}

/**
 * Whether a test can let a child succeed. If the machine has no transition for that, it may still read the child's snapshot.
 * A child machine that waits only for its timers is left alone, if it can end by itself.
 */
function canSucceed(
  { outputs }: Results,
  snapshot: AnyMachineSnapshot,
  child: Child,
  isHandled: boolean,
): boolean {
  const { id, name, logic } = child;
  const { sandbox } = pendingOf(snapshot);
  const canEnd = logic && (hasResult(logic) || detectInvocationKind(logic) === 'observable');
  if (!isHandled && !(canEnd && sandbox?.hasSeen(`read ${name}`))) return false;
  if (logic === undefined || isStub(logic) || findExamples(outputs, child) !== undefined) return true;
  const actor = listActors(snapshot).find((one) => one.id === id)!;
  if (!isHandled) return sandbox!.listUndelivered(actor).length > 0;
  return listAwaited(actor).length > 0 || !sandbox!.hasSeen(`end ${name}`);
}

/** The children that a step has stopped before their end. */
export function listAbandoned(before: AnyMachineSnapshot, event: Event, after: AnyMachineSnapshot): Child[] {
  if (before.status !== 'active') return [];
  const { children: started, stopped } = pendingOf(after).last;
  const current = after.status === 'active' ? listChildren(after) : [];
  const hasId = (children: readonly Child[], id: string) => children.some((child) => child.id === id);
  // A child that is replaced by another with the same id keeps running.
  const isStopped = (id: string) =>
    before.children[id] === undefined
      ? !hasId(current, id) || hasId(started, id)
      : stopped.includes(before.children[id]);
  return listChildren(before).filter(
    ({ id, isEnded }) => !isEnded && isStopped(id) && id !== endedChildOf(event.type),
  );
}

/**
 * An event in words, as a drawing has it: its type, `done`, `after 2 s` or `reset after 2 s`. Its data is added if others
 * have that type.
 */
export function eventName(
  { events }: AnyModel,
  snapshot: AnyMachineSnapshot,
  event: Event,
  possible: readonly Event[],
): string {
  const childOf = (type: string) => listChildren(snapshot).find(({ id }) => id === endedChildOf(type));
  const ownerOf = (type: string) => activeStates(snapshot).find(({ on }) => on.has(type));
  const labelOf = (type: string) => {
    const node = ownerOf(type);
    if (node !== undefined) return eventText(node, type);
    const child = childOf(type);
    return child === undefined ? type : `${child.name} ${decodeEvent(type).kind}`;
  };
  const { type, ...data } = event;
  const { delayMs, owner, source } = pendingOf(snapshot).scheduled.get(timerOf(event) ?? '') ?? {};
  if (owner !== undefined) return `${describeChild(source!)} after ${durationText(delayMs!)}`;
  if (delayMs !== undefined && !isInternal(type)) return `${type} after ${durationText(delayMs)}`;
  const words = [labelOf(type)];
  // Parallel states may have the same label, such as `done`.
  const isAmbiguous =
    isInternal(type) && possible.some((one) => one.type !== type && labelOf(one.type) === words[0]);
  if (isAmbiguous && ownerOf(type)) words.push(`in ${stateName(ownerOf(type)!)}`);
  // A function may yield thousands of events with much data.
  if (
    typeof events !== 'function' &&
    possible.some((one) => one !== event && one.type === type && timerOf(one) === undefined)
  )
    words.push(
      dataText(endedChildOf(type) === undefined ? data : 'output' in data ? data.output : data.error),
    );
  return words.join(' ');
}

/** A value for a name or a message, with at most so many characters. */
export function dataText(value: unknown, most = 200): string {
  const replace = (_name: string, inner: unknown) => {
    if (inner instanceof Error) return { ...inner, message: inner.message };
    if (inner instanceof Map || inner instanceof Set) return [...inner];
    if (typeof inner === 'function') return '(function)';
    return typeof inner === 'bigint' || Number.isNaN(inner) ? String(inner) : inner;
  };
  try {
    return truncated(JSON.stringify(value, replace) ?? 'undefined', most);
  } catch (error) {
    // An element of a page has cycles. A getter or a `toJSON` of the user may throw anything.
    const message = messageOf(error);
    return /circular|cyclic/.test(message) ? '…' : truncated(`(unprintable: ${message})`, most);
  }
}
