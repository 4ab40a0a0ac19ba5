import { onTestFinished } from 'vitest';
import { volatileStorage } from '../../src/replica/open-disk.ts';
import type { OpenedDisk } from '../../src/replica/replica.ts';
import type { Disk } from '../../src/runtime/ports.ts';
import { NetworkNode } from '../../src/stores/raft/network-node.ts';
import { codeOf } from './in-process.ts';

/** The node n1 of `actorum serve` without a network, with its disk in memory, until the end of the test. */
export async function loneNode(voters: readonly string[]): Promise<{ node: NetworkNode; disk: Disk }> {
  const storage = await new Promise<OpenedDisk>((resolve) => {
    volatileStorage().open('n1', voters, (opened) => resolve(opened as OpenedDisk));
  });
  const { types, executor, close } = codeOf();
  const node = new NetworkNode({
    types,
    executor,
    id: 'n1',
    voters,
    joins: false,
    storage,
    transport: {
      address: '',
      isTransferring: false,
      isBlocked: () => false,
      send() {},
      peers: () => [],
      learn() {},
      async close() {},
    },
    clusterName: 'test',
    settings: {},
  });
  onTestFinished(() => node.close().then(close));
  return { node, disk: storage.disk };
}
