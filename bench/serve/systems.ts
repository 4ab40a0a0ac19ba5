import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { sleep } from '../../src/host/clock.ts';
import { freePorts, ServedCluster } from '../../test/support/served-cluster.ts';
import type { HttpRequest } from './load.ts';

/** A cluster of three nodes, with default settings. */
export type System = {
  readonly name: string;
  /** The ids of the processes. */
  pids(): readonly number[];
  urlOf(node: string): string;
  put(key: string, value: string): HttpRequest;
  /** A linearizable read. */
  get(key: string): HttpRequest;
  /** Null if the node knows no leader. */
  leaderSeenBy(node: string): Promise<string | null>;
  kill(node: string): Promise<void>;
  /** Resolves when the node serves requests again. */
  start(node: string): Promise<void>;
  stop(): Promise<void>;
};

export const NODES = ['n1', 'n2', 'n3'];

export async function startActorum(dir: string): Promise<System> {
  const cluster = await ServedCluster.start(join(dir, 'actorum'), NODES);
  return {
    name: 'Actorum',
    pids: () => cluster.pids,
    urlOf: (node) => cluster.urlOf(node),
    put: (key, value) => ({ method: 'PUT', path: `/kv/${key}`, body: JSON.stringify(value) }),
    get: (key) => ({ method: 'GET', path: `/kv/${key}` }),
    leaderSeenBy: (node) => cluster.leader(node),
    async kill(node) {
      await cluster.stop(node);
    },
    start: (node) => cluster.launch(node),
    stop: () => cluster.close(),
  };
}

/** @returns null if etcd is not installed */
export async function startEtcd(dir: string): Promise<System | null> {
  const version = /etcd Version: (\S+)/.exec(String(spawnSync('etcd', ['--version']).stdout))?.[1];
  if (version === undefined) return null;
  const ports = await freePorts(2 * NODES.length);
  const clientUrl = (node: string) => `http://127.0.0.1:${ports[NODES.indexOf(node)]}`;
  const peerUrl = (node: string) => `http://127.0.0.1:${ports[NODES.length + NODES.indexOf(node)]}`;
  const processes = new Map<string, ChildProcess>();
  const names = new Map<string, string>();
  mkdirSync(join(dir, 'etcd'), { recursive: true });

  async function status(node: string): Promise<{ readonly leader?: string } | null> {
    const url = `${clientUrl(node)}/v3/maintenance/status`;
    const response = await fetch(url, { method: 'POST', body: '{}' }).catch(() => null);
    if (!response?.ok) return null;
    const found = (await response.json()) as { header: { member_id: string }; leader?: string };
    names.set(found.header.member_id, node);
    return found;
  }

  async function start(node: string): Promise<void> {
    const log = openSync(join(dir, 'etcd', `${node}.log`), 'a');
    const options = {
      name: node,
      'data-dir': join(dir, 'etcd', node),
      'listen-client-urls': clientUrl(node),
      'advertise-client-urls': clientUrl(node),
      'listen-peer-urls': peerUrl(node),
      'initial-advertise-peer-urls': peerUrl(node),
      'initial-cluster': NODES.map((name) => `${name}=${peerUrl(name)}`).join(),
    };
    const args = Object.entries(options).map(([name, value]) => `--${name}=${value}`);
    processes.set(node, spawn('etcd', args, { stdio: ['ignore', log, log] }));
    closeSync(log);
    while (!((await status(node))?.leader ?? '0').match(/[1-9]/)) await sleep(20);
  }

  async function kill(node: string): Promise<void> {
    const child = processes.get(node);
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    const exited = once(child, 'exit');
    child.kill('SIGKILL');
    await exited;
  }

  process.once('exit', () => {
    for (const child of processes.values()) child.kill('SIGKILL');
  });
  await Promise.all(NODES.map(start));
  return {
    name: `etcd ${version}`,
    pids: () => [...processes.values()].map(({ pid = 0 }) => pid),
    urlOf: clientUrl,
    put: (key, value) => {
      const body = JSON.stringify({ key: btoa(key), value: btoa(JSON.stringify(value)) });
      return { method: 'POST', path: '/v3/kv/put', body };
    },
    get: (key) => ({ method: 'POST', path: '/v3/kv/range', body: JSON.stringify({ key: btoa(key) }) }),
    leaderSeenBy: async (node) => names.get(String((await status(node))?.leader)) ?? null,
    kill,
    start,
    async stop() {
      await Promise.all(NODES.map(kill));
    },
  };
}
