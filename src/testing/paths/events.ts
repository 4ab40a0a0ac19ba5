import type { AnyMachineSnapshot, AnyStateMachine, AnyStateNode, EventFromLogic, SnapshotFrom } from 'xstate';
import { eventText } from '../../runtime/introspection/labels.ts';
import { ROUTE } from './config.ts';
import type { PartialModel } from './model.ts';

type Event = { readonly type: string; readonly [field: string]: unknown };

/** Stands for the events that only a wildcard takes: `other` for `*`, and `mouse.other` for `mouse.*`. */
const OTHER = 'other';

/** The events that can happen in a state, those of the model first. */
export function eventsIn<M extends AnyStateMachine>(
  { machine, events = [], outputs = {} }: PartialModel<M>,
  snapshot: SnapshotFrom<M>,
): EventFromLogic<M>[] {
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
  const ends = [...listEnds(nodes, descriptors, outputs), ...routes].filter(({ type }) => !known.has(type));
  return [...own, ...ends] as EventFromLogic<M>[];
}

function matches(descriptor: string, type: string): boolean {
  if (descriptor === type || descriptor === '*') return true;
  return descriptor.endsWith('.*') && `${type}.`.startsWith(descriptor.slice(0, -1));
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

/** The results of the invoked actors, the delays, and the results of spawned actors that a transition names. */
function listEnds(
  nodes: readonly AnyStateNode[],
  descriptors: readonly string[],
  outputs: NonNullable<PartialModel<AnyStateMachine>['outputs']>,
): Event[] {
  const listResults = (id: string, src = id): Event[] => [
    ...(outputs[id] ?? outputs[src] ?? [undefined]).map((output) => ({
      type: `xstate.done.actor.${id}`,
      output,
      actorId: id,
    })),
    { type: `xstate.error.actor.${id}`, error: new Error(`${id} failed`), actorId: id },
  ];
  const ofStates = nodes.flatMap((node) => [
    ...node.invoke.flatMap(({ id, src }) => listResults(id, String(src))),
    ...[...new Set(node.after.map(({ eventType }) => eventType))].map((type) => ({ type })),
  ]);
  const named = descriptors.flatMap(
    (type) => /^xstate\.(?:done|error)\.actor\.(.*[^*])$/s.exec(type)?.[1] ?? [],
  );
  const isSpawned = (id: string) => !nodes.some(({ invoke }) => invoke.some((one) => one.id === id));
  const ofSpawned = [...new Set(named)].filter(isSpawned).flatMap((id) => listResults(id));
  return [...ofStates, ...ofSpawned].filter(({ type }) => descriptors.some((one) => matches(one, type)));
}

/** The events of a state in words, as a drawing has them: their types, `done` or `after 2 s`. */
export function eventNames<M extends AnyStateMachine>(
  { events }: PartialModel<M>,
  snapshot: SnapshotFrom<M>,
  possible: readonly Event[],
): string[] {
  const nodes: readonly AnyStateNode[] = (snapshot as AnyMachineSnapshot)._nodes;
  const names = possible.map(({ type }) => {
    const node = nodes.find(({ transitions }) => transitions.has(type));
    return node === undefined ? type : eventText(node, type);
  });
  // A function may yield thousands of events with much data.
  if (typeof events === 'function') return names;
  return possible.map((event, index) => {
    const name = names[index]!;
    return names.indexOf(name) === names.lastIndexOf(name) ? name : `${name} ${dataText(event)}`;
  });
}

function dataText({ type, ...data }: Event): string {
  try {
    return JSON.stringify(type.startsWith('xstate.done.') ? data.output : data) ?? 'undefined';
  } catch {
    return '…'; // for example an element of a page
  }
}
