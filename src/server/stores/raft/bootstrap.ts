import { ERROR } from '../../../../machines/error-codes.ts';
import type { NodeMessage } from '../../../../machines/maelstrom/index.ts';
import { lastIndex } from '../../../../machines/raft/index.ts';
import { monotonicMs, pollUntil } from '../../../core/platform/index.ts';
import type { RaftReplica } from '../../../core/replica/raft/index.ts';
import type { Notice } from '../../../core/wire/index.ts';
import type { PeerTransport } from '../../transport/peer-transport.ts';
import { operationFailed, unavailable } from '../../util/http-error.ts';
import { describeSurvivors } from './advice.ts';
import type { HealthMonitor } from './health.ts';

/** How long `init` waits for the initial members to respond, and then again for them to elect a leader. */
const INIT_MS = 8000;

type BootstrapDependencies = {
  readonly id: string;
  readonly replica: RaftReplica;
  readonly health: HealthMonitor;
  readonly transport: Pick<PeerTransport, 'peers'>;
  /** Whether only `init` bootstraps a cluster. */
  readonly isManualInit?: boolean;
  /** How long this node waits for the members of an existing cluster to connect, before it bootstraps one. */
  readonly listeningMs?: number;
  notify(notice: Notice): void;
};

/**
 * Decides whether a node with an empty log may bootstrap a cluster (docs/raft.md#recovering-nodes). Such a node cannot
 * tell a first start from a lost data directory. Raft asks all initial members, but does not know the later ones. To
 * block the first election, this class drops its messages, which Raft treats as lost.
 */
export class Bootstrap {
  readonly #deps: BootstrapDependencies;
  /** The monotonic times between which this node may bootstrap a cluster. */
  readonly #allowedFromMs: number;
  #allowedUntilMs: number;
  #hasWarned = false;

  constructor(deps: BootstrapDependencies) {
    this.#deps = deps;
    this.#allowedFromMs = monotonicMs() + (deps.listeningMs ?? 0);
    this.#allowedUntilMs = deps.isManualInit ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
  }

  /** Filters incoming messages: drops those that would let this node bootstrap a cluster while it may not. */
  admit(messages: readonly NodeMessage[]): readonly NodeMessage[] {
    if (this.#hasLog) return messages;
    const obstacle = this.obstacle;
    if (obstacle !== null) {
      const admitted = messages.filter((message) => !advancesFirstElection(message));
      if (admitted.length < messages.length && !this.#hasWarned) {
        this.#hasWarned = true;
        this.#deps.notify({ kind: 'recovering', text: obstacle });
      }
      return admitted;
    }
    const nowMs = monotonicMs();
    if (nowMs >= this.#allowedFromMs && nowMs < this.#allowedUntilMs) return messages;
    return messages.filter(({ type }) => type !== 'prevote.response');
  }

  /**
   * Says which later members of an existing cluster have connected to this empty initial member; null if none has. They
   * count until this node restarts, because an operator stops them in order to recover their data.
   */
  get obstacle(): string | null {
    const { id, transport } = this.#deps;
    const { peers, membership, snapshots } = this.#deps.replica.raft.snapshot.context;
    if (this.#hasLog || snapshots.incoming !== null || membership.voters.length === 0) return null;
    const survivors = transport.peers().filter((peer) => peer.hasCluster && !peers.includes(peer.id));
    return survivors.length === 0 ? null : describeSurvivors(id, survivors.map((peer) => peer.id).toSorted());
  }

  /**
   * Bootstraps the cluster if all its initial members respond and none of them has a log.
   * @returns false if the cluster already exists
   * @throws HttpError 503 if an initial member does not respond, or no leader is elected; 409 if a node of an
   *   earlier cluster has connected
   */
  async init(): Promise<boolean> {
    const { peers, membership } = this.#deps.replica.raft.snapshot.context;
    const exists = () =>
      this.#hasLog || membership.voters.length === 0 || peers.some((peer) => this.#deps.health.hasLog(peer));
    const silent = () => peers.filter((peer) => this.#deps.health.hasLog(peer) === null);
    await pollUntil(() => exists() || this.obstacle !== null || silent().length === 0, INIT_MS);
    if (exists()) return false;
    if (this.obstacle !== null) throw operationFailed({ code: ERROR.abort, text: this.obstacle });
    if (silent().length > 0)
      throw unavailable(
        `a new cluster needs all its initial members, but there is no response from ${silent().join(', ')}`,
      );
    this.#allowedUntilMs = Math.max(this.#allowedUntilMs, monotonicMs() + INIT_MS);
    await pollUntil(() => this.#hasLog, INIT_MS);
    if (!this.#hasLog) throw unavailable('the initial members have not elected a leader; see their logs');
    return true;
  }

  get #hasLog(): boolean {
    return lastIndex(this.#deps.replica.raft.snapshot.context.log) > 0;
  }
}

/** Whether the message asks for a vote for an empty log, or grants this node one. */
function advancesFirstElection(message: NodeMessage): boolean {
  if (message.type === 'prevote.request' || message.type === 'vote.request') return message.lastIndex === 0;
  return (message.type === 'prevote.response' || message.type === 'vote.response') && message.granted;
}
