import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { promisify } from 'node:util';
import { BUNDLE } from '../../test/end-to-end/node-process.ts';
import { leaderOf, ServedCluster } from '../../test/server/served-cluster.ts';
import { DatabaseProxy } from '../../test/server/stores/postgres/proxy.ts';
import { listChildren } from '../../test/support/memory.ts';
import { PostgresServer } from '../../test/support/postgres.ts';
import { PeerLinks } from '../peer-links.ts';

export const IDS = ['n1', 'n2', 'n3'];
export const PATIENCE_MS = 180_000;
const MODULES = ['machines.ts', '../../test/server/support/hostile.ts'].map((file) =>
  join(import.meta.dirname, file),
);
const DATABASE_LATENCY_MS = 20;
/** Each outage outlasts a lease and an election timeout. Open work starts again in each pause. */
const OUTAGES = { count: 6, ms: 4000, pauseMs: 6000 } as const;

/** For `ms`, each connection to the database or between nodes carries only so many bytes per millisecond. */
const SLOW_LINK = { ms: 30_000, bandwidth: 50 } as const;

export type Fault = readonly [name: string, inject: () => Promise<void>];
type Database = { readonly server: PostgresServer; readonly link: DatabaseProxy };

const run = promisify(execFile);
const actorum = (...args: string[]) => run(process.execPath, [BUNDLE, ...args]);

export async function until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
  for (const endMs = Date.now() + PATIENCE_MS; !(await holds()); await setTimeout(200))
    if (Date.now() > endMs) throw new Error(`it has not happened within ${PATIENCE_MS / 1000} s: ${what}`);
}

/** Three real nodes on one of the stores, and the faults that they meet. */
export class Deployment {
  nodes: ServedCluster;
  readonly #database: Database | null;
  /** The clusters that a restore has replaced. */
  readonly #retired: ServedCluster[] = [];
  /** Null on PostgreSQL. */
  readonly #peerLinks: PeerLinks | null;
  #version = 1;

  private constructor(nodes: ServedCluster, database: Database | null, peerLinks: PeerLinks | null = null) {
    this.#peerLinks = peerLinks;
    this.nodes = nodes;
    this.#database = database;
  }

  static async plan(store: 'raft' | 'postgres'): Promise<Deployment> {
    if (store === 'raft')
      return new Deployment(await ServedCluster.plan(IDS), null, await PeerLinks.start(IDS));
    const server = await PostgresServer.start();
    const link = await DatabaseProxy.start(server.port);
    link.latencyMs = DATABASE_LATENCY_MS;
    return new Deployment(await ServedCluster.plan(IDS), { server, link });
  }

  get faults(): readonly Fault[] {
    const common: readonly Fault[] = [
      ['kill an owner', async () => this.#kill([await this.#findOwner()])],
      ['deploy', () => this.#deploy(this.#version + 1)],
      ['roll back and forward', () => this.#rollBackAndForward()],
      ['short outages', () => this.#interrupt()],
      ['kill all', () => this.#kill(IDS)],
    ];
    const server = this.#database?.server;
    if (server === undefined) return [...common, ['full disks', () => this.#fillDisks()]];
    return [...common, ['crash the database', () => server.crash().then(() => server.run())]];
  }

  /** All that the nodes with this id have printed. */
  logOf(id: string): string {
    return [...this.#retired, this.nodes].map((nodes) => nodes.output(id)).join('');
  }

  /** Returns a number that grows with each election or lost lease, as long as no node restarts. */
  async countTakeovers(): Promise<number> {
    const read = async (url: string) => {
      const metrics = await (await fetch(`${url}/metrics`)).text();
      return Number(/^actorum_(?:raft_term|worker_lost_sessions_total) (\d+)/m.exec(metrics)?.[1]);
    };
    const counts = await Promise.all(this.nodes.urls.map(read));
    return this.#database === null ? Math.max(...counts) : counts.reduce((sum, count) => sum + count);
  }

  async start(ids: readonly string[] = IDS): Promise<void> {
    process.env.SOAK_VERSION = String(this.#version);
    const options = MODULES.flatMap((file) => ['--actors', file]);
    if (this.#database !== null)
      options.push('--store', this.#database.link.url, '--store-schema', `soak_${this.#retired.length}`);
    for (const id of ids) this.nodes.run(id, ...options, ...(this.#peerLinks?.connect(this.nodes, id) ?? []));
    await Promise.all(ids.map((id) => this.nodes.ready(id)));
  }

  /** Starts a full garbage collection in each running node and its executor. See `collect-garbage.cjs`. */
  collectGarbage(): void {
    for (const id of IDS) {
      if (this.nodes.hasEnded(id)) continue;
      const pid = this.nodes.pid(id)!;
      for (const one of [pid, ...listChildren(pid)]) process.kill(one, 'SIGUSR2');
    }
  }

  async slowDownLinks(): Promise<void> {
    const links = this.#peerLinks ?? this.#database!.link;
    links.bandwidth = { up: SLOW_LINK.bandwidth, down: SLOW_LINK.bandwidth };
    await setTimeout(SLOW_LINK.ms);
    links.bandwidth = { up: Number.POSITIVE_INFINITY, down: Number.POSITIVE_INFINITY };
  }

  /** Moves to a new cluster. The old one runs on for `lostMs` after its backup, so the new one repeats that work. */
  async restore(lostMs: number): Promise<void> {
    const old = this.nodes;
    const file = join(old.directory, 'backup.jsonl');
    await actorum('backup', old.url('n1'), file);
    await setTimeout(lostMs);
    await Promise.all(IDS.map((id) => old.stop(id, 'SIGKILL')));
    this.#retired.push(old);
    this.nodes = await ServedCluster.plan(IDS);
    await this.start();
    await actorum('restore', this.nodes.url('n1'), file).finally(() => old.end());
  }

  async end(): Promise<void> {
    await Promise.all([...this.#retired, this.nodes].map((nodes) => nodes.end()));
    this.#peerLinks?.end();
    this.#database?.server.end();
  }

  async #findOwner(): Promise<string> {
    return this.#database === null ? leaderOf(this.nodes.urls) : 'n2';
  }

  async #kill(ids: readonly string[]): Promise<void> {
    await Promise.all(ids.map((id) => this.nodes.stop(id, 'SIGKILL')));
    await this.start(ids);
  }

  /** Restarts the nodes in turn. As under systemd, the signal also reaches each node's executor. */
  async #deploy(version: number): Promise<void> {
    const { nodes } = this;
    if (version > this.#version) {
      process.env.SOAK_VERSION = String(version);
      await actorum('actors', 'check-upgrade', ...MODULES, '--via', nodes.url('n1'), '--timeout-s', '60');
    }
    this.#version = version;
    for (const id of IDS) {
      const children = listChildren(nodes.pid(id));
      const stopped = nodes.stop(id);
      for (const child of children) process.kill(child, 'SIGTERM');
      const code = await stopped;
      if (code !== 0) throw new Error(`${id} has exited with ${code} after SIGTERM`);
      await this.start([id]);
    }
  }

  /** The orders that have taken a step under the later version wait for it. */
  async #rollBackAndForward(): Promise<void> {
    await this.#deploy(this.#version - 1);
    await setTimeout(5000);
    await this.#deploy(this.#version + 1);
  }

  /** Cuts the owners off from their store several times: workers from the database, or the leader from its followers. */
  async #interrupt(): Promise<void> {
    for (let count = 0; count < OUTAGES.count; count += 1) {
      const owner = await this.#findOwner();
      const followers = this.#database === null ? IDS.filter((id) => id !== owner) : [];
      this.#database?.link.stall(OUTAGES.ms);
      for (const id of followers) this.nodes.pause(id);
      await setTimeout(OUTAGES.ms);
      for (const id of followers) this.nodes.resume(id);
      await setTimeout(OUTAGES.pauseMs);
    }
  }

  /** No file of the nodes can grow or change any more. Replicas have the same data, so their disks fill together. */
  async #fillDisks(): Promise<void> {
    for (const id of IDS) await run('prlimit', ['--pid', String(this.nodes.pid(id)), '--fsize=0']);
    // Without a leader, the last node may write nothing.
    await until('a node stops at a full disk', () => IDS.some((id) => this.nodes.hasEnded(id)));
    await setTimeout(2000);
    await this.#kill(IDS);
  }
}
