import type {
  AnyActor,
  AnyActorLogic,
  AnyMachineSnapshot,
  AnyStateMachine,
  EventFromLogic,
  SnapshotFrom,
} from 'xstate';
import { detectInvocationKind } from '../../runtime/introspection/invocation-kind.ts';
import { eventText } from '../../runtime/introspection/labels.ts';
import { truncated } from '../../util/format.ts';
import { ROUTE } from './config.ts';
import type { PartialModel } from './model.ts';
import { stateName } from './names.ts';
import { endedChildOf, pendingOf } from './pending.ts';

type Event = { readonly type: string; readonly [field: string]: unknown };

/** Stands for the events that only a wildcard takes: `other` for `*`, and `mouse.other` for `mouse.*`. */
const OTHER = 'other';

/** The events that can happen in a state, those of the model first. */
export function eventsIn<M extends AnyStateMachine>(
  model: PartialModel<M>,
  snapshot: SnapshotFrom<M>,
): EventFromLogic<M>[] {
  const { machine, events = [] } = model;
  const { _nodes: nodes, status } = snapshot as AnyMachineSnapshot;
  if (status !== 'active') return typeof events === 'function' ? [...events(snapshot)] : [];
  const descriptors = [...new Set(nodes.flatMap((node) => node.ownEvents))];
  const own: readonly Event[] =
    typeof events === 'function' ? [...events(snapshot)] : listSentEvents(machine, descriptors, events);
  const known = new Set(own.map(({ type }) => type));
  const routes = (machine.root.transitions.get(ROUTE) ?? []).map(({ target }) => ({
    type: ROUTE,
    to: `#${target?.[0]?.id}`,
  }));
  const { timers } = pendingOf(snapshot);
  const delays = timers.running.filter(({ id }) => timers.canFire(id)).map(({ id }) => ({ type: id }));
  const ends = [...listResults(model, snapshot, descriptors), ...delays, ...routes].filter(
    ({ type }) => !known.has(type),
  );
  return [...own, ...ends] as EventFromLogic<M>[];
}

function matches(descriptor: string, type: string): boolean {
  if (descriptor === type || descriptor === '*') return true;
  return descriptor.endsWith('.*') && `${type}.`.startsWith(descriptor.slice(0, -1));
}

/** The types of the examples that no state of the machine handles, such as misspelt ones. */
export function listUnusedExamples({ machine, events = [] }: PartialModel<AnyStateMachine>): string[] {
  const types = new Set<string>(typeof events === 'function' ? [] : events.map(({ type }) => type));
  return [...types].filter((type) => !machine.events.some((descriptor) => matches(descriptor, type)));
}

/** The events that a caller can send: the samples of each type that a descriptor takes, or the type alone. */
function listSentEvents(
  machine: AnyStateMachine,
  descriptors: readonly string[],
  samples: readonly Event[],
): Event[] {
  const sampleTypes = samples.map(({ type }) => type);
  const isSent = (type: string) =>
    sampleTypes.includes(type) || !(type.startsWith('xstate.') || type.endsWith('*'));
  const types = descriptors.flatMap((descriptor) => {
    if (descriptor !== '*' && !descriptor.endsWith('.*')) return [descriptor];
    // A spawned actor without an implementation leaves only its id.
    const named = [...machine.events, ...sampleTypes].filter((type) => matches(descriptor, type));
    // A machine with samples for this wildcard may need their data.
    const hasOwnSample = named.some((type) => !machine.events.includes(type));
    return hasOwnSample ? named : [...named, descriptor.slice(0, -1) + OTHER];
  });
  return [...new Set(types)].filter(isSent).flatMap((type) => {
    const own = samples.filter((sample) => sample.type === type);
    return own.length === 0 ? [{ type }] : own;
  });
}

/** An invoked or spawned actor. `name` is that of its logic in `setup`, or else its id. */
type Child = { readonly id: string; readonly name: string; readonly logic?: AnyActorLogic | undefined };

/** Stands in `outputs` and `errors` for the spawned actors that have neither a name nor an id. */
export const ANONYMOUS = '(anonymous)';

export function listChildren({ _nodes: nodes, children }: AnyMachineSnapshot): Child[] {
  const actors = Object.values<AnyActor | undefined>(children).filter((actor) => actor !== undefined);
  const unimplemented = nodes.flatMap(({ invoke }) => invoke).filter(({ id }) => children[id] === undefined);
  return [...actors, ...unimplemented].map((child) => {
    const { id, src, sessionId, logic } = child as AnyActor;
    const isNamed = typeof src === 'string' && !src.startsWith('xstate.invoke.');
    return { id, name: isNamed ? src : id === sessionId ? ANONYMOUS : id, logic };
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

/**
 * The ends of the running children. A promise can always fail. Another actor
 * fails only if the machine handles that, or if `errors` has an example.
 */
function listResults(
  { outputs, errors }: Pick<PartialModel<AnyStateMachine>, 'outputs' | 'errors'>,
  snapshot: AnyMachineSnapshot,
  descriptors: readonly string[],
): Event[] {
  const children = listChildren(snapshot);
  const named = [...new Set(descriptors.flatMap((type) => endedChildOf(type) ?? []))]
    .filter((id) => id in snapshot.children && !children.some((child) => child.id === id))
    .map((id): Child => ({ id, name: id }));
  const isHandled = (type: string) => descriptors.some((one) => matches(one, type));
  const { ended } = pendingOf(snapshot);
  return [...children, ...named].flatMap((child) => {
    const { id: actorId, name, logic } = child;
    if (ended.includes(actorId)) return [];
    const [done, failed] = [`xstate.done.actor.${actorId}`, `xstate.error.actor.${actorId}`];
    // An actor without an implementation counts as a promise if the machine waits for its result.
    const isPromise = () => (logic ? detectInvocationKind(logic) === 'promise' : isHandled(done));
    const results = isHandled(done) ? (findExamples(outputs, child) ?? [undefined]) : [];
    const reasons =
      findExamples(errors, child) ?? (isHandled(failed) || isPromise() ? [createFailure(name)] : []);
    return [
      ...results.map((output) => ({ type: done, output, actorId })),
      ...reasons.map((error) => ({ type: failed, error, actorId })),
    ];
  });
}

/** An event in words, as a drawing has it: its type, `done` or `after 2 s`. Its data is added if others have that type. */
export function eventName(
  { events }: PartialModel<AnyStateMachine>,
  snapshot: AnyMachineSnapshot,
  event: Event,
  possible: readonly Event[],
): string {
  const childOf = (type: string) => listChildren(snapshot).find(({ id }) => id === endedChildOf(type));
  const ownerOf = (type: string) => snapshot._nodes.find(({ transitions }) => transitions.has(type));
  const labelOf = (type: string) => {
    const [node, child] = [ownerOf(type), childOf(type)];
    if (node !== undefined) return eventText(node, type);
    return child === undefined ? type : `${child.name} ${type.split('.')[1]}`;
  };
  const { type, ...data } = event;
  const words = [labelOf(type)];
  // Parallel states may have the same label, such as `done`.
  const isAmbiguous =
    type.startsWith('xstate.') && possible.some((one) => one.type !== type && labelOf(one.type) === words[0]);
  if (isAmbiguous && ownerOf(type)) words.push(`in ${stateName(ownerOf(type)!)}`);
  // A function may yield thousands of events with much data.
  if (typeof events !== 'function' && possible.some((one) => one !== event && one.type === type))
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
  } catch {
    return '…'; // for example an element of a page
  }
}
