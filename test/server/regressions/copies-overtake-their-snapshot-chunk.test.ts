import { expect, it, onTestFinished } from 'vitest';
import type { OpenedDisk } from '../../../src/core/replica/replica.ts';
import { volatileStorage } from '../../../src/core/replica/volatile-storage.ts';
import { NetworkNode } from '../../../src/server/stores/raft/network-node.ts';
import { LARGE_BYTES, type PeerTransport } from '../../../src/server/transport/peer-transport.ts';
import { codeOf } from '../in-process.ts';

/**
 * Found by a review. On a slow link, `actorum serve` sent 256 KiB for every 8 KiB of a snapshot.
 *
 * Cause: a chunk took the connection for large messages, and its short copy overtook it on the main one. The follower
 * accepted the copy. The leader sent the next chunk, which waited behind the useless one and was overtaken, too.
 */

it('a snapshot takes few large chunks when the connection for large messages is slow', async () => {
  const voters = ['n1', 'n2', 'n3'];
  const nodes = new Map<string, NetworkNode>();
  let largeChunks = 0;

  async function start(id: string): Promise<NetworkNode> {
    const transport: PeerTransport = {
      address: '',
      isTransferring: false,
      isBlocked: () => false,
      send(to, message, inOrder) {
        const text = Buffer.from(message).toString();
        const content = typeof message === 'string' ? { text } : { text: '', packed: message };
        const isLargeChunk = text.length > LARGE_BYTES && text.includes('"snapshot.request"');
        if (isLargeChunk && nodes.has(to)) largeChunks += 1;
        const deliver = () => nodes.get(to)?.receive([{ ...content, bytes: text.length }], id);
        setTimeout(deliver, isLargeChunk && !inOrder ? 250 : 0);
      },
      peers: () => [],
      learn() {},
      close: async () => void nodes.delete(id),
    };
    const storage = await new Promise<OpenedDisk>((resolve) => {
      volatileStorage().open(id, voters, (opened) => resolve(opened as OpenedDisk));
    });
    const settings = {
      bootstrap: 'majority',
      checkpointEntries: 10,
      trailingEntries: 0,
      retainedBytes: 0,
      backlogShare: 0,
    } as const;
    const node = new NetworkNode({
      ...codeOf(),
      id,
      voters,
      joins: false,
      storage,
      transport,
      clusterName: 'test',
      settings,
    });
    node.start();
    nodes.set(id, node);
    onTestFinished(() => node.close());
    return node;
  }

  const [first] = await Promise.all([start('n1'), start('n2')]);
  await first.ready();
  for (let key = 0; key < 100; key += 1)
    await first.request({ type: 'write', key, value: 'x'.repeat(3000) }, 3000);
  expect(await (await start('n3')).reaches(100, 60_000)).toBe(true);
  expect(largeChunks).toBeGreaterThan(0);
  expect(largeChunks).toBeLessThan(10);
});
