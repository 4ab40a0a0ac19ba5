import { type AnyEventObject, assign, createMachine, fromPromise, sendTo, setup } from 'xstate';

export const LONG_TEXT = 'long '.repeat(500);
/** A hundred years, so that the timer is pending whenever a test runs. */
export const DELAY_MS = 100 * 365 * 86_400_000;

const child = createMachine({
  id: 'child',
  context: { count: 0 },
  on: { ADD: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
});

/**
 * The machine of the golden fixtures, under the type `t`. Every release must run it on the data of earlier ones, so it
 * may only gain states and events.
 * @param call the result of its promise, which stays open while fixtures are written
 */
export function createJob(call: () => Promise<string> = () => new Promise(() => {})) {
  return setup({ actors: { child, call: fromPromise(call) } }).createMachine({
    id: 't',
    version: '1',
    meta: { indexes: { added: ({ context }: { context: { added: number } }) => context.added } },
    context: ({ spawn }) => ({
      added: 0,
      text: LONG_TEXT,
      at: new Date(0),
      amounts: new Map([['cents', 5n]]),
      child: spawn('child'),
    }),
    initial: 'idle',
    on: {
      ADD: {
        actions: [
          assign({ added: ({ context }) => context.added + 1 }),
          sendTo(({ context }) => context.child, { type: 'ADD' }),
        ],
      },
      REPORT: {
        actions: assign({
          report: ({ context: { at, amounts, child } }) =>
            `${at.getUTCFullYear()} ${typeof amounts.get('cents')} ${child.getSnapshot().context.count}`,
        }),
      },
    },
    states: {
      idle: { on: { START: 'working' } },
      working: {
        // The first event becomes a dead letter. The second one waits, because its receiver is paused.
        entry: [
          sendTo(({ system }) => system.get('t/inbox'), { type: 'UNKNOWN' } as AnyEventObject),
          sendTo(({ system }) => system.get('t/paused'), { type: 'ADD' } as AnyEventObject),
        ],
        invoke: { src: 'call', onDone: { actions: assign({ result: ({ event }) => event.output }) } },
        after: { [DELAY_MS]: 'late' },
      },
      late: {},
    },
  });
}
