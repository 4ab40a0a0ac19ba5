// Reads that one quorum confirms are served together, and each holds its parsed value until the last is served. Thirty
// tables of 0.9 MB take more than the documented heap.
import { expect, it } from 'vitest';
import { createMachine } from 'xstate';
import { RaftCluster } from '../stores/raft/raft-cluster.ts';

it('refuses the reads whose values do not fit beside the others, unless they share a value', async () => {
  const cluster = new RaftCluster(() => createMachine({}), {}, { heapBytes: 4_000_000 });
  await cluster.run();
  const keys = [...'abcdefgh'];
  for (const key of keys)
    cluster.begin({ type: 'write', key, value: Array.from({ length: 5000 }, () => []) });
  await cluster.run();
  const read = async (wanted: readonly string[]) => {
    const responses = wanted.map((key) => cluster.begin({ type: 'read', key }));
    await cluster.run();
    return responses.map(([response]) =>
      response!.outcome.type === 'error' ? response!.outcome.code : 'ok',
    );
  };

  expect(await read(keys)).toEqual(['ok', 'ok', 'ok', 'ok', 11, 11, 11, 11]);
  expect(new Set(await read(keys.map(() => 'h')))).toEqual(new Set(['ok']));
});
