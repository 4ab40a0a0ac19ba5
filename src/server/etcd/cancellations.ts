import { constants, type Http2Session, type ServerHttp2Stream } from 'node:http2';
import type { TLSSocket } from 'node:tls';
import { monotonicMs } from '../../core/platform/index.ts';

/**
 * Node.js ends a connection after 1,000 cancelled streams, against the attack "rapid reset" (CVE-2023-44487). But etcd's
 * clients cancel a stream after each `KeepAliveOnce` and each watch. So the port lifts that limit, and applies it only to
 * what the attack needs: calls that a client without a certificate ends before their response.
 */

/** Options of an HTTP/2 server. */
export const UNLIMITED_RESETS = { streamResetBurst: 2 ** 32 - 1, streamResetRate: 2 ** 32 - 1 } as const;

/** The defaults of Node.js. */
const LIMIT = { burst: 1000, perMs: 33 / 1000 } as const;

const buckets = new WeakMap<Http2Session, { readonly tokens: number; readonly atMs: number }>();

/** Counts a call against the limit of its connection, if it ends without a response. */
export function limitCancellations(stream: ServerHttp2Stream): void {
  const { session } = stream;
  stream.on('close', () => {
    if (stream.headersSent || session === undefined || session.destroyed) return;
    if ((session.socket as TLSSocket).authorized) return;
    const nowMs = monotonicMs();
    const before = buckets.get(session) ?? { tokens: LIMIT.burst, atMs: nowMs };
    const tokens = Math.min(LIMIT.burst, before.tokens + (nowMs - before.atMs) * LIMIT.perMs) - 1;
    buckets.set(session, { tokens, atMs: nowMs });
    if (tokens >= 0) return;
    session.goaway(constants.NGHTTP2_ENHANCE_YOUR_CALM);
    session.destroy();
  });
}
