/**
 * With a heap of 256 MiB and long keys, the live heap of a node reached 195 MB, which left little room for a large read.
 * Cause: changed pages could take the same share of a small heap as of a large one, although the key history does not
 * shrink with the heap.
 */

import { expect, it, onTestFinished, vi } from 'vitest';
import { createMachine } from 'xstate';
import { KeyStore } from '../../../src/server/stores/raft/keys/key-store.ts';
import { RaftCluster } from '../stores/raft/raft-cluster.ts';

const MIB = 1024 * 1024;

it.each([
  { heapMib: 256, limitMib: 2 },
  { heapMib: 1024, limitMib: 24 },
  { heapMib: 8192, limitMib: 64 },
])(
  'with a heap of $heapMib MiB, $limitMib MiB of changed pages cause a checkpoint',
  async ({ heapMib, limitMib }) => {
    const cluster = new RaftCluster(() => createMachine({}), {}, { heapBytes: heapMib * MIB });
    await cluster.run();
    const spy = vi.spyOn(KeyStore.prototype, 'changedBytes', 'get');
    onTestFinished(() => spy.mockRestore());
    const causesCheckpoint = async (changedBytes: number) => {
      spy.mockReturnValue(changedBytes);
      cluster.begin({ type: 'write', key: 'a', value: changedBytes });
      await cluster.run(500);
      return cluster.leader!.node!.raftReplica!.raft.snapshot.context.snapshots.checkpoint !== null;
    };

    expect(await causesCheckpoint(limitMib * MIB - 1)).toBe(false);
    expect(await causesCheckpoint(limitMib * MIB)).toBe(true);
  },
);
