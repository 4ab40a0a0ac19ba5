import { expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../src/client/index.ts';
import { OwnWrites } from '../../src/client/own-writes.ts';
import { settled } from './fake-cluster.ts';
import { SimulatedConflictStore, simulateNodes } from './simulated-conflict-store.ts';

/** Starts three nodes in mode lww. The first has a fast clock, and is cut off from the others. */
async function startPartitioned() {
  const store = new SimulatedConflictStore('lww', [3_600_000, 0, 0], simulateNodes(1));
  await settled(
    Promise.all(store.ids.map((id) => store.node(id)!.waitFor(({ state }) => state === 'ready'))),
  );
  for (const link of ['n1 n2', 'n1 n3']) store.cut.set(link, 'closed');
  const put = async (id: string, headers = {}) => {
    const response = await settled(store.fetch(`http://${id}/kv/k`, { method: 'PUT', body: '1', headers }));
    const { ts } = (await response.json()) as { ts: number };
    return { status: response.status, ts, stamp: response.headers.get('actorum-stamp')! };
  };
  return { store, put };
}

it('stamps a write above an Actorum-Stamp only if the cluster has signed it', async () => {
  const { put } = await startPartitioned();
  const first = await put('n1');
  const invented = first.stamp.replace(/^1/, '2');
  expect((await put('n2', { 'actorum-stamp': invented })).ts).toBeLessThan(first.ts);
  expect((await put('n2', { 'actorum-stamp': String(first.ts) })).status).toBe(400);
  expect((await put('n2', { 'actorum-stamp': first.stamp })).ts).toBeGreaterThan(first.ts);
});

it('waits for a silent node only to read a key whose latest write no other node has', async () => {
  const { store } = await startPartitioned();
  const asked: string[] = [];
  const client = connect(['http://n1', 'http://n2', 'http://n3'], {
    fetch(url, init) {
      asked.push(String(url));
      return store.fetch(url, init);
    },
  });
  onTestFinished(() => client.close());
  for (const id of ['n2', 'n3']) store.hidden.set(id, 'closed');
  await settled(client.put('alone', 1));
  store.hidden.clear();
  store.hidden.set('n1', 'silent');
  expect(await settled(client.get('alone'))).toMatchObject({ value: undefined, stale: true });
  await vi.advanceTimersByTimeAsync(1000);
  await settled(client.put('shared', 2));
  asked.length = 0;
  expect((await settled(client.get('shared'))).value).toBe(2);
  expect(await settled(client.list({ prefix: 'sh' }))).toMatchObject([{ value: 2 }]);
  expect(asked.filter((url) => url.includes('n1'))).toEqual([]);
  store.hidden.clear();
  expect(await settled(client.list({ prefix: 'al' }))).toMatchObject([{ value: 1 }]);
});

it('still covers the write of a key that it has forgotten', () => {
  const writes = new OwnWrites();
  writes.add('first', ['n1@a', 7, 's'], null);
  for (let count = 1; count <= 30_000; count += 1) writes.add(`k${count}`, ['n2@a', count, 's'], null);
  for (const token of [writes.coverKey('first'), writes.coverPrefix('f')])
    expect(token).toContainEqual(['n1@a', 7, 's']);
  expect(writes.coverKey('k30000')).toEqual([['n2@a', 30_000, 's']]);
});
