import { createHash } from 'node:crypto';
import type { FastifyRequest } from 'fastify';
import { canonical, fromJson, type Json } from '../../../machines/util/index.ts';
import type { ActorService } from '../actors/actor-service.ts';
import { nameOf } from '../actors/model/record.ts';
import { parseIdempotencyHeaders, scopeNumberedKey } from '../http/headers.ts';
import { ENVELOPE_BYTES, failure } from '../http/route-helpers.ts';
import { isPlainKey } from '../wire/operations.ts';

/**
 * A bulk change takes its actors out of its own filter, so a repetition that selected again would find others. The first
 * request with an idempotency key therefore stores its selection before it changes anything.
 */

/** The actors of one page of a bulk change. */
export type BulkSelection = {
  /** The id of each actor to change, and the index of its latest step. */
  readonly actors: readonly (readonly [id: string, index: number])[];
  /** The number of further selected actors that need no change. */
  readonly current: number;
  readonly next: string | null;
  /** The index at which the actors were listed. */
  readonly index: number;
};

/** A selection is the stored result of a `discard` for this id, which no actor can have. */
const NO_ACTOR = '.';

/**
 * Returns the selection of the first request with this idempotency key and query, and stores `fresh` if there was none.
 * @param scope the actor type, and the user whom the `authorize` hook has named. Users do not share selections
 * @throws HttpError if the store does not confirm it. No actor has been changed then
 */
export async function keepSelection(
  actors: ActorService,
  request: FastifyRequest,
  scope: { readonly type: string; readonly isChecked: boolean; readonly user: string | undefined },
  fresh: BulkSelection,
): Promise<BulkSelection> {
  const given = parseIdempotencyHeaders(request);
  if (given === null) return fresh;
  const { repeated: _, ...query } = request.query as { readonly [name: string]: Json };
  const digest = createHash('sha256')
    .update(canonical([query, scope.user ?? null]))
    .digest();
  const numbered = scope.isChecked ? scopeNumberedKey(nameOf(scope.type, NO_ACTOR), given) : given;
  // A caller may use its own key for all pages of a change.
  const idempotencyKey = isPlainKey(given)
    ? { ...given, clientId: `${given.clientId} ${digest.toString('base64url', 0, 16)}` }
    : numbered;
  const selection = JSON.stringify(fresh);
  const payloadHash = digest.readUInt32LE();
  const { outcome, index } = await actors.request(
    { type: 'discard', actor: scope.type, id: NO_ACTOR, idempotencyKey, payloadHash, selection },
    selection.length + ENVELOPE_BYTES,
  );
  if (index === null || outcome.type === 'error') throw failure(outcome);
  return outcome.type === 'txn_ok' ? (fromJson(outcome.result) as BulkSelection) : fresh;
}
