import { isDeepStrictEqual } from 'node:util';
import * as v from 'valibot';
import { type AnyEventObject, assign, createMachine, fromPromise, sendTo, setup } from 'xstate';

/** The machines of the golden application. Every release runs them on the data of earlier ones, so they may only grow. */

/** The delay of the work that is pending when a release stops, and overdue when a test runs. */
export const SOON_MS = 20_000;
/** A hundred years, so that the timer is pending whenever a test runs. */
export const FAR_MS = 100 * 365 * 86_400_000;

export class Price {
  cents = 5n;
}

/** What the promises of the machines call. `key` is the idempotency key of the invocation. */
export type Service = (order: string, key: string) => Promise<string>;

const to = (name: string, event: AnyEventObject, options = {}) =>
  sendTo(({ system }) => system.get(name), event, options);

/** Counts its events. */
const counter = createMachine({
  id: 'counter',
  meta: { classes: { Price } },
  context: { count: 0 },
  initial: 'counting',
  states: { counting: { after: { [FAR_MS]: 'late' } }, late: {} },
  on: { ADD: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
});

/** Its schemas add a field to what a caller sends, and remove another one. */
const checked = setup({
  schemas: {
    input: v.object({ value: v.unknown(), added: v.optional(v.number(), 1) }),
    events: { ADD: v.object({ value: v.unknown(), added: v.optional(v.number(), 1) }) },
  },
}).createMachine({ id: 'checked', on: { ADD: { actions: assign({}) } } });

/** Keeps its input, and names the fields of an event's `values` that differ from it. */
const vault = createMachine({
  id: 'vault',
  meta: { classes: { Price } },
  context: ({ input }) => ({ values: input as Record<string, unknown> }),
  on: {
    COMPARE: {
      actions: assign({
        differences: ({ context, event }) =>
          Object.keys(context.values).filter(
            (name) => !isDeepStrictEqual(context.values[name], event.values[name]),
          ),
        compared: ({ context }) => Object.keys(context.values),
      }),
    },
  },
});

/** Collects letters, and thanks their sender. */
const inbox = createMachine({
  id: 'inbox',
  context: { letters: [] as string[] },
  on: {
    LETTER: {
      actions: [
        assign({
          letters: ({ context, event }) => [...context.letters, `${event.text} ${event.at.getTime()}`],
        }),
        sendTo(({ event }) => (event as AnyEventObject).replyTo, { type: 'THANKS' }),
      ],
    },
  },
});

const letter = (text: string) =>
  sendTo(
    ({ system }) => system.get('inbox/paused'),
    ({ self }) => ({ type: 'LETTER', text, at: new Date(7), replyTo: self }),
  );

const sender = createMachine({
  id: 'sender',
  context: { thanks: 0 },
  entry: [letter('first'), letter('second'), letter('third'), to('inbox/dead', { type: 'UNKNOWN' })],
  on: { THANKS: { actions: assign({ thanks: ({ context }) => context.thanks + 1 }) } },
});

const bell = createMachine({
  id: 'bell',
  initial: 'set',
  states: { set: { after: { [SOON_MS]: 'rung' } }, rung: { type: 'final' } },
});

/** Has a timer of its own, one of a child, a delayed event for another actor, and a timer in the far future. */
const alarm = setup({ actors: { bell } }).createMachine({
  id: 'alarm',
  type: 'parallel',
  entry: to('counter/delayed', { type: 'ADD' }, { delay: SOON_MS }),
  states: {
    own: { initial: 'set', states: { set: { after: { [SOON_MS]: 'rung' } }, rung: {} } },
    child: { initial: 'set', states: { set: { invoke: { src: 'bell', onDone: 'rung' } }, rung: {} } },
    far: { initial: 'set', states: { set: { after: { [FAR_MS]: 'rung' } }, rung: {} } },
  },
});

function createOrder(service: Service) {
  const charge = fromPromise<string, string>(({ input, self }) => service(input, self.id));
  return setup({ actors: { charge }, types: { input: {} as { id: string } } }).createMachine({
    id: 'order',
    version: '1',
    meta: {
      sources: {
        charge: { retries: 1, backoffMs: SOON_MS, retryIf: (error: Error) => error.message !== 'bug' },
      },
      indexes: { customer: ({ context }: { context: { id: string } }) => `c-${context.id}` },
    },
    context: ({ input }) => input,
    initial: 'charging',
    states: {
      charging: {
        invoke: {
          src: 'charge',
          input: ({ context }) => context.id,
          onDone: 'paid',
          // Any other error suspends the actor.
          onError: { guard: ({ event }) => (event.error as Error).message !== 'bug', target: 'failed' },
        },
      },
      paid: { type: 'final' },
      failed: {},
    },
  });
}

export function createMachines(service: Service) {
  return { counter, tally: counter, checked, vault, inbox, sender, alarm, order: createOrder(service) };
}
