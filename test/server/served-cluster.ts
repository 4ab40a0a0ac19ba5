import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { BUNDLE } from '../end-to-end/node-process.ts';
import { freePorts } from '../support/ports.ts';
import type { Namespaces } from './support/namespaces.ts';

type Served = { readonly process: ChildProcess; output: string };

/** Nodes of `actorum serve` as real processes on this machine. */
export class ServedCluster {
  readonly directory = mkdtempSync(join(tmpdir(), 'actorum-serve-'));
  /** For some nodes, the beginning of the command line that starts them. */
  readonly launchers = new Map<string, readonly string[]>();
  readonly #nodes = new Map<string, Served>();
  readonly #http = new Map<string, number>();
  readonly #peerPorts = new Map<string, number>();
  readonly #network: Namespaces | null;
  #members = '';

  constructor(network: Namespaces | null = null) {
    this.#network = network;
  }

  /** Starts a cluster with a machine of its own for each node, and waits until all of them are ready. */
  static async startOn(
    network: Namespaces,
    ids: readonly string[],
    ...options: string[]
  ): Promise<ServedCluster> {
    const cluster = new ServedCluster(network);
    cluster.#members = ids.map((id) => `${id}=${network.peerAddress(id)}:7071`).join();
    for (const id of ids) cluster.#http.set(id, 7070);
    for (const id of ids) cluster.run(id, '--insecure', ...options);
    await Promise.all(ids.map((id) => cluster.ready(id)));
    return cluster;
  }

  /** Starts a cluster of these nodes, and waits until all of them are ready. */
  static async start(ids: readonly string[], ...options: readonly string[]): Promise<ServedCluster> {
    const cluster = await ServedCluster.plan(ids);
    for (const id of ids) cluster.run(id, ...options);
    await Promise.all(ids.map((id) => cluster.ready(id)));
    return cluster;
  }

  /** Finds addresses for these nodes, and starts none. */
  static async plan(ids: readonly string[]): Promise<ServedCluster> {
    const cluster = new ServedCluster();
    for (const id of ids) await cluster.reserve(id);
    cluster.#members = cluster.formatMembers(ids);
    return cluster;
  }

  /** Finds addresses for one more node. */
  async reserve(id: string): Promise<void> {
    const [peer, http] = await freePorts(2);
    this.#peerPorts.set(id, peer!);
    this.#http.set(id, http!);
  }

  peerAddress(id: string): string {
    return `127.0.0.1:${this.#peerPorts.get(id)}`;
  }

  /** The value of `--cluster` for these nodes. */
  formatMembers(ids: readonly string[]): string {
    return ids.map((id) => `${id}=${this.peerAddress(id)}`).join();
  }

  get urls(): readonly string[] {
    return [...this.#http.keys()].map((id) => this.url(id));
  }

  url(id: string): string {
    return `http://${this.#address(id)}`;
  }

  #address(id: string): string {
    return `${this.#network?.clientAddress(id) ?? '127.0.0.1'}:${this.#http.get(id)}`;
  }

  /** What a node has printed on stdout and stderr, in all its incarnations. */
  output(id: string): string {
    return this.#nodes.get(id)?.output ?? '';
  }

  /** Starts a node, also again. */
  run(id: string, ...options: readonly string[]): void {
    const hasAddress = ['--join', '--cluster', '--listen'].some((option) => options.includes(option));
    const arrival = hasAddress ? [] : ['--cluster', this.#members];
    const common = ['--id', id, '--http', this.#address(id)];
    const place = options.includes('--store') ? [] : [...arrival, '--data-dir', join(this.directory, id)];
    const program = [
      ...(this.#network?.within(id) ?? this.launchers.get(id) ?? []),
      process.execPath,
      BUNDLE,
      'serve',
    ];
    const [command = '', ...args] = [...program, ...common, ...place, ...options];
    const child = spawn(command, args);
    const served: Served = { process: child, output: this.output(id) };
    const note = (chunk: Buffer) => {
      served.output += chunk.toString();
    };
    child.stdout.on('data', note);
    child.stderr.on('data', note);
    this.#nodes.set(id, served);
  }

  /** Starts a further node, which joins through another one. */
  async join(id: string, through: string): Promise<void> {
    const [port] = await freePorts(1);
    this.#http.set(id, port!);
    this.run(id, '--join', this.url(through));
  }

  /** Waits until a node serves requests. */
  async ready(id: string): Promise<void> {
    for (;;) {
      const { process: child, output } = this.#nodes.get(id)!;
      if (this.hasEnded(id))
        throw new Error(`${id} has exited with ${child.exitCode ?? child.signalCode}:\n${output}`);
      const answer = await fetch(`${this.url(id)}/ready`).catch(() => null);
      if (answer?.status === 200) return;
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  }

  /** Stops a node in the middle of whatever it does, until `resume`. */
  pause(id: string): void {
    this.#nodes.get(id)?.process.kill('SIGSTOP');
  }

  resume(id: string): void {
    this.#nodes.get(id)?.process.kill('SIGCONT');
  }

  pid(id: string): number | undefined {
    return this.#nodes.get(id)?.process.pid;
  }

  hasEnded(id: string): boolean {
    const { exitCode, signalCode } = this.#nodes.get(id)!.process;
    return exitCode !== null || signalCode !== null;
  }

  /** Ends a node. Resolves with its exit code; null after SIGKILL. */
  async stop(id: string, signal: NodeJS.Signals = 'SIGTERM'): Promise<number | null> {
    const { process: child } = this.#nodes.get(id)!;
    if (this.hasEnded(id)) return child.exitCode;
    const closed = once(child, 'close');
    child.kill(signal);
    await closed;
    return child.exitCode;
  }

  /** Kills all nodes and removes their data. */
  async end(): Promise<void> {
    await Promise.all([...this.#nodes.keys()].map((id) => this.stop(id, 'SIGKILL')));
    rmSync(this.directory, { recursive: true, force: true });
  }
}

/** Asks the nodes until one of them knows a leader. */
export async function leaderOf(urls: readonly string[]): Promise<string> {
  for (;;) {
    for (const url of urls) {
      const answer = await fetch(`${url}/members`, { signal: AbortSignal.timeout(1000) }).catch(() => null);
      const { leader } = ((await answer?.json().catch(() => null)) ?? {}) as {
        readonly leader?: string | null;
      };
      if (leader) return leader;
    }
  }
}
