// Grades each file in submissions/. Save it as grade.test.mjs: see docs/script-tests.md#grade-a-lab.
import { readdirSync } from 'node:fs';
import { resolve } from 'node:path';
import { assertOk, protocol, simulate, startSearch, startTestCluster } from 'actorum/testing';
import { describe, expect, it } from 'vitest';

const write = (value) => ({ type: 'write', key: 'x', value });
const read = { type: 'read', key: 'x' };
const isWritten =
  (value) =>
  (_, { history }) =>
    history.some(({ request, reply }) => request.value === value && reply?.type === 'write_ok');

describe.each(readdirSync('submissions'))('%s', { timeout: 300_000 }, (name) => {
  const file = resolve('submissions', name);
  /** The student's chart, under the assumptions of the lab. */
  async function load() {
    const [{ node, durable }] = (await import(file)).default.roles;
    return protocol({ node, durable, workload: 'lin-kv', tolerates: 'minority' });
  }

  it('serves concurrent writes on a lossy network, within a budget of messages', async () => {
    const cluster = startTestCluster(await load());
    cluster.advance(5000);
    cluster.lose(0.1);
    const calls = ['n1', 'n2', 'n3'].map((node, i) => cluster.begin(`c${i + 1}`, node, write(node)));
    expect(calls.map((call) => call.wait()?.type)).toContain('write_ok');
    expect(Object.values(cluster.messageCounts).reduce((sum, count) => sum + count)).toBeLessThan(500);
    assertOk(cluster.finish());
  });

  it('keeps a write when all nodes crash', async () => {
    const cluster = startTestCluster(await load());
    const askAll = (request) => ['n1', 'n2', 'n3'].map((node) => cluster.call('c1', node, request));
    cluster.advance(5000);
    expect(askAll(write('kept'))).toContainEqual({ type: 'write_ok' });
    for (const node of ['n1', 'n2', 'n3']) cluster.kill(node);
    cluster.heal();
    cluster.advance(5000);
    expect(askAll(read)).toContainEqual({ type: 'read_ok', value: 'kept' });
  });

  it('survives random faults', async () => {
    simulate(await load(), { seeds: 40 });
  });

  /** n1 and n2 have committed a write that n3 has not received. */
  async function leaveBehind() {
    return startSearch(await load()).reach('n1 and n2 commit a write', isWritten('old'), {
      requests: { c1: [['n1', write('old')]] },
      links: [['n1', 'n2', 'c1']],
      timers: ['n1'],
      timeouts: 2,
    });
  }

  it('elects no node that lacks a committed write', async () => {
    (await leaveBehind()).explore('n3 campaigns', {
      requests: { c2: [['n3', read]] },
      links: [['n2', 'n3', 'c2']],
      timers: ['n3'],
      timeouts: 3,
    });
  });

  it('serves no read at a deposed leader', async () => {
    (await leaveBehind())
      .reach('n2 and n3 commit another write', isWritten('new'), {
        requests: { c2: [['n2', write('new')]] },
        links: [['n2', 'n3', 'c2']],
        timers: ['n2'],
        timeouts: 2,
      })
      .explore('n1 gets a read', { requests: { c1: [['n1', read]] }, timers: ['n1'], timeouts: 1 });
  });
});
