import { mkdtempSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { formatNumber } from '../src/core/util/format.ts';
import { HOSTILE_EVENTS } from '../test/server/support/hostile.ts';
import { measureMemory } from '../test/support/memory.ts';
import { hasPostgres } from '../test/support/postgres.ts';
import { Deployment, type Fault, IDS, PATIENCE_MS, until } from './soak/deployment.ts';
import { Shop } from './soak/shop.ts';

const HELP = `Usage: npm run soak:actors -- [--store raft|postgres] [--minutes 20] [--rate 100]

Three real nodes with small heaps take --rate orders a second, and charge them at a local payment service. With
--store postgres, they share a temporary database that is 20 ms away.

The first half of the time has kills, deploys that signal all processes, a rollback, short outages, full disks or a
database crash, a slow link, a burst of orders, a backlog that exceeds the heap, and a restore into a new cluster. Each
comes at least once. Then a hostile actor type loops, blocks, exits and fills the heap, which must cost no term or lease.
The rest has no faults, because a restart would hide a leak.

No machine without a bug may be suspended, and all open work must run again within a minute of each fault. After
the slow link and the burst, goodput must return within that time, too.
Run "npm run build" first. The soak needs Linux, with prlimit.

Exit status: 0 all checks hold, 1 one does not, 2 wrong usage.`;

/** Customers go away while the orders of so many seconds are open. Their retries would overload this process. */
const BACKLOG_S = 8;
/** Caches and the log need some minutes to fill. */
const SHORTEST_QUIET_MS = 5 * 60_000;
/** How much the peak of the last third of the quiet time may exceed that of the third before it. */
const MAX_GROWTH = 1.1;
/**
 * The time between two forced garbage collections in the quiet time. On its own, a node collects only every two to four
 * minutes, and its memory doubles in between. The peak of a third would mostly show where in that cycle the third ends.
 */
const COLLECTION_MS = 20_000;
const RECOVERY_MS = 60_000;
/** A burst brings the orders of so many seconds at once. */
const BURST_S = 30;
/** Goodput has returned when it reaches this share of its earlier value, or of the offered load, for `windowMs`. */
const GOODPUT = { share: 0.7, windowMs: 5000 } as const;
const HEAP_MB = 256;
/** A restore loses more than one period of the subscriptions. */
const LOST_MS = 5000;
const HEALTHY_TYPES = ['order', 'ledger', 'subscription', 'report'];

const say = (text: string) => void process.stdout.write(`${text}\n`);

function readOptions(): {
  readonly store: 'raft' | 'postgres';
  readonly minutes: number;
  readonly rate: number;
} {
  try {
    const options = {
      store: { type: 'string' },
      minutes: { type: 'string' },
      rate: { type: 'string' },
      help: { type: 'boolean' },
    } as const;
    const { values } = parseArgs({ options });
    const [minutes, rate] = [Number(values.minutes ?? 20), Number(values.rate ?? 100)];
    if (!(minutes > 0 && rate > 0)) throw new Error('--minutes and --rate take numbers above 0');
    const { store = 'raft' } = values;
    if (store !== 'raft' && store !== 'postgres')
      throw new Error(`--store is "${store}"; it takes raft or postgres`);
    if (store === 'postgres' && !hasPostgres)
      throw new Error('--store postgres needs the PostgreSQL server; install it');
    if (!values.help) return { store, minutes, rate };
    say(HELP);
    return process.exit(0);
  } catch (error) {
    process.stderr.write(`${(error as Error).message}\n\n${HELP}\n`);
    return process.exit(2);
  }
}

const { store, minutes, rate } = readOptions();
const shop = new Shop();
process.env.SOAK_PAYMENTS = await shop.open();
process.env.NODE_OPTIONS = [
  process.env.NODE_OPTIONS ?? '',
  `--max-old-space-size=${HEAP_MB}`,
  `--require ${JSON.stringify(join(import.meta.dirname, 'soak/collect-garbage.cjs'))}`,
].join(' ');
const deployment = await Deployment.plan(store);
/** What has happened since the last row of the table. */
const notes: string[] = [];
let longestRecoveryMs = 0;

async function restore(): Promise<void> {
  await shop.freeze();
  await deployment.restore(LOST_MS);
  shop.use(deployment.nodes.urls);
}

async function exceedHeap(): Promise<void> {
  await shop.requestReports();
  await until(
    'all reports are rendered',
    async () => (await shop.count('report', { status: 'active' })) === 0,
  );
}

/** Returns the orders that are shipped per second. */
async function measureGoodput(): Promise<number> {
  const before = shop.counts.shipped;
  await setTimeout(GOODPUT.windowMs);
  return (1000 * (shop.counts.shipped - before)) / GOODPUT.windowMs;
}

/** @throws Error unless goodput returns after `overload` has ended */
async function expectGoodputAfter(overload: () => Promise<unknown>): Promise<void> {
  const before = Math.min(rate, await measureGoodput());
  await overload();
  const endMs = Date.now() + RECOVERY_MS;
  for (
    let goodput = await measureGoodput();
    goodput < GOODPUT.share * before;
    goodput = await measureGoodput()
  )
    if (Date.now() > endMs)
      throw new Error(`goodput has fallen from ${before} to ${goodput} orders a second, and stays there`);
}

async function burst(): Promise<void> {
  let open = Math.ceil(BURST_S * rate);
  for (let count = open; count > 0; count -= 1) void shop.order().then(() => open--);
  await until('the orders of the burst are shipped', () => open === 0);
}

const FAULTS: readonly Fault[] = [
  ...deployment.faults,
  ['slow link', () => expectGoodputAfter(() => deployment.slowDownLinks())],
  ['burst', () => expectGoodputAfter(burst)],
  ['exceed the heap', exceedHeap],
  ['restore', restore],
];

/** @throws Error if an actor without a bug is suspended */
async function checkSuspensions(): Promise<void> {
  for (const type of HEALTHY_TYPES) {
    // A deploy can resume a suspended actor, so the logs count, too.
    const logged = IDS.map((id) => deployment.logOf(id))
      .join('')
      .match(`${type} \\S+ .*; it is suspended`);
    if (logged !== null) throw new Error(`a machine without a bug was suspended: ${logged[0]}`);
    const count = await shop.count(type, { status: 'error' });
    if (count > 0) throw new Error(`${count} actors of the type ${type} are suspended`);
  }
}

/** @throws Error unless all open work runs again soon, and no healthy actor is suspended */
async function checkRecovery(fault: string): Promise<void> {
  const beganMs = Date.now();
  const awaited = shop.expectWork();
  while (awaited.size > 0 && Date.now() < beganMs + RECOVERY_MS) await setTimeout(200);
  const stuck = [...awaited];
  longestRecoveryMs = Math.max(longestRecoveryMs, Date.now() - beganMs);
  await checkSuspensions();
  if (stuck.length > 0)
    throw new Error(
      `${RECOVERY_MS / 1000} s after "${fault}", ${stuck.length} pieces of work have not run, such as ${stuck[0]}`,
    );
}

/**
 * Lets an actor commit each offence, in random order, and waits until it is suspended.
 * @returns how many elections or lost leases there were meanwhile
 */
async function offend(): Promise<number> {
  const read = async (path: string, init?: RequestInit) =>
    (await fetch(deployment.nodes.url('n1') + path, init)).text();
  const takeovers = await deployment.countTakeovers();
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
  return (await deployment.countTakeovers()) - takeovers;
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
  const memory = largest((id) => measureMemory(deployment.nodes.pid(id), 'RssAnon'));
  const disk = largest((id) => {
    const directory = join(deployment.nodes.directory, id);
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
  await deployment.start();
  shop.use(deployment.nodes.urls);
  await shop.subscribe();
  const beganMs = Date.now();
  const halfMs = minutes * 30_000;
  const stopLoad = startLoad(beganMs);
  // Each fault comes at least once, however short the time is.
  do {
    for (const [name, inject] of FAULTS) {
      await setTimeout(Math.min(5000, halfMs / 30));
      notes.push(name);
      await inject();
      await checkRecovery(name);
    }
  } while (Date.now() + FAULTS.length * 30_000 < beganMs + halfMs && shop.violations.length === 0);
  const takeovers = await offend();
  await checkRecovery('the hostile actors');
  notes.push('no more faults');
  const quietMs = Date.now();
  const collections = setInterval(() => deployment.collectGarbage(), COLLECTION_MS);
  while (Date.now() < beganMs + 2 * halfMs && shop.violations.length === 0) await setTimeout(1000);
  clearInterval(collections);
  const endMs = Date.now();
  stopLoad();
  const dead = IDS.filter((id) => deployment.nodes.hasEnded(id));
  if (dead.length > 0) throw new Error(`${dead} has ended without a fault`);

  const { counts, violations } = shop;
  await until('all orders are shipped', () => counts.open === 0);
  await until('the ledger has all orders', async () => (await shop.ledger()).orders >= counts.shipped);
  await until('all orders expire', async () => violations.length > 0 || (await shop.count('order')) === 0);
  await checkRecovery('the quiet time');
  const ledger = await shop.ledger();
  const checks: [holds: boolean | null, text: string][] = [
    [
      takeovers === 0,
      `${HOSTILE_EVENTS.length} offences of an actor have caused ${takeovers} elections or lost leases`,
    ],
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
      `${violations.length} actors have lost an event, or were charged under two keys`,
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
  say(
    `\nNo healthy actor was suspended. Open work ran again within ${Math.ceil(longestRecoveryMs / 1000)} s of each fault.`,
  );
  for (const [holds, text] of checks)
    say(`${holds === null ? 'SKIPPED' : holds ? 'ok     ' : 'FAILED '} ${text}`);
  return checks.every(([holds]) => holds !== false);
}

// A node that never gets ready must not keep the soak alive.
const overtime = setTimeout(minutes * 60_000 + 10 * PATIENCE_MS).then(() =>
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
  for (const id of IDS) writeFileSync(join(logs, `${id}.log`), deployment.logOf(id));
  say([...shop.violations.slice(0, 20), `The logs of the nodes are in ${logs}`].join('\n'));
}
await deployment.end();
process.exit(holds ? 0 : 1);
