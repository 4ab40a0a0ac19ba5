import { lastValueFrom } from 'rxjs';
import { expect, it } from 'vitest';
import { connect } from '../../src/client/index.ts';
import { startConflictNode } from '../server/conflict-nodes.ts';

const PATIENT = { deadlineMs: 60_000, timeoutMs: 60_000 };
const union = (carts: readonly string[][]) => [...new Set(carts.flat())].sort();

it('reads siblings, and replaces exactly those that it has merged', async () => {
  const cluster = connect((await startConflictNode()).url, PATIENT);
  expect(await cluster.siblings('cart')).toMatchObject({ values: [], conflict: false });
  await Promise.all([cluster.put('cart', ['milk']), cluster.put('cart', ['tea'])]);
  await expect(cluster.get('cart')).rejects.toMatchObject({ status: 409, applied: false });
  expect(await cluster.listSiblings()).toMatchObject([{ key: 'cart', conflict: true }]);
  await cluster.merge<string[]>('cart', async (carts) => {
    await cluster.put('cart', ['rice']);
    return union(carts);
  });
  const { values } = await cluster.siblings<string[]>('cart');
  expect(values.toSorted()).toEqual([['milk', 'tea'], ['rice']]);
  await cluster.merge('cart', union);
  const { value, context } = await cluster.get('cart');
  expect(value).toEqual(['milk', 'rice', 'tea']);
  await expect(cluster.delete('cart')).rejects.toThrow('pass the `context`');
  const written = await cluster.put('cart', [], { context });
  expect(await cluster.list()).toMatchObject([{ key: 'cart', value: [] }]);
  await cluster.delete('cart', { context: written.context });
  expect((await cluster.get('cart')).value).toBeUndefined();
});

it('gets, puts, deletes and lists in mode lww, and refuses what needs another store', async () => {
  const cluster = connect((await startConflictNode({ mode: 'lww' })).url, PATIENT);
  const keys = Array.from({ length: 120 }, (_, i) => `k${i + 100}`);
  const [first] = await Promise.all(keys.map((key) => cluster.put(key, { values: [key] })));
  expect(first?.ts).toBeGreaterThan(0);
  expect((await cluster.get('k100')).value).toEqual({ values: ['k100'] });
  await cluster.delete('k100');
  expect((await cluster.get('k100')).value).toBeUndefined();
  expect((await cluster.list()).map(({ key }) => key)).toEqual(keys.slice(1));
  await expect(cluster.siblings('k101')).rejects.toThrow('--mode vv');
  await expect(cluster.update('k101', () => 1)).rejects.toThrow('use merge in mode vv');
  await expect(lastValueFrom(cluster.watch('k101'))).rejects.toThrow('cannot watch');
  cluster.close();
});

it('retries a write only if it was definitely not applied', async () => {
  const { url } = await startConflictNode();
  /** What happens to the next writes without an idempotency key. */
  const faults = ['unsent', 'lost answer'];
  const cluster = connect(url, {
    ...PATIENT,
    async fetch(input, init) {
      const fault = new Headers(init?.headers).has('idempotency-key') ? undefined : faults.shift();
      if (fault === 'unsent') throw Object.assign(new Error(fault), { code: 'ECONNREFUSED' });
      const response = await fetch(input, init);
      if (fault === undefined) return response;
      throw new Error(fault);
    },
  });
  await expect(cluster.put('k', 1)).rejects.toMatchObject({ applied: 'unknown' });
  expect((await cluster.siblings('k')).values).toEqual([1]);
});

/** Writes two keys in one batch, whose response `respond` replaces. Returns each outcome, and the key's siblings. */
async function putBatch(respond: (forward: () => Promise<Response>) => Promise<Response>) {
  const cluster = connect((await startConflictNode()).url, {
    ...PATIENT,
    fetch: (url, init) =>
      String(url).endsWith('/batch') ? respond(() => fetch(url, init)) : fetch(url, init),
  });
  // The first response tells the client that this is a conflict store.
  await cluster.get('x');
  const outcomes = await Promise.allSettled([cluster.put('x', 1), cluster.put('y', 1)]);
  const siblings = (await cluster.listSiblings()).map(({ values }) => values);
  cluster.close();
  return { outcomes, siblings };
}

it.each([200, 307, 404, 408])(
  'repeats no write of a batch to which a proxy responds with %i',
  async (status) => {
    const { outcomes, siblings } = await putBatch(async (forward) => {
      await (await forward()).text();
      return new Response('<html>', { status });
    });
    expect(siblings).toEqual([[1], [1]]);
    const reason = { applied: 'unknown', message: expect.stringContaining('batch: false') };
    expect(outcomes).toMatchObject([{ reason }, { reason }]);
  },
);

it('sends the writes of a batch one by one if a node refuses the batch', async () => {
  const refusal = { code: 403, text: 'this token may not read', applied: false };
  const { outcomes, siblings } = await putBatch(async () => Response.json(refusal, { status: 403 }));
  expect(siblings).toEqual([[1], [1]]);
  expect(outcomes).toMatchObject([{ status: 'fulfilled' }, { status: 'fulfilled' }]);
});
