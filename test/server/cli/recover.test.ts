import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { Entry } from '../../../machines/raft/events.ts';
import { membershipOf } from '../../../machines/raft/membership.ts';
import { directoryStorage } from '../../../src/core/replica/open-disk.ts';
import type { OpenedDisk } from '../../../src/core/replica/replica.ts';
import type { DiskWrite } from '../../../src/core/runtime/ports.ts';
import { recoverCluster } from '../../../src/server/cli/recover.ts';

const FIRST_VOTERS = ['n1', 'n2', 'n3'];
const HARD_STATE = { term: 1, votedFor: null };

let home: string;
beforeEach(() => {
  home = mkdtempSync(join(tmpdir(), 'recover-'));
});
afterEach(() => {
  vi.restoreAllMocks();
  rmSync(home, { recursive: true });
});

/** Makes the data directory of a node whose log ends with this change of members. */
function left(name: string, voters: readonly string[], outgoing: readonly string[]): Promise<string> {
  const op = { type: 'members', membership: { voters, outgoing, learners: [] } } as const;
  const entry: Entry = { term: 1, op, origin: null, number: 0, bytes: 100 };
  return directoryWith(name, [
    { type: 'persist', hardState: HARD_STATE, log: { from: 1, entries: [entry] } },
  ]);
}

/** Makes the data directory of a node that has discarded its state for the snapshot at `index`. */
function discarded(name: string, index: number, voters: readonly string[], term = 1): Promise<string> {
  const checkpoint = { index, term, membership: membershipOf(voters) };
  return directoryWith(name, [
    { type: 'persist', hardState: { ...HARD_STATE, term }, log: null },
    { type: 'snapshot.stage', checkpoint, after: null, items: [['k', 1]], next: 'k' },
    { type: 'discard' },
  ]);
}

async function directoryWith(name: string, writes: readonly DiskWrite[]): Promise<string> {
  const directory = join(home, name);
  const storage = await directoryStorage(directory, 'lin-kv', () => {});
  const { disk } = await new Promise<OpenedDisk>((resolve) => {
    storage.open(name, FIRST_VOTERS, (result) => resolve(result as OpenedDisk));
  });
  for (const write of writes) disk.write(write);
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

it('counts a node that has discarded its state towards a majority', async () => {
  const directories = [await left('n1', FIRST_VOTERS, []), await discarded('n3', 1, FIRST_VOTERS)];
  await expect(recoverCluster({ directories, acceptsLoss: true })).rejects.toThrow(
    'n1 and n3 are a majority',
  );
});

// These nodes are a majority of the voters that n1 knows, but n3 does not vote for so short a log.
it('takes the voters from the snapshot of a discard, if no log reaches it', async () => {
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  const directories = [await left('n1', FIRST_VOTERS, []), await discarded('n3', 9, ['n3', 'n4', 'n5'])];
  expect(await recoverCluster({ directories, acceptsLoss: false })).toBe(1);
  expect(write.mock.calls.join('')).toContain(
    'The voters are n3, n4, n5. Without n4 and n5 they have no majority',
  );
});

// n1 has led term 1, and still has entries that were never committed.
it('takes the voters from a snapshot of a later term, even if a log has a higher index', async () => {
  const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  const entries = Array<Entry>(12).fill({ term: 1, op: null, origin: null, number: 0, bytes: 64 });
  const directories = [
    await directoryWith('n1', [{ type: 'persist', hardState: HARD_STATE, log: { from: 1, entries } }]),
    await discarded('n3', 9, ['n3', 'n4', 'n5'], 2),
  ];
  expect(await recoverCluster({ directories, acceptsLoss: false })).toBe(1);
  expect(write.mock.calls.join('')).toContain('The voters are n3, n4, n5.');
});
