// npm run bench -- actors: the memory, the disk and the time to start of a node with many idle actors.
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { resolve } from 'node:path';
import { formatNumber } from '../src/core/util/format.ts';
import { numberOption } from '../src/core/util/usage.ts';
import { measureSize, type Size } from './actors/size.ts';
import { markdown, parseOptions, runScript } from './script.ts';

const HELP = `Usage: npm run bench -- actors [options]

Fills one node of the build in dist/ with idle orders, and measures its memory, its disk and its time to start.
npm run bench -- peers measures events per second.

  --idle N,…            the numbers of shipped orders, each with a timer (default 100000,1000000,5000000). Five million
                        need 14 GB of disk
  --real                send the events of each order. By default, copies of one order are restored from a backup
  --baseline DIR        a built checkout of another commit, which is filled with real events, up to a million orders
  --keep DIR            keep the filled nodes there, and use those of an earlier run
  --repetitions N       (default 1)
  --json                JSON instead of the table
  -h, --help            this text
`;

type Options = Exclude<ReturnType<typeof readOptions>, 'help'>;

/** Earlier commits keep all actors in memory, and Node's heap does not hold many more. */
const BASELINE_ORDERS = 1_000_000;

function readOptions(argv: readonly string[]) {
  const given = parseOptions('actors', argv, {
    idle: { type: 'string', default: '100000,1000000,5000000' },
    real: { type: 'boolean', default: false },
    baseline: { type: 'string' },
    keep: { type: 'string' },
    repetitions: { type: 'string', default: '1' },
  });
  if (given.help) return 'help' as const;
  return {
    idle: given.idle.split(',').map((one) => numberOption('--idle', one, { min: 1, max: 1e8, whole: true })),
    real: given.real,
    keep: given.keep,
    baseline: given.baseline,
    repetitions: numberOption('--repetitions', given.repetitions, { min: 1, max: 1000, whole: true }),
    json: given.json,
  };
}

async function repeat(options: Options): Promise<Size[]> {
  // On the disk of the project.
  mkdirSync('store', { recursive: true });
  const dir = mkdtempSync(resolve('store', 'bench-actors-'));
  try {
    const rows: Size[] = [];
    for (const count of options.idle) {
      rows.push(
        await measureSize(resolve('.'), resolve(options.keep ?? dir, `${count}`), count, options.real),
      );
      if (options.baseline !== undefined && count <= BASELINE_ORDERS)
        rows.push(
          await measureSize(
            resolve(options.baseline),
            resolve(options.keep ?? dir, `${count}-baseline`),
            count,
            true,
          ),
        );
    }
    return rows;
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}

function tableOf(rows: readonly Size[]): string {
  const whole = (value: number) => formatNumber(Math.round(value));
  return markdown(rows, [
    ['idle orders', ({ what }) => what],
    ['MB when filled', ({ filledMb }) => whole(filledMb)],
    ['MB after a start', ({ startedMb }) => whole(startedMb)],
    ['start to ready, ms', ({ startMs }) => whole(startMs)],
    ['disk, MB', ({ diskMb }) => whole(diskMb)],
  ]);
}

runScript({ name: 'actors', help: HELP, readOptions, repeat, tableOf, subject: () => 'one node' });
