import { execFile } from 'node:child_process';
import { mkdtempSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { parseArgs, promisify } from 'node:util';
import { formatNumber } from '../src/util/format.ts';
import { BUNDLE } from '../test/end-to-end/node-process.ts';
import { leaderOf, ServedCluster } from '../test/server/served-cluster.ts';
import { HOSTILE_EVENTS } from '../test/support/hostile.ts';
import { measureMemory } from '../test/support/memory.ts';
import { Shop } from './soak/shop.ts';

const HELP = `Usage: npm run soak:actors -- [--minutes 20] [--rate 100]

Three real nodes take --rate orders a second, and charge them at a local payment service. The first half of the time
has kills, deploys, a rollback, full disks and a restore into a new cluster. Then a hostile actor type loops, blocks,
exits and fills the heap, which must cause no election. The rest has no faults, because a restart would hide a leak.
Run "npm run build" first. Memory and full disks need Linux, with prlimit.

Exit status: 0 all checks hold, 1 one does not, 2 wrong usage.`;

const IDS = ['n1', 'n2', 'n3'];
const MACHINES = join(import.meta.dirname, 'soak/machines.ts');
const HOSTILE = join(import.meta.dirname, '../test/support/hostile.ts');
/** Customers go away while the orders of so many seconds are open. Their retries would overload this process. */
const BACKLOG_S = 8;
/** Caches and the log need some minutes to fill. */
const SHORTEST_QUIET_MS = 5 * 60_000;
/** How much the peak of the last third of the quiet time may exceed that of the third before it. */
const MAX_GROWTH = 1.1;
const PATIENCE_MS = 180_000;

const say = (text: string) => void process.stdout.write(`${text}\n`);

function readOptions(): { readonly minutes: number; readonly rate: number } {
  try {
    const options = {
      minutes: { type: 'string' },
      rate: { type: 'string' },
      help: { type: 'boolean' },
    } as const;
    const { values } = parseArgs({ options });
    const [minutes, rate] = [Number(values.minutes ?? 20), Number(values.rate ?? 100)];
    if (!(minutes > 0 && rate > 0)) throw new Error('--minutes and --rate take numbers above 0');
    if (!values.help) return { minutes, rate };
    say(HELP);
    return process.exit(0);
  } catch (error) {
    process.stderr.write(`${(error as Error).message}\n\n${HELP}\n`);
    return process.exit(2);
  }
}

const { minutes, rate } = readOptions();
const run = promisify(execFile);
const actorum = (...args: string[]) => run(process.execPath, [BUNDLE, ...args]);
const shop = new Shop();
process.env.SOAK_PAYMENTS = await shop.open();
// A smaller heap is full sooner.
process.env.NODE_OPTIONS = `${process.env.NODE_OPTIONS ?? ''} --max-old-space-size=512`;
let version = 1;
let nodes = await ServedCluster.plan(IDS);
/** What has happened since the last row of the table. */
const notes: string[] = [];

async function until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
  for (const endMs = Date.now() + PATIENCE_MS; !(await holds()); await setTimeout(200))
    if (Date.now() > endMs) throw new Error(`it has not happened within ${PATIENCE_MS / 1000} s: ${what}`);
}

async function start(ids: readonly string[]): Promise<void> {
  process.env.SOAK_VERSION = String(version);
  for (const id of ids) nodes.run(id, '--actors', MACHINES, '--actors', HOSTILE);
  await Promise.all(ids.map((id) => nodes.ready(id)));
}

async function kill(ids: readonly string[]): Promise<void> {
  await Promise.all(ids.map((id) => nodes.stop(id, 'SIGKILL')));
  await start(ids);
}

async function deploy(next: number): Promise<void> {
  if (next > version) {
    process.env.SOAK_VERSION = String(next);
    await actorum(
      'actors',
      'check-upgrade',
      MACHINES,
      HOSTILE,
      '--via',
      nodes.url('n1'),
      '--timeout-s',
      '60',
    );
  }
  version = next;
  for (const id of IDS) {
    const code = await nodes.stop(id);
    if (code !== 0) throw new Error(`${id} has exited with ${code} after SIGTERM`);
    await start([id]);
  }
}

/** No file of the nodes can grow or change any more. Replicas have the same data, so their disks fill together. */
async function fillDisks(): Promise<void> {
  if (!(await run('prlimit', ['--version']).catch(() => null)))
    return void notes.push('SKIPPED: there is no prlimit');
  for (const id of IDS) await run('prlimit', ['--pid', String(nodes.pid(id)), '--fsize=0']);
  // Without a leader, the last node may write nothing.
  await until('a node stops at a full disk', () => IDS.some((id) => nodes.hasEnded(id)));
  await setTimeout(2000);
  await kill(IDS);
}

async function restore(): Promise<void> {
  await shop.freeze();
  const old = nodes;
  const file = join(old.directory, 'backup.jsonl');
  await actorum('backup', old.url('n1'), file);
  await Promise.all(IDS.map((id) => old.stop(id, 'SIGKILL')));
  nodes = await ServedCluster.plan(IDS);
  await start(IDS);
  await actorum('restore', nodes.url('n1'), file).finally(() => old.end());
  shop.use(nodes.urls);
}

const FAULTS: readonly (readonly [name: string, inject: () => Promise<void>])[] = [
  ['kill the leader', async () => kill([await leaderOf(nodes.urls)])],
  ['deploy', () => deploy(version + 1)],
  ['roll back', () => deploy(version - 1)],
  // The orders that have taken a step under the later version wait for it.
  ['deploy again', () => deploy(version + 1)],
  ['full disks', fillDisks],
  ['restore', restore],
  ['kill all', () => kill(IDS)],
];

/**
 * Lets an actor commit each offence, in random order, and waits until it is suspended.
 * @returns how many elections there were meanwhile
 */
async function offend(): Promise<number> {
  const read = async (path: string, init?: RequestInit) => (await fetch(nodes.url('n1') + path, init)).text();
  const readTerm = async () => Number(/^actorum_raft_term (\d+)/m.exec(await read('/metrics'))?.[1]);
  await leaderOf(nodes.urls);
  const term = await readTerm();
  const shuffled = HOSTILE_EVENTS.map((type) => ({ type, place: Math.random() })).sort(
    (a, b) => a.place - b.place,
  );
  for (const { type } of shuffled) {
    const path = `/actors/hostile/${type}`;
    await setTimeout(3000 * Math.random());
    notes.push(type);
    await until(`the actor that commits ${type} is suspended`, async () => {
      const { value = 'idle', status } = JSON.parse(await read(path));
      if (value === 'idle') await read(path, { method: 'POST', body: JSON.stringify({ type }) });
      return status === 'error';
    });
  }
  return (await readTerm()) - term;
}

/** The largest of the nodes, in MB; 0 where it cannot be read. */
function largest(bytesOf: (id: string) => number): number {
  const sizes = IDS.map((id) => {
    try {
      return bytesOf(id) || 0;
    } catch {
      // The node is down, or has just deleted a file.
      return 0;
    }
  });
  return Math.max(...sizes) / 1e6;
}

function sample() {
  const memory = largest((id) => measureMemory(nodes.pid(id), 'RssAnon'));
  const disk = largest((id) => {
    const directory = join(nodes.directory, id);
    const files = readdirSync(directory, { recursive: true, encoding: 'utf8' });
    return files.reduce((sum, file) => sum + 512 * statSync(join(directory, file)).blocks, 0);
  });
  return { atMs: Date.now(), memory, disk };
}

const samples: ReturnType<typeof sample>[] = [];
const peak = (field: 'memory' | 'disk', fromMs: number, toMs = Date.now()) =>
  Math.max(0, ...samples.flatMap((one) => (one.atMs >= fromMs && one.atMs <= toMs ? one[field] : [])));
const row = (cells: readonly string[], note: string) =>
  say(`${cells.map((cell) => cell.padStart(10)).join(' ')}  ${note}`);

/** Runs customers and the table until the returned function is called. */
function startLoad(beganMs: number): () => void {
  let arrived = 0;
  const arrive = () => {
    for (; arrived < ((Date.now() - beganMs) / 1000) * rate; arrived += 1)
      if (shop.counts.open < BACKLOG_S * rate) void shop.order();
  };
  const rowMs = Math.max(10_000, (minutes * 60_000) / 40);
  const print = () => {
    const { shipped, open, acknowledged, calls } = shop.counts;
    const peaks = (['memory', 'disk'] as const).map((field) => peak(field, Date.now() - rowMs));
    const figures = [shipped, open, acknowledged, calls, ...peaks].map(formatNumber);
    row([new Date(Date.now() - beganMs).toISOString().slice(11, 19), ...figures], notes.splice(0).join(', '));
  };
  row(['time', 'shipped', 'open', 'events', 'calls', 'RssAnon MB', 'disk MB'], 'faults');
  const timers = [
    setInterval(arrive, 20),
    setInterval(() => samples.push(sample()), 1000),
    setInterval(print, rowMs),
  ];
  return () => timers.forEach(clearInterval);
}

/** @returns whether all checks hold */
async function soak(): Promise<boolean> {
  await start(IDS);
  shop.use(nodes.urls);
  const beganMs = Date.now();
  const halfMs = minutes * 30_000;
  const stopLoad = startLoad(beganMs);
  // Each fault comes at least once, however short the time is.
  do {
    for (const [name, inject] of FAULTS) {
      await setTimeout(Math.min(15_000, halfMs / 30));
      notes.push(name);
      await inject();
    }
  } while (Date.now() + FAULTS.length * 25_000 < beganMs + halfMs && shop.violations.length === 0);
  const elections = await offend();
  notes.push('no more faults');
  const quietMs = Date.now();
  while (Date.now() < beganMs + 2 * halfMs && shop.violations.length === 0) await setTimeout(1000);
  const endMs = Date.now();
  stopLoad();
  const dead = IDS.filter((id) => nodes.hasEnded(id));
  if (dead.length > 0) throw new Error(`${dead} has ended without a fault`);

  const { counts, violations } = shop;
  await until('all orders are shipped', () => counts.open === 0);
  await until('the ledger has all orders', async () => (await shop.ledger()).orders >= counts.shipped);
  const stored = async () =>
    JSON.parse((await actorum('actors', 'count', 'order', '--json', '--via', nodes.url('n1'))).stdout).count;
  await until(
    'all orders expire',
    async () => violations.length > 0 || (await setTimeout(2000).then(stored)) === 0,
  );
  const ledger = await shop.ledger();
  const checks: [holds: boolean | null, text: string][] = [
    [elections === 0, `${HOSTILE_EVENTS.length} offences of an actor have caused ${elections} elections`],
    [
      ledger.events === counts.acknowledged,
      `${counts.acknowledged} events were acknowledged, and the ledger has ${ledger.events}`,
    ],
    [
      ledger.orders === counts.begun && shop.charged === counts.begun,
      `of ${counts.begun} orders, ${shop.charged} were charged in ${counts.calls} calls, and ${ledger.orders} are closed`,
    ],
    [
      violations.length === 0,
      `${violations.length} orders have lost an event, or were charged under two keys`,
    ],
  ];
  const thirdMs = (endMs - quietMs) / 3;
  for (const field of ['memory', 'disk'] as const) {
    const [before, last] = [
      peak(field, quietMs + thirdMs, endMs - thirdMs),
      peak(field, endMs - thirdMs, endMs),
    ];
    const why =
      endMs - quietMs < SHORTEST_QUIET_MS
        ? 'less than five minutes without faults'
        : before === 0
          ? 'no figures'
          : null;
    const figures = `peaks of ${formatNumber(before)} and ${formatNumber(last)} MB in the last two thirds of the quiet time`;
    checks.push([
      why === null ? last <= before * MAX_GROWTH : null,
      `${field} levels off: ${why ?? figures}`,
    ]);
  }
  say('');
  for (const [holds, text] of checks)
    say(`${holds === null ? 'SKIPPED' : holds ? 'ok     ' : 'FAILED '} ${text}`);
  return checks.every(([holds]) => holds !== false);
}

// A node that never gets ready must not keep the soak alive.
const overtime = setTimeout(minutes * 60_000 + 5 * PATIENCE_MS).then(() =>
  Promise.reject(new Error('it hangs')),
);
const interrupted = new Promise<never>((_, reject) => {
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => reject(new Error(signal)));
});
const holds = await Promise.race([soak(), overtime, interrupted]).catch(
  (error: Error & { stdout?: string }) => {
    say(`FAILED  ${error.message} ${error.stdout ?? ''}`);
    return false;
  },
);
if (!holds) {
  const logs = mkdtempSync(join(tmpdir(), 'actorum-soak-'));
  for (const id of IDS) writeFileSync(join(logs, `${id}.log`), nodes.output(id));
  say([...shop.violations.slice(0, 20), `The logs of the nodes are in ${logs}`].join('\n'));
}
await nodes.end();
process.exit(holds ? 0 : 1);
