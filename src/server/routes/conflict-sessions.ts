import type { FastifyRequest } from 'fastify';
import { ERROR } from '../../../machines/error-codes.ts';
import { type ClockToken, formatToken, parseToken } from '../../../machines/session/token.ts';
import { describeRefusedToken, LEAST_TIME_TO_WAIT_MS, SESSION, STAMP } from '../../client/wire/sessions.ts';
import { monotonicMs } from '../../core/platform/index.ts';
import { parseDeadline } from '../http/deadlines.ts';
import { ENVELOPE_BYTES, failure } from '../http/route-helpers.ts';
import type { ConflictNode } from '../stores/conflict/conflict-node.ts';
import { HttpError, malformed, tokenRefused } from '../util/http-error.ts';

/**
 * Verifies the token in `Actorum-Session`, and waits until a node of the conflict store has its writes.
 * @throws HttpError 400 if the token is malformed, 410 if no node will ever see it, and 503 if another node may have
 */
export async function awaitSession(node: ConflictNode, request: FastifyRequest): Promise<ClockToken> {
  const text = String(request.headers[SESSION]);
  const token = parseToken(text);
  const quote = () => JSON.stringify(text.slice(0, 60));
  if (token === 0) return [];
  if (token === null) {
    const problem = describeRefusedToken(`${quote()} in Actorum-Session is malformed`);
    throw new HttpError(400, ERROR.malformedRequest, problem, {}, { newToken: '0' });
  }
  if (typeof token === 'number') throw tokenRefused(`${quote()} was not issued by this cluster`, '0');
  const verifications = token.map((event) => node.verifyEvent(event));
  if (verifications.includes('wrong')) {
    const rest = token.filter((_, i) => verifications[i] !== 'wrong');
    throw tokenRefused(`${quote()} was not issued by this cluster`, formatToken(rest));
  }
  const hasTime = parseDeadline(request) - monotonicMs() >= LEAST_TIME_TO_WAIT_MS;
  const verdict = verifications.includes('unknown') ? 'behind' : await node.awaitToken(token, hasTime);
  if (verdict === 'covered') return token;
  if (verdict === 'behind') {
    const problem = `${node.id} has not received all writes of this session; ask another node, or try again later`;
    throw new HttpError(503, ERROR.temporarilyUnavailable, problem, { 'retry-after': '1' }, { behind: true });
  }
  throw tokenRefused(
    `${quote()} names writes that no member has, for example because a disk was lost`,
    node.omitMissing(token),
  );
}

/**
 * Returns the timestamp in `Actorum-Stamp` as a field of the write. A stamp that the node cannot verify is ignored: it is
 * from another cluster, or from a node that started empty and may never return, so a refusal could last forever.
 * @throws HttpError 400 if the header is malformed
 */
export function parseStamp(node: ConflictNode, { headers }: FastifyRequest): { afterTs: number } | null {
  if (headers[STAMP] === undefined) return null;
  const text = String(headers[STAMP]);
  const afterTs = node.decodeStamp(text);
  if (afterTs !== 'malformed') return afterTs === null ? null : { afterTs };
  throw malformed(
    `Actorum-Stamp is ${JSON.stringify(text.slice(0, 60))}; send this header from the response to an earlier write unchanged`,
  );
}

/**
 * Waits until all earlier writes are on disk, then returns `state` unchanged. Callers pass the result of a read as
 * `state`, so that a client never sees a value that a crash could lose.
 */
export async function whenDurable<T>(node: ConflictNode, key: string, state: T): Promise<T> {
  if (node.isDurable && !node.isTraced) return state;
  // Only a trace needs the key itself. The empty key has no value to read from the disk.
  const outcome = await node.request({ type: 'kv_read', key: node.isTraced ? key : '' }, ENVELOPE_BYTES);
  if (outcome.type === 'error' && outcome.code !== ERROR.keyDoesNotExist) throw failure(outcome);
  return state;
}
