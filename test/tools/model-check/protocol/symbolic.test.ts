import { expect, it } from 'vitest';
import { type AnyMachineSnapshot, assign, enqueueActions } from 'xstate';
import { always, reply, rpc, send } from '../../../../src/core/maelstrom/protocol/index.ts';
import { check } from '../../../../src/tools/model-check/check.ts';
import { replay } from '../../../../src/tools/model-check/replay.ts';
import { define, type Options, startingWith } from './define.ts';

/** What the random protocols of reductions.test.ts do not cover. A batch of one move leaves all work to this search. */

const SYMBOLIC = { batch: 1, edgesPerMove: Number.POSITIVE_INFINITY };
const ONCE: Options = { network: { duplicating: false }, properties: [always('anything', () => true)] };

it('counts every state without storing each', () => {
  const config = {
    context: ({ input }: { input: { id: string; nodes: string[] } }) => ({
      peers: input.nodes.filter((name) => name !== input.id),
      greetings: 0,
    }),
    entry: send(({ context }) => context.peers, { type: 'hello' }),
    on: { hello: { actions: assign({ greetings: ({ context }) => context.greetings + 1 }) } },
  };
  const result = check(define(config, { ...ONCE, requests: [] }), { nodes: 5, batch: 1 });
  // Each of the 20 messages has arrived or not.
  expect(result).toMatchObject({ verdict: 'holds', states: 2 ** 20 });
});

it('finds the steps to an error of a chart', () => {
  const relay = ({ event }: { event: { hops?: number } }) => {
    if (event.hops === 3) throw new Error('too many hops');
    return { type: 'ping', hops: Number(event.hops) + 1 };
  };
  const config = {
    on: { go: { actions: send('n2', { type: 'ping', hops: 0 }) }, ping: { actions: reply(relay as never) } },
  };
  const definition = define(config, ONCE);
  const { property, trace } = check(definition, SYMBOLIC);
  expect(property).toContain('too many hops');
  expect(trace.map(({ actor }) => actor)).toEqual(['n1', 'n2', 'n1', 'n2', 'n1']);
  expect(replay(definition, trace)).toBe(property);
});

it.each([
  ['lin-kv', 'holds'],
  ['seq-kv', 'violated'],
])('judges the history of a client whose nodes forward its requests to %s: %s', (dest, verdict) => {
  const respond = (field: 'output' | 'error') => ({
    target: 'idle',
    actions: reply(
      ({ context }) => context.request,
      ({ event }) => Object(event)[field],
    ),
  });
  const begin = { target: 'calling', actions: assign({ request: ({ event }) => event }) };
  const calling = {
    invoke: {
      src: rpc,
      input: ({ context }: AnyMachineSnapshot) => ({ dest, body: context.request }),
      onDone: respond('output'),
      onError: respond('error'),
    },
  };
  const definition = define(
    { initial: 'idle', states: { idle: { on: { read: begin, write: begin } }, calling } },
    {
      network: { duplicating: false },
      workload: 'lin-kv',
      requests: [
        [
          ['n1', { type: 'write', key: 0, value: 1 }],
          ['n2', { type: 'read', key: 0 }],
        ],
      ],
    },
  );
  const result = check(definition, SYMBOLIC);
  expect(result.verdict).toBe(verdict);
  expect(replay(definition, result.trace)).toBe(result.property);
});

it.each([
  ['abc', 'violated'],
  ['ac', 'violated'],
  ['c', 'violated'],
  ['bc', 'holds'],
])('lets a crash lose only the end of an ordered link, so that "never %s" is: %s', (log, verdict) => {
  const config = {
    context: ({ input }: { input: { stored: object } }) => ({ log: '', hasSent: false, ...input.stored }),
    entry: enqueueActions(({ context, enqueue }) => {
      if (context.hasSent) enqueue(send('n2', { type: 'c' }));
    }),
    on: {
      go: { actions: [assign({ hasSent: true }), send('n2', { type: 'a' }), send('n2', { type: 'b' })] },
      '*': { actions: assign({ log: ({ context, event }) => context.log + event.type }) },
    },
  };
  const definition = define(config, {
    durable: ['hasSent'],
    network: { lossy: false, ordered: true },
    properties: [always('another log', ({ n2 }) => n2?.context.log !== log)],
  });
  const bounds = { nodes: 2, crashes: 1 };
  const result = check(definition, { ...bounds, ...SYMBOLIC });
  expect(result.verdict).toBe(verdict);
  expect(replay(definition, result.trace, bounds)).toBe(result.property);
});

it('leaves a node that counts without a bound to the explicit search', () => {
  const tick = {
    target: 'counting',
    reenter: true,
    actions: assign({ ticks: ({ context }) => context.ticks + 1 }),
  };
  const config = { context: { ticks: 0 }, ...startingWith({ counting: { after: { 1: tick } } }) };
  const properties: Options['properties'] = [always('few ticks', ({ n1 }) => n1?.context.ticks < 110)];
  expect(check(define(config, { ...ONCE, properties }), { ...SYMBOLIC, nodes: 1 }).property).toBe(
    'few ticks',
  );
});
