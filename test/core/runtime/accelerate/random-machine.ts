import { type AnyStateMachine, createMachine, fromPromise, raise } from 'xstate';
import type { Tape } from './tape.ts';
import { type Calls, EVENT_TYPES, UserFunctions } from './user-functions.ts';

/** The structure of a state, without transitions and actions. */
type Shape = {
  readonly id: string;
  readonly kind: 'atomic' | 'final' | 'compound' | 'parallel' | 'history';
  readonly children: readonly Shape[];
};
type Config = { [property: string]: unknown };

const DESCRIPTORS = [...EVENT_TYPES, '*', 'a.*', 'b.*', 'b.x.*', 'a.x.*'] as const;
const MAX_STATES = 14;

/**
 * Creates a random machine from a tape: nested, parallel and final states, wildcards, guards and all kinds of
 * actions.
 *
 * @param calls records every call of a function of the machine
 * @param waits whether the machine also has history states, timers, and promises that never end by themselves
 * @throws Error when XState does not accept the machine
 */
export function randomMachine(tape: Tape, calls: Calls, waits = false): AnyStateMachine {
  const root = shapeOf(tape, waits);
  const shapes = allOf(root);
  const functions = new UserFunctions(
    tape,
    calls,
    shapes.map(({ id }) => id),
  );
  const config = configOf(root, null, { tape, functions, shapes, waits });
  const extra: Config = {
    context: { n: tape.below(4) },
    // Without a limit, a machine with an endless loop would never end.
    options: { maxIterations: 3 + tape.below(20) },
  };
  if (tape.chance(1, 3)) extra.output = functions.output();
  const { actions, guards } = functions;
  const actors = waits ? { work: fromPromise(() => new Promise(() => {})) } : {};
  const implementations = { actions, guards, actors };
  return createMachine({ ...config, ...extra } as never, implementations as never) as AnyStateMachine;
}

function shapeOf(tape: Tape, waits: boolean): Shape {
  let count = 0;
  const grow = (depth: number): Shape => {
    const id = `s${count}`;
    count += 1;
    const kinds = ['atomic', 'atomic', 'final', 'compound', 'compound', 'parallel'] as const;
    const kind = depth === 0 ? tape.pick(['compound', 'parallel'] as const) : tape.pick(kinds);
    if (kind === 'atomic' || kind === 'final' || depth > 3 || count > MAX_STATES) {
      return { id, kind: kind === 'final' ? 'final' : 'atomic', children: [] };
    }
    const children = Array.from({ length: 1 + tape.below(3) }, () => grow(depth + 1));
    if (waits && kind === 'compound' && tape.chance(1, 2))
      children.push({ id: `${id}-history`, kind: 'history', children: [] });
    return { id, kind, children };
  };
  return grow(0);
}

function allOf(shape: Shape): readonly Shape[] {
  return [shape, ...shape.children.flatMap(allOf)];
}

type Making = {
  readonly tape: Tape;
  readonly functions: UserFunctions;
  readonly shapes: readonly Shape[];
  readonly waits: boolean;
};

function configOf(shape: Shape, parent: Shape | null, making: Making): Config {
  const { tape, functions } = making;
  const { id, kind, children } = shape;
  const config: Config = { id };
  if (kind === 'history') return { id, type: 'history', history: tape.pick(['shallow', 'deep'] as const) };
  if (kind === 'final') {
    config.type = 'final';
    if (tape.chance(1, 2)) config.output = functions.output();
  }
  if (kind === 'parallel') config.type = 'parallel';
  if (tape.chance(1, 4)) config.tags = tape.list(2, () => tape.pick(['red', 'blue', 'green']));
  if (tape.chance(1, 5)) config.meta = { of: id };
  if (tape.chance(1, 3)) config.entry = tape.list(2, () => functions.action());
  if (tape.chance(1, 3)) config.exit = tape.list(2, () => functions.action());
  if (children.length > 0) {
    config.states = Object.fromEntries(children.map((child) => [child.id, configOf(child, shape, making)]));
    if (kind === 'compound') config.initial = initialOf(shape, making);
    if (tape.chance(1, 2)) config.onDone = transitions(shape, parent, making);
  }
  // XState allows transitions in a final state, although they are never taken.
  if (kind !== 'final' || tape.chance(1, 8)) {
    const on = tape.list(3, () => [tape.pick(DESCRIPTORS), transitions(shape, parent, making)] as const);
    if (on.length > 0) config.on = Object.fromEntries(on);
    if (tape.chance(1, 4)) config.always = transitions(shape, parent, making);
    if (making.waits) Object.assign(config, waitsOf(shape, parent, making, config.entry as unknown[]));
  }
  return config;
}

/** Timers and promises. */
function waitsOf(shape: Shape, parent: Shape | null, making: Making, entry: unknown[] = []): Config {
  const { tape, functions } = making;
  const config: Config = {};
  if (tape.chance(1, 3)) {
    const delays = tape.list(2, () => 1 + tape.below(30));
    config.after = Object.fromEntries(delays.map((ms) => [ms, transitions(shape, parent, making)]));
  }
  if (tape.chance(1, 3)) {
    config.invoke = tape.list(2, (i) => ({
      src: 'work',
      ...(tape.chance(1, 2) ? { id: `work ${i} of ${shape.id}` } : {}),
      ...(tape.chance(1, 2) ? { input: functions.output() } : {}),
      onDone: transitions(shape, parent, making),
      ...(tape.chance(1, 2) ? { onError: transitions(shape, parent, making) } : {}),
    }));
  }
  if (tape.chance(1, 4)) {
    config.entry = [...entry, raise({ type: tape.pick(EVENT_TYPES) }, { delay: 1 + tape.below(30) })];
  }
  return config;
}

function initialOf({ children }: Shape, { tape, functions }: Making): unknown {
  const { id } = tape.pick(children.filter(({ kind }) => kind !== 'history'));
  return tape.chance(1, 4) ? { target: id, actions: tape.list(2, () => functions.action()) } : id;
}

/** One transition, several, or one that forbids the event. */
function transitions(shape: Shape, parent: Shape | null, making: Making): unknown {
  const { tape } = making;
  const kind = tape.below(8);
  if (kind === 7) return {};
  if (kind === 6) return undefined;
  if (kind < 4) return transition(shape, parent, making);
  return Array.from({ length: 2 }, () => transition(shape, parent, making));
}

function transition(shape: Shape, parent: Shape | null, making: Making): Config {
  const { tape, functions } = making;
  const config: Config = {};
  const target = targetOf(shape, parent, making);
  if (target !== undefined) config.target = target;
  if (tape.chance(1, 2)) config.guard = functions.guard();
  if (tape.chance(1, 4)) config.reenter = true;
  if (tape.chance(1, 2)) config.actions = tape.list(3, () => functions.action());
  return config;
}

function targetOf(shape: Shape, parent: Shape | null, { tape, shapes, waits }: Making): unknown {
  switch (tape.below(7)) {
    case 0:
      return undefined;
    case 1:
      return shape.children.length > 0 ? `.${tape.pick(shape.children).id}` : undefined;
    case 2:
      return parent === null ? undefined : tape.pick(parent.children).id;
    case 3:
      return waits ? undefined : severalTargets(tape, shapes);
    default:
      return `#${tape.pick(shapes).id}`;
  }
}

/**
 * A state in each of two regions of one parallel state. Sometimes any two states, which XState also accepts.
 */
function severalTargets(tape: Tape, shapes: readonly Shape[]): unknown {
  if (tape.chance(1, 4)) return [`#${tape.pick(shapes).id}`, `#${tape.pick(shapes).id}`];
  const parallels = shapes.filter(({ kind, children }) => kind === 'parallel' && children.length > 1);
  if (parallels.length === 0) return undefined;
  const { children } = tape.pick(parallels);
  return children.slice(0, 2).map((region) => `#${tape.pick(allOf(region)).id}`);
}
