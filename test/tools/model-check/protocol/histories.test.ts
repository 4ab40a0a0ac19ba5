import { describe, expect, it } from 'vitest';
import { type AnyEventObject, assign, createMachine, enqueueActions } from 'xstate';
import {
  always,
  type ClusterStatus,
  eventually,
  type ProtocolDefinition,
  protocol,
  reply,
  rpc,
  send,
  sometimes,
} from '../../../../src/core/maelstrom/protocol/index.ts';
import { loadProtocol } from '../../../../src/core/maelstrom/protocol/load.ts';
import type { ProtocolRole } from '../../../../src/core/maelstrom/protocol/roles.ts';
import { checkCommand } from '../../../../src/tools/cli/check.ts';
import { check } from '../../../../src/tools/model-check/check.ts';
import { CALM, drawProtocolOptions } from '../../../../src/tools/simulator/options.ts';
import { ProtocolRun } from '../../../../src/tools/simulator/protocol-run.ts';
import { summarizeProtocol } from '../../../../src/tools/simulator/read-options.ts';
import { runCommand } from '../../../support/command.ts';

function define(config: object, options: object): ProtocolDefinition {
  return protocol({ node: createMachine(config), ...options } as never);
}

function simulate(definition: ProtocolDefinition): string | null {
  const options = { ...drawProtocolOptions(1, summarizeProtocol(definition)), ...CALM, seconds: 1 };
  return new ProtocolRun(definition, options).run().failure;
}

async function loadExample(
  name: string,
  changes: object,
  ofRole: Partial<ProtocolRole> = {},
): Promise<ProtocolDefinition> {
  const example = await loadProtocol(`examples/protocols/${name}.ts`);
  return { ...example, roles: example.roles.map((role) => ({ ...role, ...ofRole })), ...changes };
}

// test/project/lessons.test.ts checks the solutions, and stores.test.ts the other workloads.
it.each([
  ['echo', 'wrong-echo'],
  ['unique-ids', 'duplicate-id'],
  ['g-set', 'lost-element'],
  ['g-counter', 'wrong-count'],
  ['pn-counter', 'wrong-count'],
  ['kafka', 'inconsistent-offsets'],
  ['txn-list-append', 'G-single-realtime'],
  ['txn-rw-register', 'G1b'],
])('the checker of the workload refutes the naive chart %s', async (name, anomaly) => {
  const result = await runCommand(checkCommand, [`examples/protocols/naive/${name}.ts`, '--nodes', '2']);
  expect(result).toMatchObject({ status: 1, stdout: expect.stringContaining(`\n${anomaly}: `) });
});

it.each([
  ['naive/broadcast', { properties: [] }, 'every message reaches every node'],
  ['naive/txn-rw-register', { workload: 'txn-rw-register' }, 'the transactions are strict-serializable'],
  [
    'txn-read-committed',
    {
      workload: 'txn-rw-register',
      requests: [
        [
          ['n1', { type: 'txn', txn: [['w', 0, 1]] }],
          ['n2', { type: 'txn', txn: [['r', 0, null]] }],
        ],
      ],
    },
    'the transactions are strict-serializable',
  ],
])('%s with %j violates its workload', async (name, changes, property) => {
  expect(check(await loadExample(name, changes), { nodes: 2 })).toMatchObject({ property });
});

describe('the final reads', () => {
  it('find a write that a crash has erased', async () => {
    const volatile = await loadExample('g-counter', { properties: [] }, { durable: [] });
    expect(check(volatile, { nodes: 2 }).verdict).toBe('holds');
    expect(check(volatile, { nodes: 2, crashes: 1 }).property).toBe('every node ends with the sum');
  });

  it('excuse what only a stopped node knew', async () => {
    const stopping = await loadExample('g-counter', { properties: [] }, { failures: 'crash-stop' });
    expect(check(stopping, { nodes: 2, crashes: 1 }).verdict).toBe('holds');
  });

  it.each([
    ['seq-kv', 'violated'],
    ['lin-kv', 'holds'],
  ])('of a counter in %s are as stale as that service allows', (dest, verdict) => {
    const keepRequest = assign({ request: ({ event }) => event });
    const respond = (body: (event: AnyEventObject) => AnyEventObject) => ({
      target: 'idle',
      actions: reply(
        ({ context }) => context.request,
        ({ event }) => body(event),
      ),
    });
    const states = {
      idle: {
        on: {
          add: { target: 'writing', actions: keepRequest },
          read: { target: 'reading', actions: keepRequest },
        },
      },
      writing: {
        invoke: {
          src: rpc,
          input: { dest, body: { type: 'write', key: 'sum', value: 2 } },
          onDone: respond(() => ({ type: 'add_ok' })),
        },
      },
      reading: {
        invoke: {
          src: rpc,
          input: { dest, body: { type: 'read', key: 'sum' } },
          onDone: respond(({ output }) => ({ type: 'read_ok', value: output.value })),
          onError: respond(() => ({ type: 'read_ok', value: 0 })),
        },
      },
    };
    const counter = define(
      { initial: 'idle', states },
      { workload: 'g-counter', requests: [['n1', { type: 'add', delta: 2 }]] },
    );
    expect(check(counter, { nodes: 2 }).verdict).toBe(verdict);
  });

  it.each([
    ['a slow timer', 9000, 'n2'],
    ['gossip to a random node', 1000, () => (Math.random() < 0.2 ? 'n2' : 'n1')],
  ])('wait for %s', (_, delayMs, dest) => {
    const slow = define(
      {
        context: { sum: 0 },
        on: {
          add: { actions: [assign({ sum: ({ event }) => event.delta }), reply({ type: 'add_ok' })] },
          gossip: { actions: assign({ sum: ({ context, event }) => Math.max(context.sum, event.sum) }) },
          read: { actions: reply(({ context }) => ({ type: 'read_ok', value: context.sum })) },
        },
        initial: 'waiting',
        states: {
          waiting: {
            after: {
              [delayMs]: {
                target: 'waiting',
                reenter: true,
                actions: send(dest, ({ context }) => ({ type: 'gossip', sum: context.sum })),
              },
            },
          },
        },
      },
      { workload: 'g-counter', requests: [['n1', { type: 'add', delta: 1 }]] },
    );
    expect(check(slow, { nodes: 2 }).verdict).toBe('holds');
  });

  it.each([
    [
      'is ignored',
      { read: { guard: () => false, actions: reply({ type: 'read_ok', value: 0 }) } },
      'every node ends with the sum',
    ],
    [
      'is always refused',
      { read: { actions: reply({ type: 'error', code: 11 }) } },
      'every node ends with the sum',
    ],
    ['is malformed', { read: { actions: reply({ type: 'read_ok' }) } }, 'without the field "value"'],
    ['throws', { read: { actions: () => JSON.parse('') } }, 'the chart throws'],
  ])('fail if one %s', (_, on, text) => {
    const definition = define(
      { on: { add: { actions: reply({ type: 'add_ok' }) }, ...on } },
      { workload: 'g-counter', requests: [['n1', { type: 'add', delta: 0 }]] },
    );
    expect(check(definition, { nodes: 1 }).property).toContain(text);
  });
});

describe('a client with several requests', () => {
  /** `take` returns the node's next ticket, and `show` notes one. */
  const tickets = {
    context: { next: 7, shown: null },
    on: {
      take: {
        actions: enqueueActions(({ context, enqueue }) => {
          enqueue(reply({ type: 'take_ok', ticket: context.next }));
          enqueue.assign({ next: context.next + 1 });
        }),
      },
      show: { actions: [assign({ shown: ({ event }) => event.ticket }), reply({ type: 'show_ok' })] },
      refuse: {
        actions: reply(({ event }: { event: AnyEventObject }) => ({ type: 'error', code: event.code })),
      },
    },
  };
  const take = ['n1', { type: 'take' }];
  const show = ['n2', (taken: AnyEventObject) => ({ type: 'show', ticket: taken.ticket })];
  const neverShows = (ticket: number) =>
    always(
      'it is not shown',
      (nodes: { n2: { context: { shown: number } } }) => nodes.n2.context.shown !== ticket,
    );

  it('uses its own earlier replies, in check and in sim', () => {
    const alone = (ticket: number) =>
      define(tickets, { requests: [[take, show]], properties: [neverShows(ticket)] });
    expect(check(alone(7)).trace.map(({ actor, event }) => `${actor} ${event.type}`)).toEqual([
      'n1 take',
      'c1 take_ok',
      'n2 show',
    ]);
    expect(check(alone(8)).verdict).toBe('holds');
    expect(simulate(alone(7))).toContain('it is not shown');
    expect(simulate(alone(8))).toBeNull();
    expect(
      check(define(tickets, { requests: [[take, show], take], properties: [neverShows(8)] })).verdict,
    ).toBe('violated');
  });

  it.each([
    [11, 'holds'],
    [20, 'violated'],
  ])('after error %i, the property about its next request %s', (code, verdict) => {
    const requests = [
      [
        ['n1', { type: 'refuse', code }],
        ['n2', { type: 'show', ticket: 1 }],
      ],
    ];
    const definition = define(tickets, { requests, properties: [neverShows(1)] });
    expect(check(definition).verdict).toBe(verdict);
    expect(simulate(definition) === null).toBe(verdict === 'holds');
  });

  it('is refused if its function returns no body', () => {
    const definition = define(tickets, {
      requests: [[take, ['n2', () => undefined]]],
      properties: [neverShows(1)],
    });
    expect(() => check(definition)).toThrow(
      '"requests" has no valid body for n2 after the replies [{"type":"take_ok"',
    );
  });

  const ticketsOf = ({ history }: ClusterStatus) => history.map((call) => call.reply?.ticket);

  it('appears in the history of a property, in check and in sim', () => {
    const unique = always(
      'tickets are unique',
      (_, status: ClusterStatus) => new Set(ticketsOf(status)).size === status.history.length,
    );
    const atOneNode = define(tickets, { requests: [[take, take], take], properties: [unique] });
    const atTwoNodes = define(tickets, {
      requests: [[take, ['n2', { type: 'take' }]]],
      properties: [unique],
    });
    expect([check(atOneNode).verdict, simulate(atOneNode)]).toEqual(['holds', null]);
    expect(check(atTwoNodes).property).toBe('tickets are unique');
    expect(simulate(atTwoNodes)).toContain('tickets are unique');
  });

  it('shows a property each order of calls that leave the same states', () => {
    const precedes = (first: string) =>
      sometimes(
        `${first} is first`,
        (_, { history: [a, b] }: ClusterStatus) => a?.client === first && a.end < Number(b?.start),
      );
    const requests = [take, ['n2', { type: 'take' }]];
    expect(check(define(tickets, { requests, properties: [precedes('c1'), precedes('c2')] })).verdict).toBe(
      'holds',
    );
  });

  it.each([
    ['the history', (_: object, { history }: ClusterStatus) => (history as unknown[]).pop()],
    ['a call', (_: object, { history }: ClusterStatus) => Object.assign(history[0] ?? {}, { end: 0 })],
    [
      'a reply',
      (_: object, { history }: ClusterStatus) => Object.assign(history[0]?.reply ?? {}, { ticket: 0 }),
    ],
    ['the nodes that are down', (_: object, { down }: ClusterStatus) => (down as string[]).push('n1')],
    ['the nodes', (nodes: object) => Object.assign(nodes, { n1: null })],
  ])('refuses a property that changes %s, in check and in sim', (_, change) => {
    const changes = always(
      'it changes',
      (nodes: object, status: ClusterStatus) => change(nodes, status) !== 'never',
    );
    const definition = define(tickets, { requests: [take], properties: [changes] });
    expect(() => check(definition)).toThrow('the property "it changes" throws');
    expect(simulate(definition)).toContain('the property "it changes" throws');
  });

  it('shows the history to a liveness property', () => {
    const answered = eventually('all get replies', (_, { history }: ClusterStatus) =>
      history.every((call) => call.reply !== null),
    );
    expect(check(define(tickets, { requests: [[take, show]], properties: [answered] })).verdict).toBe(
      'holds',
    );
    expect(
      check(define(tickets, { requests: [[take, ['n2', { type: 'other' }]]], properties: [answered] }))
        .property,
    ).toBe('all get replies');
  });
});

describe('correct stores pass with unusual requests', () => {
  const write = (value: unknown, context: object) => ({ type: 'vv_write', key: { a: 1 }, value, context });
  const read = (token: number, node = 'n2') => [
    node,
    { type: 'ryw_read', key: 'x', last_write_index: token },
  ];

  it.each([
    [
      'version-vectors',
      'a context written by hand',
      [
        ['n1', write('a', {})],
        ['n2', write({ b: null }, { c1: 1 })],
      ],
    ],
    [
      'version-vectors',
      'two blind writes of one client',
      [
        [
          ['n1', write('a', {})],
          ['n2', write('b', {})],
        ],
      ],
    ],
    [
      'kafka',
      'a poll from the offset of a later message',
      [
        [
          ['n1', { type: 'send', key: 'a', msg: 1 }],
          ['n1', { type: 'send', key: 'a', msg: 2 }],
          ['n1', (_: unknown, { offset }: AnyEventObject) => ({ type: 'poll', offsets: { a: offset } })],
        ],
      ],
    ],
    [
      'lww',
      'a merge',
      [['n1', { type: 'kv_merge', entries: { x: { value: 'a', ts: 5 }, y: { value: 'b', ts: 5 } } }]],
    ],
    [
      'read-your-writes',
      'a token beyond the log',
      [[['n1', { type: 'write', key: 'x', value: 1 }], read(15), read(15, 'n1'), read(1)]],
    ],
    [
      'read-your-writes',
      'a token below the last write',
      [[['n1', { type: 'write', key: 'x', value: 1 }], read(0)]],
    ],
  ])('%s: %s', async (name, _, requests) => {
    expect(check(await loadExample(name, { requests }), { nodes: 2 })).toMatchObject({ verdict: 'holds' });
  });

  it('but two writes of one value are a usage error', async () => {
    const definition = await loadExample('version-vectors', {
      requests: [
        ['n1', write('a', {})],
        ['n2', write('a', {})],
      ],
    });
    expect(() => check(definition)).toThrow('"requests" writes the value "a" twice');
  });
});

it.each([
  ['txn-rw-register', { type: 'txn', txn: [5] }, /does not fit the workload txn-rw-register.* is \[5\]/],
  ['g-counter', { type: 'add', delta: -1 }, /adds -1 to a grow-only counter/],
])('a request that %s does not allow is a usage error', async (name, request, message) => {
  const definition = await loadExample(name, { requests: [['n1', request]] });
  expect(() => check(definition, { nodes: 2 })).toThrow(message);
});

describe('keys and values may be any JSON', () => {
  const txn = (...steps: unknown[]) => ({ type: 'txn', txn: steps });
  const keys = ['__proto__', '1', 1, { id: 1 }];
  const writeAndRead = (f: string) => [
    ['n1', txn(...keys.map((key, index) => [f, key, { index }]))],
    ['n2', txn(...keys.map((key) => ['r', key, null]))],
  ];

  it.each([
    ['broadcast', [['n2', { type: 'broadcast', message: { list: [null] } }]]],
    ['g-set', [{ id: 1 }, '1'].map((element) => ['n1', { type: 'add', element }])],
    ['txn-list-append', writeAndRead('append')],
    ['txn-rw-register', writeAndRead('w')],
    ['txn-read-committed', writeAndRead('w')],
  ])('in the solution %s', async (name, requests) => {
    const definition = await loadExample(name, { requests: [requests] });
    expect(check(definition, { nodes: 2, timeouts: 1 })).toMatchObject({ verdict: 'holds' });
  });
});
