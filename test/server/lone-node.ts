import { onTestFinished } from 'vitest';
import { ActorTypes } from '../../src/actors/actor-types.ts';
import { NO_SANDBOX } from '../../src/actors/ports.ts';
import { volatileStorage } from '../../src/maelstrom/open-disk.ts';
import type { OpenedDisk } from '../../src/replica/replica.ts';
import type { Disk } from '../../src/runtime/ports.ts';
import { NetworkNode } from '../../src/stores/raft/network-node.ts';

/** The node n1 of `actorum serve` without a network, with its disk in memory, until the end of the test. */
export async function loneNode(voters: readonly string[]): Promise<{ node: NetworkNode; disk: Disk }> {
  const storage = await new Promise<OpenedDisk>((resolve) => {
    volatileStorage().open('n1', voters, (opened) => resolve(opened as OpenedDisk));
  });
  const node = new NetworkNode({
    types: new ActorTypes([]),
    sandbox: NO_SANDBOX,
    id: 'n1',
    voters,
    joins: false,
    storage,
    transport: {
      address: '',
      isTransferring: false,
      send() {},
      peers: () => [],
      learn() {},
      async close() {},
    },
    clusterName: 'test',
    settings: {},
  });
  onTestFinished(() => node.close());
  return { node, disk: storage.disk };
}
