/** An empty object takes three bytes of JSON and about 64 of the heap. Limits that counted only the former ended nodes. */

import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { rangeOfPrefix } from '../../../machines/register/values.ts';
import { StateItems } from '../../../src/core/replica/raft/state-items.ts';
import { runToEnd } from '../../../src/core/util/sliced.ts';
import { HISTORY_BYTES } from '../../../src/server/stores/raft/keys/history.ts';
import { KeyStore } from '../../../src/server/stores/raft/keys/key-store.ts';
import { transactionOf } from '../../../src/server/wire/transactions.ts';
import { SOAK } from '../../support/more.ts';
import { freePorts } from '../../support/ports.ts';
import { EtcdClient } from '../etcd/etcd-client.ts';
import { askPlainly } from '../plain-request.ts';
import { ServedCluster } from '../served-cluster.ts';

const createObjects = (length: number) => Array.from({ length }, () => ({}));

async function startWithKeys(ids: readonly string[], count: number, value: unknown, ...options: string[]) {
  vi.stubEnv('NODE_OPTIONS', `${process.env.NODE_OPTIONS ?? ''} --max-old-space-size=384`);
  const cluster = await ServedCluster.start(ids, '--election-timeout-ms', '3000', ...options).finally(() =>
    vi.unstubAllEnvs(),
  );
  onTestFinished(() => cluster.end());
  const succeed = (method: string, path: string, body?: object) =>
    expect
      .poll(() => askPlainly(cluster.url('n1') + path, method, JSON.stringify(body), {}), {
        timeout: 180_000,
      })
      .toMatchObject({ status: 200 });
  for (let first = 0; first < count; first += 100) {
    const success = Array.from({ length: 100 }, (_, i) => ({ type: 'put', key: `jobs/${first + i}`, value }));
    await succeed('POST', '/txn', { success });
  }
  return { cluster, succeed };
}

it('the history holds the values of a large deletion as text until the next checkpoint', () => {
  const items = new StateItems();
  const keys = new KeyStore(items, HISTORY_BYTES);
  const values = Array.from({ length: 400 }, (_, number) => [number, ...createObjects(63)]);
  for (const [number, value] of values.entries())
    runToEnd(keys.apply({ type: 'write', key: `jobs/${1000 + number}`, value }, number + 2));
  runToEnd(
    keys.apply(transactionOf({ type: 'delete', range: rangeOfPrefix('jobs/'), returnsPrevious: false }), 500),
  );

  const deletions = [...keys.history.changesBetween(499, 500)].map((link) => keys.history.read(link, true));
  expect(deletions.map(({ previous }) => previous?.value)).toEqual(values);
  const parsed = items.takeChanges().filter(({ name, isText }) => name.startsWith('replaced/') && !isText);
  // Only the block in which the deletion begins has parsed values.
  expect(parsed.flatMap(({ value }) => value as unknown[]).filter(Boolean).length).toBeLessThan(100);
});

describe.runIf(SOAK)('values with many small objects do not exhaust the heap', () => {
  it('in a deletion of nearly as many keys as are allowed', async () => {
    const { succeed } = await startWithKeys(['n1'], 95_000, createObjects(63));
    await succeed('DELETE', '/kv?prefix=jobs/');
  });

  it('in the largest reads and sorts of the etcd port', async () => {
    const address = `127.0.0.1:${await freePorts(1)}`;
    await startWithKeys(['n1'], 40_000, createObjects(63), '--etcd', address);
    const client = new EtcdClient(`http://${address}`);
    const range = { key: btoa('jobs/'), range_end: btoa('jobs0') };
    for (const request of [range, { ...range, sort_target: 'MOD', sort_order: 'DESCEND' }]) {
      const responses = await Promise.all([1, 2, 3].map(() => client.call('kv/range', request)));
      expect(responses.map(({ kvs }) => kvs?.length)).toEqual([40_000, 40_000, 40_000]);
    }
  });

  it('in the log that a leader keeps for a follower that is down', async () => {
    const { cluster, succeed } = await startWithKeys(['n1', 'n2', 'n3'], 20_000, 1);
    await succeed('POST', '/leader', { to: 'n1' });
    await cluster.stop('n3');
    const value = createObjects(30_000);
    for (let count = 0; count < 350; count += 1) await succeed('PUT', '/kv/a', value);
  });
});
