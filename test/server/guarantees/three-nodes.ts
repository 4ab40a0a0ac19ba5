import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import type { Hook } from '../../../src/server/http/authorization.ts';
import { freePorts } from '../../support/ports.ts';
import { EmbeddedCluster } from '../embedded-cluster.ts';
import { INTERFACES, type Session } from './interfaces.ts';

const NODES = ['n1', 'n2', 'n3'];
/** How long a test waits for a wrong response. On a slow machine it may miss one, but never fails a right one. */
export const WINDOW_MS = 150;

/** What the test of a guarantee gets for one interface. */
export type Scene = {
  /** A session with n1, which leads when the test begins. */
  readonly leader: Session;
  /** A session with n2. */
  readonly follower: Session;
  /** A session with n3. */
  readonly other: Session;
  /** Opens a further session. The client library retries a refused call until `deadlineMs`. */
  open(node: string, deadlineMs: number): Session;
  /** No other test or interface uses keys that start with this. It ends with a slash. */
  readonly prefix: string;
  /** A key with that prefix. */
  readonly key: string;
  /** Waits until the test has reached this point on every interface, and then acts on the cluster once. */
  inject(fault: (cluster: ThreeNodes) => unknown): Promise<unknown>;
};

/** Three nodes that all tests of the calling file share. Before each test, they are connected and n1 leads. */
export class ThreeNodes {
  nodes!: EmbeddedCluster;
  #etcdPorts: readonly number[] = [];
  #scenes = 0;

  constructor(hook: Hook | null = null) {
    let stop = async () => {};
    beforeAll(async () => {
      this.#etcdPorts = await freePorts(NODES.length);
      this.nodes = await EmbeddedCluster.plan(NODES, [], (end) => {
        stop = end;
      });
      this.nodes.hook = hook;
      await this.#start();
    });
    beforeEach(async () => {
      this.nodes.heal();
      await this.elect('n1');
    });
    afterAll(() => stop());
  }

  etcdUrl(id: string): string {
    return `http://127.0.0.1:${this.#etcdPorts[NODES.indexOf(id)]}`;
  }

  /** Transfers the leadership, and waits until these nodes know it. */
  async elect(to: string, nodes = NODES): Promise<void> {
    await eventually(async () => {
      expect(await this.nodes.ask(to, 'POST', '/leader', { to })).toMatchObject({ status: 200 });
      for (const id of nodes)
        expect((await this.nodes.ask(id, 'GET', '/leader')).body).toEqual({ leader: to });
    });
  }

  /** Drops the history of keys, and takes a checkpoint on each node. */
  async compact(): Promise<void> {
    for (const id of NODES)
      expect(await this.nodes.ask(id, 'POST', '/compact', {})).toMatchObject({ status: 200 });
  }

  async restart(): Promise<void> {
    await Promise.all(NODES.map((id) => this.nodes.stopAbruptly(id)));
    await this.#start();
  }

  /** Tests a guarantee through each interface. They run side by side, so they share the waits for faults and TTLs. */
  readonly guarantee = (title: string, check: (scene: Scene) => Promise<void>): void => {
    it(title, async () => {
      const interfaces = Object.entries(INTERFACES);
      const meet = createBarrier(interfaces.length);
      const runs = interfaces.map(([name, openSession]) => {
        const open = (id: string, deadlineMs = 60_000) =>
          openSession({ http: this.nodes.url(id), etcd: this.etcdUrl(id) }, deadlineMs);
        this.#scenes += 1;
        const prefix = `${this.#scenes}/${name}/`;
        return check({
          leader: open('n1'),
          follower: open('n2'),
          other: open('n3'),
          open,
          prefix,
          key: `${prefix}key`,
          inject: (fault) => meet(() => fault(this)),
        }).catch((error: Error) => {
          error.message = `through ${name}: ${error.message}`;
          throw error;
        });
      });
      await Promise.all(runs);
    });
  };

  async #start(): Promise<void> {
    // The hook does not apply to etcd's protocol.
    const optionsOf = (id: string) => (this.nodes.hook ? [] : ['--etcd', new URL(this.etcdUrl(id)).host]);
    await Promise.all(NODES.map((id) => this.nodes.run(id, ...optionsOf(id))));
    await Promise.all(NODES.map((id) => this.nodes.ready(id)));
  }
}

/** Repeats a function until it no longer throws. */
export function eventually<T>(attempt: () => T | Promise<T>): Promise<T> {
  return vi.waitFor(attempt, { timeout: 60_000, interval: 25 });
}

/** The last of `count` callers runs its action, and all of them get the result. */
function createBarrier(count: number) {
  const waiting: ((result: unknown) => void)[] = [];
  return (act: () => unknown) =>
    new Promise((resolve) => {
      if (waiting.push(resolve) < count) return;
      const result = act();
      for (const resume of waiting.splice(0)) resume(result);
    });
}
