import { expect, expectTypeOf, it } from 'vitest';
import { assign, createMachine, emit, fromPromise, raise, setup } from 'xstate';
import {
  type ProtocolOptions,
  protocol,
  type ScriptedRequest,
} from '../../../../src/core/maelstrom/protocol/index.ts';
import { NodeActor } from '../../../../src/core/maelstrom/protocol/node-actor.ts';

/** Starts a node, and lets the message `go` take it to a state with this config. */
function enter(busy: object) {
  const node = createMachine({
    context: () => ({ list: [], set: new Set(), frozen: Object.freeze({ list: [] }) }),
    initial: 'idle',
    states: { idle: { on: { go: 'busy' }, after: { 50: 'busy' } }, busy },
  });
  const actor = new NodeActor(protocol({ node, workload: 'echo', durable: ['list'] }), { isStrict: true });
  actor.step({ type: 'start', input: { id: 'n1', nodes: ['n1'], stored: {} }, lastCallId: 0 });
  actor.takeDurableChanges();
  const step = actor.step({ type: 'message', src: 'c1', body: { type: 'go' } }, () => 0);
  actor.takeDurableChanges();
  return step;
}

class Tally {
  #count = 0;
  add = () => ++this.#count;
}

const send = (dest: string, body: object) => ({ entry: emit({ type: 'send', dest, body }) });
const ring: unknown[] = [];
ring.push(ring);

it.each([
  ['invokes a promise', { invoke: { src: fromPromise(async () => 1), onError: 'idle' } }],
  ['calls setTimeout()', { entry: () => setTimeout(() => {}) }],
  ['calls fetch()', { entry: () => void fetch('http://127.0.0.1') }],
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
  ['has an action that returns a promise', { entry: async () => JSON.parse('') }],
  ['keeps a value that contains itself', { entry: assign({ ring: () => ring }) }],
  ['keeps a function', { entry: assign({ callback: () => () => 1 }) }],
  ['keeps an instance of Uint8Array', { entry: assign({ clock: () => new Uint8Array(3) }) }],
  ['keeps an instance of Tally', { entry: assign({ votes: () => new Tally() }) }],
  ['sets the durable field "list" to undefined', { entry: assign({ list: undefined }) }],
  ['throws: Infinite loop', { initial: 'a', states: { a: { always: 'b' }, b: { always: 'a' } } }],
])('the error names the state and the event when a chart %s', (problem, state) => {
  expect(() => enter(state)).toThrow(`n1, in state "idle" on event "go": the chart ${problem}`);
});

it('a node cancels the timers of a state that it leaves, and distinguishes equal delayed events', () => {
  const delays = Array.from({ length: 20 }, (_, index) => index + 1);
  const { timers } = enter({ entry: delays.map((delay) => raise({ type: 'tick' }, { delay })) });
  expect([...timers.values()]).toEqual([null, ...delays]);
});

it.each([
  ['node', { node: {} }],
  ['workload', { workload: 'paxos' }],
  ['durable', { durable: 'ballot' }],
  ['requests', { requests: [{ type: 'read' }] }],
  ['properties', { properties: [() => true] }],
  ['network', { network: { reliable: true } }],
  ['failures', { failures: 'byzantine' }],
  ['durables', { durables: [] }],
])('refuses an invalid option "%s", and names it in the error', (name, wrong) => {
  expect(() => protocol({ node: createMachine({}), workload: 'echo', ...wrong } as never)).toThrow(
    `"${name}"`,
  );
});

it('protocol() takes the types of durable fields and requests from the machine', () => {
  const node = setup({
    types: { context: {} as { sum: number }, events: {} as { type: 'add'; delta: number; src: string } },
  }).createMachine({ context: { sum: 0 } });
  type Options = Required<ProtocolOptions<typeof node>>;
  expectTypeOf<Options['durable'][number]>().toEqualTypeOf<'sum'>();
  type Request = ScriptedRequest<{ type: 'add'; delta: number }>;
  expectTypeOf<Options['requests'][number]>().toEqualTypeOf<Request | readonly Request[]>();
});
