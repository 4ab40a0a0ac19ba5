import {
  assign,
  cancel,
  createMachine,
  emit,
  enqueueActions,
  forwardTo,
  fromTransition,
  raise,
  sendParent,
  sendTo,
  spawnChild,
  stopChild,
} from 'xstate';

/** Ordinary XState for stock.test.ts. Each chart gets the event "go" twice, and notes what happens in `log`. */

const note = (describe = ({ event }) => event.type) =>
  assign({ log: (args) => [...args.context.log, describe(args)] });
const noted = { actions: note() };
const chart = (config, implementations) =>
  createMachine({ context: { log: [] }, ...config }, implementations);
const onGo = (...actions) =>
  chart({
    on: {
      go: { actions },
      pong: noted,
      'xstate.done.actor.*': { actions: note(({ event }) => event.output ?? 'done') },
    },
  });

const pong = sendParent({ type: 'pong' });
const echo = createMachine({ on: { go: { actions: pong } } });
const instant = createMachine({
  initial: 'done',
  states: { done: { type: 'final', entry: pong } },
  output: 7,
});
const createSleeper = (output) =>
  createMachine({
    initial: 'asleep',
    states: { asleep: { after: { 200: 'done' } }, done: { type: 'final' } },
    output,
  });
const sleeper = createSleeper('awake');
const relay = createMachine({
  invoke: { id: 'inner', src: echo },
  on: { go: { actions: forwardTo('inner') }, pong: { actions: pong } },
});
const failing = createMachine({ invoke: { src: sleeper }, on: { go: { actions: () => JSON.parse('') } } });
const counter = fromTransition((count) => count + 1, 0);
const forwarding = (invoke) =>
  chart({ invoke: { id: 'child', ...invoke }, on: { go: { actions: forwardTo('child') }, pong: noted } });
const restarting = (state) =>
  chart({ initial: 'idle', on: { go: '.busy', pong: noted }, states: { idle: {}, busy: state } });

export const grandchild = forwarding({ src: relay });
export const reducer = forwarding({
  src: counter,
  onSnapshot: { actions: note(({ event }) => event.snapshot.context) },
});
export const watchedChild = forwarding({
  src: sleeper,
  onSnapshot: { actions: note(({ event }) => event.snapshot.value) },
});
export const systemId = chart({
  invoke: {
    src: createMachine({ invoke: { src: echo, systemId: 'echo' }, on: { pong: { actions: pong } } }),
  },
  on: { go: { actions: sendTo(({ system }) => system.get('echo'), { type: 'go' }) }, pong: noted },
});
export const reusedSystemId = restarting({ invoke: { src: sleeper, systemId: 'sleeper', onDone: noted } });
export const invokedAndDone = restarting({ invoke: { src: instant, onDone: { target: 'idle', ...noted } } });
export const invokedInPassing = restarting({
  invoke: { src: sleeper, onDone: noted },
  always: { target: 'idle', ...noted },
});
export const failedChild = restarting({
  invoke: { id: 'child', src: failing, onError: { target: 'idle', ...noted } },
  entry: sendTo('child', { type: 'go' }),
});
export const failedAtStart = restarting({
  invoke: { src: createMachine({ context: () => JSON.parse('') }), onError: { target: 'idle', ...noted } },
});
export const delayedSendTo = restarting({
  invoke: { id: 'child', src: echo },
  entry: sendTo('child', { type: 'go' }, { delay: 200 }),
});
export const spawnedAndDone = onGo(spawnChild(instant, { id: 'child' }));
export const anonymousChildren = onGo(spawnChild(sleeper), spawnChild(sleeper));
export const equalIds = onGo(spawnChild(sleeper, { id: 'child' }));
export const replacedChild = onGo(stopChild('child'), spawnChild(sleeper, { id: 'child' }));
export const stoppedAtOnce = onGo(spawnChild(sleeper, { id: 'child' }), stopChild('child'), note());
export const debounce = onGo(cancel('timer'), raise({ type: 'pong' }, { id: 'timer', delay: 200 }));
export const refInContext = onGo(
  assign({ ref: ({ spawn }) => spawn(echo) }),
  sendTo(({ context }) => context.ref, { type: 'go' }),
);
export const refInEvent = onGo(
  spawnChild(
    createMachine({
      on: { ask: { actions: sendTo(({ event }) => event.sender, { type: 'pong' }, { delay: 200 }) } },
    }),
    { id: 'child' },
  ),
  sendTo('child', ({ self }) => ({ type: 'ask', sender: self })),
);
export const machineFromFactory = onGo(
  note(),
  enqueueActions(({ context, enqueue }) => enqueue.spawnChild(createSleeper(context.log.length))),
);
export const spawnedInContext = chart({
  context: ({ spawn }) => ({
    log: [],
    refs: new Map([
      ['echo', spawn(echo)],
      ['instant', spawn(instant)],
    ]),
  }),
  on: { go: { actions: ({ context }) => context.refs.get('echo').send({ type: 'go' }) }, pong: noted },
});
export const listener = chart({
  context: ({ spawn }) => ({
    log: [],
    ref: spawn(createMachine({ on: { go: { actions: emit({ type: 'pong' }) } } })),
  }),
  entry: ({ context, self }) => context.ref.on('pong', (event) => self.send(event)),
  on: { go: { actions: forwardTo(({ context }) => context.ref) }, pong: noted },
});
export const finalRoot = chart({
  invoke: { src: sleeper, onDone: noted },
  initial: 'idle',
  exit: note(),
  states: {
    idle: { on: { go: 'done' } },
    done: { type: 'final', entry: raise({ type: 'go' }, { delay: 200 }) },
  },
});
export const timerOfFinalChild = onGo(
  spawnChild(
    createMachine({
      entry: sendParent({ type: 'pong' }, { delay: 200 }),
      invoke: { src: sleeper },
      initial: 'done',
      states: { done: { type: 'final' } },
    }),
  ),
);
export const richContext = onGo(
  note(),
  assign(() => ({
    date: new Date(5),
    big: 2n,
    error: new Error('kept'),
    pattern: /a/,
    symbol: Symbol.for('a'),
  })),
);
