import nodeCrypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers/promises';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { onTestFinished, vi } from 'vitest';
import type { Mode } from '../../machines/conflict-store/operations.ts';
import type { Prng } from '../../src/core/util/prng.ts';
import { FORMAT } from '../../src/core/wire/format.ts';
import type { Handlers, Method, RouteContext } from '../../src/server/http/route-context.ts';
import { addConflictRoutes } from '../../src/server/routes/conflict-routes.ts';
import { ConflictNode } from '../../src/server/stores/conflict/conflict-node.ts';
import type { PeerTransport } from '../../src/server/transport/peer-transport.ts';
import { HttpError } from '../../src/server/util/http-error.ts';
import { StoreDisk } from '../support/store-disk.ts';
import { silence, virtualTime } from './fake-cluster.ts';

/** Like `virtualTime`, but also for the timers and the random numbers of nodes. It lasts until the end of the test. */
export function simulateNodes(seed: number): Prng {
  const prng = virtualTime(seed);
  const entropy = prng.fork();
  vi.setSystemTime(1_700_000_000_000);
  vi.stubGlobal('setImmediate', (run: () => void) => setTimeout(run));
  vi.spyOn(timers, 'setTimeout').mockImplementation((ms) => new Promise((done) => setTimeout(done, ms)));
  vi.spyOn(nodeCrypto, 'randomInt').mockImplementation((below) => entropy.below(below));
  vi.spyOn(nodeCrypto, 'randomBytes').mockImplementation((size) =>
    Buffer.from(Array.from({ length: size }, () => entropy.below(256))),
  );
  syncBuiltinESMExports();
  onTestFinished(() => {
    vi.unstubAllGlobals();
    vi.restoreAllMocks();
    vi.useRealTimers();
    syncBuiltinESMExports();
  });
  return prng;
}

type Member = {
  readonly disk: StoreDisk;
  readonly clockOffsetMs: number;
  incarnation: number;
  running: { readonly node: ConflictNode; readonly routes: Map<string, Handlers> } | null;
};

/**
 * Real nodes of the conflict store with their real route handlers, on a simulated network and simulated disks. A client
 * reaches the node `n1` at `http://n1` through `fetch`. Call `simulateNodes` first.
 */
export class SimulatedConflictStore {
  readonly ids: readonly string[];
  /** The links that carry no messages, by sender and receiver (`n1 n2`). Only a closed one is noticed at once. */
  readonly cut = new Map<string, 'closed' | 'silent'>();
  /** The nodes that the client cannot reach. */
  readonly hidden = new Map<string, 'closed' | 'silent'>();
  /** The node that has accepted the latest write. */
  lastWriter = '';
  readonly #members = new Map<string, Member>();
  readonly #mode: Mode;
  readonly #prng: Prng;

  /** @param offsetsMs the error of each node's wall clock */
  constructor(mode: Mode, offsetsMs: readonly number[], prng: Prng) {
    this.#mode = mode;
    this.#prng = prng;
    this.ids = offsetsMs.map((_, at) => `n${at + 1}`);
    for (const [at, id] of this.ids.entries()) {
      const disk = new StoreDisk((run) => setTimeout(run, 1));
      this.#members.set(id, { disk, clockOffsetMs: offsetsMs[at]!, incarnation: 0, running: null });
    }
    for (const id of this.ids) this.start(id);
  }

  /** Undefined while the node is stopped. */
  node(id: string): ConflictNode | undefined {
    return this.#members.get(id)!.running?.node;
  }

  /** Starts a node with the content of its disk, unless it is running. */
  start(id: string): void {
    const member = this.#members.get(id)!;
    if (member.running !== null) return;
    const { disk, clockOffsetMs } = member;
    member.incarnation += 1;
    const node = new ConflictNode({
      id,
      nodes: this.ids,
      mode: this.#mode,
      gossipIntervalMs: 500,
      tombstoneGraceMs: 5000,
      clockOffsetMs,
      clusterName: 'simulated',
      hasCredentials: false,
      storage: {
        disk,
        isDurable: true,
        restored: { incarnation: member.incarnation, raft: null, store: disk.restored },
      },
      transport: this.#createTransport(id),
    });
    const routes = new Map<string, Handlers>();
    const app = { route() {}, supportedMethods: [] };
    const actors = { format: { current: FORMAT } };
    // The handlers use no other part of the HTTP server.
    addConflictRoutes(
      { app, actors, clientRoutes: routes, bindHook: () => null } as unknown as RouteContext,
      node,
    );
    member.running = { node, routes };
  }

  async stop(id: string): Promise<void> {
    const member = this.#members.get(id)!;
    const node = member.running?.node;
    member.running = null;
    await node?.close();
    member.disk.crash();
  }

  #createTransport(from: string): PeerTransport {
    const isClosed = (to: string) =>
      this.node(to) === undefined ||
      [`${from} ${to}`, `${to} ${from}`].some((link) => this.cut.get(link) === 'closed');
    const counts = { waitingBytes: 0, sent: 0, received: 0, dropped: 0, damaged: 0, silentMs: 0 };
    return {
      address: from,
      isTransferring: false,
      isBlocked: () => false,
      learn() {},
      async close() {},
      peers: () =>
        this.ids
          .filter((id) => id !== from)
          .map((id) => ({ id, address: id, isConnected: !isClosed(id), ...counts })),
      send: (to, message) => {
        const text = message as string;
        setTimeout(() => {
          if (!isClosed(to) && !this.cut.has(`${from} ${to}`))
            this.node(to)!.receive([{ text, bytes: text.length }], from);
        }, 1 + this.#prng.below(5));
      },
    };
  }

  readonly fetch = async (input: unknown, init: RequestInit = {}): Promise<Response> => {
    const { host: id, pathname, search, searchParams } = new URL(String(input));
    const { running } = this.#members.get(id)!;
    if (this.hidden.get(id) === 'silent') return silence(init.signal);
    if (running === null || this.hidden.has(id))
      throw new TypeError('fetch failed', { cause: { code: 'ECONNREFUSED' } });
    // The client asks whether the node responds, and which of its requests are open.
    if (pathname === '/ready' && running.node.obstacle !== null) return Response.json({}, { status: 503 });
    if (!pathname.startsWith('/kv')) return Response.json({ attempts: [...this.#open] });
    const { method = 'GET', body } = init;
    const headers = Object.fromEntries(new Headers(init.headers));
    const query = Object.fromEntries(searchParams);
    const request = { method, url: pathname + search, headers, query, body, raw: { headers } };
    const response = { status: 200, headers: new Headers() };
    const reply = {
      header: (name: string, value: string) => response.headers.set(name, value),
      code: (status: number) => Object.assign(response, { status }),
      type() {},
    };
    const handler = running.routes.get(pathname === '/kv' ? '/kv' : '/kv/*')![method as Method]!;
    const attempt = Number(headers['actorum-attempt']?.split('-')[1]);
    this.#open.add(attempt);
    try {
      const result = await handler(request as FastifyRequest, reply as unknown as FastifyReply);
      if (method !== 'GET') this.lastWriter = id;
      return new Response(typeof result === 'string' ? result : JSON.stringify(result), response);
    } catch (error) {
      if (!(error instanceof HttpError)) throw error;
      for (const [name, value] of Object.entries(error.headers)) reply.header(name, value);
      return Response.json(error.body, { ...response, status: error.status });
    } finally {
      this.#open.delete(attempt);
    }
  };

  /** The numbers of the client's open attempts. */
  readonly #open = new Set<number>();
}
