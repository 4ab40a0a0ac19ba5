import type {
  AnyMachineSnapshot,
  AnyStateMachine,
  AnyStateNode,
  EventFromLogic,
  InputFrom,
  SnapshotFrom,
} from 'xstate';
import { eventText } from '../../runtime/introspection/labels.ts';
import { messageOf } from '../../util/format.ts';
import { type Driver, type PartialModel, type Reference, stepperOf } from './model.ts';
import { statesOf } from './names.ts';

/** The input and the events of one run. */
export type Path<M extends AnyStateMachine> = {
  readonly input: InputFrom<M>;
  readonly events: readonly EventFromLogic<M>[];
};

/** A path that `pathsOf` has found. */
export type FoundPath<M extends AnyStateMachine> = Path<M> & {
  /**
   * A description for test names, such as `pay, after 10 s`. Samples of the same event include their payload: `rate
   * {"stars":5}`.
   */
  readonly name: string;
  /** The state at its end. */
  readonly state: SnapshotFrom<M>;
};

/** All paths of a model. */
export type Paths<M extends AnyStateMachine> = {
  /** The number of different states, over all inputs. */
  readonly states: number;
  readonly paths: readonly FoundPath<M>[];
  /**
   * The states of the chart in which no path ends, such as `cart.paying`. Often a guard needs an event with data. States
   * that can be left without an event are not listed.
   */
  readonly unreached: readonly string[];
};

/**
 * All paths of a machine or model. For each reachable state, and each event that is possible there, this is the shortest
 * path to the state, followed by the event. Delays and the ends of invoked actors are events, too. Nothing is executed:
 * no actor is started, and no time passes.
 */
export function pathsOf<M extends AnyStateMachine>(subject: M | PartialModel<M>): Paths<M> {
  const model: PartialModel<M> = 'root' in subject ? { machine: subject } : subject;
  const { machine, inputs = [undefined as InputFrom<M>], serialize } = model;
  const paths: FoundPath<M>[] = [];
  const reached = new Set<string>();
  let states = 0;
  for (const input of inputs) {
    const isNew = serialize === undefined ? tenOfEach() : oneOfEach(serialize);
    const stepper = stepperOf(machine);
    const start = startOrExplain(stepper, input);
    isNew(start);
    const open: Omit<FoundPath<M>, 'input'>[] = [{ events: [], name: '', state: start }];
    for (const { events, name, state } of open) {
      states += 1;
      for (const { id } of (state as AnyMachineSnapshot)._nodes) reached.add(id);
      const possible = eventsIn(model, state);
      const texts = eventNames(model, state, possible);
      for (const [index, event] of possible.entries()) {
        const text = texts[index]!;
        const here = name === '' ? text : `${name}, ${text}`;
        const next = {
          events: [...events, event],
          name: here,
          state: stepOrExplain(stepper, state, event, here),
        };
        paths.push({ input, ...next });
        if (isNew(next.state)) open.push(next);
      }
    }
  }
  const unreached = statesOf(machine.root)
    .filter((node) => !reached.has(node.id) && canRest(node))
    .map(({ path }) => path.join('.'));
  return { states, paths, unreached };
}

/** Whether a machine can wait in this state for the next event. */
function canRest({ type, always = [], parent }: AnyStateNode): boolean {
  const isLeftAtItsEnd = type === 'final' && parent?.transitions.has(`xstate.done.state.${parent.id}`);
  return type !== 'history' && always.length === 0 && !isLeftAtItsEnd;
}

/** @throws Error with a hint if the machine cannot start without input */
function startOrExplain<M extends AnyStateMachine>(
  stepper: ReturnType<typeof stepperOf<M>>,
  input: InputFrom<M>,
): SnapshotFrom<M> {
  try {
    return stepper.start(input).snapshot;
  } catch (cause) {
    if (input !== undefined) throw cause;
    const said = messageOf(cause);
    throw new Error(`${said}\nat the start\nIf this machine has input, give it in \`inputs\`.`, { cause });
  }
}

/** @throws Error with the path to a step that fails */
function stepOrExplain<M extends AnyStateMachine>(
  stepper: ReturnType<typeof stepperOf<M>>,
  state: SnapshotFrom<M>,
  event: EventFromLogic<M>,
  path: string,
): SnapshotFrom<M> {
  try {
    return stepper.step(state, event).snapshot;
  } catch (cause) {
    const said = messageOf(cause);
    const isEnd = event.type.startsWith('xstate.done.actor.');
    const isBare = isEnd ? event.output === undefined : Object.keys(event).length === 1;
    const remedy = isEnd
      ? 'this actor returns something, give it in `outputs`'
      : 'this event has data, give it in `events`';
    const hint = isBare ? `\nIf ${remedy}.` : '';
    throw new Error(`${said}\nafter: ${path}${hint}`, { cause });
  }
}

/** Accepts the first state with each text. */
function oneOfEach<S>(serialize: (snapshot: S) => string): (snapshot: S) => boolean {
  const known = new Set<string>();
  return (snapshot) => known.size < known.add(serialize(snapshot)).size;
}

/** The number of contexts that are explored for each combination of active states. */
const CONTEXTS = 10;

/** Accepts the first ten contexts of each combination of active and history states, so that a counter does not go on for ever. */
function tenOfEach(): (snapshot: AnyMachineSnapshot) => boolean {
  const known = new Map<string, Set<string>>();
  return ({ value, historyValue, context }) => {
    const history = Object.entries(historyValue).map(([id, nodes]) => [id, nodes.map((node) => node.id)]);
    const states = JSON.stringify([value, history.sort()]);
    const contexts = known.get(states) ?? new Set();
    known.set(states, contexts);
    const { size } = contexts;
    return size < CONTEXTS && size < contexts.add(serializeExactly(context)).size;
  };
}

/** Keeps the differences that JSON loses, and that the model checker sees: classes, sets, maps, errors and `undefined`. */
function serializeExactly(value: unknown, parents: readonly unknown[] = []): string {
  if (typeof value !== 'object' || value === null) return typeof value + JSON.stringify(String(value));
  if (parents.includes(value)) return `parent ${parents.indexOf(value)}`;
  const path = [...parents, value];
  const parts = listParts(value).map((part) => serializeExactly(part, path));
  return `${Object.getPrototypeOf(value)?.constructor?.name}(${parts.join()})`;
}

function listParts(value: object): readonly unknown[] {
  if (Array.isArray(value) || value instanceof Set || value instanceof Map) return [...value];
  // The fields of an actor's reference lead to its whole system.
  if ('toJSON' in value && typeof value.toJSON === 'function') return [value.toJSON()];
  const fields = Object.entries(value).flat();
  return value instanceof Error || value instanceof RegExp ? [String(value), ...fields] : fields;
}

/**
 * Runs a path, and checks every step with the reference.
 *
 * @throws Error with the message of the reference or the chart, and all events so far
 */
export function takePath<M extends AnyStateMachine>(
  { input, events }: Path<M>,
  driver: Driver<M>,
  reference: Reference<M>,
): void {
  const happened: EventFromLogic<M>[] = [];
  withPathInErrors(input, happened, () => {
    const { first, step } = driver.start(input);
    const check = reference(input, first);
    for (const event of events) {
      happened.push(event);
      check(step(event));
    }
  });
}

/**
 * Runs a random walk. The caller provides the random numbers, so that a library such as fast-check can shrink them,
 * with `fc.array(fc.nat())`.
 *
 * @param choices natural numbers. The first selects the input, each other one the next event
 * @returns the path that was taken
 * @throws Error with the message of the reference or the chart, and all events so far
 */
export function takeWalk<M extends AnyStateMachine>(
  model: PartialModel<M>,
  choices: readonly number[],
  driver: Driver<M>,
  reference: Reference<M>,
): Path<M> {
  const { inputs = [undefined as InputFrom<M>] } = model;
  const [begin = 0, ...rest] = choices;
  const input = inputs[begin % inputs.length]!;
  const happened: EventFromLogic<M>[] = [];
  withPathInErrors(input, happened, () => {
    const { first, step } = driver.start(input);
    const check = reference(input, first);
    let { snapshot } = first;
    for (const choice of rest) {
      const possible = eventsIn(model, snapshot);
      const event = possible[choice % possible.length];
      if (event === undefined) return;
      happened.push(event);
      const observed = step(event);
      check(observed);
      snapshot = observed.after;
    }
  });
  return { input, events: happened };
}

/** Runs the function, and adds the input and all events to the message of an error. */
function withPathInErrors(input: unknown, happened: readonly unknown[], run: () => void): void {
  try {
    run();
  } catch (cause) {
    const said = messageOf(cause);
    const story = [`input ${JSON.stringify(input)}`, ...happened.map((event) => JSON.stringify(event))];
    throw new Error(`${said}\nafter:\n  ${story.join('\n  ')}`, { cause });
  }
}

type Event = { readonly type: string; readonly [field: string]: unknown };

/** The events that can happen in a state, those of the model first. */
function eventsIn<M extends AnyStateMachine>(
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
function eventNames<M extends AnyStateMachine>(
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
    return JSON.stringify(type.startsWith('xstate.') ? data.output : data) ?? 'undefined';
  } catch {
    return '…'; // for example an element of a page
  }
}
