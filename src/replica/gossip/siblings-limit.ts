import type { VersionVector } from '../../../machines/clocks/version-vector.ts';
import { type ClientOutcome, ERROR } from '../../../machines/operations.ts';
import { read, type Versions } from '../../../machines/register/versions.ts';

/**
 * The limits for the versions of one key. A write beyond them is refused, and no version is ever dropped.
 *
 * - Number: each write costs time for every version of its key, and so does each later write, because the version
 *   vector keeps an entry for each. Clients that write without a context would add versions for ever.
 * - Size: all versions of a key travel in one message, whose length is bounded. After a partition, a key holds what each
 *   node has written to it last. So each node may fill only its share of a message, and together the versions always fit.
 */

/** The most versions beside which a client may add another one. Riak has the same default (`object.siblings.maximum`). */
export const MAX_SIBLINGS = 100;

/** The most bytes for the versions of a key: a line of 16 MiB, less 64 KiB for the rest of the message. */
export const VERSIONS_LIMIT_BYTES = 16 * 1024 * 1024 - 64 * 1024;

/**
 * The most actors in the version vectors of a key, including those that a context names. The key keeps an entry for
 * each.
 */
export const MAX_ACTORS = 1000;

/** Smaller requests to keys with fewer versions always fit, so their sizes are not computed. */
const SMALL_BYTES = 16 * 1024;
const FEW = 64;

const utf8 = new TextEncoder();

const ADVICE = 'read the key, and write with the context of that read';

type Refusal = Extract<ClientOutcome, { type: 'error' }>;

/**
 * Checks the context of a write or a deletion. It may name events that have not arrived at this node yet. Events that
 * do not exist would stay in the key's versions for ever.
 *
 * @returns the error for the client; null if the context is acceptable
 */
export function contextRefusalOf(versions: Versions, context: VersionVector, nodes: number): Refusal | null {
  // A single node accepts few names from contexts (owner.ts).
  if (nodes === 1 || versions.length + context.length <= MAX_ACTORS) return null;
  const known = new Set(versions.map(({ actor }) => actor));
  const unknown = context.filter(([actor]) => !known.has(actor)).length;
  if (unknown === 0 || known.size + unknown <= MAX_ACTORS) return null;
  const text = `"context" names ${unknown} actors that this node does not know, and the key has ${known.size}; the limit is ${MAX_ACTORS}; ${ADVICE}`;
  return { type: 'error', code: ERROR.temporarilyUnavailable, text };
}

/**
 * Checks that a write fits beside the versions that it does not replace.
 *
 * @param bytes the length of the request
 * @param context the versions that the write replaces
 * @param nodes the size of the cluster
 * @returns the error for the client; null if the write fits
 */
export function refusalOf(
  versions: Versions,
  bytes: number,
  context: VersionVector,
  nodes: number,
): Refusal | null {
  const refusal = contextRefusalOf(versions, context, nodes);
  if (refusal !== null) return refusal;
  const seen = new Map(context);
  const isKept = ({ actor, count }: Versions[number]): boolean => count > (seen.get(actor) ?? 0);
  const alive = versions.length < MAX_SIBLINGS ? 0 : read(versions).length;
  // A write that replaces a version does not add to them. After a partition there may be more than the limit.
  if (alive >= MAX_SIBLINGS && versions.every((slot) => slot.version === null || isKept(slot))) {
    const text = `the key has ${alive} versions that "context" does not cover; the limit is ${MAX_SIBLINGS}; ${ADVICE}`;
    return { type: 'error', code: ERROR.temporarilyUnavailable, text };
  }
  // A single node sends no versions to others.
  if (nodes === 1 || (bytes <= SMALL_BYTES && versions.length <= FEW)) return null;
  const limit = Math.floor(VERSIONS_LIMIT_BYTES / nodes);
  if (bytes > limit) {
    const text = `the write takes ${bytes} bytes; in a cluster of ${nodes} nodes the limit is ${limit}`;
    return { type: 'error', code: ERROR.malformedRequest, text };
  }
  const kept = versions.filter(isKept);
  const taken = utf8.encode(JSON.stringify(kept)).length;
  if (taken + bytes <= limit) return null;
  const beside = `the key keeps ${kept.length} versions that "context" does not cover, of ${taken} bytes`;
  const text = `${beside}; with this write of ${bytes} bytes they exceed the limit of ${limit}; ${ADVICE}`;
  return { type: 'error', code: ERROR.temporarilyUnavailable, text };
}
