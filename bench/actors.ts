// npm run bench:actors: durable actors beside the built-in registers, and beside an XState actor that writes a file.
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, fdatasyncSync, mkdirSync, mkdtempSync, openSync, rmSync, writeSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { createActor } from 'xstate';
import { type Cluster, connect } from '../src/client/index.ts';
import { monotonicMs } from '../src/host/clock.ts';
import { formatNumber } from '../src/util/format.ts';
import { numberOption, oneOf } from '../src/util/usage.ts';
import { freePorts } from '../test/support/served-cluster.ts';
import { measureSize, type Size } from './actors/size.ts';
import { counter, NAMES, type Phase, type PhaseResult } from './actors/task.ts';
import { bundleOf, NODE_FLAGS } from './bundle.ts';
import { markdown, parseOptions, progress, runScript } from './script.ts';
import { measureLoad, type Speed, speedOf } from './serve/load.ts';

const HELP = `Usage: npm run bench:actors -- [options]

Measures events for actors and writes of keys on three durable nodes, from clients inside the nodes, over HTTP and
through actorum/client. Beside them runs one XState actor that syncs its snapshot to a file after each event. Then one node is filled with idle orders.

  --seconds S           each measurement, after as much warming up (default 5)
  --clients N           inside each node (default 256); HTTP has 64 connections in all
  --idle N,…            the numbers of shipped orders, each with a timer (default 100000,1000000,5000000). Five million
                        need 14 GB of disk
  --real                send the events of each order. By default, copies of one order are restored from a backup
  --baseline DIR        a built checkout of another commit, which is filled with real events, up to a million orders
  --keep DIR            keep the filled nodes there, and use those of an earlier run
  --only PART           speed or size
  --repetitions N       (default 1)
  --json                JSON instead of the tables
  -h, --help            this text
`;

type Options = Exclude<ReturnType<typeof readOptions>, 'help'>;
type Row = Size | ({ readonly what: string } & Speed);

/** Earlier commits keep all actors in memory, and Node's heap does not hold many more. */
const BASELINE_ORDERS = 1_000_000;

function readOptions(argv: readonly string[]) {
  const given = parseOptions('bench:actors', argv, {
    seconds: { type: 'string', default: '5' },
    clients: { type: 'string', default: '256' },
    idle: { type: 'string', default: '100000,1000000,5000000' },
    real: { type: 'boolean', default: false },
    baseline: { type: 'string' },
    keep: { type: 'string' },
    only: { type: 'string' },
    repetitions: { type: 'string', default: '1' },
    json: { type: 'boolean', default: false },
    help: { type: 'boolean', short: 'h', default: false },
  });
  if (given.help) return 'help' as const;
  const count = (name: 'clients' | 'repetitions', max: number) =>
    numberOption(`--${name}`, given[name], { min: 1, max, whole: true });
  const forMs = numberOption('--seconds', given.seconds, { min: 0.1, max: 3600 }) * 1000;
  return {
    forMs,
    clients: count('clients', 5000),
    idle: given.idle.split(',').map((one) => numberOption('--idle', one, { min: 1, max: 1e8, whole: true })),
    real: given.real,
    keep: given.keep,
    baseline: given.baseline,
    only: given.only === undefined ? null : oneOf('--only', given.only, ['speed', 'size']),
    repetitions: count('repetitions', 1000),
    json: given.json,
  };
}

/** Starts nodes, each of which performs every phase. */
async function startNodes(bundle: string, dir: string, count: number) {
  const members = (await freePorts(count)).map((port, i) => `n${i}=127.0.0.1:${port}`);
  const children = members.map((_, i) => {
    const options = [
      `--id=n${i}`,
      `--cluster=${members}`,
      '--http=127.0.0.1:0',
      `--data-dir=${mkdtempSync(join(dir, 'n'))}`,
    ];
    return fork(bundle, options, { execArgv: [...NODE_FLAGS] }).on('exit', (code) => {
      if (code !== null) throw new Error(`a node has ended with exit code ${code}`);
    });
  });
  const answers = <T>() => Promise.all(children.map(async (child) => (await once(child, 'message'))[0] as T));
  return {
    urls: await answers<string>(),
    run(phase: Phase) {
      for (const child of children) child.send(phase);
      return answers<PhaseResult>();
    },
    stop: () => Promise.all(children.map((child) => child.kill('SIGKILL') && once(child, 'exit'))),
  };
}

async function measureCluster(bundle: string, dir: string, { forMs, clients }: Options): Promise<Row[]> {
  const nodes = await startNodes(bundle, dir, 3);
  const rows: Row[] = [];
  for (const [what, kind, method, path, body] of [
    ['actors', 'add', 'POST', '/actors/counter/c-', '{"type":"ADD","amount":1}'],
    ['registers', 'write', 'PUT', '/kv/k-', '1'],
  ] as const) {
    progress(what);
    await nodes.run({ kind, clients, forMs });
    const latencies = (await nodes.run({ kind, clients, forMs })).flatMap((result) => result.latencies);
    rows.push({ what: `${what}, ${3 * clients} clients inside the nodes`, ...speedOf(latencies, forMs) });
    let number = 0;
    const next = () => ({ method, path: path + (number++ % NAMES), body });
    rows.push({
      what: `${what}, 64 HTTP connections`,
      ...(await measureLoad(nodes.urls, 64, forMs, forMs, next)),
    });
    const call = (cluster: Cluster) =>
      kind === 'add'
        ? cluster.actor('counter', `c-${number++ % NAMES}`).send({ type: 'ADD', amount: 1 })
        : cluster.put(`k-${number++ % NAMES}`, 1);
    for (const batch of [true, false]) {
      const how = `64 calls of one client${batch ? '' : ' without batches'}`;
      rows.push({
        what: `${what}, ${how}`,
        ...(await measureClient(connect(nodes.urls, { batch }), forMs, call)),
      });
    }
  }
  await nodes.stop();
  return rows;
}

async function measureClient(
  cluster: Cluster,
  forMs: number,
  call: (cluster: Cluster) => Promise<unknown>,
): Promise<Speed> {
  const latencies: number[] = [];
  const fromMs = monotonicMs() + forMs;
  const work = async () => {
    for (let beganMs = monotonicMs(); beganMs < fromMs + forMs; beganMs = monotonicMs()) {
      await call(cluster);
      if (beganMs >= fromMs) latencies.push(monotonicMs() - beganMs);
    }
  };
  await Promise.all(Array.from({ length: 64 }, work));
  cluster.close();
  return speedOf(latencies, forMs);
}

function measureFile(dir: string, forMs: number): Row {
  const actor = createActor(counter).start();
  const file = openSync(join(dir, 'counter.jsonl'), 'a');
  const latencies: number[] = [];
  for (let beganMs = monotonicMs(), untilMs = beganMs + forMs; beganMs < untilMs; beganMs = monotonicMs()) {
    actor.send({ type: 'ADD', amount: 1 });
    writeSync(file, `${JSON.stringify(actor.getPersistedSnapshot())}\n`);
    fdatasyncSync(file);
    latencies.push(monotonicMs() - beganMs);
  }
  closeSync(file);
  return { what: 'one XState actor and a file, not replicated', ...speedOf(latencies, forMs) };
}

async function repeat(options: Options): Promise<Row[]> {
  // On the disk of the project, where the bundle also finds its packages.
  mkdirSync('store', { recursive: true });
  const dir = mkdtempSync(resolve('store', 'bench-actors-'));
  try {
    const bundle = await bundleOf('actors/node.ts', dir);
    const rows: Row[] =
      options.only === 'size'
        ? []
        : [...(await measureCluster(bundle, dir, options)), measureFile(dir, options.forMs)];
    for (const count of options.only === 'speed' ? [] : options.idle) {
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

function tableOf(rows: readonly Row[]): string {
  const whole = (value: number) => formatNumber(Math.round(value));
  const speed = markdown(
    rows.filter((row) => 'perSecond' in row),
    [
      ['what', ({ what }) => what],
      ['per second', ({ perSecond }) => whole(perSecond)],
      ['p50 ms', ({ p50Ms }) => p50Ms],
      ['p99 ms', ({ p99Ms }) => p99Ms],
    ],
  );
  const memory = markdown(
    rows.filter((row) => 'startMs' in row),
    [
      ['idle orders', ({ what }) => what],
      ['MB when filled', ({ filledMb }) => whole(filledMb)],
      ['MB after a start', ({ startedMb }) => whole(startedMb)],
      ['start to ready, ms', ({ startMs }) => whole(startMs)],
      ['disk, MB', ({ diskMb }) => whole(diskMb)],
    ],
  );
  // A table without rows has only its two lines of headings.
  return [speed, memory].filter((table) => table.trim().split('\n').length > 2).join('\n\n');
}

runScript({ name: 'bench:actors', help: HELP, readOptions, repeat, tableOf, subject: () => 'durable nodes' });
