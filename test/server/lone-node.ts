import { onTestFinished, vi } from 'vitest';
import type { OpenedDisk } from '../../src/core/replica/replica.ts';
import { volatileStorage } from '../../src/core/replica/volatile-storage.ts';
import type { Disk } from '../../src/core/runtime/ports.ts';
import { NetworkNode } from '../../src/server/stores/raft/network-node.ts';
import type { PeerTransport } from '../../src/server/transport/peer-transport.ts';
import { NO_PEERS } from '../../src/server/transport/peer-transport.ts';
import { codeOf } from './in-process.ts';

/** A node of `actorum serve` without sockets, with its disk in memory, until the end of the test. */
export async function loneNode(
  voters: readonly string[],
  id = 'n1',
  transport: Partial<PeerTransport> = {},
): Promise<{ node: NetworkNode; disk: Disk }> {
  const storage = await new Promise<OpenedDisk>((resolve) => {
    volatileStorage().open(id, voters, (opened) => resolve(opened as OpenedDisk));
  });
  const { types, executor, close } = codeOf();
  const node = new NetworkNode({
    types,
    executor,
    id,
    voters,
    joins: false,
    storage,
    transport: { ...NO_PEERS, ...transport },
    clusterName: 'test',
    settings: {},
  });
  node.start();
  onTestFinished(() => node.close().then(close));
  return { node, disk: storage.disk };
}

/** Holds back the syncs of a disk. Returns a function that ends the fault. */
export function hang(disk: Disk): () => void {
  const sync = vi.spyOn(disk, 'sync').mockImplementation(() => {});
  return () => {
    const waiting = [...sync.mock.calls];
    sync.mockRestore();
    for (const [done] of waiting) disk.sync(done);
  };
}
