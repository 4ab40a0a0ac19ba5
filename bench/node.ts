// npm run bench -- node: what a cluster of real processes reaches, by kind of operation and concurrency.
import { fileURLToPath } from 'node:url';
import { formatShare } from '../src/core/util/format.ts';
import { numberOption, UsageError } from '../src/core/util/usage.ts';
import type { Program } from '../src/tools/processes/program.ts';
import { ownProgram, programOf } from '../src/tools/processes/program.ts';
import { linKv } from '../src/tools/workloads/lin-kv.ts';
import { rywKv } from '../src/tools/workloads/ryw-kv.ts';
import type { Workload } from '../src/tools/workloads/workload.ts';
import { markdown, parseOptions, progress, runScript } from './script.ts';
import { type Figures, Subject } from './subject.ts';
import { createMixedWorkload, WORKLOADS, type WorkloadName } from './workloads.ts';

const START = 'start';
const START_NODES = [3, 5];
const START_CLIENTS = 10;

const HELP = `Usage: npm run bench -- node [options] [-- arguments of the node]

Measures a cluster of real processes in a closed loop through the bench's router, with no added latency: each kind of
operation alone, at several concurrencies, the median of several repetitions, each with a fresh cluster.

  --bin FILE            the program of a node (default: actorum, as built)
  --nodes N             processes (default 3)
  --concurrency A,B,…   clients side by side (default 1,16,64,256)
  --workloads A,B,…     of ${[...WORKLOADS, START].join(', ')} (default all)
  --repetitions N       (default 3)
  --seconds S           each measurement, after 0.3 s of warming up (default 1)
  --start-seconds N     how long "start" measures (default 10)
  --start-rate N        how many operations begin each second in "start" (default 0: as many as ten clients can do)
  --seed N              seeds the choice of keys (default 1)
  --json                JSON instead of the table
  -h, --help            this text

"bare echo" is a node of a few lines that does nothing but reply: the ceiling of pipes, processes and router. "echo"
is the program under test replying to Maelstrom's echo: the ceiling of its own way in and out.

"start" is a short run as Maelstrom does it: ten clients read, write and compare-and-set on clusters of three and of five
nodes. It has a row for each second since the nodes were started.
`;

const BARE = 'bare echo';
const BARE_NODE = fileURLToPath(new URL('./echo-node.mjs', import.meta.url));

type Options = {
  readonly program: Program;
  readonly nodes: number;
  readonly concurrencies: readonly number[];
  readonly workloads: readonly WorkloadName[];
  /** Also measures short runs from their start. */
  readonly withStart: boolean;
  readonly startSeconds: number;
  readonly startRate: number;
  readonly repetitions: number;
  readonly forMs: number;
  readonly seed: number;
  readonly json: boolean;
};

type Row = Omit<Figures, 'leader'> & { readonly workload: string; readonly concurrency: number };

function readOptions(argv: readonly string[]): Options | 'help' {
  const end = argv.indexOf('--');
  const [own, forNode] = end < 0 ? [argv, []] : [argv.slice(0, end), argv.slice(end + 1)];
  const given = parseOptions('node', own, {
    bin: { type: 'string' },
    nodes: { type: 'string', default: '3' },
    concurrency: { type: 'string', default: '1,16,64,256' },
    workloads: { type: 'string', default: [...WORKLOADS, START].join(',') },
    'start-seconds': { type: 'string', default: '10' },
    'start-rate': { type: 'string', default: '0' },
    repetitions: { type: 'string', default: '3' },
    seconds: { type: 'string', default: '1' },
    seed: { type: 'string', default: '1' },
  });
  if (given.help) return 'help';
  const count = (option: string, text: string, max: number): number =>
    numberOption(option, text, { min: 1, max, whole: true });
  const workloads = given.workloads.split(',');
  return {
    program: given.bin === undefined ? ownProgram(forNode) : programOf(given.bin, forNode),
    nodes: count('--nodes', given.nodes, 99),
    concurrencies: given.concurrency.split(',').map((text) => count('--concurrency', text, 9000)),
    workloads: workloads.filter((name) => name !== START).map(readWorkload),
    withStart: workloads.includes(START),
    startSeconds: count('--start-seconds', given['start-seconds'], 3600),
    startRate: numberOption('--start-rate', given['start-rate'], { min: 0, max: 1e6 }),
    repetitions: count('--repetitions', given.repetitions, 1000),
    forMs: numberOption('--seconds', given.seconds, { min: 0.1, max: 3600 }) * 1000,
    seed: numberOption('--seed', given.seed, { min: 0, max: 2 ** 32 - 1, whole: true }),
    json: given.json,
  };
}

function readWorkload(text: string): WorkloadName {
  const found = WORKLOADS.find((name) => name === text);
  if (found !== undefined) return found;
  throw new UsageError(`--workloads has "${text}"`, `--workloads takes ${[...WORKLOADS, START].join(', ')}`);
}

/** One repetition: a fresh cluster of the program, and one of the bare node. */
async function repeat(options: Options, logDir: string, seed: number): Promise<Row[]> {
  const rows: Row[] = [];
  const measureAll = async (
    program: Program,
    workloads: readonly WorkloadName[],
    nameOf: (name: WorkloadName) => string = (name) => name,
    workload: Workload = linKv,
  ): Promise<void> => {
    const subject = await Subject.start(program, options.nodes, logDir, seed, { workload });
    try {
      for (const name of workloads) {
        await subject.ready(name);
        for (const concurrency of options.concurrencies) {
          progress(`${nameOf(name)}, concurrency ${concurrency}`);
          const figures = await subject.measure(name, concurrency, options.forMs);
          rows.push(rowOf(nameOf(name), concurrency, figures));
        }
      }
    } finally {
      await subject.stop();
    }
  };
  if (options.workloads.length > 0) {
    await measureAll(programOf(BARE_NODE, []), ['echo'], () => BARE);
    const { program, workloads } = options;
    const registers = workloads.filter((name) => name !== 'ryw_read');
    if (registers.length > 0) await measureAll(program, registers);
    const withSessions = { ...program, args: [...program.args, '--workload', 'ryw-kv'] };
    if (registers.length < workloads.length) {
      await measureAll(withSessions, ['ryw_read'], () => 'ryw_read', rywKv);
    }
  }
  if (options.withStart) {
    for (const nodes of START_NODES) rows.push(...(await measureStart(options, nodes, logDir, seed)));
  }
  return rows;
}

/** A short run with ten clients, second by second from the start of the nodes. */
async function measureStart(
  { program, startSeconds, startRate }: Options,
  nodes: number,
  logDir: string,
  seed: number,
): Promise<Row[]> {
  progress(`start, ${nodes} nodes`);
  const subject = await Subject.start(program, nodes, logDir, seed);
  try {
    const load = {
      clients: createMixedWorkload(subject.nodes, START_CLIENTS, seed),
      concurrency: START_CLIENTS,
      forMs: 1000,
      ...(startRate > 0 && { perSecond: startRate }),
    };
    const seconds = await subject.measureEach(load, startSeconds, 0);
    return seconds.map((figures, second) =>
      rowOf(`${nodes} nodes, second ${second + 1}`, START_CLIENTS, figures),
    );
  } finally {
    await subject.stop();
  }
}

function rowOf(workload: string, concurrency: number, { leader: _, ...figures }: Figures): Row {
  return { workload, concurrency, ...figures };
}

function table(rows: readonly Row[]): string {
  const echo = (concurrency: number) =>
    rows.find((row) => row.workload === 'echo' && row.concurrency === concurrency)?.perSecond;
  return markdown(rows, [
    ['operation', (row) => row.workload],
    ['clients', (row) => row.concurrency],
    ['operations/s', (row) => Math.round(row.perSecond)],
    [
      'of echo',
      ({ workload, concurrency, perSecond }) => {
        const ceiling = echo(concurrency);
        return ceiling === undefined || workload === BARE ? null : formatShare(perSecond / ceiling);
      },
    ],
    ['p50 ms', (row) => row.p50Ms],
    ['p99 ms', (row) => row.p99Ms],
    ['messages between nodes/op', (row) => row.messages],
    ['CPU of the nodes µs/op', (row) => row.nodesCpuUs],
    ['of the leader', (row) => row.leaderCpuUs],
    ['of the router', (row) => row.routerCpuUs],
    ['not served', (row) => row.failed],
  ]);
}

runScript({
  name: 'node',
  help: HELP,
  readOptions,
  repeat,
  tableOf: table,
  subject: ({ nodes, program }) => `${nodes} processes of ${program.name}`,
});
