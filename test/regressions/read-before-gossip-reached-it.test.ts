import { expect, it } from 'vitest';
import { readNemesis } from '../../src/tools/faults/grammar.ts';
import { drawOptions, replayCommand } from '../../src/tools/simulator/options.ts';
import { ConflictStoreRun } from '../../src/tools/simulator/stores/conflict-store-run.ts';

/**
 * Found by the simulator (lww-kv with full disks). The run failed with "without writes no value changes",
 * although no value had changed.
 *
 * Cause: the disk of a node failed just before all faults ended. The simulator found that all nodes held the
 * same values, and only then restarted that node. The node had lost what it had not synced, and was read
 * before another node had sent it the missing values.
 */
it('a node whose disk has failed is restarted before all nodes are compared', () => {
  const nemesis = readNemesis('disk-full@5');
  const options = { ...drawOptions(585, 'lww-kv'), mode: 'vv' as const, seconds: 1, nemesis };
  const { failure } = new ConflictStoreRun(options).run();
  expect(failure, replayCommand(options)).toBeNull();
});
