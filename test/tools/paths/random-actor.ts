import {
  type AnyActorRef,
  type AnyMachineSnapshot,
  type AnyStateMachine,
  assign,
  cancel,
  createMachine,
  enqueueActions,
  fromPromise,
  fromTransition,
  raise,
  sendParent,
  sendTo,
  spawnChild,
  stopChild,
} from 'xstate';
import type { Tape } from '../../core/runtime/accelerate/tape.ts';

/** Creates machines that use the whole runtime of an actor: children, timers, clocks, the mailbox and history. */

type Args = Pick<AnyMachineSnapshot, 'context'>;

const NAMES = ['a', 'b', 'c'];
const EVENTS = ['p', 'q', 'r'];
const DELAYS_MS = [0, 1, 2, 3, 5];

/** A request that the test settles with XState's own events for promises. */
const load = fromPromise(() => new Promise(() => {}));

const tally = fromTransition((count: number) => (count + 1) % 3, 0);

/** The results and errors with which a test ends the children. */
export const EXAMPLES = {
  outputs: { load: ['one', 'two'], first: ['made'], second: ['made'] },
  errors: { load: [new Error('offline')], first: [new Error('failed')], second: [new Error('failed')] },
};

/** All that a parent can know of a child. The state in which a test has ended a child machine is missing data. */
function describeChild(child: AnyActorRef | undefined): string {
  const snapshot = child?.getSnapshot() ?? {};
  const { status, output, error } = snapshot;
  return JSON.stringify(
    status === 'active' ? [snapshot.value, snapshot.context] : [status, output, error?.message],
  );
}

/** A child machine. A test ends it with the events `finish` and `fail`. */
function randomChild(tape: Tape, depth = 0): AnyStateMachine {
  const pickAction = () =>
    tape.pick([
      () => 'note',
      () => raise({ type: 'next' }),
      () => sendParent({ type: tape.pick(EVENTS) }),
      () => sendParent({ type: tape.pick(EVENTS) }, { delay: tape.pick(DELAYS_MS) }),
    ])();
  // Transitions lead only to later states, so a child cannot loop.
  const createState = (later: readonly string[]) => ({
    entry: tape.chance(1, 3) ? pickAction() : [],
    on: { next: tape.pick(later), ...(tape.chance(1, 2) && { [tape.pick(EVENTS)]: tape.pick(later) }) },
    ...(tape.chance(1, 4) && { always: tape.pick(later) }),
    ...(tape.chance(1, 5) && { after: { [tape.pick(DELAYS_MS)]: tape.pick(later) } }),
    ...(depth === 0 &&
      tape.chance(1, 8) && { invoke: { src: randomChild(tape, 1), onDone: tape.pick(later) } }),
  });
  const fail = assign(() => {
    throw new Error('failed');
  });
  const states = {
    a: createState(['b', 'c', 'end']),
    b: createState(['c', 'end']),
    c: {},
    end: { type: 'final' },
  };
  const on = { finish: '.end', fail: { actions: fail } };
  return createMachine({ initial: 'a', on, states, output: 'made' } as never);
}

/**
 * The generated machine never loops, because each action that can repeat a step uses up `fuel`.
 * @param mostTimers the number of actions with a delay. Their orders decide the size of a search
 */
export function randomActor(tape: Tape, mostTimers: number): AnyStateMachine {
  const [hasChildren, changesInPlace, readsTime] = [tape.chance(1, 2), tape.chance(1, 8), tape.chance(1, 2)];
  const readClock = tape.pick([
    () => Date.now(),
    () => performance.now(),
    () => Date.parse(new Date().toISOString()),
  ]);
  const burn = assign({ fuel: ({ context }: Args) => context.fuel - 1 });
  const withFuel = (action: unknown) =>
    enqueueActions(({ context, enqueue }) => {
      if (context.fuel > 0) for (const one of [burn, action]) enqueue(one as never);
    });
  const pickEvent = () => ({ type: tape.pick(EVENTS), ...(tape.chance(1, 4) && { mark: tape.below(2) }) });
  const pickTimer = () => ({
    delay: 1 + tape.pick(DELAYS_MS),
    ...(tape.chance(2, 3) && { id: tape.pick(['s', 't']) }),
  });
  const toSelf = ({ self }: { self: never }) => self;
  const editMarks = (edit: (marks: Set<number>) => void) =>
    assign({
      marks({ context }: Args) {
        const marks = changesInPlace ? context.marks : new Set(context.marks);
        edit(marks);
        return marks;
      },
    });
  let timers = 0;
  const countTimer = (action: unknown) => (++timers <= mostTimers ? action : 'count');
  const ownActions = [
    () => 'count',
    () => ({ type: 'note', params: ({ context }: Args) => ({ n: context.n }) }),
    () => editMarks((marks) => marks.add(1)),
    () => editMarks((marks) => marks.delete(1)),
    () => withFuel(raise(pickEvent())),
    () => withFuel(sendTo(toSelf as never, pickEvent() as never)),
    () => countTimer(withFuel(raise(pickEvent(), { ...pickTimer(), delay: 0 }))),
    () => countTimer(raise(pickEvent(), pickTimer())),
    () => countTimer(sendTo(toSelf as never, pickEvent() as never, pickTimer())),
    () => cancel(tape.pick(['s', 't'])),
  ];
  const ifChild = (id: string, isRunning: boolean, action: unknown) =>
    withFuel(
      enqueueActions(({ context, enqueue }) => {
        if (context[id] === isRunning) enqueue(action as never);
      }),
    );
  const start = (action: unknown) =>
    enqueueActions(({ enqueue }) => {
      enqueue(action as never);
      enqueue.assign({ kid: true });
    });
  const stop = enqueueActions(({ enqueue }) => {
    enqueue(stopChild('kid'));
    enqueue.assign({ kid: false });
  });
  const childActions = [
    () =>
      ifChild(
        'kid',
        false,
        start(spawnChild('second', { id: 'kid', input: ({ context }: Args) => context.n })),
      ),
    () =>
      ifChild('kid', false, start(assign({ ref: ({ spawn }) => spawn('second', { id: 'kid', input: 7 }) }))),
    () => ifChild('kid', true, sendTo('kid', pickEvent(), tape.chance(1, 4) ? pickTimer() : undefined)),
    () => ifChild('kid', true, stop),
    () => ifChild('kid', false, start(assign({ ref: ({ spawn }) => spawn('load', { id: 'kid' }) }))),
    () =>
      ifChild('kid', false, start(spawnChild(tape.pick(['load', 'tally']), { id: 'kid', systemId: 'it' }))),
    () => assign({ seen: ({ context }: Args) => describeChild(context.ref) }),
    () => assign({ seen: ({ system }) => describeChild(system.get('it')) }),
  ];
  const timeActions = [
    () => assign({ since: readClock }),
    () => assign({ seen: ({ context }: Args) => readClock() - context.since }),
    () => assign({ seen: () => new Date().toISOString() }),
  ];
  const actions = [...ownActions, ...(hasChildren ? childActions : []), ...(readsTime ? timeActions : [])];
  const pickActions = (most: number) => tape.list(most, () => tape.pick(actions)());
  const pickGuard = (bound: number) =>
    tape.pick([
      ({ context }: Args) => context.n + context.marks.size > bound,
      ...(readsTime ? [({ context }: Args) => readClock() - context.since > 2 * bound] : []),
      ...(hasChildren ? [({ context }: Args) => describeChild(context.ref).length % 3 === bound] : []),
    ]);
  const hasFuel = ({ context }: Args) => context.fuel > 0;

  function createRegion(id: string, depth: number): object {
    const targets = [...NAMES, ...(depth > 0 ? [`#${id}.past`] : [])];
    const createTransition = () => {
      return {
        ...(tape.chance(4, 5) && { target: tape.pick(targets), reenter: tape.chance(1, 4) }),
        ...(tape.chance(1, 3) && { guard: pickGuard(tape.below(3)) }),
        actions: pickActions(2),
      };
    };
    const createFuelled = () => ({ ...createTransition(), guard: hasFuel, actions: burn });
    const createInvocation = () => {
      const src = tape.pick(hasChildren ? ['load', 'first', 'second'] : ['load']);
      return {
        src,
        input: ({ context }: Args) => ({ n: context.n }),
        onDone: src === 'load' ? createTransition() : createFuelled(),
        onError: createTransition(),
        ...(src !== 'load' && tape.chance(1, 6) && { onSnapshot: { actions: 'count' } }),
      };
    };
    const createState = (name: string) => ({
      entry: pickActions(1),
      exit: tape.chance(1, 4) ? pickActions(1) : [],
      // A child that greets its parent at once must not be started again by that greeting for ever.
      on: Object.fromEntries(
        tape
          .list(2, () => [tape.pick(EVENTS), (hasChildren ? createFuelled : createTransition)()])
          .concat([['go', createTransition()]]),
      ),
      ...(tape.chance(1, 3) && { after: { [1 + tape.pick(DELAYS_MS)]: createTransition() } }),
      ...(tape.chance(1, 6) && { always: createFuelled() }),
      ...(tape.chance(1, 3) && { invoke: createInvocation() }),
      ...(depth === 0 && tape.chance(1, 5) && createRegion(`${id}_${name}`, 1)),
    });
    const states = Object.fromEntries(NAMES.map((name) => [name, createState(name)]));
    const past = { type: 'history', history: tape.pick(['shallow', 'deep']) };
    const hasEnd = depth === 0 && tape.chance(1, 6);
    return {
      id,
      initial: tape.chance(1, 3) && depth > 0 ? 'past' : 'a',
      states: {
        ...states,
        ...(depth > 0 && { past: { ...past, target: 'a' } }),
        ...(hasEnd && { c: { type: 'final' } }),
      },
    };
  }

  const chart = tape.chance(1, 4)
    ? { type: 'parallel', states: { left: createRegion('left', 0), right: createRegion('right', 0) } }
    : createRegion('top', 0);
  return createMachine(
    {
      ...chart,
      context: () => ({ n: 0, fuel: 4, kid: false, marks: new Set(), since: readsTime ? readClock() : 0 }),
    } as never,
    {
      actors: { load, tally, first: randomChild(tape), second: randomChild(tape) },
      actions: { count: assign({ n: ({ context }: Args) => (context.n + 1) % 3 }), note() {} },
    } as never,
  );
}
