import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, vi } from 'vitest';
import { EtcdClient, type Message } from '../etcd/etcd-client.ts';
import { askPlainly, sendPlainly } from '../plain-request.ts';
import type { Urls } from './interfaces.ts';

/** Clients that have no timeouts, and leave a node only after an error or the end of a stream. */

export const PATIENCE = { timeout: 90_000, interval: 100 };
const PAUSE_MS = 200;
/** Large enough that a node queues the writes. */
const PADDING = 'x'.repeat(20_000);

type OnChange = (key: string, revision: number) => void;

/** One interface of one node. A call rejects after any error, and `watch` and `lock` also when their stream ends. */
type Endpoint = {
  put(key: string, value: string): Promise<unknown>;
  has(key: string): Promise<boolean>;
  grant(ttlSeconds: number): Promise<string>;
  /** Resolves with false if the lease has ended. */
  renew(lease: string): Promise<boolean>;
  revoke(lease: string): Promise<unknown>;
  watch(prefix: string, after: number, onChange: OnChange): Promise<never>;
  lock(name: string, lease: string): Promise<unknown>;
};

export const ENDPOINTS = { gRPC: openGrpc, HTTP: openHttp };

/**
 * Keeps a ledger of acknowledged writes, renews a lease, waits for a lock and watches the ledger. Each of the four
 * begins at the first node, and moves on by itself.
 */
export class SteadyClient {
  /** The errors so far. */
  readonly errors: string[] = [];
  readonly #name: string;
  readonly #endpoints: readonly Endpoint[];
  /** How often each activity has moved to the next node. */
  readonly moves = { write: 0, renew: 0, watch: 0, lock: 0, other: 0 };
  readonly #acknowledged: string[] = [];
  readonly #watched = new Set<string>();
  #writes = 0;
  #renewals = 0;
  #revision = 0;
  #hasLostLease = false;
  #hasLock = false;
  #rivalLease = '';
  #isWriting = true;
  #isRunning = true;

  /** @param nodes the first one is that of the fault */
  constructor(name: keyof typeof ENDPOINTS, nodes: readonly Urls[]) {
    this.#name = name;
    this.#endpoints = nodes.map(ENDPOINTS[name]);
    onTestFinished(() => {
      this.#isRunning = false;
    });
  }

  /** Resolves when all four activities are under way. */
  async start(ttlSeconds: number): Promise<void> {
    const lock = `${this.#name}-lock`;
    this.#rivalLease = await this.#insist('other', (node) => node.grant(3600));
    await this.#insist('other', (node) => node.lock(lock, this.#rivalLease));
    const lease = await this.#insist('other', (node) => node.grant(ttlSeconds));
    const onChange: OnChange = (key, revision) => {
      this.#watched.add(key);
      this.#revision = revision;
    };
    this.#repeat('watch', (node) => node.watch(`${this.#name}/`, this.#revision, onChange));
    this.#repeat('write', (node) => this.#write(node));
    this.#repeat('renew', async (node) => {
      this.#hasLostLease ||= !(await node.renew(lease));
      this.#renewals += 1;
    });
    this.#repeat('lock', async (node) => {
      if (!this.#hasLock) await node.lock(lock, lease);
      this.#hasLock = true;
    });
    await this.awaitProgress();
  }

  /** Waits until further writes are acknowledged and watched, and the lease is renewed again. */
  async awaitProgress(): Promise<void> {
    const [writes, renewals] = [this.#acknowledged.length, this.#renewals];
    await vi.waitFor(() => {
      expect(this.#watched, `${this.#name} watches`).toContain(this.#acknowledged[writes + 2]);
      expect(this.#renewals, `${this.#name} renews`).toBeGreaterThan(renewals + 2);
    }, PATIENCE);
  }

  /** Checks that the lock passes on, and that nothing is lost. */
  async finish(): Promise<void> {
    expect(this.#hasLock, `${this.#name} waits for the holder of the lock`).toBe(false);
    await this.#insist('other', (node) => node.revoke(this.#rivalLease));
    await expect.poll(() => this.#hasLock, PATIENCE).toBe(true);
    await this.awaitProgress();
    this.#isWriting = false;
    await expect
      .poll(() => this.#acknowledged.filter((key) => !this.#watched.has(key)), PATIENCE)
      .toEqual([]);
    for (const key of this.#acknowledged)
      expect(await this.#insist('other', (node) => node.has(key)), key).toBe(true);
    expect(this.#hasLostLease, `${this.#name} loses its lease`).toBe(false);
    expect(this.errors.filter((text) => /space exceeded|refused if they need/.test(text))).toEqual([]);
    this.#isRunning = false;
  }

  async #write(node: Endpoint): Promise<void> {
    if (!this.#isWriting) return;
    this.#writes += 1;
    const key = `${this.#name}/${this.#writes}`;
    await node.put(key, PADDING);
    this.#acknowledged.push(key);
  }

  #repeat(activity: keyof SteadyClient['moves'], act: (node: Endpoint) => Promise<void>): void {
    const run = async () => {
      while (this.#isRunning) await this.#insist(activity, act).then(() => sleep(PAUSE_MS));
    };
    // It fails only when the test has ended.
    run().catch(() => {});
  }

  async #insist<T>(activity: keyof SteadyClient['moves'], act: (node: Endpoint) => Promise<T>): Promise<T> {
    while (this.#isRunning) {
      try {
        return await act(this.#endpoints[this.moves[activity] % this.#endpoints.length]!);
      } catch (error) {
        this.errors.push(`${activity}: ${(error as Error).message}`);
        this.moves[activity] += 1;
        await sleep(PAUSE_MS);
      }
    }
    throw new Error('the test has ended');
  }
}

function openGrpc({ etcd }: Urls): Endpoint {
  const client = new EtcdClient(etcd);
  const call = async (path: string, request: object) => {
    const response = await client.call(path, request);
    if ('code' in response) throw new Error(`${response.code} ${response.message}`);
    return response;
  };
  // The error listener outlives the response, because a node can exit before it has sent the call's status.
  const callStream = (path: string, request: object) =>
    new Promise<Message>((resolve, reject) => {
      client.stream(path).once('data', resolve).on('error', reject).end(request);
    });
  return {
    put: (key, value) => call('kv/put', { key: btoa(key), value: btoa(value) }),
    has: async (key) => (await call('kv/range', { key: btoa(key), count_only: true })).count === '1',
    grant: async (TTL) => (await call('lease/grant', { TTL })).ID,
    renew: async (ID) => (await callStream('lease/keepalive', { ID })).TTL !== undefined,
    revoke: (ID) => call('lease/revoke', { ID }).catch(unlessNotFound),
    lock: (name, lease) => callStream('lock/lock', { name: btoa(name), lease }),
    async watch(prefix, after, onChange) {
      const stream = client.stream('watch');
      const range = { key: btoa(prefix), range_end: btoa(`${prefix}~`) };
      stream.write({ create_request: { ...range, start_revision: after + 1 } });
      for await (const { events = [] } of stream)
        for (const { kv } of events) onChange(atob(kv.key), Number(kv.mod_revision));
      throw new Error('the stream has ended');
    },
  };
}

function unlessNotFound(error: Error): void {
  if (!/^(5|404) /.test(error.message)) throw error;
}

function openHttp({ http }: Urls): Endpoint {
  const call = async (method: string, path: string, request?: unknown) => {
    const { status, body } = await askPlainly(http + path, method, JSON.stringify(request), {});
    if (status !== 200) throw new Error(`${status} ${body.text}`);
    return body;
  };
  const isFound = (request: Promise<unknown>) =>
    request.then(
      () => true,
      (error) => unlessNotFound(error) ?? false,
    );
  async function* follow(prefix: string, after: number) {
    const headers = { accept: 'text/event-stream', 'last-event-id': `${after}` };
    const response = await sendPlainly(`${http}/kv?prefix=${prefix}`, { headers });
    let rest = '';
    for await (const text of response.setEncoding('utf8')) {
      const events = (rest + text).split('\n\n');
      rest = events.pop() ?? '';
      for (const [, id, data] of events.map((event) => /^id: (.*)\ndata: (.*)$/.exec(event) ?? []))
        if (data !== undefined) yield { key: JSON.parse(data).key as string, revision: Number(id) };
    }
    throw new Error(`${response.statusCode} the stream has ended ${rest}`);
  }
  return {
    put: (key, value) => call('PUT', `/kv/${key}`, value),
    has: (key) => isFound(call('GET', `/kv/${key}`)),
    grant: async (ttlSeconds) => (await call('POST', '/leases', { ttlMs: 1000 * ttlSeconds })).id,
    renew: (id) => isFound(call('POST', `/leases/${id}/renew`, {})),
    revoke: (id) => call('DELETE', `/leases/${id}`).catch(unlessNotFound),
    async lock(name, lease) {
      const [prefix, key] = [`${name}/`, `${name}/${lease}`];
      await call('PUT', `/kv/${key}?lease=${lease}`, null);
      for (;;) {
        const { results, index } = await call('POST', '/txn', { success: [{ type: 'get', prefix }] });
        const [first] = results[0].items.toSorted((a: Message, b: Message) => a.created - b.created);
        if (first.key === key) return;
        for await (const _change of follow(prefix, index)) break;
      }
    },
    async watch(prefix, after, onChange) {
      for await (const { key, revision } of follow(prefix, after)) onChange(key, revision);
      throw new Error('the stream has ended');
    },
  };
}

/** Starts a client on each interface, and returns functions that act on both. */
export async function startSteadyClients(nodes: readonly Urls[], ttlSeconds: number) {
  const clients = [new SteadyClient('gRPC', nodes), new SteadyClient('HTTP', nodes)];
  await Promise.all(clients.map((client) => client.start(ttlSeconds)));
  return {
    clients,
    awaitProgress: () => Promise.all(clients.map((client) => client.awaitProgress())),
    /** Waits until the watches and the waits for the lock have left the first node. */
    awaitMoves: () =>
      expect.poll(() => clients.every(({ moves }) => moves.watch > 0 && moves.lock > 0), PATIENCE).toBe(true),
    finish: () => Promise.all(clients.map((client) => client.finish())),
  };
}
