import type { VersionVector } from '../../../machines/clocks/version-vector.ts';
import { type ClientOutcome, ERROR } from '../../../machines/operations.ts';
import { read, type Versions } from '../../../machines/register/versions.ts';

/**
 * The limits for the versions of one key. A write that exceeds them is refused; no version is ever dropped.
 *
 * - Count: a write takes time for every version of its key, and the version vector keeps an entry for each. Clients
 *   that write without a context would otherwise add versions forever.
 * - Size: all versions of a key travel in one message of limited size. After a partition, a key holds the last writes
 *   of every node. So each node may fill only its share of a message, and the merged versions always fit.
 */

/** A write may not add a sibling to a key that has this many. Riak has the same default (`object.siblings.maximum`). */
export const MAX_SIBLINGS = 100;

/** The size limit for all versions of a key: the 16 MiB of a message, less 64 KiB for its other fields. */
export const VERSIONS_LIMIT_BYTES = 16 * 1024 * 1024 - 64 * 1024;

/** The maximum number of actors in a key's version vectors, including those in the context of a write. */
export const MAX_ACTORS = 1000;

/** A request within `SMALL_BYTES` to a key with at most `FEW_VERSIONS` versions skips the size check. */
const SMALL_BYTES = 16 * 1024;
const FEW_VERSIONS = 64;

const utf8 = new TextEncoder();

const ADVICE = 'read the key, and write with the context of that read';

type Refusal = Extract<ClientOutcome, { type: 'error' }>;

/**
 * Limits the unknown actors in the context of a write or a deletion. A valid context may name events that have not
 * reached this node yet, but invented ones would stay in the key's versions forever.
 *
 * @returns the error for the client; null if the context is acceptable
 */
export function checkContextLimit(versions: Versions, context: VersionVector, nodes: number): Refusal | null {
  // A single-node cluster already limits the actors that it takes from a context (owner.ts).
  if (nodes === 1 || versions.length + context.length <= MAX_ACTORS) return null;
  const known = new Set(versions.map(({ actor }) => actor));
  const unknown = context.filter(([actor]) => !known.has(actor)).length;
  if (unknown === 0 || known.size + unknown <= MAX_ACTORS) return null;
  const text = `"context" names ${unknown} actors that this node does not know, and the key has ${known.size}; the limit is ${MAX_ACTORS}; ${ADVICE}`;
  return { type: 'error', code: ERROR.temporarilyUnavailable, text };
}

/**
 * Checks that the key stays within its limits after a write.
 *
 * @param bytes the length of the request
 * @param context the versions that the write replaces
 * @param nodes the size of the cluster
 * @returns the error for the client; null if the write fits
 */
export function checkWriteLimits(
  versions: Versions,
  bytes: number,
  context: VersionVector,
  nodes: number,
): Refusal | null {
  const refusal = checkContextLimit(versions, context, nodes);
  if (refusal !== null) return refusal;
  const seen = new Map(context);
  const isKept = ({ actor, count }: Versions[number]): boolean => count > (seen.get(actor) ?? 0);
  const alive = versions.length < MAX_SIBLINGS ? 0 : read(versions).length;
  // Allow a write that replaces a version, so that clients can shrink a key that a partition has pushed over the limit.
  if (alive >= MAX_SIBLINGS && versions.every((slot) => slot.version === null || isKept(slot))) {
    const text = `the key has ${alive} versions that "context" does not cover; the limit is ${MAX_SIBLINGS}; ${ADVICE}`;
    return { type: 'error', code: ERROR.temporarilyUnavailable, text };
  }
  // The size limit exists for messages, and a single-node cluster sends none.
  if (nodes === 1 || (bytes <= SMALL_BYTES && versions.length <= FEW_VERSIONS)) return null;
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
