import { expect, expectTypeOf, it } from 'vitest';
import { assign, createMachine, emit, fromPromise, raise, setup } from 'xstate';
import { stepNode } from '../../../src/maelstrom/protocol/step.ts';
import { protocol } from '../../../src/testing/model-check/protocol.ts';
import type { ProtocolOptions } from '../../../src/testing/scenario/protocol.ts';

/** Starts a node, and lets the message `go` take it to a state with this config. */
function enter(busy: object) {
  const node = createMachine({
    context: () => ({ list: [], set: new Set(), frozen: Object.freeze({ list: [] }) }),
    initial: 'idle',
    states: { idle: { on: { go: 'busy' }, after: { 50: 'busy' } }, busy },
  });
  const definition = { node, durable: ['list'] };
  const { state } = stepNode(definition, null, {
    type: 'start',
    input: { id: 'n1', nodes: ['n1'], stored: {} },
  });
  return stepNode(definition, state, { type: 'message', src: 'c1', body: { type: 'go' } });
}

class Tally {
  #count = 0;
  add = () => ++this.#count;
}

let counter = 0;
const send = (dest: string, body: object) => ({ entry: emit({ type: 'send', dest, body }) });

it.each([
  [
    'is not deterministic, because it uses Math.random',
    { entry: assign({ rare: () => Math.random() < 1e-9 }) },
  ],
  [
    'is not deterministic, because it uses the time',
    { entry: assign({ at: () => new Date().getFullYear() }) },
  ],
  ['is not deterministic, because the same step', { entry: assign({ id: () => ++counter }) }],
  ['invokes a promise or another actor in state "busy"', { invoke: { src: fromPromise(async () => 1) } }],
  ['throws: Unexpected end', { entry: () => JSON.parse('') }],
  ['sends "hello" to the unknown node "coordinator"', send('coordinator', { type: 'hello' })],
  ['sends the body {}', send('n1', {})],
  ['puts a value that is not JSON into the message', send('n1', { type: 'hello', all: new Set() })],
  ['puts a value that is not JSON into the durable field', { entry: assign({ list: new Map() }) }],
  ['changes its context', { entry: assign({ size: ({ context }) => context.list.push(1) }) }],
  ['changes its context or an event', { entry: assign({ set: ({ context }) => context.set.add(1) }) }],
  [
    'changes its context or an event in place',
    { entry: assign({ size: ({ context }) => context.frozen.list.push(1) }) },
  ],
  [
    'is not deterministic, because it uses performance.now',
    { entry: assign({ late: () => performance.now() > 0 }) },
  ],
  ['has an action that returns a promise', { entry: async () => JSON.parse('') }],
  ['keeps a function', { entry: assign({ callback: () => () => 1 }) }],
  ['keeps an instance of Uint8Array', { entry: assign({ clock: () => new Uint8Array(3) }) }],
  ['keeps an instance of Tally', { entry: assign({ votes: () => new Tally() }) }],
  ['sets the durable field "list" to undefined', { entry: assign({ list: undefined }) }],
  ['throws: Infinite loop', { initial: 'a', states: { a: { always: 'b' }, b: { always: 'a' } } }],
])('names the state and the event when a chart %s', (problem, state) => {
  expect(() => enter(state)).toThrow(`n1, in state "idle" on event "go": the chart ${problem}`);
});

it('cancels the timers of a state that it leaves, and keeps equal delayed events apart', () => {
  const { state } = enter({ entry: [1, 2].map((delay) => raise({ type: 'tick' }, { delay })) });
  expect([...state.timers.values()].map(({ delayMs }) => delayMs)).toEqual([1, 2]);
});

it.each([
  ['node', { node: {} }],
  ['workload', { workload: 'paxos' }],
  ['durable', { durable: 'ballot' }],
  ['requests', { requests: [{ type: 'read' }] }],
  ['properties', { properties: [() => true] }],
  ['durables', { durables: [] }],
])('refuses a wrong option "%s" by its name', (name, wrong) => {
  expect(() => protocol({ node: createMachine({}), workload: 'echo', ...wrong } as never)).toThrow(
    `"${name}"`,
  );
});

it('takes the types of durable fields and requests from the machine', () => {
  const node = setup({
    types: { context: {} as { sum: number }, events: {} as { type: 'add'; delta: number; src: string } },
  }).createMachine({ context: { sum: 0 } });
  type Options = Required<ProtocolOptions<typeof node>>;
  expectTypeOf<Options['durable'][number]>().toEqualTypeOf<'sum'>();
  expectTypeOf<Options['requests'][number][1]>().toEqualTypeOf<{ type: 'add'; delta: number }>();
});
