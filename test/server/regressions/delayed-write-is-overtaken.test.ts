import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import { MAX_RESULTS } from '../../../src/client/wire/idempotency.ts';
import { ownNodes } from '../own-nodes.ts';
import { listener } from '../stores/postgres/machines.ts';

/**
 * After a burst, events that had backed off got 504 until their deadline, although the cluster was healthy again.
 *
 * Cause: the client numbered all writes in one series. The store keeps a limited number of results for a series, so
 * later writes made it forget the numbers of those that were still open.
 */

const WRITERS = 250;

it('a write gets its outcome, however many later writes overtake it', async () => {
  const { urls, client: direct } = await ownNodes({ listener });
  let release!: () => void;
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const delayed = new Set<string>();
  const client = connect(urls, {
    deadlineMs: 200_000,
    timeoutMs: 200_000,
    // The first attempt fails late: before it has reached the node, or after it was applied.
    async fetch(url, init) {
      const name = /(?:unsent|applied)-\w+$/.exec(String(url))?.[0];
      if (name === undefined || delayed.has(name)) return fetch(url, init);
      if (name.startsWith('applied')) await (await fetch(url, init)).text();
      delayed.add(name);
      await released;
      throw new TypeError('fetch failed');
    },
  });
  onTestFinished(() => client.close());

  const writes: Promise<unknown>[] = [];
  for (const fate of ['unsent', 'applied']) {
    writes.push(client.put(`${fate}-key`, 1, { ifAbsent: true }));
    await expect.poll(() => delayed.size).toBe(writes.length);
    writes.push(client.actor('listener', `${fate}-actor`).send({ type: 'HEAR', number: 1 }));
    await expect.poll(() => delayed.size).toBe(writes.length);
  }
  const overtake = async (_: unknown, writer: number) => {
    for (let count = 0; count <= MAX_RESULTS / WRITERS; count += 1) await client.put(`k${writer}`, count);
  };
  await Promise.all(Array.from({ length: WRITERS }, overtake));
  release();

  await Promise.all(writes);
  for (const fate of ['unsent', 'applied']) {
    const snapshot = await direct.actor<typeof listener>('listener', `${fate}-actor`).getSnapshot();
    expect(snapshot?.context.heard).toEqual([1]);
    expect(await direct.get(`${fate}-key`)).toMatchObject({ value: 1 });
  }
});
