import type { NodeMessage } from '../../../machines/maelstrom/events.ts';
import { lastIndex } from '../../../machines/raft/log.ts';
import { unavailable } from '../../actors/errors.ts';
import { monotonicMs, pause } from '../../host/clock.ts';
import type { RaftReplica } from '../../replica/raft/raft-replica.ts';
import type { HealthMonitor } from './health.ts';

/** How long `init` waits for the first members, and then for their election. */
const INIT_MS = 8000;
const POLL_MS = 50;

/**
 * Keeps a node with an empty log from founding a cluster until an operator asks for it (decision 0029). Such a node
 * cannot tell a first start from the loss of its directory. It ignores the answers to its pre-votes, which Raft takes for
 * lost messages, so it never becomes a candidate.
 */
export class Founding {
  readonly #replica: RaftReplica;
  readonly #health: HealthMonitor;
  /** The node may found a cluster until this time. */
  #allowedUntilMs: number;

  constructor(replica: RaftReplica, health: HealthMonitor, isManual: boolean) {
    this.#replica = replica;
    this.#health = health;
    this.#allowedUntilMs = isManual ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
  }

  /** The messages that may reach Raft. */
  admit(messages: readonly NodeMessage[]): readonly NodeMessage[] {
    if (this.#hasLog || monotonicMs() < this.#allowedUntilMs) return messages;
    return messages.filter(({ type }) => type !== 'prevote.response');
  }

  /**
   * Founds the cluster if all its first members answer, and none has a log.
   * @returns false if the cluster existed already
   * @throws HttpError 503 if a first member does not answer, or no leader is elected
   */
  async init(): Promise<boolean> {
    const { peers, membership } = this.#replica.raft.snapshot.context;
    const exists = () =>
      this.#hasLog || membership.voters.length === 0 || peers.some((peer) => this.#health.hasLog(peer));
    const silent = () => peers.filter((peer) => this.#health.hasLog(peer) === null);
    await waitFor(() => exists() || silent().length === 0);
    if (exists()) return false;
    if (silent().length > 0)
      throw unavailable(
        `a new cluster needs all its first members, and has no answer from ${silent().join(', ')}`,
      );
    this.#allowedUntilMs = Math.max(this.#allowedUntilMs, monotonicMs() + INIT_MS);
    await waitFor(() => this.#hasLog);
    if (!this.#hasLog) throw unavailable('the first members have elected no leader; see their logs');
    return true;
  }

  get #hasLog(): boolean {
    return lastIndex(this.#replica.raft.snapshot.context.log) > 0;
  }
}

async function waitFor(isDone: () => boolean): Promise<void> {
  const endMs = monotonicMs() + INIT_MS;
  while (!isDone() && monotonicMs() < endMs) await pause(POLL_MS);
}
