import { type ChildProcess, spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync, readFileSync } from 'node:fs';
import { createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { BUNDLE } from '../end-to-end/node-process.ts';

/** Nodes of `actorum serve` on this machine, each a process with a data directory. */
export class ServedCluster {
  readonly names: readonly string[];
  readonly #dir: string;
  readonly #ports: readonly number[];
  readonly #moreArgs: (name: string) => readonly string[];
  readonly #processes = new Map<string, ChildProcess>();

  private constructor(
    names: readonly string[],
    dir: string,
    ports: readonly number[],
    moreArgs: (name: string) => readonly string[],
  ) {
    this.#moreArgs = moreArgs;
    this.names = names;
    this.#dir = dir;
    this.#ports = ports;
    process.once('exit', () => {
      for (const child of this.#processes.values()) child.kill('SIGKILL');
    });
  }

  /**
   * Starts the nodes, and waits until all of them are ready.
   * @param dir for their data and logs
   * @param moreArgs further options of a node, which may replace the usual ones
   */
  static async start(
    dir: string,
    names: readonly string[] = ['n1', 'n2', 'n3'],
    moreArgs: (name: string) => readonly string[] = () => [],
  ): Promise<ServedCluster> {
    mkdirSync(dir, { recursive: true });
    const cluster = new ServedCluster(names, dir, await freePorts(2 * names.length), moreArgs);
    await Promise.all(names.map((name) => cluster.launch(name)));
    return cluster;
  }

  get urls(): readonly string[] {
    return this.names.map((name) => this.urlOf(name));
  }

  urlOf(name: string): string {
    return `http://127.0.0.1:${this.#ports[this.names.indexOf(name)]}`;
  }

  /** Starts a node that does not run. Resolves when it is ready. */
  async launch(name: string): Promise<void> {
    const members = this.names.map((other, i) => `${other}=127.0.0.1:${this.#ports[this.names.length + i]}`);
    const log = openSync(join(this.#dir, `${name}.log`), 'a');
    const options = {
      id: name,
      cluster: members.join(),
      'data-dir': join(this.#dir, name),
      http: this.urlOf(name).replace('http://', ''),
    };
    const args = Object.entries(options).map(([option, value]) => `--${option}=${value}`);
    const child = spawn(BUNDLE, ['serve', ...args, ...this.#moreArgs(name)], { stdio: ['ignore', log, log] });
    closeSync(log);
    this.#processes.set(name, child);
    while (!(await this.isReady(name))) {
      if (child.exitCode !== null) throw new Error(`${name} has ended:\n${this.logOf(name)}`);
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  }

  async isReady(name: string): Promise<boolean> {
    return fetch(`${this.urlOf(name)}/ready`).then(
      ({ ok }) => ok,
      () => false,
    );
  }

  /** The leader, as a node knows it; null if it knows none, or does not run. */
  async leader(node: string): Promise<string | null> {
    const response = await fetch(`${this.urlOf(node)}/members`).catch(() => null);
    return response?.ok ? ((await response.json()) as { leader: string | null }).leader : null;
  }

  /** Ends a node, and waits for its end. @returns its exit code; null after SIGKILL */
  async stop(name: string, signal: NodeJS.Signals = 'SIGKILL'): Promise<number | null> {
    const child = this.#processes.get(name);
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return null;
    const ended = once(child, 'exit');
    child.kill(signal);
    const [code] = await ended;
    return code;
  }

  /** Sends a signal to a node, such as SIGSTOP and SIGCONT. */
  signal(name: string, signal: NodeJS.Signals): void {
    this.#processes.get(name)?.kill(signal);
  }

  /** The ids of the running processes. */
  get pids(): readonly number[] {
    return [...this.#processes.values()].flatMap(({ pid, exitCode }) =>
      exitCode === null && pid ? [pid] : [],
    );
  }

  async close(): Promise<void> {
    await Promise.all(this.names.map((name) => this.stop(name)));
  }

  logOf(name: string): string {
    return readFileSync(join(this.#dir, `${name}.log`), 'utf8');
  }
}

/** These ports are below the ephemeral range, from which any new connection could take one before its server listens. */
const PORTS = { first: 12_000, blocks: 200, blockSize: 100 } as const;
const ownPorts = claimPorts();

/** Returns ports that nothing listens on, and that no other caller gets, in this process or in another one. */
export async function freePorts(count: number): Promise<number[]> {
  const ports: number[] = [];
  while (ports.length < count) {
    const { value: port } = await ownPorts.next();
    const probe = await tryListening(port);
    if (probe === null) continue;
    await once(probe.close(), 'close');
    ports.push(port);
  }
  return ports;
}

/**
 * Yields the ports of blocks that this process owns. It locks a block by listening on its first port until the exit.
 * A probe alone is not enough, because a port is also free while its node starts or restarts.
 */
async function* claimPorts(): AsyncGenerator<number, never> {
  const { first, blocks, blockSize } = PORTS;
  const start = randomInt(blocks);
  for (let tried = 0; tried < blocks; tried += 1) {
    const lockPort = first + ((start + tried) % blocks) * blockSize;
    const lock = await tryListening(lockPort);
    if (lock === null) continue;
    lock.unref();
    // Leave gaps, because a node listens for peers on the port after its HTTP port by default.
    for (let offset = 2; offset < blockSize; offset += 2) yield lockPort + offset;
  }
  throw new Error(`all ${blocks} blocks of ports from ${first} are in use`);
}

/** Resolves with null if the port is in use. */
function tryListening(port: number): Promise<Server | null> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy()).once('error', () => resolve(null));
    server.listen(port, '127.0.0.1', () => resolve(server));
  });
}
