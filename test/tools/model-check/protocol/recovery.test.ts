import { describe, expect, it } from 'vitest';
import { type AnyEventObject, assign, enqueueActions } from 'xstate';
import { type ProtocolDefinition, reply, send } from '../../../../src/core/maelstrom/protocol/index.ts';
import { check } from '../../../../src/tools/model-check/check.ts';
import { CALM, drawProtocolOptions } from '../../../../src/tools/simulator/options.ts';
import { ProtocolRun } from '../../../../src/tools/simulator/protocol-run.ts';
import { summarizeProtocol } from '../../../../src/tools/simulator/read-options.ts';
import { RECOVERY_RULE } from '../../../../src/tools/workloads/progress.ts';
import { define, type Options } from './define.ts';

/** After the faults end, some node must serve each request of the workload again. */

type Context = { id: string; data: Record<string, unknown> };
type Args = { context: Context; event: AnyEventObject };

const WRITE = { type: 'write', key: 0, value: 1 };
const READ = { type: 'read', key: 0 };
const refuse = { actions: reply({ type: 'error', code: 11 }) };
const serve = {
  actions: enqueueActions(({ context: { data }, event, enqueue }) => {
    const { type, key, value, from, to } = event as AnyEventObject;
    if (type !== 'write' && !(key in data)) return enqueue(reply({ type: 'error', code: 20 }));
    if (type === 'read') return enqueue(reply({ type: 'read_ok', value: data[key] }));
    if (type === 'cas' && data[key] !== from) return enqueue(reply({ type: 'error', code: 22 }));
    enqueue.assign({ data: { ...data, [key]: value ?? to } });
    enqueue(reply({ type: `${type}_ok` }));
  }),
};
const SERVING = { read: serve, write: serve, cas: serve };

/** n1 begins in the state `first`, and the others in `waiting`. A state without a transition for a request refuses it. */
function defineStore(states: object, options: Options = {}): ProtocolDefinition {
  const starting = {
    always: [{ guard: ({ context }: Args) => context.id === 'n1', target: 'first' }, 'waiting'],
  };
  const config = {
    context: ({ input }: { input: { id: string } }) => ({ id: input.id, data: {} }),
    on: { read: refuse, write: refuse, cas: refuse },
    initial: 'starting',
    states: { starting, waiting: {}, ...states },
  };
  const requests = [
    ['n1', WRITE],
    ['n2', READ],
  ] as const;
  return define(config, { workload: 'lin-kv', requests, ...options });
}

/** n1 hands its data to n2 after a second. */
function defineHandover(handingOver: object, options?: Options): ProtocolDefinition {
  const adopt = enqueueActions(({ event, enqueue }) =>
    enqueue.assign({ data: (event as AnyEventObject).data }),
  );
  const entry = send('n2', ({ context }: Args) => ({ type: 'shard', data: context.data }));
  const states = {
    first: { on: SERVING, after: { 1000: 'handingOver' } },
    handingOver: { entry, ...handingOver },
    waiting: { on: { shard: { target: 'second', actions: adopt } } },
    second: { on: SERVING },
  };
  return defineStore(states, options);
}

function simulate(definition: ProtocolDefinition): string | null {
  const options = { ...drawProtocolOptions(1, summarizeProtocol(definition)), ...CALM, seconds: 2 };
  return new ProtocolRun(definition, options).run().failure;
}

describe('a store that hands over its data', () => {
  it('fails if that one message can be lost', () => {
    expect(check(defineHandover({}), { nodes: 2 }).property).toBe(RECOVERY_RULE);
  });

  it('fails in a search that the symbolic one ends', () => {
    const options = { nodes: 2, batch: 1, edgesPerMove: Number.POSITIVE_INFINITY };
    expect(check(defineHandover({}, { network: { duplicating: false } }), options).property).toBe(
      RECOVERY_RULE,
    );
  });

  it('gets a run from each state of a small search that the symbolic one ends', () => {
    const definition = defineHandover({}, { network: { duplicating: false, lossy: false } });
    expect(check(definition, { nodes: 2, batch: 1, edgesPerMove: Number.POSITIVE_INFINITY })).toMatchObject({
      verdict: 'holds',
      sampled: ['one schedule from each state for recovery'],
    });
  });

  it.each([
    ['repeats the message', { after: { 500: { target: 'handingOver', reenter: true } } }, {}],
    ['has a network that loses nothing', {}, { network: { lossy: false } }],
  ])('passes if it %s', (_, handingOver, options) => {
    expect(check(defineHandover(handingOver, options), { nodes: 2 })).toMatchObject({
      verdict: 'holds',
      sampled: ['one schedule from each state for recovery'],
    });
  });
});

/** Three nodes pass their data round until it has the last version. A receiver may reject it for good. */
function defineRing(
  lastVersion: number,
  isRejected: (shard: AnyEventObject) => boolean,
  options: Options = {},
): ProtocolDefinition {
  type Shard = { type: 'shard'; data: Context['data']; version: number };
  type Member = Context & { next: string; owns: boolean; version: number; sent: Shard | null };
  type Step = { context: Member; event: AnyEventObject };
  const serveIfOwner = [{ guard: ({ context }: Step) => context.owns, ...serve }, refuse];
  const shard = {
    guard: ({ context, event }: Step) => event.version > context.version && !isRejected(event),
    actions: assign(({ event: { data, version } }) => ({ owns: true, data, version })),
  };
  const handOver = enqueueActions(({ context, enqueue }) => {
    const { owns, data, version, next, sent: earlier } = context as Member;
    const isDue = owns && version < lastVersion;
    const sent = isDue ? { type: 'shard', data, version: version + 1 } : earlier;
    if (isDue) enqueue.assign({ owns: false, sent });
    if (sent !== null) enqueue(send(next, sent));
  });
  const config = {
    context: ({ input: { id, nodes } }: { input: { id: string; nodes: string[] } }) => {
      const next = nodes[(nodes.indexOf(id) + 1) % nodes.length];
      return { id, next, owns: id === 'n1', data: {}, version: 1, sent: null };
    },
    on: { read: serveIfOwner, write: serveIfOwner, shard },
    initial: 'running',
    states: { running: { after: { 1000: { target: 'running', reenter: true, actions: handOver } } } },
  };
  const requests = [
    ['n1', WRITE],
    ['n2', { ...WRITE, key: 1, value: 2 }],
    ['n3', { ...WRITE, value: 3 }],
    ['n1', { ...WRITE, key: 1, value: 4 }],
    ['n2', READ],
  ] as const;
  return define(config, { workload: 'lin-kv', requests, ...options });
}

describe('a store that hangs only with certain data', () => {
  it('fails among 15,000 states', () => {
    const ring = defineRing(5, ({ version, data }) => version === 2 && data[0] === 1 && !(1 in data));
    expect(check(ring).property).toBe(RECOVERY_RULE);
  });

  it('fails among 29,000 states that the symbolic search finds first', () => {
    const ring = defineRing(4, ({ version, data }) => version === 3 && data[0] === 1 && data[1] === 2, {
      network: { duplicating: false },
    });
    expect(check(ring, { timeouts: 1 }).property).toBe(RECOVERY_RULE);
  });
});

describe('check and sim agree', () => {
  const byKey = (parity: number) => ({ guard: ({ event }: Args) => event.key % 2 === parity, ...serve });
  const shard = (parity: number) => ({
    on: { read: byKey(parity), write: byKey(parity), cas: byKey(parity) },
  });
  const ignoring = { on: { read: {}, write: {}, cas: {} } };

  it.each([
    ['stops for good', { first: { on: SERVING, after: { 1000: 'waiting' } } }, false],
    [
      'serves only reads in the end',
      { first: { on: SERVING, after: { 1000: 'reading' } }, reading: { on: { read: serve } } },
      false,
    ],
    [
      'pauses for 20 s',
      {
        first: { on: SERVING, after: { 1000: 'paused' } },
        paused: { after: { 20000: 'resumed' } },
        resumed: { on: SERVING },
      },
      true,
    ],
    ['has followers that ignore requests', { first: { on: SERVING }, waiting: ignoring }, true],
    [
      'serves each key at only one node',
      {
        first: shard(0),
        waiting: { always: { guard: ({ context }: Args) => context.id === 'n2', target: 'second' } },
        second: shard(1),
      },
      true,
    ],
  ])('on a store that %s', (name, states, recovers) => {
    const definition = defineStore(states, {
      mayIgnoreRequests: name.includes('ignore'),
      requests: [
        ['n1', WRITE],
        ['n2', { ...READ, key: 1 }],
      ],
    });
    expect(check(definition).property).toBe(recovers ? null : RECOVERY_RULE);
    expect(simulate(definition)).toEqual(recovers ? null : expect.stringContaining('served no "'));
  });

  it('that nothing outside "assuming" counts', () => {
    const states = { first: { on: SERVING, after: { 1000: 'waiting' } } };
    const definition = defineStore(states, { assuming: ({ n1 }) => n1?.value === 'first' });
    expect([check(definition).property, simulate(definition)]).toEqual([null, null]);
  });
});

it.each([
  [3, 0, null],
  [2, 'minority', null],
  [3, 'minority', RECOVERY_RULE],
] as const)(
  'requires service after a crash for good only if it is tolerated: %i nodes, %s',
  (nodes, tolerates, property) => {
    const definition = defineStore({ first: { on: SERVING } }, { failures: 'crash-stop', tolerates });
    expect(check(definition, { nodes, crashes: 1 }).property).toBe(property);
  },
);

describe('a chart that waits for a lost message without a timer', () => {
  const ask = {
    target: 'asking',
    actions: [
      enqueueActions(({ event, enqueue }) => enqueue.assign({ request: event })),
      send(({ context }: Args) => (context.id === 'n1' ? 'n2' : 'n1'), { type: 'ask' }),
    ],
  };
  const respond = reply(({ context }: { context: { request: { src: string } } }) => context.request, {
    type: 'error',
    code: 20,
  });
  const defineAsking = (idle: object, requests: Options['requests']) =>
    define(
      {
        context: ({ input }: { input: { id: string } }) => ({ id: input.id, request: null }),
        on: { ask: { actions: reply({ type: 'answer' }) } },
        initial: 'idle',
        states: {
          idle: { on: { read: { ...ask, ...idle } } },
          asking: { on: { answer: { target: 'idle', actions: respond } } },
        },
      },
      { workload: 'lin-kv', requests: requests ?? [] },
    );

  it('fails where every node has an open request, unless it claims only safety', () => {
    const definition = defineAsking({}, [
      ['n1', READ],
      ['n2', READ],
    ]);
    expect(check(definition, { nodes: 2 }).property).toBe(RECOVERY_RULE);
    expect(check({ ...definition, safetyOnly: true }, { nodes: 2 }).verdict).toBe('holds');
  });

  it('fails if the other node is free, and cannot serve either', () => {
    const onlyFirst = { guard: ({ context }: Args) => context.id === 'n1' };
    expect(check(defineAsking(onlyFirst, [['n1', READ]]), { nodes: 2 }).property).toBe(RECOVERY_RULE);
  });
});
