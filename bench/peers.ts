// npm run bench -- peers: keys beside etcd, actors beside XState with a PostgreSQL row per actor, and workflows beside DBOS.
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync, statfsSync } from 'node:fs';
import { join } from 'node:path';
import { numberOption, oneOf, UsageError } from '../src/core/util/usage.ts';
import { POSTGRES_PROGRAM } from '../test/support/postgres.ts';
import { Bench, PARTS, type Part } from './peers/parts.ts';
import { PROGRAM, System } from './peers/systems.ts';
import { type Row, ratiosOf, tableOf } from './peers/tables.ts';
import { parseOptions, progress, runScript } from './script.ts';

const HELP = `Usage: npm run bench -- peers [options]

Measures the build in dist/ beside its peers, on Linux, in about 15 minutes. All servers have their default settings
and sync every write. 64 clients raise counters, and the counters must add up. The last table has the ratios to the
peers. The exit code is 1 if a request or a part has failed.

  keys               writes on 3 nodes: over 64 sockets, through actorum/client, and at a fixed rate
  etcd               etcd over gRPC: writes over 64 sockets, over one, and at a fixed rate; reads; writes that each
                     reach one of 1,000 watchers; and renewals of as many leases as there are keys
  grpc               the same on 3 nodes of "serve --etcd"
  etcd-store         etcd with ten times as many keys, of 2 kB each: conditional writes, reads, counts, lists, watches,
                     renewals, and the deletion of all keys
  store              the same on 3 nodes of "serve --etcd"
  maintenance        as many keys: a restart, a replaced node and a backup, during updates at the fixed rate
  actors-1           events on 1 node: with the client's numbered idempotency keys, for one actor, and with unique keys
  actors-3           the same on 3 nodes; also through actorum/client, at a fixed rate, and for orders of 2 kB
  row-per-actor      XState, Fastify and a PostgreSQL row per actor, with idempotency keys; also at a fixed rate
  postgres           as actors-3 on one worker of "serve --store", without actorum/client
  contexts-3         unique keys on 3 nodes, with contexts of 2 kB (also at a fixed rate), of 20 kB, and of 2 kB that
                     each step rewrites. The last two have a fifth of the actors
  contexts-row       the same for the row per actor
  contexts-postgres  the same on one worker
  workflows          sequences and fan-outs on one worker. Rates count their calls, and latencies whole workflows
  dbos               the same on DBOS, which is installed from the npm registry
  workflows-1ms      sequences on one worker, behind a proxy that adds 1 ms to each round trip to the database. The
                     proxy's CPU time counts as that of the clients
  dbos-1ms           the same on DBOS
  uncached           20 times as many actors of 2 kB on 3 nodes
  workers            a machine that computes 1 ms per event, on 1, 2, 4 and 8 workers
  failover           how long writes stop after a kill -9 of the leader
  etcd-failover      the same for etcd

etcd and PostgreSQL are found on PATH, and PostgreSQL also in /usr/lib/postgresql. The parts of a missing one are left
out. The data is in TMPDIR, which must be on a disk.

  --only PART,…         these parts
  --seconds S           each row (default 5). New servers warm up 1.6 times as long
  --count N             of keys and of actors (default 10000)
  --rate N              the fixed rate, per second (default 1000)
  --kills N             of each leader (default 5)
  --steady MINUTES      events on 3 nodes for so long, with a row for each minute. No other part runs without --only
  --node PATH           the Node that runs the servers (default: the one that runs the clients)
  --repetitions N       (default 1)
  --seed N              seeds the moments of the kills (default 1)
  --json                JSON instead of the tables
  -h, --help            this text
`;

type Options = Exclude<ReturnType<typeof readOptions>, 'help'>;

const NAMES = (Object.keys(PARTS) as (keyof typeof PARTS)[]).filter((name) => name !== 'steady');
/** statfs(2) */
const TMPFS = 0x01021994;

/** Null if the program is missing. */
function outputOf(program: string, ...args: string[]): string | null {
  const { status, stdout } = spawnSync(program, args, { encoding: 'utf8' });
  return status === 0 ? stdout.trim() : null;
}
const versionOf = (program: string) => outputOf(program, '--version')?.match(/\d+(\.\d+)+/)?.[0] ?? null;

function readOptions(argv: readonly string[]) {
  const given = parseOptions('peers', argv, {
    only: { type: 'string' },
    seconds: { type: 'string', default: '5' },
    count: { type: 'string', default: '10000' },
    rate: { type: 'string', default: '1000' },
    kills: { type: 'string', default: '5' },
    steady: { type: 'string' },
    node: { type: 'string', default: process.execPath },
    repetitions: { type: 'string', default: '1' },
    seed: { type: 'string', default: '1' },
  });
  if (given.help) return 'help' as const;
  const whole = (name: 'count' | 'rate' | 'kills' | 'repetitions' | 'seed', min: number, max: number) =>
    numberOption(`--${name}`, given[name], { min, max, whole: true });
  const node = outputOf(given.node, '--print', 'process.execPath');
  if (node === null || !existsSync(node))
    throw new UsageError(`--node is "${given.node}"`, 'it takes the path of a Node executable');
  const only = given.only?.split(',').map((name) => oneOf('--only', name, NAMES));
  return {
    parts: given.steady === undefined ? (only ?? NAMES) : [...(only ?? []), 'steady' as const],
    forMs: numberOption('--seconds', given.seconds, { min: 0.1, max: 600 }) * 1000,
    count: whole('count', 100, 1_000_000),
    rate: whole('rate', 10, 100_000),
    kills: whole('kills', 1, 1000),
    steadyMinutes:
      given.steady === undefined ? 0 : numberOption('--steady', given.steady, { min: 0.01, max: 1440 }),
    node,
    versions: { Node: versionOf(node), etcd: versionOf('etcd'), PostgreSQL: versionOf(POSTGRES_PROGRAM) },
    repetitions: whole('repetitions', 1, 1000),
    seed: whole('seed', 0, 2 ** 32 - 1),
    json: given.json,
  };
}

function tell(text: string): void {
  progress('');
  process.stderr.write(`${text}\n`);
}

async function repeat(options: Options, dir: string, seed: number): Promise<Row[]> {
  if (!existsSync(PROGRAM)) throw new UsageError('dist/ has no build', 'run: npm run build');
  if (statfsSync(dir).type === TMPFS)
    throw new UsageError(
      `${dir} is in memory, where a sync costs nothing`,
      'set TMPDIR to a folder on a disk',
    );
  const rows: Row[] = [];
  const onRow = (row: Row) => {
    rows.push(row);
    if ('failed' in row && row.failed > 0) process.exitCode = 1;
    // The row without its headings, and without the check that is still to come.
    tell(tableOf([row]).split('\n')[2]!.replace(' not checked |', ''));
  };
  for (const name of options.parts) {
    const { needs, run }: Part = PARTS[name];
    if (needs !== undefined && options.versions[needs] === null) {
      tell(`bench peers: ${needs} is not installed, so the part "${name}" is left out`);
      continue;
    }
    const home = mkdtempSync(join(dir, `${name}-`));
    const system = new System(home, options.node);
    const abandon = () => {
      void system.stop();
      rmSync(dir, { recursive: true, force: true, maxRetries: 3 });
    };
    process.once('exit', abandon);
    try {
      progress(`${name}: starting`);
      await run(new Bench(system, { ...options, seed }, onRow));
    } catch (error) {
      tell(`bench peers: the part "${name}" has failed: ${(error as Error).message}\n${system.logTail()}`);
      // Medians need the same rows from each repetition.
      if (options.repetitions > 1) throw error;
      process.exitCode = 1;
    } finally {
      await system.stop();
      process.off('exit', abandon);
      rmSync(home, { recursive: true, force: true });
    }
  }
  return [...rows, ...ratiosOf(rows)];
}

function subject({ count, forMs, versions }: Options): string {
  const servers = Object.entries(versions).flatMap(([name, version]) =>
    version ? `${name} ${version}` : [],
  );
  return `${count} keys or actors; ${forMs / 1000} s per row; servers: ${servers.join(', ')}`;
}

for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));
runScript({ name: 'peers', help: HELP, readOptions, repeat, tableOf, subject });
