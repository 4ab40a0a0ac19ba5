import type { ClusterNode, Nodes } from './nodes.ts';
import { randomBits } from './platform.ts';
import type { FailedAttempt, ServedReply } from './responses.ts';
import type { SessionCall } from './session-call.ts';
import { LEAST_TIME_TO_WAIT_MS } from './wire/sessions.ts';

/** One URL may be a load balancer, so a round has at least this many attempts. */
const MIN_ATTEMPTS = 3;
/** A balancer may choose at random. Of three nodes, so many attempts miss the right one once in 3,000 calls. */
const BALANCER_ATTEMPTS = 20;
/** The pause after a round in which no node had the token. */
const ROUND_PAUSE_MS = 100;
/** The pause of a call after a partial outage without `Retry-After`. */
const PARTIAL_PAUSE_MS = 100;
/** For this long, a failure or a missed majority lets a call prefer other nodes. */
const RECENT_MS = 5000;

/**
 * Chooses the nodes for one call. A node can be healthy, and still not serve this call, so only the call avoids it:
 *
 * - In a partial outage, such as that of one actor's owner, the call waits before it asks that node again.
 * - If a node lacks the session's token, or a majority for a write, the call asks the others in a *round*. After each
 *   round it asks for less. A write first gives up the majority, so that one node keeps all writes of the client. Only
 *   then does a call ask for less of its token, unless its session is strict.
 * - In its last round with a token, a read also asks the nodes that have failed recently, because it would otherwise
 *   return an older value than the client has written.
 */
export class Route {
  /** The latest node that has responded to a probe. */
  probed: ClusterNode | null = null;
  /** Whether a write accepts a node without a majority. */
  maySettle = false;
  readonly #nodes: Nodes;
  readonly #session: SessionCall;
  readonly #isWrite: boolean;
  /** The nodes that have lacked the token, and a majority, in this round, once for each attempt. */
  #behind: ClusterNode[] = [];
  #cutOff: ClusterNode[] = [];
  /** The nodes that have failed in the last round with a token. */
  readonly #unreachable: ClusterNode[] = [];
  #pausedUntilMs: Map<ClusterNode, number> | null = null;

  constructor(nodes: Nodes, session: SessionCall, isWrite: boolean) {
    this.#nodes = nodes;
    this.#session = session;
    this.#isWrite = isWrite;
  }

  /** Returns the client's current node, or another one if that cannot serve this call. */
  choose(nowMs: number): ClusterNode {
    const current = this.#nodes.choose(nowMs);
    const node = this.#avoids(current, nowMs) ? (this.#findUntried(nowMs) ?? current) : current;
    if (this.#pausedUntilMs === null || this.getReadyAtMs(node) <= nowMs) return node;
    return this.#nodes.all.reduce((a, b) => (this.getReadyAtMs(b) < this.getReadyAtMs(a) ? b : a), node);
  }

  /** Returns when this call may ask a node. */
  getReadyAtMs(node: ClusterNode): number {
    return this.#mustAsk(node) ? 0 : Math.max(node.readyAtMs, this.#pausedUntilMs?.get(node) ?? 0);
  }

  #mustAsk(node: ClusterNode): boolean {
    return this.#session.isNarrowed && !this.#unreachable.includes(node);
  }

  #avoids(node: ClusterNode, nowMs: number): boolean {
    if (this.#session.isNarrowed && !this.#mustAsk(node)) return true;
    return this.#behind.includes(node) || this.#lacksMajority(node, nowMs);
  }

  #lacksMajority(node: ClusterNode, nowMs: number): boolean {
    if (!this.#isWrite || this.maySettle) return false;
    return this.#cutOff.includes(node) || node.missedMajorityAtMs > nowMs - RECENT_MS;
  }

  /** Whether the call can succeed at a node that it has passed over, and so should not wait for a doubtful one. */
  get #hasFallback(): boolean {
    return !this.#session.isStrict || this.#behind.length === 0 || this.#cutOff.length > 0;
  }

  #findUntried(nowMs: number): ClusterNode | undefined {
    const untried = this.#nodes.all.filter((node) => !this.#avoids(node, nowMs));
    return untried.find((node) => this.#isUsable(node, nowMs)) ?? untried.find((node) => this.#mustAsk(node));
  }

  #isUsable(node: ClusterNode, nowMs: number): boolean {
    const isDoubtful = node.failures > 0 && node.failedAtMs >= nowMs - RECENT_MS;
    return this.getReadyAtMs(node) <= nowMs && !(isDoubtful && this.#hasFallback);
  }

  /** Whether a write must first find out if this node responds, because a silent one would leave its outcome unknown. */
  needsProbe(node: ClusterNode, nowMs: number): boolean {
    if (!this.#isWrite || node === this.probed || !this.#hasFallback) return false;
    const isDetour = this.#passed > 0 || this.#avoids(this.#nodes.choose(nowMs), nowMs);
    return isDetour && !this.#avoids(node, nowMs);
  }

  get #passed(): number {
    return this.#behind.length + this.#cutOff.length;
  }

  /** Limits the wait for a silent node, so that time remains for a stale read from one that responds. */
  limitTimeout(timeoutMs: number, leftMs: number): number {
    const mayBeStale = this.#session.isNarrowed || (!this.#session.isStrict && this.#behind.length > 0);
    return mayBeStale ? Math.min(timeoutMs, Math.ceil(leftMs / 2)) : timeoutMs;
  }

  /** Notes a success. After a detour, later calls start at this node, unless it suits only this session's token. */
  served(node: ClusterNode, { status, mode }: ServedReply, nowMs: number): void {
    const current = this.#nodes.choose(nowMs);
    const isBetter =
      this.#lacksMajority(current, nowMs) ||
      this.#pausedUntilMs?.has(current) ||
      (this.#behind.length > 0 && this.#session.ownsPool);
    if (isBetter) this.#nodes.prefer(node);
    // The node has the write, so a repetition would be a second one. Only the later writes can go elsewhere.
    if (mode !== null && status === 202 && !this.maySettle) node.missedMajorityAtMs = nowMs;
  }

  /**
   * Notes a failed attempt.
   * @returns the pause before the next attempt in milliseconds, or null if the call should fail now
   */
  failed(node: ClusterNode, failure: FailedAttempt, nowMs: number, leftMs: number): number | null {
    if (failure.isPartial) {
      const jitter = 1 + (randomBits() % 1000) / 10_000;
      this.#pausedUntilMs ??= new Map();
      this.#pausedUntilMs.set(node, nowMs + jitter * (failure.pauseMs ?? PARTIAL_PAUSE_MS));
    }
    if (failure.isBehind) this.#behind.push(node);
    else if (failure.isCutOff) this.#cutOff.push(node);
    else if (this.#session.isNarrowed && !failure.isOverloaded && !failure.isTooLarge)
      this.#unreachable.push(node);
    else return 0;
    const isOver = this.#hasAskedEnough(leftMs) && this.#findUntried(nowMs) === undefined;
    return isOver ? this.#endRound(nowMs, leftMs) : 0;
  }

  /** Whether the client has the URLs of the nodes themselves, and not those of load balancers. */
  get #listsNodes(): boolean {
    return this.#nodes.all.length >= MIN_ATTEMPTS;
  }

  /**
   * A repetition helps if it reaches another node behind a load balancer, or gives the token time to arrive. So a client
   * that lists the nodes themselves asks each only once for a majority, or for a part of its token.
   */
  #hasAskedEnough(leftMs: number): boolean {
    const { isNarrowed } = this.#session;
    if (this.#listsNodes && (isNarrowed || this.#behind.length === 0)) return true;
    const triesLonger = isNarrowed && this.#nodes.all.length === 1 && leftMs >= LEAST_TIME_TO_WAIT_MS;
    return this.#passed >= (triesLonger ? BALANCER_ATTEMPTS : MIN_ATTEMPTS);
  }

  #endRound(nowMs: number, leftMs: number): number | null {
    const settles = this.#nodes.all.some((node) => this.#lacksMajority(node, nowMs));
    const asksForLess = !settles && this.#session.askForLess();
    // A node that has just lacked the token is not asked for it again.
    if (!settles || !this.#listsNodes) this.#behind = [];
    this.#cutOff = [];
    if (settles || asksForLess) {
      // Without its token, a write may find a majority again.
      this.maySettle = settles;
      return 0;
    }
    // The deadline must not interrupt an attempt, because the outcome of a write would be unknown.
    return leftMs < LEAST_TIME_TO_WAIT_MS / 2 ? null : ROUND_PAUSE_MS;
  }
}
