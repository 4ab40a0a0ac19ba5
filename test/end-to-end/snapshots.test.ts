import { setTimeout } from 'node:timers/promises';
import { afterEach, expect, it } from 'vitest';
import { PipedCluster } from './cluster.ts';

let cluster: PipedCluster;

afterEach(() => cluster.killAll());

it('a node without a data directory gets a snapshot from other nodes without one', async () => {
  cluster = new PipedCluster(
    ['n1', 'n2', 'n3'],
    [
      ...['--workload', 'ryw-kv', '--election-timeout-ms', '200'],
      ...['--checkpoint-entries', '10', '--trailing-entries', '5'],
    ],
  );
  await cluster.startAll();
  const write = (key: number) =>
    cluster.until('c1', 'n1', { type: 'write', key, value: key }, ({ type }) => type === 'write_ok');
  await write(0);
  // A node that has missed the first election votes only after its readmission. Until then, the majority needs n3.
  for (const name of ['n1', 'n2'])
    await cluster.until('c1', name, { type: 'members', local: true }, ({ recovering }) => !recovering);
  // The leader keeps its log for a follower that has responded recently. So each round cuts n3 off for longer.
  for (let round = 1; !cluster.sent.has('snapshot.request'); round += 1) {
    expect(round, 'the number of rounds without a snapshot').toBeLessThan(6);
    cluster.cut('n3', 'n1');
    cluster.cut('n3', 'n2');
    await setTimeout(round * 600);
    const key = round * 100;
    for (let next = key; next < key + 60; next += 1) await write(next);
    const { commit_index } = await write(key + 60);
    cluster.heal();
    // Only this kind of read shows the state of n3. A follower confirms the leader's reads without having its log.
    const request = { type: 'ryw_read', key, last_write_index: commit_index, prefer_follower: true };
    const read = await cluster.until('c1', 'n3', request, ({ served_by }) => served_by === 'n3');
    expect(read.value).toBe(key);
  }
});
