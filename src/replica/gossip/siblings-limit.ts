import type { VersionVector } from '../../../machines/clocks/version-vector.ts';
import { type ClientOutcome, ERROR } from '../../../machines/operations.ts';
import { read, type Versions } from '../../../machines/register/versions.ts';

/**
 * Limits on the concurrent versions (siblings) of one key. A write that would exceed a limit is rejected; existing
 * versions are never dropped.
 *
 * - Count: each version slows down writes to its key and adds an entry to the version vector. Without a limit,
 *   clients that write without a causal context would add versions forever.
 * - Size: all versions of a key must fit in one message. After a partition, a key can hold writes from every node,
 *   so each node may fill only its share of a message.
 */

/**
 * The maximum number of siblings (concurrent versions) per key. A write that would add another is rejected. Riak has
 * the same default (`object.siblings.maximum`).
 */
export const MAX_SIBLINGS = 100;

/** The size limit for all versions of a key: the 16 MiB message limit, minus 64 KiB for the message's other fields. */
export const VERSIONS_LIMIT_BYTES = 16 * 1024 * 1024 - 64 * 1024;

/**
 * The maximum number of distinct writers in a key's version vectors. A write is rejected if its causal context would
 * push the key over this limit.
 */
export const MAX_ACTORS = 1000;

/**
 * `checkWriteLimits` does not measure a key's size if the write request is at most `SMALL_BYTES` long and the key has
 * at most `FEW_VERSIONS` versions.
 */
const SMALL_BYTES = 16 * 1024;
const FEW_VERSIONS = 64;

const utf8 = new TextEncoder();

const ADVICE = 'read the key, and write with the context of that read';

type Refusal = Extract<ClientOutcome, { type: 'error' }>;

/**
 * Checks that the causal context of a write or deletion does not add too many unknown writers to the key. A valid
 * context may mention writes that have not reached this node yet, but made-up writers would stay in the key forever.
 *
 * @returns the error for the client; null if the context is acceptable
 */
export function checkContextLimit(versions: Versions, context: VersionVector, nodes: number): Refusal | null {
  // A single-node cluster needs no check, because owner.ts already limits which writers it accepts from a context.
  if (nodes === 1 || versions.length + context.length <= MAX_ACTORS) return null;
  const known = new Set(versions.map(({ actor }) => actor));
  const unknown = context.filter(([actor]) => !known.has(actor)).length;
  if (unknown === 0 || known.size + unknown <= MAX_ACTORS) return null;
  const text = `"context" names ${unknown} actors that this node does not know, and the key has ${known.size}; the limit is ${MAX_ACTORS}; ${ADVICE}`;
  return { type: 'error', code: ERROR.temporarilyUnavailable, text };
}

/**
 * Checks that a write leaves the key with an allowed number of siblings, and an allowed total size.
 *
 * @param bytes the size of the request
 * @param context the causal context of the write. The write replaces the siblings that it covers
 * @param nodes the number of nodes in the cluster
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
  // Skip the size check for small writes, and in a single-node cluster, which never sends versions in a message.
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
