import { describe, expect, expectTypeOf, it } from 'vitest';
import { assign, createMachine, setup } from 'xstate';
import primaryBackup from '../../../../examples/protocols/primary-backup.ts';
import queue from '../../../../examples/protocols/queue.ts';
import versionVectors from '../../../../examples/protocols/version-vectors.ts';
import {
  always,
  complete,
  nodeTypes,
  protocol,
  reply,
} from '../../../../src/core/maelstrom/protocol/index.ts';
import { startTestCluster } from '../../../../src/tools/simulator/test-cluster.ts';

const node = createMachine({});

it.each<[object, string]>([
  [{}, '"node" of protocol() is not valid'],
  [{ node, roles: { a: { node } } }, 'both "roles" and "node"'],
  [{ durable: [], roles: { a: { node } } }, 'both "roles" and "durable"'],
  [{ roles: {} }, '"roles" of protocol() is not valid'],
  [{ roles: [{ node }] }, '"roles" of protocol() is not valid'],
  [{ roles: { a: node } }, '"roles.a" of protocol() is not valid'],
  [{ roles: { n1: { node } } }, 'has the name "n1"'],
  [{ roles: { a: { node, count: 0 } } }, '"roles.a.count"'],
  [{ roles: { a: { node, failures: 'never' } } }, '"roles.a.failures"'],
  [{ roles: { a: { node, crashes: false } } }, 'has no field "crashes"'],
  [{ node, client: {} }, '"client" of protocol() is not valid'],
  [{ node, workload: node }, '"workload" of protocol() is not valid'],
  [{ node, workload: { model: () => {}, operations: [] } }, '"workload.model"'],
  [{ node, workload: { model: node, operations: ['pop'] } }, '"workload.operations"'],
])('protocol() refuses %# with a message that names the field', (options, message) => {
  expect(() => protocol(options)).toThrow(message);
});

const counter = setup({ types: nodeTypes<'g-counter', { sum: number }>() }).createMachine({
  context: ({ input }) => ({ sum: 0, ...input.stored }),
  on: {
    add: {
      actions: [
        assign({ sum: ({ context, event }) => context.sum + event.delta }),
        reply({ type: 'add_ok' }),
      ],
    },
  },
});
const observer = setup({ types: nodeTypes<'echo', { members: object }>() }).createMachine({
  context: ({ input }) => ({ members: input.roles }),
});

const counters = protocol({
  roles: {
    observer: { node: observer, failures: 'none' },
    durable: { node: counter, count: 2, durable: ['sum'] },
    volatile: { node: counter },
  },
  properties: [
    always('no sum is above 9', (_, { roles }) => {
      expectTypeOf(roles.observer.n1!.context).toEqualTypeOf<{ members: object }>();
      expectTypeOf(roles.durable.n2!.context).toEqualTypeOf<{ sum: number }>();
      return Object.values(roles.durable).every(({ context }) => context.sum <= 9);
    }),
  ],
});

describe('a test cluster', () => {
  it('gives the nodes their roles in order, and the last role the rest', () => {
    expect(startTestCluster(counters, { nodes: 5 }).nodes.n1?.context.members).toEqual({
      observer: ['n1'],
      durable: ['n2', 'n3'],
      volatile: ['n4', 'n5'],
    });
  });

  it('restores the durable fields of each role', () => {
    const cluster = startTestCluster(counters);
    for (const role of ['durable', 'volatile']) {
      expect(cluster.call('c1', role, { type: 'add', delta: 3 })).toEqual({ type: 'add_ok' });
      cluster.kill(role);
    }
    expect(cluster.call('c1', 'n2', { type: 'add', delta: 1 })).toBeNull();
    cluster.heal();
    cluster.advance(100);
    expect([cluster.nodes.n2?.context.sum, cluster.nodes.n4?.context.sum]).toEqual([3, 0]);
    expect(cluster.finish().valid).toBe(true);
  });

  it('throws as soon as a property is violated', () => {
    const cluster = startTestCluster(counters);
    expect(() => cluster.call('c1', 'n3', { type: 'add', delta: 10 })).toThrow(
      '"no sum is above 9" does not hold',
    );
  });

  it('overlaps calls, loses messages until it heals, and counts them', () => {
    const cluster = startTestCluster(queue);
    cluster.lose(1);
    const calls = ['c1', 'c2'].map((client) =>
      cluster.begin(client, 'server', { type: 'push', value: client }),
    );
    expect(calls[0]!.wait()).toBeNull();
    expect(Object.keys(cluster.messageCounts)).toEqual(['request']);
    cluster.heal();
    expect(calls.map((call) => call.wait())).toEqual([{ type: 'push_ok' }, { type: 'push_ok' }]);
    expect(cluster.messageCounts.result).toBe(2);
    expect(() => cluster.lose(10)).toThrow('it takes a share from 0 to 1');
    expect(cluster.finish().valid).toBe(true);
  });

  it('lets a client chart go on trying after its call has returned', () => {
    const cluster = startTestCluster(queue);
    cluster.partition('c1');
    expect(cluster.call('c1', 'server', { type: 'push', value: 'a' })).toBeNull();
    expect(() => cluster.call('c1', 'server', { type: 'pop' })).toThrow(
      'c1 has not completed its last operation',
    );
    expect(cluster.call('c2', 'server', { type: 'pop' })).toEqual({ type: 'pop_ok', value: null });
    cluster.heal();
    cluster.advance(200);
    expect(cluster.call('c2', 'server', { type: 'pop' })).toEqual({ type: 'pop_ok', value: 'a' });
    expect(cluster.finish()).toEqual({
      valid: true,
      text: expect.stringContaining('LINEARIZABLE: 3 operations'),
    });
  });

  it('applies the checker of the workload in the end', () => {
    const cluster = startTestCluster({
      ...queue,
      roles: queue.roles.map((role) => ({ ...role, durable: [] })),
    });
    cluster.call('c1', 'server', { type: 'push', value: 'a' });
    cluster.kill('server');
    cluster.heal();
    cluster.call('c1', 'server', { type: 'pop' });
    expect(cluster.finish()).toEqual({
      valid: false,
      text: expect.stringContaining('with the state items=["a"]'),
    });
  });

  it('lets a test crash more than a minority for good', () => {
    const cluster = startTestCluster(primaryBackup, { nodes: 4 });
    cluster.call('c1', 'server', { type: 'write', key: 'x', value: 1 });
    for (let crashes = 0; crashes < 2; crashes += 1) {
      cluster.advance(2000);
      cluster.kill(cluster.nodes.n1!.context.view.primary);
    }
    expect(cluster.call('c1', 'server', { type: 'read', key: 'x' })).toEqual({ type: 'read_ok', value: 1 });
    expect(cluster.finish().valid).toBe(true);
  });

  it('knows which earlier values the context of a write replaces', () => {
    const cluster = startTestCluster(versionVectors);
    const first = cluster.call('c1', 'n1', { type: 'vv_write', key: 'x', value: 'old', context: {} });
    cluster.call('c1', 'n1', { type: 'vv_write', key: 'x', value: 'new', context: first?.vc });
    expect(cluster.finish()).toMatchObject({ valid: true, text: expect.stringContaining('NOTHING LOST') });
  });

  it('refuses what the protocol does not have or allow', () => {
    expect(() => startTestCluster({ default: counters } as never)).toThrow('got no protocol');
    expect(() => startTestCluster(counters, { nodes: 0 })).toThrow('"nodes" of startTestCluster() is 0');
    expect(() => startTestCluster(counters, { node: 5 } as never)).toThrow('has no option "node"');
    const cluster = startTestCluster(counters);
    expect(() => cluster.kill('observer')).toThrow('assumes that n1 does not crash');
    expect(() => cluster.partition('n9')).toThrow(
      'partition() names "n9"; it takes n1, n2, n3, n4, observer, durable or volatile',
    );
    expect(() => cluster.call('alice', 'n1', { type: 'add' })).toThrow(
      'names the client "alice"; it takes c1 to c9',
    );
    expect(() => cluster.advance(Number.POSITIVE_INFINITY)).toThrow('advance() got Infinity');
  });

  it('fails a node that completes an operation', () => {
    const chart = createMachine({ entry: complete({ type: 'done' }) });
    expect(() => startTestCluster(protocol({ node: chart }))).toThrow(
      'calls complete(), which only a client can',
    );
  });
});
