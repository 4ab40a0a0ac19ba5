// What the parts of npm run bench -- growth share: a folder, servers, and ways to measure CPU time.
import { execFile } from 'node:child_process';
import { mkdtempSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { range, sum } from 'd3-array';
import { endedChildrenCpuMs } from '../cpu.ts';
import { Connection, type HttpRequest } from '../peers/sockets.ts';
import { PROGRAM, System } from '../peers/systems.ts';

/** `job` says whether the work that is asked for grows with the size. */
export type Figure = readonly [feature: string, job: 'grows' | 'stays', cpuMs: number];

export type Part = {
  readonly summary: string;
  readonly sizes: readonly [ordinary: number, larger: number];
  readonly unit: string;
  readonly needs?: 'PostgreSQL' | 'Chromium';
  /** Yields the same features for each size. */
  run(trial: Trial, size: number): AsyncIterable<Figure>;
};

export type Store = 'Raft' | 'PostgreSQL';

export const MACHINES = fileURLToPath(new URL('machines.ts', import.meta.url));

/** Linux counts CPU time in steps of 10 ms, so short work is repeated until it has used this much. */
const LEAST_CPU_MS = 250;

/** The mean CPU time of one call of `work`, in milliseconds, after as much time to warm up. */
export async function measureMean(readCpuMs: () => number, work: () => Promise<unknown>): Promise<number> {
  const round = async () => {
    const fromMs = readCpuMs();
    for (let calls = 0; ;) {
      for (const _ of range(1 + (calls >> 1))) {
        await work();
        calls += 1;
      }
      const usedMs = readCpuMs() - fromMs;
      if (usedMs >= LEAST_CPU_MS) return usedMs / calls;
    }
  };
  await round();
  return round();
}

/** One part at one size. */
export class Trial {
  readonly dir: string;
  readonly #systems: System[] = [];
  readonly #connections: { close(): void }[] = [];

  constructor(parent: string) {
    this.dir = mkdtempSync(join(parent, 'trial-'));
    // Generated modules import XState.
    symlinkSync(
      fileURLToPath(new URL('../../node_modules', import.meta.url)),
      join(this.dir, 'node_modules'),
    );
  }

  /** @returns the path of the file */
  write(name: string, text: string): string {
    writeFileSync(join(this.dir, name), text);
    return join(this.dir, name);
  }

  /** Creates servers that have the machines of this benchmark, or of another module. */
  createSystem(module = MACHINES): { system: System; dir: string } {
    const dir = mkdtempSync(join(this.dir, 'system-'));
    const system = new System(dir, process.execPath, [module]);
    this.#systems.push(system);
    return { system, dir };
  }

  /** Starts an empty cluster of one node. @returns its URL */
  async serve(store: Store, module?: string): Promise<string> {
    const { system } = this.createSystem(module);
    return store === 'Raft' ? (await (await system.actorum(1, 'actors')).leader()).url : system.worker();
  }

  /** Has a connection closed at the end of the trial. */
  keep<T extends { close(): void }>(connection: T): T {
    this.#connections.push(connection);
    return connection;
  }

  /** Opens a connection. The returned function gives the body of a response, and throws unless its status is 2xx. */
  async connect(url: string): Promise<(request: HttpRequest) => Promise<string>> {
    const connection = this.keep(await Connection.open(url));
    return async (request) => {
      const status = await connection.ask(request);
      if (status >= 300) throw new Error(`${request.path} has responded with ${status}: ${connection.body}`);
      return connection.body;
    };
  }

  /** Sends `count` requests over several connections. */
  async sendAll(url: string, count: number, requestOf: (position: number) => HttpRequest): Promise<void> {
    let next = 0;
    const work = async () => {
      const ask = await this.connect(url);
      while (next < count) await ask(requestOf(next++));
    };
    await Promise.all(range(32).map(work));
  }

  /** The CPU time of some work in milliseconds: that of the servers, and of the commands that end during it. */
  async measure(work: () => Promise<unknown>): Promise<number> {
    const fromMs = this.#readCpuMs();
    await work();
    return this.#readCpuMs() - fromMs;
  }

  /** The same for one call of work that is short, and can be repeated. */
  measureMean(work: () => Promise<unknown>): Promise<number> {
    return measureMean(() => this.#readCpuMs(), work);
  }

  /** The CPU time of a command of `actorum`. @throws Error unless it exits with 0 */
  measureCommand(...args: string[]): Promise<number> {
    return this.measure(() => promisify(execFile)(process.execPath, [PROGRAM, ...args], { cwd: this.dir }));
  }

  /** Sends its signals before it first waits, so it also works while the process exits. */
  async stop(): Promise<void> {
    for (const connection of this.#connections.splice(0)) connection.close();
    await Promise.all(this.#systems.splice(0).map((system) => system.stop()));
  }

  #readCpuMs(): number {
    const servers = this.#systems.map((system) => system.cpuMs());
    return endedChildrenCpuMs() + sum(servers, ({ nodes, database }) => nodes + (database ?? 0));
  }
}
