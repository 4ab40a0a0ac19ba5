// npm run bench:store: what a key of the conflict store takes, what an operation costs, and what a repair sends.
import { MODES, type Mode } from '../machines/conflict-store/operations.ts';
import type { Program } from '../src/testing/processes/program.ts';
import { ownProgram } from '../src/testing/processes/program.ts';
import { formatNumber } from '../src/util/format.ts';
import { numberOption, oneOf } from '../src/util/usage.ts';
import { markdown, parseOptions, progress, runScript } from './script.ts';
import { FilledNode, type NodeRow } from './store/filled-node.ts';
import { Repair, type RepairRow } from './store/repair.ts';

const HELP = `Usage: npm run bench:store -- [options]

Measures the conflict store (--workload lww-kv). A node of its own, a real process that is spoken to through its pipes,
is filled with small keys; then its resident memory is read, and writes and reads of random keys are timed. And two
nodes in virtual time, of which some keys differ, are let alone until they hold the same; what they send is counted.

  --keys A,B,…          sizes of the filled node (default 10000,100000,1000000)
  --modes A,B           of ${MODES.join(', ')} (default both)
  --operations N        writes, and as many reads, of one measurement (default 100000)
  --compared N          keys of the two nodes that compare (default 100000)
  --differing A,B,…     how many of them differ (default 1,100,10000)
  --repetitions N       (default 3)
  --seed N              seeds the choice of keys (default 1)
  --json                JSON instead of the tables
  -h, --help            this text

Examples:
  npm run bench:store
  npm run bench:store -- --keys 1000000 --modes lww --repetitions 1
`;

type Options = {
  readonly program: Program;
  readonly keys: readonly number[];
  readonly modes: readonly Mode[];
  readonly operations: number;
  readonly compared: number;
  readonly differing: readonly number[];
  readonly repetitions: number;
  readonly seed: number;
  readonly json: boolean;
};

type Row = NodeRow | RepairRow;

function readOptions(argv: readonly string[]): Options | 'help' {
  const given = parseOptions('bench:store', argv, {
    keys: { type: 'string', default: '10000,100000,1000000' },
    modes: { type: 'string', default: MODES.join(',') },
    operations: { type: 'string', default: '100000' },
    compared: { type: 'string', default: '100000' },
    differing: { type: 'string', default: '1,100,10000' },
    repetitions: { type: 'string', default: '3' },
    seed: { type: 'string', default: '1' },
  });
  if (given.help) return 'help';
  const count = (option: `--${string}`, text: string, max: number): number =>
    numberOption(option, text, { min: 1, max, whole: true });
  const compared = count('--compared', given.compared, 10_000_000);
  return {
    program: ownProgram(['--workload', 'lww-kv']),
    keys: given.keys.split(',').map((text) => count('--keys', text, 10_000_000)),
    modes: given.modes.split(',').map((text) => oneOf('--modes', text, MODES)),
    operations: count('--operations', given.operations, 100_000_000),
    compared,
    differing: given.differing.split(',').map((text) => count('--differing', text, compared)),
    repetitions: count('--repetitions', given.repetitions, 1000),
    seed: numberOption('--seed', given.seed, { min: 0, max: 2 ** 32 - 1, whole: true }),
    json: given.json,
  };
}

async function repeat(options: Options, logDir: string, seed: number): Promise<Row[]> {
  const rows: Row[] = [];
  for (const mode of options.modes) {
    for (const keys of options.keys) {
      progress(`a node with ${formatNumber(keys)} keys, ${mode}`);
      const node = new FilledNode(options.program, logDir, mode, keys, seed);
      try {
        rows.push(await node.measure(options.operations, keys));
      } finally {
        await node.stop();
      }
    }
  }
  for (const differing of options.differing) {
    progress(`${formatNumber(differing)} of ${formatNumber(options.compared)} keys differ`);
    rows.push(new Repair(seed).measure(options.compared, differing));
  }
  return rows;
}

function tableOf(rows: readonly Row[]): string {
  const nodes = rows.filter((row): row is NodeRow => row.part === 'node');
  const repairs = rows.filter((row): row is RepairRow => row.part === 'repair');
  return [
    markdown(nodes, [
      ['mode', (row) => row.mode],
      ['keys', (row) => row.keys],
      ['resident MB, filled', (row) => row.residentMb],
      ['bytes a key', (row) => row.bytesPerKey],
      ['resident MB, worked', (row) => row.workedMb],
      ['writes/s', (row) => row.writesPerSecond],
      ['reads/s', (row) => row.readsPerSecond],
      ['CPU µs/op', (row) => row.nodesCpuUs],
    ]),
    markdown(repairs, [
      ['keys that differ', (row) => row.differing],
      ['of', (row) => row.keys],
      ['rounds', (row) => row.rounds],
      ['messages', (row) => row.messages],
      ['bytes', (row) => row.bytes],
      ['bytes a differing key', (row) => row.bytes / row.differing],
      ['ms at 1 ms a message', (row) => row.virtualMs],
    ]),
  ].join('\n\n');
}

runScript({
  name: 'bench:store',
  help: HELP,
  readOptions,
  repeat,
  tableOf,
  subject: ({ operations }) => `${formatNumber(operations)} writes and as many reads`,
});
