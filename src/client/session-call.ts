import { parseToken, type SessionToken } from '../../machines/session/token.ts';
import type { ClientConnection } from './connection.ts';
import type { ClusterNode } from './nodes.ts';
import type { ClusterRequest } from './request.ts';
import { inBrief, RequestFailed } from './request-failed.ts';
import { type FailedAttempt, INDEX, type ServedReply } from './responses.ts';
import { describeRefusedToken, LEAST_TIME_TO_WAIT_MS, SESSION } from './wire/sessions.ts';

/** One URL may be a load balancer, so a round has at least this many attempts. */
const MIN_ATTEMPTS = 3;
/** The pause after a round in which no node had the token. */
const ROUND_PAUSE_MS = 100;
/** A call that may be stale does not wait for a node that has failed within this time. */
const RECENT_FAILURE_MS = 5000;

/** Without the token of a write, a later read of the session could miss that write. */
const NO_TOKEN: FailedAttempt = {
  reason: 'the response has no Actorum-Session; configure the proxy to forward this header',
  applied: 'unknown',
  isTransient: false,
};

/**
 * Applies a session to the attempts of one call. A node that lacks one session's token is healthy for all others, so
 * only this call avoids it.
 */
export class SessionCall {
  /** The latest node that has responded to a probe. */
  probed: ClusterNode | null = null;
  readonly #connection: ClientConnection;
  /** Whether the call fails rather than break a session guarantee. */
  readonly #isStrict: boolean;
  /** The session's token at the start of the call. A later one could keep moving ahead of the nodes. */
  readonly #token: SessionToken;
  readonly #tokenText: string;
  /** The nodes that have lacked the token in this round, once for each attempt. */
  #behind: ClusterNode[] = [];
  /** Whether the call has dropped the token. */
  #isStale = false;
  /** The header in which the latest attempt has carried the token. */
  #header: typeof INDEX | typeof SESSION | null = null;

  /** @throws RequestFailed with status 410, once, if the session was created with a malformed token */
  constructor(connection: ClientConnection, request: ClusterRequest) {
    const { malformedToken, consistency, token } = connection;
    this.#connection = connection;
    this.#isStrict = consistency === 'session' || request.consistency === 'session';
    this.#token = token;
    this.#tokenText = connection.tokenText;
    if (malformedToken === null) return;
    connection.malformedToken = null;
    throw new RequestFailed(
      { ...request, applied: false, status: 410, node: undefined, attempts: 0 },
      describeRefusedToken(`${inBrief(malformedToken)} is malformed`),
    );
  }

  /** Whether the latest attempt was meant for a store with a log, and must be repeated for the conflict store. */
  get hasAssumedLog(): boolean {
    return this.#header === INDEX || (this.#header === null && this.#isStrict && this.#token !== 0);
  }

  /** Returns the client's current node, or another one if that lacks the token. */
  chooseNode(nowMs: number): ClusterNode {
    const current = this.#connection.pool.nodes.choose(nowMs);
    return this.#behind.includes(current) ? (this.#findUntried(nowMs) ?? current) : current;
  }

  #findUntried(nowMs: number): ClusterNode | undefined {
    const isUsable = ({ readyAtMs, failures, failedAtMs }: ClusterNode) =>
      readyAtMs <= nowMs && (this.#isStrict || failures === 0 || failedAtMs < nowMs - RECENT_FAILURE_MS);
    return this.#connection.pool.nodes.all.find((node) => !this.#behind.includes(node) && isUsable(node));
  }

  /**
   * Whether a write must first find out if this node responds. The client's own node would accept the write without the
   * token, but a silent one would leave its outcome unknown.
   */
  needsProbe({ method }: ClusterRequest, node: ClusterNode): boolean {
    const isDetour = this.#behind.length > 0 && !this.#behind.includes(node);
    return isDetour && !this.#isStrict && method !== 'GET' && node !== this.probed;
  }

  /** Limits the wait for a silent node, so that time remains for a stale read from one that responds. */
  limitTimeout(timeoutMs: number, leftMs: number): number {
    return this.#isStrict || this.#behind.length === 0
      ? timeoutMs
      : Math.min(timeoutMs, Math.ceil(leftMs / 2));
  }

  /** Adds the token to an attempt that needs it. */
  addToken(request: ClusterRequest, leftMs: number): ClusterRequest {
    this.#header = this.#chooseHeader(request);
    if (this.#header === null) return request;
    const headers = { ...request.headers, [this.#header]: this.#isStale ? '0' : this.#tokenText };
    if (this.#header === SESSION && leftMs < LEAST_TIME_TO_WAIT_MS)
      headers['actorum-timeout-ms'] = String(leftMs);
    return { ...request, headers };
  }

  #chooseHeader({ method, consistency }: ClusterRequest): typeof INDEX | typeof SESSION | null {
    const token = this.#token;
    if (this.#connection.pool.mode === null && typeof token === 'number')
      return consistency === 'session' ? INDEX : null;
    // Even without a token, the header marks a write, so that it replaces what its node holds.
    if (token === 0) return this.#isStrict && method !== 'GET' ? SESSION : null;
    return this.#isStale && method === 'GET' ? null : SESSION;
  }

  /** Updates the session with the result of an attempt, and returns what that result means for the call. */
  review(
    request: ClusterRequest,
    node: ClusterNode,
    given: ServedReply | FailedAttempt,
  ): ServedReply | FailedAttempt {
    const connection = this.#connection;
    const result = 'index' in given ? this.#checkIndex(request, given) : given;
    if ('index' in result) {
      if (result.token === undefined) {
        if (request.method !== 'GET') connection.recordWrite(result.index, this.#token);
        connection.saw(result.index);
      } else if (request.method !== 'GET') {
        const token = parseToken(result.token);
        if (token !== null)
          connection.saw(token, this.#header === SESSION && !this.#isStale ? this.#token : 0);
        else if (this.#isStrict) return NO_TOKEN;
      }
      if (this.#behind.length > 0 && connection.ownsPool) connection.pool.nodes.prefer(node);
      return this.#isStale ? { ...result, stale: true } : result;
    }
    if (result.newToken === undefined) return result;
    connection.restart(result.newToken, this.#token);
    if (this.#isStrict || this.#header !== SESSION) return result;
    this.#isStale = true;
    return { ...result, isTransient: true, isBehind: true };
  }

  /** Refuses a read from a log that has not issued the token. A linearizable read does not show the token to the node. */
  #checkIndex({ method, path }: ClusterRequest, reply: ServedReply): ServedReply | FailedAttempt {
    const { index, mode, status } = reply;
    const token = this.#token;
    if (method !== 'GET' || mode !== null) return reply;
    // A store may count the indexes of each actor apart.
    if (typeof token === 'number' && (index >= token || !path.startsWith('/kv'))) return reply;
    if (this.#isStrict) {
      const reason = describeRefusedToken(`${inBrief(this.#tokenText)} was not issued by this cluster`);
      return { reason, status: 410, applied: false, isTransient: false, newToken: index };
    }
    const why = 'the node belongs to another cluster, or was restored from a backup';
    const reason = `the response is from index ${index}, but this client has seen index ${this.#tokenText}: ${why}`;
    return { reason, status, applied: false, isTransient: true };
  }

  /**
   * Notes that a node lacks the token. After a whole round, a call that is not strict continues without the token.
   * @returns the pause before the next attempt in milliseconds, or null if the call should fail now
   */
  passOver(node: ClusterNode, nowMs: number, leftMs: number): number | null {
    this.#behind.push(node);
    const isRoundOver = this.#behind.length >= MIN_ATTEMPTS && this.#findUntried(nowMs) === undefined;
    if (!isRoundOver) return 0;
    this.#behind = [];
    this.#isStale = !this.#isStrict;
    if (this.#isStale) return 0;
    // The deadline must not interrupt an attempt, because the outcome of a write would be unknown.
    return leftMs < LEAST_TIME_TO_WAIT_MS / 2 ? null : ROUND_PAUSE_MS;
  }
}
