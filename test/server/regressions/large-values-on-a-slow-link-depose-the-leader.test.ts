import { expect, it } from 'vitest';
import type { OpenedDisk } from '../../../src/core/replica/replica.ts';
import { volatileStorage } from '../../../src/core/replica/volatile-storage.ts';
import { NetworkNode } from '../../../src/server/stores/raft/network-node.ts';
import { codeOf } from '../in-process.ts';

// The bug: a value of 1 MB takes half a second on a link of 20 Mbit/s. Heartbeats waited behind it, so the followers
// elected another leader, which sent the value again.

it('a follower starts no election while a long message arrives', async () => {
  let asked = 0;
  const askedBefore: number[] = [];
  const transport = {
    address: '',
    isBlocked: () => false,
    get isTransferring() {
      asked += 1;
      return asked < 10;
    },
    send: () => askedBefore.push(asked),
    peers: () => [],
    learn() {},
    close: () => Promise.resolve(),
  };
  const voters = ['n1', 'n2', 'n3'];
  const storage = await new Promise<OpenedDisk>((resolve) => {
    volatileStorage().open('n1', voters, (opened) => resolve(opened as OpenedDisk));
  });
  const node = new NetworkNode({
    ...codeOf(),
    id: 'n1',
    voters,
    joins: false,
    storage,
    transport,
    clusterName: 'test',
    settings: { electionTimeoutMs: 2, heartbeatMs: 1 },
  });
  node.start();
  await expect.poll(() => askedBefore.length, { timeout: 60_000 }).toBeGreaterThan(0);
  await node.close();
  // Its first message asks for a pre-vote.
  expect(askedBefore[0]).toBe(10);
});
