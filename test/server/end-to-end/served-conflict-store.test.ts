import { once } from 'node:events';
import { createConnection, createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import type { Mode } from '../../../machines/conflict-store/operations.ts';
import { type Cluster, connect, type RequestFailed } from '../../../src/client/index.ts';
import { Prng } from '../../../src/core/util/prng.ts';
import type { HistoryEvent } from '../../../src/tools/histories/history.ts';
import { checkLostWrites } from '../../../src/tools/histories/survival.ts';
import { MORE, SOAK } from '../../support/more.ts';
import { freePorts } from '../../support/ports.ts';
import { ServedCluster } from '../served-cluster.ts';

/** Three processes of `actorum serve --workload lww-kv` under partitions, kills and skewed clocks. */

const NODES = ['n1', 'n2', 'n3'];
const CLOCK_OFFSETS_MS: Record<string, number> = { n1: 0, n2: 30_000, n3: -30_000 };
const KEYS = ['a', 'b', 'c', 'd'];
const PATIENT = { timeout: 60_000, interval: 50 };
const SEED = Number(process.env.SEED ?? Date.now() % 1_000_000);

/** A proxy before the port of each node. It learns the sender of a connection from the handshake. */
async function startNetwork() {
  const ports = await freePorts(2 * NODES.length);
  const links = new Set<{ readonly ends: readonly string[]; readonly socket: Socket }>();
  let isolated: string | null = null;
  const isCut = (ends: readonly string[]) => isolated !== null && ends.includes(isolated);
  for (const [i, node] of NODES.entries()) {
    const proxy = createServer((socket) => {
      socket.on('error', () => {});
      socket.once('data', (handshake) => {
        const link = { ends: [node, /"from":"(\w+)"/.exec(String(handshake))?.[1] ?? ''], socket };
        if (isCut(link.ends)) return void socket.destroy();
        links.add(link);
        const inner = createConnection(ports[NODES.length + i]!, '127.0.0.1');
        inner.on('error', () => socket.destroy()).write(handshake);
        socket.on('close', () => links.delete(link) && inner.destroy());
        socket.pipe(inner).pipe(socket);
      });
    }).listen(ports[i], '127.0.0.1');
    await once(proxy, 'listening');
    onTestFinished(() => void proxy.close());
  }
  return {
    args: (node: string) => [
      '--cluster',
      NODES.map((name, i) => `${name}=127.0.0.1:${ports[i]}`).join(),
      `--listen=127.0.0.1:${ports[NODES.length + NODES.indexOf(node)]}`,
    ],
    /** Cuts a node off from the others; null heals the partition. */
    isolate(node: string | null) {
      isolated = node;
      for (const { ends, socket } of links) if (isCut(ends)) socket.destroy();
    },
  };
}

/** Clients that read a key at one node, and replace what they have read at another. */
function createClients(cluster: ServedCluster, mode: Mode) {
  const history: HistoryEvent[] = [];
  const clients = new Map(NODES.map((node) => [node, connect(cluster.url(node), { deadlineMs: 2000 })]));
  const record = (event: Omit<HistoryEvent, 'index' | 'timeMs'>) =>
    history.push({ ...event, index: history.length, timeMs: performance.now() });

  /** Records an operation. Resolves with undefined if it fails. */
  async function perform<T extends Pick<HistoryEvent, 'value' | 'ts'>>(
    operation: Pick<HistoryEvent, 'f' | 'key' | 'value' | 'saw'> & { readonly node: string },
    call: (client: Cluster) => Promise<T>,
  ): Promise<T | undefined> {
    const event = { ...operation, process: history.length };
    record({ ...event, type: 'invoke' });
    try {
      const result = await call(clients.get(operation.node)!);
      record({ ...event, ...result, type: 'ok' });
      return result;
    } catch (error) {
      const { applied, status } = error as RequestFailed;
      // A node that is catching up returns 503.
      if (status !== undefined && status !== 503) throw error;
      record({ ...event, type: applied === false ? 'fail' : 'info' });
      return undefined;
    }
  }

  const read = (f: string, node: string, key: string) =>
    perform({ f, node, key }, async (client) => {
      const { values, context } =
        mode === 'vv' ? await client.siblings<number>(key) : await readOne(client, key);
      return { value: values, context };
    });

  /** Resolves with whether the node `to` has acknowledged the change. */
  async function change(f: 'write' | 'delete', key: string, from: string, to: string): Promise<boolean> {
    const seen = await read('read', from, key);
    if (seen === undefined) return false;
    const { value: saw, context } = seen;
    const value = history.length;
    const changed = await perform({ f, node: to, key, value, saw }, async (client) => {
      const { ts } = await (f === 'write'
        ? client.put(key, value, { context })
        : client.delete(key, { context }));
      return ts === undefined ? {} : { ts };
    });
    return changed !== undefined;
  }
  return { history, read, change };
}

async function readOne(client: Cluster, key: string) {
  const { value } = await client.get<number>(key);
  return { values: value === undefined ? [] : [value], context: undefined };
}

async function run(mode: Mode) {
  const prng = new Prng(SEED);
  const network = await startNetwork();
  const cluster = await ServedCluster.plan(NODES);
  onTestFinished(() => cluster.end());
  const launch = (node: string) => {
    const clock = ['--clock-offset-ms', `${CLOCK_OFFSETS_MS[node]}`];
    cluster.run(node, '--workload', 'lww-kv', '--mode', mode, ...clock, ...network.args(node));
    return cluster.ready(node);
  };
  await Promise.all(NODES.map(launch));
  const { history, read, change } = createClients(cluster, mode);
  const acknowledge = async (key: string, node: string) => {
    while (!(await change('write', key, node, node)));
  };
  // At least one write replaces another, however little the load gets done.
  await acknowledge('a', 'n1');
  await acknowledge('a', 'n1');
  let isLoading = true;
  const load = Array.from({ length: 4 }, async () => {
    while (isLoading) {
      await change(
        prng.chance(0.1) ? 'delete' : 'write',
        prng.pick(KEYS),
        prng.pick(NODES),
        prng.pick(NODES),
      );
      await sleep(10);
    }
  });
  // Each of these keys gets one write on each side of a partition. No later write may hide the loss of one.
  const contested: string[] = [];
  try {
    for (let round = 0; round < 2 * MORE; round += 1) {
      const [victim, other] = [0, 1].map((i) => NODES[(SEED + round + i) % NODES.length]) as [string, string];
      const key = `contested-${round}`;
      contested.push(key);
      network.isolate(victim);
      await acknowledge(key, other);
      await acknowledge(key, victim);
      // Only the disk of the victim has its latest writes.
      await cluster.stop(victim, 'SIGKILL');
      await launch(victim);
      network.isolate(null);
      await sleep(300);
    }
  } finally {
    isLoading = false;
    await Promise.all(load);
  }
  const list = (url: string) => fetch(`${url}/kv`).then((response) => response.text());
  await expect.poll(async () => new Set(await Promise.all(cluster.urls.map(list))).size, PATIENT).toBe(1);
  for (const node of NODES) {
    for (const key of [...KEYS, ...contested]) while ((await read('final_read', node, key)) === undefined);
  }
  const result = checkLostWrites(history, { mode });
  expect(result, `SEED=${SEED}`).toMatchObject({ verdict: 'ok', converged: true, violations: [] });
  return { result, contested, history, cluster };
}

it.runIf(SOAK)('loses no acknowledged write in mode vv', async () => {
  const { result, contested, cluster } = await run('vv');
  expect(result, `SEED=${SEED}`).toMatchObject({ lost: 0 });
  expect(result.covered).toBeGreaterThan(0);
  const client = connect(cluster.urls, { deadlineMs: PATIENT.timeout });
  for (const key of contested) expect((await client.siblings(key)).conflict, `SEED=${SEED}`).toBe(true);
  expect(await cluster.stop('n1', 'SIGTERM')).toBe(0);
});

it.runIf(SOAK)('converges in mode lww, and the checker names the lost writes', async () => {
  const { result, contested, history } = await run('lww');
  for (const key of contested) {
    const events = history.filter((event) => event.key === key);
    expect(checkLostWrites(events, { mode: 'lww' }).lost, `SEED=${SEED}`).toBeGreaterThan(0);
  }
  expect(result.lostTo.clock, `SEED=${SEED}`).toBeGreaterThan(0);
});
