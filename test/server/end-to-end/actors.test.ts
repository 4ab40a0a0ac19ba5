import { afterAll, beforeAll, expect, it } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import type { counter } from '../../support/counter.ts';
import { SOAK } from '../../support/more.ts';
import { ServedCluster } from '../served-cluster.ts';

/** Actors on real nodes that are really killed. */

const ACTORS = ['--actors', 'test/support/counter.ts'];
const IDS = ['n1', 'n2', 'n3'];
let nodes: ServedCluster;

beforeAll(async () => {
  nodes = await ServedCluster.start(IDS, ...ACTORS);
});
afterAll(() => nodes?.end());

it.runIf(SOAK)(
  'applies each event once and shows each state once, while leaders are killed and paused',
  async () => {
    const clients = Array.from({ length: 4 }, () => connect(nodes.urls, { deadlineMs: 100_000 }));
    const [first, ...others] = clients.map((client) => client.actor<typeof counter>('counter', 'shared'));
    const seen: number[] = [];
    const emitted: number[] = [];
    const subscription = first?.subscribe((snapshot) => {
      seen.push(snapshot.context.count);
      emitted.push(...snapshot.emitted.map(({ count }) => count));
    });
    let isOver = false;
    let added = 0;
    const writing = Promise.all(
      others.map(async (actor) => {
        while (!isOver) {
          await actor.send({ type: 'ADD' });
          added += 1;
        }
      }),
    );
    const progress = async () => {
      const before = added;
      await expect.poll(() => added, { timeout: 100_000 }).toBeGreaterThan(before + 20);
    };
    for (const fault of ['kill', 'pause', 'kill']) {
      await progress();
      const answer = await fetch(`${nodes.url('n1')}/members`);
      const { leader } = (await answer.json()) as { leader: string | null };
      const victim = leader ?? 'n1';
      if (fault === 'pause') nodes.pause(victim);
      else await nodes.stop(victim, 'SIGKILL');
      await progress();
      if (fault === 'pause') nodes.resume(victim);
      else {
        nodes.run(victim, ...ACTORS);
        await nodes.ready(victim);
      }
    }
    isOver = true;
    await writing;
    expect((await first?.getSnapshot())?.context.count).toBe(added);
    await expect.poll(() => seen.at(-1), { timeout: 100_000 }).toBe(added);
    subscription?.unsubscribe();
    for (const client of clients) client.close();
    const all = Array.from({ length: added }, (_, i) => i + 1);
    expect(emitted).toEqual(all.slice(-emitted.length));
    // A subscription begins with the present state.
    expect(seen).toEqual(all.slice(-seen.length));
  },
);
