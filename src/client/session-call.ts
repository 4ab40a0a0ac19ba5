import { type ClockToken, formatToken, parseToken, type SessionToken } from '../../machines/session/token.ts';
import type { ClientConnection } from './connection.ts';
import type { ClusterRequest } from './request.ts';
import { inBrief, RequestFailed } from './request-failed.ts';
import { type FailedAttempt, INDEX, type ServedReply } from './responses.ts';
import { describeRefusedToken, LEAST_TIME_TO_WAIT_MS, SESSION, STAMP } from './wire/sessions.ts';

/** Without the token of a write, a later read of the session could miss that write. */
const NO_TOKEN: FailedAttempt = {
  reason: 'the response has no Actorum-Session; configure the proxy to forward this header',
  applied: 'unknown',
  isTransient: false,
};

/** Applies a session to the attempts of one call. */
export class SessionCall {
  /** Whether the call fails rather than break a session guarantee. */
  readonly isStrict: boolean;
  readonly #connection: ClientConnection;
  /** The session's token at the start of the call. A later one could keep moving ahead of the nodes. */
  readonly #token: SessionToken;
  readonly #tokenText: string;
  readonly #request: ClusterRequest;
  /** The part of the token that the call still asks for, once it has given up on the whole. Empty if it asks for none. */
  #part: ClockToken | null = null;
  /** The header in which the latest attempt has carried the token. */
  #header: typeof INDEX | typeof SESSION | null = null;

  /** @throws RequestFailed with status 410, once, if the session was created with a malformed token */
  constructor(connection: ClientConnection, request: ClusterRequest) {
    const { malformedToken, consistency, token } = connection;
    this.#connection = connection;
    this.isStrict = consistency === 'session' || request.consistency === 'session';
    this.#request = request;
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
    return this.#header === INDEX || (this.#header === null && this.isStrict && this.#token !== 0);
  }

  get ownsPool(): boolean {
    return this.#connection.ownsPool;
  }

  /** Whether the call is a read that asks only for the latest writes of its own keys. */
  get isNarrowed(): boolean {
    return this.#part !== null && this.#part.length > 0;
  }

  /**
   * Asks for a smaller part of the token, and marks the result as stale. A read first keeps the latest writes of its own
   * keys. A write needs none: its timestamp or its context orders it after the earlier ones.
   * @returns false if the session is strict, or no part is left
   */
  askForLess(): boolean {
    if (this.isStrict || this.#part?.length === 0) return false;
    const { method, path, key } = this.#request;
    const ownWrites = this.#connection.ownWrites!;
    if (this.#part !== null || method !== 'GET') this.#part = [];
    else this.#part = path.startsWith('/kv/') ? ownWrites.coverKey(key) : ownWrites.coverPrefix(key);
    return true;
  }

  /** Adds the token to an attempt that needs it. */
  addToken(request: ClusterRequest, leftMs: number): ClusterRequest {
    this.#header = this.#chooseHeader(request);
    if (this.#header === null) return request;
    const part = this.#part;
    const headers = {
      ...request.headers,
      [this.#header]: part === null ? this.#tokenText : formatToken(part),
    };
    // The nodes have already waited for the whole token.
    const timeoutMs = this.isNarrowed ? Math.min(leftMs, LEAST_TIME_TO_WAIT_MS - 1) : leftMs;
    if (this.#header === SESSION && timeoutMs < LEAST_TIME_TO_WAIT_MS)
      headers['actorum-timeout-ms'] = String(timeoutMs);
    const stamp = part !== null && request.method !== 'GET' && this.#connection.ownWrites!.stamp;
    if (stamp) headers[STAMP] = stamp;
    return { ...request, headers };
  }

  #chooseHeader({ method, consistency }: ClusterRequest): typeof INDEX | typeof SESSION | null {
    const token = this.#token;
    if (this.#connection.pool.mode === null && typeof token === 'number')
      return consistency === 'session' ? INDEX : null;
    // A node of the previous release lets a write replace its entry only with this header.
    if (token === 0) return this.isStrict && method !== 'GET' ? SESSION : null;
    return this.#part?.length === 0 && method === 'GET' ? null : SESSION;
  }

  /** Updates the session with the result of an attempt, and returns what that result means for the call. */
  review(request: ClusterRequest, given: ServedReply | FailedAttempt): ServedReply | FailedAttempt {
    const connection = this.#connection;
    const result = 'index' in given ? this.#checkIndex(request, given) : given;
    if ('index' in result) {
      if (result.token === undefined) {
        if (request.method !== 'GET') connection.recordWrite(result.index, this.#token);
        connection.saw(result.index);
      } else if (request.method !== 'GET') {
        const token = parseToken(result.token);
        if (token !== null)
          connection.saw(token, this.#header === SESSION && this.#part === null ? this.#token : 0);
        else if (this.isStrict) return NO_TOKEN;
        // A node names the write itself last.
        if (Array.isArray(token)) connection.ownWrites?.add(request.key, token.at(-1), result.stamp ?? null);
      }
      return this.#part === null ? result : { ...result, stale: true };
    }
    if (result.newToken === undefined) return result;
    if (this.#part === null) connection.restart(result.newToken, this.#token);
    if (this.isStrict || this.#header !== SESSION) return result;
    this.#part = [];
    return { ...result, isTransient: true, isBehind: true };
  }

  /** Refuses a read from a log that has not issued the token. A linearizable read does not show the token to the node. */
  #checkIndex({ method, path }: ClusterRequest, reply: ServedReply): ServedReply | FailedAttempt {
    const { index, mode, status } = reply;
    const token = this.#token;
    if (method !== 'GET' || mode !== null) return reply;
    // A store may count the indexes of each actor apart.
    if (typeof token === 'number' && (index >= token || !path.startsWith('/kv'))) return reply;
    if (this.isStrict) {
      const reason = describeRefusedToken(`${inBrief(this.#tokenText)} was not issued by this cluster`);
      return { reason, status: 410, applied: false, isTransient: false, newToken: index };
    }
    const why = 'the node belongs to another cluster, or was restored from a backup';
    const reason = `the response is from index ${index}, but this client has seen index ${this.#tokenText}: ${why}`;
    return { reason, status, applied: false, isTransient: true };
  }
}
