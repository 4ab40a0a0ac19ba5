import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { buildSync } from 'esbuild';

/** Classic mistakes in replication protocols, as edits of correct charts. */

type Edit = readonly [correct: string, wrong: string];

export type Chart = {
  /** Relative to the repository. */
  readonly file: string;
  readonly edits: readonly Edit[];
  /** Only if the default number of nodes hides the bug. */
  readonly nodes?: number;
};

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

function editing(file: string) {
  return (...edits: Edit[]): Chart => ({ file, edits });
}

const raft = editing('examples/protocols/raft.ts');
const paxos = editing('examples/protocols/paxos.ts');
const multiPaxos = editing('bench/bugs/multi-paxos.ts');
const primaryBackup = editing('examples/protocols/primary-backup.ts');
const shardedKv = editing('examples/protocols/sharded-kv.ts');

/** Switches on a bug that the example has itself. */
const enable = (bug: string): Edit => ['process.env.BUG', `'${bug}'`];
const onFive = (chart: Chart): Chart => ({ ...chart, nodes: 5 });

/** From figure 3 of the Raft paper. Clients rarely see the bug of figure 8. */
const LEADER_COMPLETENESS: Edit = [
  'properties: [',
  `properties: [always('Leader Completeness', (nodes) => {
    const all = Object.values(nodes);
    const lacks = (leader, { term, log, committed }) =>
      term <= leader.term && termAt(leader.log, committed) !== termAt(log, committed);
    return !all.some((one) => one.matches('leader') && all.some((other) => lacks(one.context, other.context)));
  }),`,
];

export const BUGS: { readonly [name: string]: Chart } = {
  'Raft: the longest log wins a vote': raft(['event.lastTerm - termAt(log) || ', '']),
  'Raft: an entry of an old term is committed by counting': raft(
    ['termAt(log, committed) !== term', 'false'],
    LEADER_COMPLETENESS,
  ),
  'Raft: the vote is not durable': raft(["'votedFor', 'log']", "'log']"]),
  'Raft: the term is not durable': raft(["'term', 'votedFor', 'log']", "'log']"]),
  'Raft: a vote of an old term counts': raft([
    "guard: 'hasThisTerm', actions: 'countVote'",
    "actions: 'countVote'",
  ]),
  'Raft: an append clears the vote': raft([
    'const { src, prefix, entries } = event;',
    '$& enqueue.assign({ votedFor: null });',
  ]),
  'Raft: a late append truncates the log': raft(['entries.some(', 'true || $&']),
  'Raft: a response confirms the whole log': raft(
    ['{ peers, matched }', '{ peers, matched, log }'],
    ['? event.length', '? log.length'],
  ),
  'Raft: the leader reads locally': raft([
    "read: { target: '.replicating', actions: 'appendRequest' }",
    `read: [
      {
        guard: ({ context: { log, committed, term } }) => termAt(log, committed) === term,
        actions: reply(({ context, event }) => apply(context.values, event)),
      },
      { target: '.replicating', actions: 'appendRequest' },
    ]`,
  ]),
  'Raft: a duplicated vote counts twice': onFive(
    raft(['...new Set([...context.votes, event.src])', '...context.votes, event.src']),
  ),
  'Paxos: accepting does not raise the promise': paxos([
    'promised: ballot, accepted: {',
    'promised: slotOf(context, key).promised, accepted: {',
  ]),
  'Paxos: the promise is not durable': paxos([
    '...stored,',
    `$& slots: Object.fromEntries(
      Object.entries(stored.slots ?? {}).map(([key, slot]) => [key, { ...slot, promised: slot.accepted.ballot }]),
    ),`,
  ]),
  'Multi-Paxos: a candidate keeps the first value': multiPaxos([' || ballot > log[slot].ballot', '']),
  'Multi-Paxos: accepting does not raise the promise': onFive(
    multiPaxos(["['raiseBallot', 'accept']", "'accept'"]),
  ),
  'Multi-Paxos: a response of an old ballot counts': onFive(
    multiPaxos(["guard: 'hasThisBallot', actions: 'count'", "actions: 'count'"]),
  ),
  'Primary-backup: a transfer is installed twice': primaryBackup(enable('state-twice')),
  'Primary-backup: a transfer lacks the sessions': primaryBackup(enable('table-stays')),
  'Sharding: a shard moves without its sessions': shardedKv(enable('table-stays')),
};

export const CORRECT: { readonly [name: string]: Chart } = {
  'Raft: correct': raft(LEADER_COMPLETENESS),
  'Paxos: correct': paxos(),
  'Multi-Paxos: correct': onFive(multiPaxos()),
  'Primary-backup: correct': primaryBackup(),
  'Sharding: correct': shardedKv(),
};

/**
 * The edited chart as one module, which imports only `actorum` and `xstate`. In an edit, `$&` is the correct text.
 * @throws Error if an edit does not match exactly once
 */
export function plant({ file, edits }: Chart): string {
  const path = join(ROOT, file);
  let contents = readFileSync(path, 'utf8');
  for (const [correct, wrong] of edits) {
    if (contents.split(correct).length !== 2)
      throw new Error(`${file} must contain "${correct}" exactly once`);
    contents = contents.replace(correct, wrong);
  }
  const { outputFiles } = buildSync({
    stdin: { contents, loader: 'ts', resolveDir: dirname(path) },
    bundle: true,
    format: 'esm',
    external: ['actorum', 'xstate'],
    write: false,
    logLevel: 'error',
  });
  return outputFiles[0]!.text;
}
