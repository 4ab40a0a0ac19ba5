import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { MODES, type Mode } from '../../machines/conflict-store/operations.ts';
import { type Cluster, connect, RequestFailed } from '../../src/client/index.ts';
import type { Prng } from '../../src/core/util/prng.ts';
import { MORE } from '../support/more.ts';
import { settled } from './fake-cluster.ts';
import { SimulatedConflictStore, simulateNodes } from './simulated-conflict-store.ts';

/**
 * One client with default options reads, changes and deletes keys of the conflict store, one call at a time. A `Map`
 * says what it must read. The nodes have skewed clocks, and partitions between them come and go. In the runs with even
 * seeds, nodes also stop, or become unreachable for the client. Every fourth run has a load balancer.
 *
 * `SEED=17 npx vitest run own-writes` runs one seed, and `SEED=1-2000` a range.
 */

const [FIRST = 1, LAST = process.env.SEED ? FIRST : 12 * MORE] =
  process.env.SEED?.split('-').map(Number) ?? [];
const SEEDS = Array.from({ length: LAST - FIRST + 1 }, (_, at) => FIRST + at);
const KEYS = ['a', 'b', 'c', 'd'];
const STEPS = 40;

/** Heals all links, and then cuts off one node, or cuts random links in one direction. */
function partition(store: SimulatedConflictStore, prng: Prng): void {
  store.cut.clear();
  const kind = prng.pick(['closed', 'silent'] as const);
  const shape = prng.pick(['none', 'last writer', 'last writer', 'any node', 'links']);
  const isolated = shape === 'last writer' ? store.lastWriter : prng.pick(store.ids);
  for (const from of store.ids)
    for (const to of store.ids) {
      const isCut = shape === 'links' ? prng.chance(0.5) : from === isolated || to === isolated;
      if (isCut && shape !== 'none') store.cut.set(`${from} ${to}`, kind);
    }
}

function restoreNodes(store: SimulatedConflictStore): void {
  store.hidden.clear();
  for (const id of store.ids) store.start(id);
}

/** Brings all nodes back, and may take one away from the client. */
async function loseNode(store: SimulatedConflictStore, prng: Prng): Promise<void> {
  restoreNodes(store);
  const id = prng.pick([store.lastWriter || 'n1', prng.pick(store.ids)]);
  const kind = prng.pick(['none', 'none', 'stopped', 'closed', 'silent'] as const);
  if (kind === 'stopped') await settled(store.stop(id));
  else if (kind !== 'none') store.hidden.set(id, kind);
}

function connectThroughBalancer(store: SimulatedConflictStore): Cluster {
  let requests = 0;
  const next = () => store.ids[requests++ % store.ids.length]!;
  return connect('http://balancer', {
    fetch: (url, init) => store.fetch(String(url).replace('balancer', next()), init),
  });
}

function readAt(store: SimulatedConflictStore, id: string, key: string): unknown[] {
  const node = store.node(id)!;
  if (node.mode === 'vv')
    return node.versions(key).flatMap(({ version }) => (version ? [version.value] : []));
  const entry = node.entry(key);
  return entry === null || entry.deleted ? [] : [entry.value];
}

/** The program under test, and its model. */
class Program {
  readonly values = new Map<string, number[]>();
  /** The latest write of each key, as a session token names it. */
  readonly #events = new Map<string, string>();
  readonly #client: Cluster;
  readonly #store: SimulatedConflictStore;
  readonly #mode: Mode;

  constructor(client: Cluster, store: SimulatedConflictStore, mode: Mode) {
    this.#client = client;
    this.#store = store;
    this.#mode = mode;
  }

  #isReachable(id: string): boolean {
    return this.#store.node(id) !== undefined && !this.#store.hidden.has(id);
  }

  /** Whether the client reaches a node that has the latest write of a key. */
  #mustKnow(key: string): boolean {
    const [actor, count] = this.#events.get(key)?.split(':') ?? [];
    const has = (id: string) => this.#store.node(id)!.omitMissing([[actor!, Number(count), 's']]) !== '0';
    return actor === undefined || this.#store.ids.some((id) => this.#isReachable(id) && has(id));
  }

  /** Reads a key. Returns null if the result is older than the latest write, which must then be out of reach. */
  async read(key: string) {
    const mustKnow = this.#mustKnow(key);
    const entry = await this.#client.get<number[]>(key);
    if (String(entry.value) === String(this.values.get(key))) return entry;
    expect({ key, mustKnow, stale: entry.stale }).toEqual({ key, mustKnow: false, stale: true });
    return null;
  }

  /** @param maySplit whether the client may have written on both sides of a partition, so that no node has all keys */
  async list(maySplit: boolean): Promise<void> {
    const list = this.#client.list<number[]>();
    const listed = new Map((await list).map(({ key, value }) => [key, value]));
    if (!(maySplit && list.stale)) expect(listed).toEqual(this.values);
  }

  /** Appends an item to a key, or deletes the key if the item is null. */
  async change(key: string, item: number | null, isBlind: boolean): Promise<void> {
    const entry = isBlind && this.#mode === 'lww' ? null : await this.read(key);
    // Without the context of the latest write, a change rightly becomes a sibling.
    if (entry === null && this.#mode === 'vv') return;
    const options = { context: entry?.context };
    const value = item === null ? undefined : [...(entry?.value ?? []), item];
    await (value ? this.#client.put(key, value, options) : this.#client.delete(key, options));
    if (value) this.values.set(key, value);
    else this.values.delete(key);
    this.#events.set(key, this.#client.token.split('~').at(-2)!);
  }
}

describe.each(MODES)('a sequential client of the conflict store in mode %s', (mode) => {
  it.each(SEEDS)('reads and keeps its writes (SEED=%i)', async (seed) => {
    const prng = simulateNodes(seed);
    const losesNodes = seed % 2 === 0;
    const skewMs = prng.pick([0, 20, 900, 3_600_000]);
    const offsetsMs = Array.from({ length: prng.pick([2, 3, 3, 3, 5]) }, () => prng.between(-skewMs, skewMs));
    const store = new SimulatedConflictStore(mode, offsetsMs, prng.fork());
    const isBalanced = seed % 4 === 3;
    const client = isBalanced
      ? connectThroughBalancer(store)
      : connect(
          store.ids.map((id) => `http://${id}`),
          { fetch: store.fetch },
        );
    onTestFinished(() => client.close());
    const program = new Program(client, store, mode);
    await settled(
      Promise.all(store.ids.map((id) => store.node(id)!.waitFor(({ state }) => state === 'ready'))),
    );
    for (let step = 1; step <= STEPS; step += 1) {
      if (prng.chance(0.2)) setTimeout(() => partition(store, prng), prng.pick([0, 3, 300]));
      if (losesNodes && prng.chance(0.2)) await loseNode(store, prng);
      await vi.advanceTimersByTimeAsync(prng.pick([0, 0, 0, 0, 0, 0, 10, 10, 500, 3000]));
      const key = prng.pick(KEYS);
      const call = prng.pick([
        () => program.read(key),
        () => program.list(losesNodes || isBalanced),
        () => program.change(key, step, false),
        () => program.change(key, step, false),
        () => program.change(key, step, true),
        () => program.change(key, null, prng.chance(0.5)),
      ]);
      await settled<unknown>(call()).catch((error) => {
        // A silent node leaves the outcome of a write unknown, and the simulated one has not received it.
        if (!(error instanceof RequestFailed && [...store.hidden.values()].includes('silent'))) throw error;
      });
    }
    await vi.advanceTimersByTimeAsync(300);
    store.cut.clear();
    restoreNodes(store);
    await vi.advanceTimersByTimeAsync(6000);
    for (const id of store.ids)
      for (const key of KEYS)
        expect(readAt(store, id, key), `${key} at ${id}`).toEqual(
          program.values.has(key) ? [program.values.get(key)] : [],
        );
  });
});
