import { existsSync } from 'node:fs';
import { Worker } from 'node:worker_threads';
import { builtModuleFile, monotonicMs, NamedTimers } from '../../core/platform/index.ts';
import type { PeerIdentity } from './handshake.ts';
import type { Credentials } from './sockets.ts';

/**
 * Tells a blocked node from a failed one (docs/architecture.md#why-long-work-runs-in-slices). A garbage collection or a
 * slow read can block the event loop for longer than an election timeout. A second thread then reports to the peers
 * that the node is alive.
 */

/** The connected peers, and how to authenticate to them. */
export type Targets = { readonly addresses: readonly string[]; readonly credentials: Credentials };

/** What the event loop sends to the thread in each interval. The thread uses it if the next one is late. */
export type CheckIn = Targets & {
  readonly identity: PeerIdentity;
  readonly intervalMs: number;
  /** For how long the thread may report. */
  readonly graceMs: number;
  /** @see allowExitOnHungDisk */
  readonly mayExit: boolean;
};

/**
 * A report counts for so many intervals, in which the next one or the node's own messages can arrive. An interval in
 * which the receiver is blocked counts only once.
 */
const VALID_INTERVALS = 6;

/** A node that is blocked for longer may hang for good. The reports end, so that the others replace it. */
const MAX_PAUSE_MS = 5000;
/**
 * A node that is blocked nearly all the time must be replaced, too. So its pauses draw on a budget, and each interval in
 * which it runs adds several intervals to that.
 */
const BUDGET = { maxMs: 15_000, refillIntervals: 3 } as const;

/** All nodes of a process share one thread. Null if it cannot run, for example because a bundler has left it out. */
let thread: Worker | null | undefined;
let mayExit = false;

/**
 * Lets the thread end this process if a disk blocks its event loop, so that clients move to the connected peers. Only a
 * process that exists for its node should call it.
 */
export function allowExitOnHungDisk(): void {
  mayExit = true;
}

/** Has the thread watch this node's event loop, and remembers which nodes were blocked lately. */
export class Liveness {
  readonly #intervalMs: number;
  readonly #identity: PeerIdentity;
  readonly #listTargets: () => Targets;
  readonly #timers = new NamedTimers();
  /** The value of `#ticks` at the latest report about each node. */
  readonly #blockedAt = new Map<string, number>();
  #budgetMs: number = BUDGET.maxMs;
  #ticks = 0;
  #tickedMs = monotonicMs();

  constructor(intervalMs: number, identity: PeerIdentity, listTargets: () => Targets) {
    this.#intervalMs = intervalMs;
    this.#identity = identity;
    this.#listTargets = listTargets;
    this.#tick();
  }

  /** Starts the thread, unless it runs. A node without peers needs none. */
  start(warn: (text: string) => void): void {
    if (thread === undefined) thread = startThread(warn);
  }

  markBlocked(node: string): void {
    this.#blockedAt.set(node, this.#ticks);
  }

  isBlocked(node: string): boolean {
    const tick = this.#blockedAt.get(node);
    return tick !== undefined && this.#ticks - tick < VALID_INTERVALS;
  }

  close(): void {
    this.#timers.clearAll();
    this.checkIn({ addresses: [], credentials: null });
  }

  checkIn(targets = this.#listTargets()): void {
    const checkIn: CheckIn = {
      ...targets,
      identity: this.#identity,
      intervalMs: this.#intervalMs,
      graceMs: Math.min(MAX_PAUSE_MS, this.#budgetMs),
      mayExit,
    };
    thread?.postMessage(checkIn);
  }

  #tick(): void {
    this.#ticks += 1;
    const blockedMs = Math.max(0, monotonicMs() - this.#tickedMs - 2 * this.#intervalMs);
    if (blockedMs > 0) this.markBlocked(this.#identity.id);
    const leftMs = Math.max(0, this.#budgetMs - blockedMs);
    this.#budgetMs = Math.min(BUDGET.maxMs, leftMs + BUDGET.refillIntervals * this.#intervalMs);
    this.#tickedMs = monotonicMs();
    this.checkIn();
    this.#timers.set('tick', this.#intervalMs, () => this.#tick());
  }
}

function startThread(warn: (text: string) => void): Worker | null {
  const file = builtModuleFile('liveness-thread');
  if (!existsSync(file)) return null;
  const started = new Worker(file, { execArgv: [], env: {}, trackUnmanagedFds: false });
  // The thread has closed the sockets of this process, and could not kill it.
  started.on('message', () => process.exit(1));
  started.on('error', ({ message }: Error) =>
    warn(`the liveness thread has failed, so a long pause of this node can cause an election: ${message}`),
  );
  started.unref();
  return started;
}
