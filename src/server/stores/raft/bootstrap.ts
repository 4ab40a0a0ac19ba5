import type { NodeMessage } from '../../../../machines/maelstrom/events.ts';
import { lastIndex } from '../../../../machines/raft/log.ts';
import { monotonicMs, pause } from '../../../core/host/clock.ts';
import type { RaftReplica } from '../../../core/replica/raft/index.ts';
import { unavailable } from '../../util/http-error.ts';
import type { HealthMonitor } from './health.ts';

/** How long `init` waits for the initial members to respond, and then again for them to elect a leader. */
const INIT_MS = 8000;
const POLL_MS = 50;

/**
 * Stops a node with an empty log from bootstrapping a cluster until an operator runs `admin init`
 * (docs/raft.md#recovering-nodes). Such a node cannot tell a first start from a lost data directory. To block
 * elections, this class drops the responses to the node's pre-votes, which Raft treats as lost messages.
 */
export class Bootstrap {
  readonly #replica: RaftReplica;
  readonly #health: HealthMonitor;
  /** The monotonic time until which this node may bootstrap a cluster. */
  #allowedUntilMs: number;

  constructor(replica: RaftReplica, health: HealthMonitor, isManual: boolean) {
    this.#replica = replica;
    this.#health = health;
    this.#allowedUntilMs = isManual ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
  }

  /** Filters incoming messages: drops pre-vote responses while this node may not bootstrap a cluster. */
  admit(messages: readonly NodeMessage[]): readonly NodeMessage[] {
    if (this.#hasLog || monotonicMs() < this.#allowedUntilMs) return messages;
    return messages.filter(({ type }) => type !== 'prevote.response');
  }

  /**
   * Bootstraps the cluster if all its initial members respond and none of them has a log.
   * @returns false if the cluster already exists
   * @throws HttpError 503 if an initial member does not respond, or no leader is elected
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
        `a new cluster needs all its initial members, but there is no response from ${silent().join(', ')}`,
      );
    this.#allowedUntilMs = Math.max(this.#allowedUntilMs, monotonicMs() + INIT_MS);
    await waitFor(() => this.#hasLog);
    if (!this.#hasLog) throw unavailable('the initial members have not elected a leader; see their logs');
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
