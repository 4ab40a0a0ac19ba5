import {
  type Entry,
  isQuorum,
  type Membership,
  membershipOf,
  type RestoredState,
} from '../../../machines/raft/index.ts';
import type { Workload } from '../../../machines/workloads.ts';
import { freshSeed, wallMs } from '../../core/platform/index.ts';
import { hashMembers, type OpenedDisk, withRandomPart } from '../../core/replica/index.ts';
import { directoryStorage } from '../../core/replica/open-disk.ts';
import { isLater, isStorageError, type Superblock } from '../../core/storage/index.ts';
import { commandLine, inWords, UsageError } from '../../core/util/index.ts';
import { inspectDirectory } from '../../tools/cli/index.ts';
import { planRecovery } from '../stores/raft/state/recovery-plan.ts';

/**
 * Recovers a cluster that has lost its majority for good, from the data directories of the remaining nodes. As with
 * etcd's `--force-new-cluster`, one of them becomes the only voter of a new cluster. The others join it afterwards.
 *
 * The new cluster has a new identity, so it ignores old members that return.
 */

export type RecoverOptions = {
  /** The data directories of stopped nodes. */
  readonly directories: readonly string[];
  /** If false, nothing is changed. */
  readonly acceptsLoss: boolean;
};

/** A node whose data directory still exists. */
type Survivor = {
  readonly directory: string;
  readonly name: string;
  readonly superblock: Superblock;
  /** The index and the term of its last entry. */
  readonly last: number;
  readonly lastTerm: number;
  readonly members: Membership;
  /** Whether the node has stopped because its data differs from its cluster's. */
  readonly hasDiverged: boolean;
};

const FLAG = '--accept-data-loss';

/**
 * Compares the directories. With `acceptsLoss`, makes the node with the longest log the only voter of a new cluster.
 * Resolves with the exit code.
 * @throws UsageError if a directory cannot be used; nothing was changed then
 */
export async function recoverCluster({ directories, acceptsLoss }: RecoverOptions): Promise<number> {
  const survivors: Survivor[] = [];
  for (const directory of directories) survivors.push(await survivorIn(directory));
  const longest = survivors.reduce((one, other) => (isLonger(other, one) ? other : one));
  const best = { ...longest, members: findLatestMembers(survivors, longest) };
  refuseMixture(survivors);
  refuseTwoHistories(survivors);
  refuseMajority(survivors, best);
  if (best.last === 0)
    throw new UsageError(`${best.directory}: its log is empty`, 'add the directories of other nodes');
  process.stdout.write(comparison(survivors, best));
  if (!acceptsLoss) {
    const command = commandLine('admin', ['recover', ...directories, FLAG]);
    process.stdout.write(
      `\nNothing was changed. To create a new cluster from the data of ${best.name}:\n  ${command}\n`,
    );
    return 1;
  }
  await makeOnlyVoter(best);
  process.stdout.write(nextSteps(best));
  return 0;
}

/** @throws UsageError if the directory has no log, or a corrupt one */
async function survivorIn(directory: string): Promise<Survivor> {
  const { superblock, terms, members, corruption } = await inspectDirectory(directory);
  const unusable = (fault: string) =>
    new UsageError(`${directory}: ${fault}`, 'leave it out, and use the directories of other nodes');
  if (corruption.length > 0 || superblock === null) throw unusable(corruption[0] ?? 'it contains no data');
  const { identity, last, base } = superblock;
  // A node that has discarded its log for a snapshot has no data to offer, but it still has its vote.
  if (last === 0 && superblock.discardedFor === undefined) throw unusable('its log is empty');
  return {
    directory,
    name: identity.node,
    superblock,
    last,
    lastTerm: terms.at(-1)?.term ?? base.term,
    members: members ?? membershipOf(identity.cluster),
    hasDiverged: typeof superblock.counters.divergedAt === 'number',
  };
}

/** Compares logs as elections do (paper section 5.4.1). A log with gaps never counts as the longer one. */
function isLonger(one: Survivor, other: Survivor): boolean {
  if (one.last === 0 || other.last === 0) return other.last < one.last;
  const [isWhole, isOtherWhole] = [!one.superblock.recovering, !other.superblock.recovering];
  if (isWhole !== isOtherWhole) return isWhole;
  return one.lastTerm > other.lastTerm || (one.lastTerm === other.lastTerm && one.last > other.last);
}

/** The members of the longest log, unless a node has discarded its state for a later snapshot. */
function findLatestMembers(survivors: readonly Survivor[], longest: Survivor): Membership {
  const snapshots = survivors.flatMap(({ superblock }) => superblock.discardedFor ?? []);
  const known = [{ index: longest.last, term: longest.lastTerm, membership: longest.members }, ...snapshots];
  return known.reduce((one, other) => (isLater(other, one) ? other : one)).membership;
}

function refuseMixture(survivors: readonly Survivor[]): void {
  const known = survivors.filter(({ superblock }) => superblock.cluster !== undefined);
  const [first] = known;
  const other = known.find(({ superblock }) => superblock.cluster !== first?.superblock.cluster);
  if (first === undefined || other === undefined) return;
  throw new UsageError(
    `${first.directory} and ${other.directory} belong to different clusters`,
    'pass directories from a single cluster',
  );
}

function refuseTwoHistories(survivors: readonly Survivor[]): void {
  const diverged = survivors.find(({ hasDiverged }) => hasDiverged);
  if (diverged === undefined || survivors.length === 1) return;
  throw new UsageError(
    `the data in ${diverged.directory} differs from that of its cluster, so its log cannot be compared with others`,
    'pass it alone to continue from its data, or leave it out. Keep all directories: each may have writes that the others lack',
  );
}

function refuseMajority(survivors: readonly Survivor[], { members, last }: Survivor): void {
  const whole = survivors
    .filter(({ superblock, hasDiverged }) => !superblock.recovering && !hasDiverged)
    .map(({ name }) => name);
  if (last === 0 || !isQuorum(members, (node) => whole.includes(node))) return;
  throw new UsageError(
    `${inWords(whole, 'and')} ${whole.length === 1 ? 'is' : 'are'} a majority of the voters ${votersOf(members).join(', ')}`,
    'start these nodes; the others get the data from them. Delete no directory if one of these is an old copy',
  );
}

/** All voters. During a change of members, those before the change also have a say. */
function votersOf({ voters, outgoing }: Membership): readonly string[] {
  return [...new Set([...voters, ...outgoing])].sort();
}

function comparison(survivors: readonly Survivor[], best: Survivor): string {
  const width = Math.max(...survivors.map(({ directory }) => directory.length));
  const rows = survivors.map((one) => {
    const note = one.directory === best.directory ? '  (the longest)' : '';
    const gaps = one.superblock.recovering ? '  (was recovering)' : '';
    return `${one.directory.padEnd(width)}  ${one.name}: log up to ${one.last} in term ${one.lastTerm}${note}${gaps}`;
  });
  const voters = votersOf(best.members);
  const missing = voters.filter((node) => !survivors.some(({ name }) => name === node));
  return `${rows.join('\n')}

The voters are ${voters.join(', ')}. Without ${inWords(missing, 'and')} they have no majority.
What may be lost: writes that only ${inWords(missing, 'and')} had, even if they were acknowledged.
What may appear: writes in the log of ${best.name} that were never acknowledged.
`;
}

/** Appends a membership with only this node to its log, in a new term and a new cluster. */
async function makeOnlyVoter({ directory, name, superblock, hasDiverged }: Survivor): Promise<void> {
  try {
    const workload = (superblock.counters.workload ?? 'lin-kv') as Workload;
    const storage = await directoryStorage(directory, workload, () => {});
    try {
      const { disk, restored } = await new Promise<OpenedDisk>((resolve, reject) => {
        storage.open(name, superblock.identity.cluster, (result) => {
          if ('disk' in result) resolve(result);
          else reject(new Error('refusal' in result ? result.refusal : result.text));
        });
      });
      const term = superblock.term + 1;
      const entries = listFirstEntries(name, term, restored.raft!);
      disk.write({
        type: 'persist',
        hardState: { term, votedFor: name },
        log: { from: superblock.last + 1, entries },
        cluster: withRandomPart(hashMembers(superblock.identity.cluster), 1 + freshSeed()),
      });
      if (hasDiverged) disk.write({ type: 'store', changes: [], counters: { divergedAt: null } });
      const failure = await new Promise<{ readonly text: string } | null>((done) => disk.sync(done));
      if (failure !== null) throw new Error(failure.text);
    } finally {
      await storage.close();
    }
  } catch (error) {
    const { message } = error as Error;
    if (isStorageError(error)) throw new UsageError(`${directory}: ${error.fault}`, error.advice);
    throw new UsageError(`${directory} cannot be written: ${message}`, 'fix that, and repeat the command');
  }
}

function listFirstEntries(name: string, term: number, { entries, base, checkpoint }: RestoredState): Entry[] {
  const unconfirmed = entries.slice((checkpoint?.index ?? 0) - base.index);
  const members = { type: 'members', membership: membershipOf([name]) } as const;
  return [...planRecovery(unconfirmed, wallMs()), members].map((op) => ({
    term,
    op,
    origin: null,
    number: 0,
    bytes: 100 + JSON.stringify(op).length,
  }));
}

function nextSteps({ name, directory }: Survivor): string {
  return `
${name} is now the only member of a new cluster. Next:
  1. Start ${name} as before, with --data-dir ${directory}
  2. Move the data directories of all other nodes away. The new cluster ignores nodes that still use them.
  3. Start the other nodes. actorum serve: replace --cluster by --join URL.
     actorum node: use --join, and add them with a change_members request (docs/deploy.md#members)
`;
}
