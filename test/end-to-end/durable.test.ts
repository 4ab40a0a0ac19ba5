import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import { Prng } from '../../src/core/util/prng.ts';
import { checkLinearizability, type HistoryEvent, type Json } from '../../src/tools/histories/index.ts';
import { SOAK, soakOnly } from '../support/more.ts';
import { ignoreStalls } from '../support/stalls.ts';
import { DurableCluster } from './durable-cluster.ts';
import { startPipedNode } from './inner-node.ts';
import { type Body, NodeProcess } from './node-process.ts';

// Real processes, kill -9 and real directories. Only these show that the data is on disk, which the simulator
// cannot.

ignoreStalls();

let cluster: DurableCluster;

afterEach(() => cluster.destroy());

async function start(nodes: number, ...args: readonly string[]): Promise<DurableCluster> {
  const names = Array.from({ length: nodes }, (_, i) => `n${i + 1}`);
  cluster = new DurableCluster(names, ['--election-timeout-ms', '200', '--heartbeat-ms', '40', ...args]);
  await cluster.startAll();
  return cluster;
}

/** Clients that send requests without a pause, and record the history. */
class Load {
  readonly history: HistoryEvent[] = [];
  /** Keys with exactly one write, which was acknowledged. */
  readonly acknowledged: string[] = [];
  readonly #cluster: DurableCluster;
  readonly #prng: Prng;
  #nextProcess: number;
  #nextValue = 1;
  #stopped = false;
  readonly #running: Promise<void>[];

  constructor(cluster: DurableCluster, clients: number, seed: number) {
    this.#cluster = cluster;
    this.#prng = new Prng(seed);
    this.#nextProcess = clients;
    this.#running = Array.from({ length: clients }, (_, i) => this.#run(i));
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#running);
  }

  async #run(first: number): Promise<void> {
    let process = first;
    while (!this.#stopped) {
      const node = this.#prng.pick(this.#cluster.names);
      if (!this.#cluster.isUp(node)) {
        await new Promise((resolve) => setTimeout(resolve, 5));
        continue;
      }
      if (await this.#operate(process, node)) continue;
      // The outcome is unknown, so this process of the history sends no more requests.
      process = this.#nextProcess;
      this.#nextProcess += 1;
    }
  }

  /** @returns whether the outcome of the operation is known */
  async #operate(process: number, node: string): Promise<boolean> {
    const value = this.#nextValue;
    this.#nextValue += 1;
    const isOnce = this.#prng.chance(0.4);
    const key = isOnce ? `once ${value}` : `key ${this.#prng.below(3)}`;
    const f = isOnce || this.#prng.chance(0.5) ? 'write' : 'read';
    const of = (type: HistoryEvent['type'], read?: Json) =>
      this.#note({ process, type, f, key, value: f === 'read' ? (read ?? null) : value });
    of('invoke');
    const reply = await this.#cluster.ask(node, f === 'read' ? { type: f, key } : { type: f, key, value });
    const { type, code } = reply ?? { type: 'lost', code: null };
    if (type === 'read_ok' || type === 'write_ok') {
      of('ok', reply?.value as Json);
      if (isOnce) this.acknowledged.push(key);
      return true;
    }
    // Errors 11 and 14 are definite: the operation did not happen. A killed node sends no reply, so the
    // outcome is unknown.
    if (code === 11 || code === 14) {
      of('fail');
      return true;
    }
    of('info');
    return false;
  }

  #note(event: Omit<HistoryEvent, 'index' | 'timeMs'>): void {
    const index = this.history.length;
    this.history.push({ index, timeMs: index, ...event });
  }

  /** Reads all keys with one acknowledged write, and the keys with many writes. */
  async readBack(): Promise<void> {
    await this.stop();
    for (const key of [...this.acknowledged, 'key 0', 'key 1', 'key 2']) {
      const process = this.#nextProcess;
      this.#nextProcess += 1;
      this.#note({ process, type: 'invoke', f: 'read', key, value: null });
      const { value } = await this.#cluster.until({ type: 'read', key });
      this.#note({ process, type: 'ok', f: 'read', key, value: value as Json });
      if (key.startsWith('once')) expect([key, value]).toEqual([key, Number(key.slice(5))]);
    }
    const { verdict, reason, keys } = checkLinearizability(this.history);
    expect([verdict, reason, keys.find(({ violation }) => violation)?.violation?.text]).toEqual([
      'ok',
      expect.anything(),
      undefined,
    ]);
  }
}

const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

/** Kills these nodes while they work, and restarts them. */
async function killAndRestart(names: readonly string[]): Promise<void> {
  await cluster.kill(...names);
  await Promise.all(names.map((name) => cluster.start(name)));
}

it('after kill -9 of nodes during writes, every acknowledged write can be read', async () => {
  const { names } = await start(3);
  await cluster.until({ type: 'write', key: 'first', value: 1 });
  const load = new Load(cluster, 6, 1);
  while (load.acknowledged.length <= 20) await pause(20);
  for (const victims of [...soakOnly(names.slice(0, 1), names.slice(1), names), names]) {
    await pause(SOAK ? 400 : 100);
    await killAndRestart(victims);
    // The running nodes make progress before the next kill.
    await cluster.until({ type: 'write', key: 'progress', value: victims.length });
  }
  await load.readBack();
  expect(load.acknowledged.length).toBeGreaterThan(20);
});

it.runIf(SOAK)(
  'a cluster of one node has all acknowledged writes after kill -9, and its commit index continues',
  async () => {
    await start(1, '--workload', 'ryw-kv');

    let index = 0;
    for (let round = 1; round <= 4; round += 1) {
      const asked = Array.from({ length: 20 }, (_, i) =>
        cluster.ask('n1', { type: 'write', key: i, value: round }),
      );
      const replies = await Promise.all(asked);
      for (const reply of replies) {
        expect(reply?.type).toBe('write_ok');
        expect(reply?.commit_index).toBeGreaterThan(index);
        index = reply?.commit_index as number;
      }
      await killAndRestart(['n1']);
      const read = await cluster.until({ type: 'read', key: 19 });
      expect(read.value).toBe(round);
      // The first entry of the next term follows all acknowledged entries.
      expect(read.commit_index).toBeGreaterThan(index);
      index = read.commit_index as number;
    }
    expect(await cluster.end('n1')).toBe(0);
    // The node has released its directory, and a new process has all data.
    await cluster.start('n1');
    expect((await cluster.until({ type: 'read', key: 0 })).value).toBe(4);
  },
);

it('the reply to init names the owner of a foreign directory, and a correct init succeeds afterwards', async () => {
  await start(1);
  await cluster.until({ type: 'write', key: 1, value: 1 });
  await cluster.kill('n1');
  const node = startPipedNode(['--data-dir', cluster.directory('n1')]);
  const answerTo = async (msgId: number, id: string, ids: readonly string[]) => {
    node.send({ type: 'init', msg_id: msgId, node_id: id, node_ids: ids });
    return (await node.reply(msgId)).body;
  };
  const text = expect.stringMatching(/the directory belongs to .*; give each node its own directory/);
  expect(await answerTo(1, 'n2', ['n2'])).toEqual({ type: 'error', code: 12, text, in_reply_to: 1 });
  expect(await answerTo(2, 'n1', ['n1', 'n2'])).toEqual({ type: 'error', code: 12, text, in_reply_to: 2 });
  expect(await answerTo(3, 'n1', ['n1'])).toEqual({ type: 'init_ok', in_reply_to: 3, msg_id: 0 });
  node.send({ type: 'read', msg_id: 4, key: 1 });
  expect((await node.reply(4)).body.value).toBe(1);
  // A second process cannot use the same directory.
  const second = new NodeProcess(['--data-dir', cluster.directory('n1')]);
  expect(await second.exit()).toBe(2);
  expect(second.log).toMatch(/^actorum: --data-dir .* is in use by process \d+; give each node .*\n$/);
  expect(await node.end()).toBe(0);
  // A node does not write into a directory with foreign files.
  writeFileSync(join(cluster.directory('n1'), 'letters.txt'), 'dear');
  const third = startPipedNode(['--data-dir', cluster.directory('n1')]);
  expect(await third.exit()).toBe(2);
  expect(third.log).toMatch(/^actorum: --data-dir .* contains "letters.txt", .*\n$/);
});

it('concurrent writes share a sync, however slow it is', async () => {
  cluster = new DurableCluster(['n1'], ['--allow-faults'], { needsProcesses: false });
  await cluster.start('n1');
  await cluster.until({ type: 'write', key: 'first', value: 0 });
  await cluster.until({ type: 'inject', sync_delay_ms: 300 });
  const sinceMs = performance.now();
  const sinceWallMs = Date.now();
  const write = (key: number) => cluster.until({ type: 'write', key, value: key });
  for (const reply of await Promise.all(Array.from({ length: 50 }, (_, key) => write(key)))) {
    expect(reply?.type).toBe('write_ok');
  }
  expect(Date.now() - sinceWallMs).toBeGreaterThan(290);
  // One sync per write would take 15 seconds in total.
  expect(performance.now() - sinceMs).toBeLessThan(5000);
});

it('a node with a full disk stops acknowledging, reports why, and has lost nothing when there is space again', async () => {
  cluster = new DurableCluster(['n1'], []);
  // No file may grow above 500 KB, which the node sees as a full disk.
  await cluster.start('n1', ['sh', '-c', 'ulimit -f 1000; exec "$0" "$@"']);
  const value = 'x'.repeat(4000);
  // LMDB reports its own error when only part of a page was written.
  const why = expect.stringMatching(
    /a commit to .* failed: (?:File too large.*free some space|Input\/output error.*file size limit)/,
  );
  let acknowledged = 0;
  let failed: Body | null = null;
  while (failed === null && acknowledged < 1000) {
    const reply = await cluster.ask('n1', { type: 'write', key: acknowledged, value });
    // A write that misses its deadline on a busy machine is sent again.
    if (reply?.type === 'write_ok') acknowledged += 1;
    else if (!/within \d+ ms/.test(`${reply?.text}`)) failed = reply;
  }
  expect(failed).toMatchObject({ type: 'error', code: 13, text: why });
  // The node accepts no writes and serves no reads, because their data may not be durable.
  for (const request of [
    { type: 'read', key: 0 },
    { type: 'write', key: 0, value: 0 },
  ]) {
    const reply = await cluster.ask('n1', request);
    expect(reply).toMatchObject({ type: 'error', code: 11, text: why });
  }
  await expect
    .poll(() => cluster.log('n1'), { timeout: 60_000 })
    .toMatch(/^actorum error: a commit to .* failed: .*$/m);
  expect(await cluster.end('n1')).toBe(1);
  await cluster.start('n1');
  for (let key = 0; key < acknowledged; key += 1) {
    expect((await cluster.until({ type: 'read', key })).value).toBe(value);
  }
  expect(acknowledged).toBeGreaterThan(10);
});

it.runIf(SOAK)('a cluster continues without a node whose disk is full', async () => {
  cluster = new DurableCluster(['n1', 'n2', 'n3'], ['--election-timeout-ms', '200', '--heartbeat-ms', '40']);
  const full = ['sh', '-c', 'ulimit -f 1000; exec "$0" "$@"'];
  await Promise.all([cluster.start('n1', full), cluster.start('n2'), cluster.start('n3')]);
  const value = 'x'.repeat(20_000);
  const hasFailed = async () => (await cluster.ask('n1', { type: 'echo', echo: 1 }))?.type === 'error';
  let key = 0;
  while (!(await hasFailed())) {
    expect(key).toBeLessThan(200);
    await cluster.until({ type: 'write', key, value });
    key += 1;
  }
  await cluster.until({ type: 'write', key: 'after', value: 1 });
  for (let i = 0; i < key; i += 1) expect((await cluster.until({ type: 'read', key: i })).value).toBe(value);
  // With space again, the node rejoins the cluster and gets the entries that it missed.
  expect(await cluster.end('n1')).toBe(1);
  await cluster.start('n1');
  await cluster.kill('n2');
  expect((await cluster.until({ type: 'read', key: 'after' })).value).toBe(1);
});
