import type { AnyMachineSnapshot, AnyStateMachine, AnyStateNode, EventFromLogic, SnapshotFrom } from 'xstate';
import { eventText } from '../../runtime/introspection/labels.ts';
import type { PartialModel } from './model.ts';

type Event = { readonly type: string; readonly [field: string]: unknown };

/** The events that can happen in a state, those of the model first. */
export function eventsIn<M extends AnyStateMachine>(
  { events = [], outputs = {} }: PartialModel<M>,
  snapshot: SnapshotFrom<M>,
): EventFromLogic<M>[] {
  const { _nodes: nodes, status } = snapshot as AnyMachineSnapshot;
  if (status !== 'active') return typeof events === 'function' ? [...events(snapshot)] : [];
  const handled = new Set(nodes.flatMap((node) => node.ownEvents));
  const sent = [...handled].filter((type) => !type.startsWith('xstate.') && !type.includes('*'));
  const samplesOf = (type: string): readonly Event[] => {
    const samples = typeof events === 'function' ? [] : events.filter((event) => event.type === type);
    return samples.length === 0 ? [{ type }] : samples;
  };
  const own: readonly Event[] =
    typeof events === 'function' ? [...events(snapshot)] : sent.flatMap(samplesOf);
  const ends = nodes.flatMap((node) => [
    ...node.invoke.flatMap(({ id, src }) => {
      const returned = outputs[id] ?? outputs[String(src)] ?? [undefined];
      return [
        ...returned.map((output) => ({ type: `xstate.done.actor.${id}`, output, actorId: id })),
        { type: `xstate.error.actor.${id}`, error: new Error(`${id} failed`), actorId: id },
      ];
    }),
    ...new Set(node.after.map(({ eventType }) => eventType)),
  ]);
  const made = ends.map((end): Event => (typeof end === 'string' ? { type: end } : end));
  const known = new Set(own.map(({ type }) => type));
  return [...own, ...made.filter(({ type }) => handled.has(type) && !known.has(type))] as EventFromLogic<M>[];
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
  return possible.map((event, place) => {
    const name = names[place] as string;
    return names.indexOf(name) === names.lastIndexOf(name) ? name : `${name} ${dataText(event)}`;
  });
}

function dataText({ type, ...data }: Event): string {
  try {
    return JSON.stringify(type.startsWith('xstate.') ? data.output : data) ?? 'undefined';
  } catch {
    return '…'; // for example an element of a page
  }
}
