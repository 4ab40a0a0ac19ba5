import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { Entry } from '../../../machines/raft/events.ts';
import { directoryStorage } from '../../../src/replica/open-disk.ts';
import type { OpenedDisk } from '../../../src/replica/replica.ts';
import { recoverCluster } from '../../../src/server/cli/recover.ts';

let home: string;
beforeEach(() => {
  home = mkdtempSync(join(tmpdir(), 'recover-'));
});
afterEach(() => {
  vi.restoreAllMocks();
  rmSync(home, { recursive: true });
});

/** Makes the data directory of a node whose log ends with this change of members. */
async function left(name: string, voters: readonly string[], outgoing: readonly string[]): Promise<string> {
  const directory = join(home, name);
  const storage = await directoryStorage(directory, 'lin-kv', () => {});
  const { disk } = await new Promise<OpenedDisk>((resolve) => {
    storage.open(name, outgoing, (result) => resolve(result as OpenedDisk));
  });
  const op = { type: 'members', membership: { voters, outgoing, learners: [] } } as const;
  const entry: Entry = { term: 1, op, origin: null, number: 0, bytes: 100 };
  disk.write({
    type: 'persist',
    hardState: { term: 1, votedFor: null },
    log: { from: 1, entries: [entry] },
  });
  await storage.close();
  return directory;
}

// These nodes look like a majority, but they cannot elect a leader without one of n1 and n2.
it('recovers a cluster during a membership change from nodes that are a majority of only the new voters', async () => {
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  const [voters, outgoing] = [
    ['n3', 'n4', 'n5'],
    ['n1', 'n2', 'n3'],
  ];
  const directories = [await left('n3', voters, outgoing), await left('n4', voters, outgoing)];
  expect(await recoverCluster({ directories, acceptsLoss: false })).toBe(1);
  expect(write.mock.calls.join('')).toContain(
    'The voters are n1, n2, n3, n4, n5. Without n1, n2 and n5 they have no majority',
  );
});
