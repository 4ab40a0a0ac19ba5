import { Subject } from 'rxjs';
import { createActor } from 'xstate';
import { type SessionEvent, sessionMachine } from '../../machines/session/session.machine.ts';
import { formatToken, parseToken, type SessionToken } from '../../machines/session/token.ts';
import type { Consistency } from './options.ts';
import { OwnWrites } from './own-writes.ts';
import type { ConnectionPool } from './pool.ts';

/** One session on the connections of a client. Creating it sends nothing, and it needs no cleanup. */
export class ClientConnection {
  readonly pool: ConnectionPool;
  /** Whether this is the session of `connect`, which alone may close the pool. */
  readonly ownsPool: boolean;
  /** The default for reads. */
  readonly consistency: Consistency;
  /** Null for a strict session, which always asks for its whole token. */
  readonly ownWrites: OwnWrites | null;
  /** A malformed token, until a call has reported it. */
  malformedToken: string | null = null;
  readonly #session = createActor(sessionMachine).start();
  readonly #shown = new Subject<SessionEvent>();
  #formatted = { token: 0 as SessionToken, text: '0' };
  /** The latest write whose index the session has ignored, because it had this token. */
  #ignoredWrite = { token: 0 as SessionToken, index: 0 };

  /** @param text the token of a session to continue; omitted for the client's own session */
  constructor(pool: ConnectionPool, text?: string) {
    this.pool = pool;
    this.ownsPool = text === undefined;
    this.consistency = this.ownsPool ? pool.options.consistency : 'session';
    this.ownWrites = this.consistency === 'session' ? null : new OwnWrites();
    this.#shown.subscribe((event) => this.#session.send(event));
    if (!text) return;
    const token = parseToken(text);
    if (token === null) this.malformedToken = text;
    else this.saw(token);
  }

  get token(): SessionToken {
    const { clock, lastSeenIndex } = this.#session.getSnapshot().context;
    return clock ?? lastSeenIndex;
  }

  get tokenText(): string {
    const { token } = this;
    if (token !== this.#formatted.token) this.#formatted = { token, text: formatToken(token) };
    return this.#formatted.text;
  }

  /**
   * Remembers the token of a response.
   * @param sent the token that the node has checked for this request, if any
   */
  saw(token: SessionToken, sent: SessionToken = 0): void {
    if (typeof token === 'number') this.#shown.next({ type: 'index.shown', index: token });
    else
      this.#shown.next({
        type: 'clock.shown',
        clock: token,
        replaced: typeof sent === 'number' ? [] : sent,
      });
  }

  /**
   * Keeps the index of a write for `restart`, if it does not exceed the token. A concurrent read may refuse that token.
   * @param token the session's token at the start of the write
   */
  recordWrite(index: number, token: SessionToken): void {
    if (typeof token === 'number' && index > token) return;
    if (token !== this.#ignoredWrite.token || index > this.#ignoredWrite.index)
      this.#ignoredWrite = { token, index };
  }

  /** Replaces a token that the cluster has refused. What concurrent calls have seen since then stays in the session. */
  restart(token: SessionToken, refused: SessionToken): void {
    if (this.token === refused) this.#shown.next({ type: 'token.refused' });
    this.saw(token, refused);
    if (typeof token === 'number' && this.#ignoredWrite.token === refused) this.saw(this.#ignoredWrite.index);
    this.#ignoredWrite = { token: 0, index: 0 };
  }
}
