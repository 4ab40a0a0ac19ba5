import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import { SOAK } from '../../support/more.ts';
import { leaderOf, ServedCluster } from '../served-cluster.ts';

/** The client with real nodes that are really killed. */

it.runIf(SOAK)(
  'the client loses and duplicates nothing while leaders are killed, paused and restarted',
  async () => {
    const nodes = await ServedCluster.start(['n1', 'n2', 'n3']);
    onTestFinished(() => nodes.end());
    const WRITERS = 8;
    const clients = Array.from({ length: WRITERS }, () => connect(nodes.urls, { deadlineMs: 60_000 }));
    const [observer] = clients;
    const seen: number[] = [];
    const watch = observer?.watch<number>('counter').subscribe(({ value = 0 }) => seen.push(value));
    let isOver = false;
    let added = 0;
    /** Adds one again and again. A lost or repeated write would make the sum wrong. */
    const write = async (client: (typeof clients)[number], id: number) => {
      for (let i = 1; !isOver; i += 1) {
        await client.update<number>('counter', (count = 0) => count + 1);
        added += 1;
        await client.put(`last/${id}`, i);
        expect((await client.get(`last/${id}`, { consistency: 'session' })).value).toBe(i);
      }
    };
    const writing = Promise.all(clients.map(write));
    for (const fault of ['SIGKILL', 'SIGSTOP', 'SIGTERM', 'SIGKILL'] as const) {
      const before = added;
      await expect.poll(() => added, { timeout: 60_000 }).toBeGreaterThan(before + 20);
      const leader = await leaderOf(nodes.urls);
      if (fault === 'SIGSTOP') nodes.pause(leader);
      else await nodes.stop(leader, fault);
      const during = added;
      await expect.poll(() => added, { timeout: 60_000 }).toBeGreaterThan(during + 20);
      if (fault === 'SIGSTOP') nodes.resume(leader);
      else nodes.run(leader);
      await nodes.ready(leader);
    }
    isOver = true;
    await writing;
    const total = (await observer?.get<number>('counter'))?.value;
    expect(total).toBe(added);
    await expect.poll(() => seen.at(-1), { timeout: 60_000 }).toBe(total);
    watch?.unsubscribe();
    // The watch has shown each value once, in order.
    expect(seen).toEqual(Array.from({ length: added + 1 - (seen[0] ?? 0) }, (_, i) => i + (seen[0] ?? 0)));
  },
);
