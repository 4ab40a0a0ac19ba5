import { describe, expect, it } from 'vitest';
import { createMachine } from 'xstate';
import primaryBackup from '../../../../examples/protocols/primary-backup.ts';
import readYourWrites from '../../../../examples/protocols/read-your-writes.ts';
import shardedKv from '../../../../examples/protocols/sharded-kv.ts';
import { complete, protocol, rpc } from '../../../../src/core/maelstrom/protocol/index.ts';
import { MaelstromCluster } from './maelstrom-cluster.ts';

const NODES = ['n0', 'n1', 'n2'];
const write = (value: number, key = 0) => ({ type: 'write', key, value });
const read = (key = 0) => ({ type: 'read', key });

function start(definition = primaryBackup): MaelstromCluster {
  const cluster = new MaelstromCluster(definition, NODES);
  cluster.advance(1000);
  return cluster;
}

describe("a node that runs the client chart for Maelstrom's clients", () => {
  it.each([
    ['primary-backup', primaryBackup],
    ['sharded-kv', shardedKv],
  ])('serves the workload of %s in every role', (_, definition) => {
    const cluster = start(definition);
    for (const [value, node] of NODES.entries()) {
      expect(cluster.call(`c${value}`, node, write(value))).toEqual({ type: 'write_ok' });
      for (const reader of NODES)
        expect(cluster.call('c9', reader, read())).toEqual({ type: 'read_ok', value });
    }
    expect(cluster.call('c1', 'n0', { type: 'cas', key: 0, from: 7, to: 8 })).toEqual({
      type: 'error',
      code: 22,
    });
    expect(JSON.stringify(cluster.steps.map(({ event }) => event))).not.toContain('actorum_');
  });

  it("serves the protocol's own requests, and no other type", () => {
    const cluster = start(shardedKv);
    expect(cluster.call('c1', 'n1', { type: 'move', shard: 0, group: 1 })).toEqual({ type: 'move_ok' });
    expect(cluster.call('c1', 'n1', { type: 'wirte', key: 0 })).toBeNull();
    expect(cluster.steps.filter(({ event }) => event.type === 'operation')).toHaveLength(1);
  });

  it('gives a client another address after a restart, so that its commands are not taken for duplicates', () => {
    const cluster = start(shardedKv);
    cluster.call('c1', 'n0', write(1));
    cluster.restart('n0');
    cluster.call('c1', 'n0', write(2));
    expect(cluster.call('c2', 'n1', read())).toEqual({ type: 'read_ok', value: 2 });
  });

  it('keeps one chart for consecutive requests, and replies once to each of several concurrent ones', () => {
    const cluster = start();
    const countCharts = () =>
      cluster.steps.filter(({ chart, event }) => chart === 'client node' && event.type === 'xstate.init')
        .length;
    for (const value of [1, 2, 3]) cluster.call('c1', 'n0', write(value));
    expect(countCharts()).toBe(1);
    const ids = [1, 2, 3].map((key) => cluster.send('c1', 'n0', write(key, key)));
    cluster.advance(10_000);
    const replies = cluster.replies.slice(3);
    expect(replies.map(({ in_reply_to: id }) => id).sort()).toEqual(ids);
    expect(replies.map(({ type }) => type)).toEqual(['write_ok', 'write_ok', 'write_ok']);
  });

  it('stops the charts of operations that have timed out', () => {
    const cluster = start(shardedKv);
    cluster.isolated.add('n0');
    for (let value = 0; value < 3; value += 1) expect(cluster.call('c1', 'n0', write(value))).toBeNull();
    cluster.advance(10);
    expect(cluster.replies).toMatchObject([{ code: 0 }, { code: 0 }]);
    cluster.advance(5000);
    expect(cluster.replies).toMatchObject([{ code: 0 }, { code: 0 }, { code: 0 }]);
    cluster.isolated.clear();
    cluster.advance(1000);
    expect(cluster.call('c1', 'n0', read())).toEqual({ type: 'error', code: 20 });
  });

  it('routes the replies of a service to the chart that has called it', () => {
    const done = {
      target: 'idle',
      actions: complete(({ event }) => Object(event).output ?? Object(event).error),
    };
    const client = createMachine({
      initial: 'idle',
      states: {
        idle: { on: { operation: 'calling' } },
        calling: {
          invoke: {
            src: rpc,
            input: ({ event }) => ({ dest: 'lin-kv', body: event.request }),
            onDone: done,
            onError: done,
          },
        },
      },
    } as Parameters<typeof createMachine>[0]);
    const cluster = start(protocol({ node: createMachine({ on: { '*': {} } }), client, workload: 'lin-kv' }));
    cluster.send('c1', 'n0', write(5));
    cluster.send('c2', 'n0', read(1));
    cluster.advance(10);
    expect(cluster.replies).toMatchObject([
      { client: 'c1', type: 'write_ok', in_reply_to: 1 },
      { client: 'c2', code: 20, in_reply_to: 2 },
    ]);
  });
});

it("the lesson on read-your-writes refuses a token that is ahead of the leader's log", () => {
  const cluster = start(readYourWrites);
  expect(cluster.call('c1', 'n0', write(1))).toEqual({ type: 'write_ok', commit_index: 1 });
  for (const node of ['n0', 'n1']) {
    const readAt = (token: number) =>
      cluster.call('c1', node, { type: 'ryw_read', key: 0, last_write_index: token });
    expect(readAt(1)).toMatchObject({ value: 1 });
    expect(readAt(2)).toMatchObject({ type: 'error', code: 11 });
  }
});
