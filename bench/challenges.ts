// npm run bench -- challenges: runs the lessons with the official options of Gossip Glomers (https://fly.io/dist-sys/).
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { parseJson } from '../machines/util/parse-json.ts';
import { numberOption, oneOf } from '../src/core/util/usage.ts';
import type { RunResults } from '../src/tools/processes/results.ts';
import type { Percentiles } from '../src/tools/util/percentiles.ts';
import { markdown, parseOptions, progress, runScript } from './script.ts';

const HELP = `Usage: npm run bench -- challenges [options]

Runs "actorum test" on the solution of each challenge of Gossip Glomers, from its .ts file and with the challenge's
options. Build first. It takes about four minutes, and exits with 1 if a run is not valid or misses a limit.

  --only <list>      such as 3d,6c (default: all challenges)
  --repetitions <n>  (default: 1)
  --seed <n>         (default: 1)
  --json             print the results as JSON
`;

const ROOT = fileURLToPath(new URL('..', import.meta.url));

type Figures = { readonly perOperation: number; readonly medianMs: number; readonly longestMs: number };
type Challenge = {
  readonly names: readonly string[];
  readonly lesson: string;
  readonly options: string;
  readonly limits?: readonly Figures[];
};

const PARTITION = '--nemesis partition';
const TOTAL = '--availability total';
const BUSY = '--concurrency 2n --time-limit 20 --rate 1000';
const WIDE = '--node-count 25 --time-limit 20 --rate 100 --latency 100';

const challenge = (names: string, lesson: string, options: string): Challenge => ({
  names: names.split(' '),
  lesson,
  options,
});
const transactions = (name: string, nodes: number, model: string, more = '') =>
  challenge(
    name,
    'txn-read-committed',
    `-w txn-rw-register --node-count ${nodes} ${BUSY} --consistency-models ${model} ${more}`.trim(),
  );

/** The runs of a group need less than two cores together, so they run side by side. */
const GROUPS: readonly (readonly Challenge[])[] = [
  [
    challenge('1', 'echo', '--node-count 1 --time-limit 10'),
    challenge('2', 'unique-ids', `--node-count 3 --time-limit 30 --rate 1000 ${TOTAL} ${PARTITION}`),
    challenge('3a', 'broadcast', '--node-count 1 --time-limit 20 --rate 10'),
    challenge('3b', 'broadcast', '--node-count 5 --time-limit 20 --rate 10'),
    challenge('3c', 'broadcast', `--node-count 5 --time-limit 20 --rate 10 ${PARTITION}`),
  ],
  [
    {
      ...challenge('3d 3e', 'broadcast', WIDE),
      limits: [
        { perOperation: 30, medianMs: 400, longestMs: 600 },
        { perOperation: 20, medianMs: 1000, longestMs: 2000 },
      ],
    },
  ],
  [challenge('3d 3e', 'broadcast', `${WIDE} ${PARTITION}`)],
  [
    challenge('4', 'g-counter', `--node-count 3 --time-limit 20 --rate 100 ${PARTITION}`),
    challenge('5a', 'kafka', `--node-count 1 ${BUSY}`),
  ],
  [challenge('5b 5c', 'kafka', `--node-count 2 ${BUSY}`), transactions('6a', 1, 'read-uncommitted', TOTAL)],
  [
    transactions('6b', 2, 'read-uncommitted'),
    transactions('6b', 2, 'read-uncommitted', `${TOTAL} ${PARTITION}`),
    transactions('6c', 2, 'read-committed', `${TOTAL} ${PARTITION}`),
  ],
];

type Options = Exclude<ReturnType<typeof readOptions>, 'help'>;
type Row = Challenge & {
  readonly operations: number;
  readonly perOperation: number;
  readonly medianMs: number | null;
  readonly longestMs: number | null;
  /** The number of runs that were not valid, or have missed a limit. */
  readonly failed: number;
};

function readOptions(argv: readonly string[]) {
  const given = parseOptions('challenges', argv, {
    only: { type: 'string' },
    repetitions: { type: 'string', default: '1' },
    seed: { type: 'string', default: '1' },
  });
  if (given.help) return 'help' as const;
  const all = [...new Set(GROUPS.flat().flatMap(({ names }) => names))];
  return {
    ...given,
    only: given.only?.split(',').map((name) => oneOf('--only', name, all)) ?? all,
    repetitions: numberOption('--repetitions', given.repetitions, { min: 1, max: 1000, whole: true }),
    seed: numberOption('--seed', given.seed, { min: 0, max: 2 ** 31, whole: true }),
  };
}

async function measure(one: Challenge, store: string, seed: number): Promise<Row> {
  const command = `test examples/protocols/${one.lesson}.ts ${one.options} --seed ${seed}`;
  const args = ['dist/actorum.js', ...command.split(' '), '--store', store, '--no-report', '--json'];
  const { stdout } = spawn(process.execPath, args, { cwd: ROOT, stdio: ['ignore', 'pipe', 'inherit'] });
  const results = parseJson(await text(stdout)) as RunResults | undefined;
  if (results === undefined) throw new Error(`actorum ${command} has printed no results`);
  const latency: Percentiles | undefined = Object(results.checker).stableLatencyMs;
  const figures = {
    perOperation: results.messages.perOperation ?? 0,
    medianMs: latency?.p50 ?? null,
    longestMs: latency?.max ?? null,
  };
  const misses = (one.limits ?? []).flatMap((limits) =>
    Object.entries(limits).flatMap(([name, limit]) => {
      const figure = figures[name as keyof Figures];
      return figure !== null && figure < limit ? [] : `${name} is ${figure}, and must be below ${limit}`;
    }),
  );
  if (results.valid !== true) misses.push(...results.headlines, ...results.anomalies.map(({ text }) => text));
  const loadNotes = results.notes.filter((note) => /^the (clients reached|harness lagged)/.test(note));
  for (const line of [...misses, ...loadNotes]) process.stderr.write(`${one.names.join(', ')}: ${line}\n`);
  if (misses.length > 0) process.exitCode = 1;
  return { ...one, ...figures, operations: results.operations.all.total, failed: Number(misses.length > 0) };
}

runScript<Options, Row>({
  name: 'challenges',
  help: HELP,
  readOptions,
  subject: () => 'The solutions of the lessons',
  async repeat({ only }, dir, seed) {
    const rows: Row[] = [];
    for (const group of GROUPS) {
      const chosen = group.filter(({ names }) => names.some((name) => only.includes(name)));
      if (chosen.length > 0) progress(chosen.flatMap(({ names }) => names).join(', '));
      rows.push(
        ...(await Promise.all(chosen.map((one, index) => measure(one, join(dir, `${index}`), seed)))),
      );
    }
    return rows;
  },
  tableOf: (rows) =>
    markdown(rows, [
      [
        'challenge',
        ({ names, options }) => names.join(', ') + (options.includes(PARTITION) ? ', partitions' : ''),
      ],
      ['solution', ({ lesson }) => `\`${lesson}.ts\``],
      ['operations', ({ operations }) => Math.round(operations)],
      ['messages per operation', ({ perOperation }) => perOperation],
      ['median ms', ({ medianMs }) => medianMs && Math.round(medianMs)],
      ['longest ms', ({ longestMs }) => longestMs && Math.round(longestMs)],
      [
        'result',
        ({ failed, limits }) => (failed > 0 ? 'FAILED' : limits ? 'valid, within the limits' : 'valid'),
      ],
    ]),
});
