// npm run bench:core: how many entries a second three Raft cores commit in one process, ours and a peer's.

import { numberOption } from '../src/util/usage.ts';
import { bundleOf, runBundle } from './bundle.ts';
import { ensurePeers, PEERS_DIR } from './core/peer.ts';
import { CONTENDERS, type Contender, type CoreFigures, type CoreTask } from './core/task.ts';
import { markdown, parseOptions, progress, runScript } from './script.ts';

const HELP = `Usage: npm run bench:core -- [options]

Measures the protocol alone: three Raft nodes in one process, with memory for wire and disks. Each proposal is committed
before the next one is made, and all three apply all of them. No JSON, no pipes, no clients, no registers. Each core runs in
processes of its own, in turn with the others.

  --batch A,B,…         entries in each proposal (default 1,64)
  --repetitions N       (default 5)
  --seconds S           each measurement, after as long of warming up (default 1)
  --no-peers            Actorum alone
  --json                JSON instead of the table
  -h, --help            this text

The peer is @coaty/consensus.raft 1.0.0, a port of etcd's Raft core to TypeScript: its RawNode with its MemoryStorage. It
is installed under bench/core/peer when it is missing. "At once" proposes a batch as one message with many entries, which its
RawNode.propose does not do.

Examples:
  npm run bench:core
  npm run bench:core -- --batch 1,8,64,512 --repetitions 3 --no-peers
`;

type Options = {
  readonly batches: readonly number[];
  readonly contenders: readonly Contender[];
  readonly repetitions: number;
  readonly forMs: number;
  readonly json: boolean;
};

type Row = CoreFigures & { readonly contender: Contender; readonly batch: number };

function readOptions(argv: readonly string[]): Options | 'help' {
  const given = parseOptions('bench:core', argv, {
    batch: { type: 'string', default: '1,64' },
    repetitions: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '1' },
    'no-peers': { type: 'boolean', default: false },
  });
  if (given.help) return 'help';
  const count = (option: string, text: string, max: number): number =>
    numberOption(option, text, { min: 1, max, whole: true });
  const all = Object.keys(CONTENDERS) as Contender[];
  const hasPeers = !given['no-peers'] && ensurePeers((text) => process.stderr.write(`bench:core: ${text}\n`));
  return {
    batches: given.batch.split(',').map((text) => count('--batch', text, 10_000)),
    contenders: hasPeers ? all : all.filter((contender) => !contender.startsWith('coaty')),
    repetitions: count('--repetitions', given.repetitions, 1000),
    forMs: numberOption('--seconds', given.seconds, { min: 0.1, max: 60 }) * 1000,
    json: given.json,
  };
}

/** Everything once, each core with each size of batch. */
async function repeat({ batches, contenders, forMs }: Options, dir: string): Promise<Row[]> {
  const bundle = await bundleOf('core/child.ts', dir);
  const rows: Row[] = [];
  for (const batch of batches) {
    for (const contender of contenders) {
      // One entry proposed at once is one entry proposed.
      if (contender === 'coatyAtOnce' && batch === 1) continue;
      progress(`${CONTENDERS[contender]}, ${batch} at a time`);
      const task: CoreTask = { contender, batch, forMs, peersDir: PEERS_DIR };
      rows.push({ contender, batch, ...(await runBundle<CoreFigures>(bundle, task)) });
    }
  }
  return rows;
}

function tableOf(rows: readonly Row[]): string {
  const ours = ({ batch }: Row) =>
    rows.find((row) => row.batch === batch && row.contender === 'accelerated') as Row;
  return markdown(rows, [
    ['entries in a proposal', (row) => row.batch],
    ['core', (row) => CONTENDERS[row.contender]],
    ['committed and applied by all, a second', (row) => Math.round(row.perSecond)],
    ['CPU µs/entry', (row) => row.cpuUs],
    [
      'Actorum is faster by',
      (row) => (row === ours(row) ? null : `${(row.cpuUs / ours(row).cpuUs).toFixed(1)} ×`),
    ],
  ]);
}

runScript({
  name: 'bench:core',
  help: HELP,
  readOptions,
  repeat,
  tableOf,
  subject: ({ forMs }) => `three nodes in one process, ${forMs / 1000} s each`,
});
