// The machines that wrote the fixtures. They stay as they are: each later build must run them on those data.
import { assign, createMachine, fromPromise, sendTo, setup } from 'xstate';

const child = createMachine({
  context: { n: 0 },
  on: { ADD: { actions: assign({ n: ({ context }) => context.n + 1 }) } },
});

export const job = setup({
  actors: {
    child,
    call: fromPromise(({ self }) => (process.env.FIXTURE ? new Promise(() => {}) : Promise.resolve(self.id))),
  },
}).createMachine({
  id: 'job',
  version: '1',
  context: ({ spawn }) => ({ at: new Date(0), child: spawn('child') }),
  entry: [
    sendTo(({ context }) => context.child, { type: 'ADD' }),
    sendTo(({ system }) => system.get('inbox/a'), { type: 'NOTE' }),
  ],
  initial: 'calling',
  after: { 5000: { actions: assign({ hasFired: true }) } },
  states: {
    calling: {
      invoke: {
        id: 'call',
        src: 'call',
        onDone: {
          target: 'called',
          actions: assign(({ context, event }) => ({
            key: event.output,
            year: context.at.getUTCFullYear(),
            n: context.child.getSnapshot().context.n,
          })),
        },
      },
    },
    called: {},
  },
});

export const inbox = createMachine({
  id: 'inbox',
  meta: { creation: 'explicit' },
  initial: 'empty',
  states: { empty: { on: { NOTE: 'noted' } }, noted: {} },
});

export const draft = createMachine({
  id: 'draft',
  context: { n: 0, at: new Date(0), text: 'long '.repeat(500) },
  on: { ADD: { actions: assign({ n: ({ context }) => context.n + 1 }) } },
});
