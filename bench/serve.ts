// npm run bench:serve: a cluster of three nodes over HTTP, beside etcd.
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { monotonicMs, sleep } from '../src/host/clock.ts';
import { formatNumber } from '../src/util/format.ts';
import { median } from '../src/util/percentiles.ts';
import { Prng } from '../src/util/prng.ts';
import { numberOption } from '../src/util/usage.ts';
import { cpuMsOf } from './cpu.ts';
import { markdown, parseOptions, progress, runScript } from './script.ts';
import { Connection, type Load, measureLoad } from './serve/load.ts';
import { NODES, type System, startActorum, startEtcd } from './serve/systems.ts';

const HELP = `Usage: npm run bench:serve -- [options]

Measures three durable nodes of "actorum serve" and three of etcd (/usr/bin/etcd) on this machine, with default settings and
the same clients:

- writes and linearizable reads over HTTP. Each connection sends its next request when the last one is answered. Both systems
  run all the time, and take turns with each number of connections.
- how long writes stop when the leader is killed with kill -9, while a write begins every 5 ms. The killed node then starts
  again.

Leaves etcd out if it is not installed.

  --connections A,B,…   (default 1,16,64,256)
  --seconds S           each measurement, after a second of warming up (default 5)
  --kills N             of each leader (default 30)
  --dir DIR             where the data is (default: this folder's store/)
  --repetitions N       (default 1)
  --seed N              seeds the keys and the moments of the kills (default 1)
  --json                JSON instead of the tables
  -h, --help            this text
`;

type Options = {
  readonly connections: readonly number[];
  readonly forMs: number;
  readonly kills: number;
  readonly dir: string;
  readonly repetitions: number;
  readonly seed: number;
  readonly json: boolean;
};

type LoadRow = Load & {
  readonly system: string;
  readonly operation: string;
  readonly connections: number;
  readonly nodesCpuUs: number | null;
};
type OutageRow = { readonly system: string; readonly medianMs: number; readonly maxMs: number };
type Row = LoadRow | OutageRow;

const WARM_UP_MS = 1000;
const COMPILE_MS = 10_000;
const KEYS = 10_000;
const VALUE = 'a value of a few words, as many are';
const WRITE_EVERY_MS = 5;

function readOptions(argv: readonly string[]): Options | 'help' {
  const given = parseOptions('bench:serve', argv, {
    connections: { type: 'string', default: '1,16,64,256' },
    seconds: { type: 'string', default: '5' },
    kills: { type: 'string', default: '30' },
    dir: { type: 'string', default: 'store' },
    repetitions: { type: 'string', default: '1' },
    seed: { type: 'string', default: '1' },
    json: { type: 'boolean', default: false },
    help: { type: 'boolean', short: 'h', default: false },
  });
  if (given.help) return 'help';
  const count = (option: `--${string}`, text: string, min: number, max: number) =>
    numberOption(option, text, { min, max, whole: true });
  return {
    connections: given.connections.split(',').map((text) => count('--connections', text, 1, 9000)),
    forMs: numberOption('--seconds', given.seconds, { min: 0.1, max: 3600 }) * 1000,
    kills: count('--kills', given.kills, 0, 1000),
    dir: resolve(given.dir),
    repetitions: count('--repetitions', given.repetitions, 1, 1000),
    seed: count('--seed', given.seed, 0, 2 ** 32 - 1),
    json: given.json,
  };
}

async function repeat({ connections, forMs, kills, dir }: Options, _: string, seed: number): Promise<Row[]> {
  mkdirSync(dir, { recursive: true });
  const dataDir = mkdtempSync(join(dir, 'bench-serve-'));
  const systems: System[] = [];
  const rows: Row[] = [];
  try {
    systems.push(await startActorum(dataDir));
    const etcd = await startEtcd(dataDir);
    if (etcd !== null) systems.push(etcd);
    else process.stderr.write('bench:serve: etcd is not installed (Debian: apt install etcd-server)\n');
    const prng = new Prng(seed);
    const key = () => `key-${prng.below(KEYS)}`;
    // V8 compiles the nodes' code while it runs.
    for (const system of systems) {
      progress(`${system.name}: warming up`);
      await measureLoad(NODES.map(system.urlOf), 64, 0, COMPILE_MS, () => system.put(key(), VALUE));
    }
    for (const operation of ['write', 'read']) {
      for (const count of connections) {
        for (const system of systems) {
          progress(`${system.name}: ${operation}s over ${count} connections`);
          const next = operation === 'write' ? () => system.put(key(), VALUE) : () => system.get(key());
          const beforeMs = cpuMsOf(system.pids());
          const load = await measureLoad(NODES.map(system.urlOf), count, WARM_UP_MS, forMs, next);
          const afterMs = cpuMsOf(system.pids());
          const nodesCpuUs =
            beforeMs === null || afterMs === null ? null : ((afterMs - beforeMs) * 1000) / load.answers;
          rows.push({ system: system.name, operation, connections: count, ...load, nodesCpuUs });
        }
      }
    }
    for (const system of kills === 0 ? [] : systems) {
      // The heartbeats of the other one would take processor time.
      await Promise.all(systems.map((one) => one.stop()));
      await Promise.all(NODES.map((node) => system.start(node)));
      const outages = await measureOutages(system, kills, new Prng(seed));
      rows.push({ system: system.name, medianMs: median(outages), maxMs: Math.max(...outages) });
    }
    return rows;
  } finally {
    await Promise.all(systems.map((system) => system.stop()));
    rmSync(dataDir, { recursive: true, force: true });
  }
}

/** @returns for each kill of the leader, the time until a later write was acknowledged */
async function measureOutages(system: System, kills: number, prng: Prng): Promise<number[]> {
  const running = new Set(NODES);
  let writes = 0;
  /** Writes that began before the latest kill do not count. */
  let killedMs = monotonicMs();
  let onServed: ((ms: number) => void) | null = null;
  const write = async () => {
    writes += 1;
    const beganMs = monotonicMs();
    const node = [...running][writes % running.size] as string;
    const connection = await Connection.open(system.urlOf(node));
    const status = await connection.ask(system.put('key', String(writes)));
    connection.close();
    if (status !== 200 || beganMs < killedMs) return;
    onServed?.(monotonicMs() - killedMs);
    onServed = null;
  };
  const writing = setInterval(() => void write().catch(() => {}), WRITE_EVERY_MS);
  const nextWrite = () =>
    new Promise<number>((served) => {
      onServed = served;
    });
  const outages: number[] = [];
  try {
    await nextWrite();
    for (let kill = 1; kill <= kills; kill += 1) {
      progress(`${system.name}: kill ${kill} of ${kills}`);
      await sleep(prng.between(500, 1000));
      let leader: string | null = null;
      while (leader === null) leader = await system.leaderSeenBy(NODES[kill % NODES.length] as string);
      running.delete(leader);
      killedMs = monotonicMs();
      const served = nextWrite();
      await system.kill(leader);
      outages.push(await served);
      await system.start(leader);
      running.add(leader);
    }
    return outages;
  } finally {
    clearInterval(writing);
  }
}

function tableOf(rows: readonly Row[]): string {
  const loads = rows.filter((row) => 'perSecond' in row);
  const outages = rows.filter((row) => 'maxMs' in row);
  const tables = [
    markdown(loads, [
      ['operation', ({ operation }) => operation],
      ['connections', ({ connections }) => connections],
      ['system', ({ system }) => system],
      ['per second', ({ perSecond }) => formatNumber(Math.round(perSecond))],
      ['p50 ms', ({ p50Ms }) => p50Ms.toFixed(1)],
      ['p99 ms', ({ p99Ms }) => p99Ms.toFixed(1)],
      ['CPU of the nodes µs/op', ({ nodesCpuUs }) => (nodesCpuUs === null ? '–' : Math.round(nodesCpuUs))],
    ]),
    markdown(outages, [
      ['system', ({ system }) => system],
      ['median outage, ms', ({ medianMs }) => Math.round(medianMs)],
      ['longest', ({ maxMs }) => Math.round(maxMs)],
    ]),
  ];
  return tables.slice(0, outages.length === 0 ? 1 : 2).join('\n\n');
}

runScript({
  name: 'bench:serve',
  help: HELP,
  readOptions,
  repeat,
  tableOf,
  subject: ({ kills }) => `three nodes; ${kills} kills of the leader`,
});
