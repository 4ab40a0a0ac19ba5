import type { VersionVector } from '../../../../machines/clocks/version-vector.ts';
import { ERROR } from '../../../../machines/error-codes.ts';
import type { ErrorOutcome } from '../../../../machines/operations.ts';
import { includes, isWildcard, NO_LINEAGE } from '../../../../machines/register/lineage.ts';
import { read, type Versions } from '../../../../machines/register/versions.ts';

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
 * The maximum number of distinct writers in a key's version vectors. A write is rejected if its unsigned context would
 * push the key over this limit.
 */
export const MAX_ACTORS = 1000;

/**
 * `checkWriteLimits` does not measure a key's size if the write request is at most `SMALL_WRITE_BYTES` long and the key
 * has at most `FEW_VERSIONS` versions.
 */
const SMALL_WRITE_BYTES = 16 * 1024;
const FEW_VERSIONS = 64;

const utf8 = new TextEncoder();

const CONTEXT_ADVICE = 'read the key, and write with the context of that read';

/**
 * Checks that the causal context of a write or deletion does not add too many unknown writers to the key. A valid
 * context may mention writes that have not reached this node yet, but made-up writers would stay in the key forever.
 *
 * @returns the error for the client; null if the context is acceptable
 */
export function checkContextLimit(
  versions: Versions,
  context: VersionVector,
  nodeCount: number,
): ErrorOutcome | null {
  // A single-node cluster needs no check, because owner.ts already limits which writers it accepts from a context.
  if (nodeCount === 1 || versions.length + context.length <= MAX_ACTORS) return null;
  const knownActors = new Set(versions.map(({ actor }) => actor));
  const unknownCount = context.filter(([actor]) => !knownActors.has(actor)).length;
  if (unknownCount === 0 || knownActors.size + unknownCount <= MAX_ACTORS) return null;
  const text = `"context" names ${unknownCount} actors that this node does not know, and the key has ${knownActors.size}; the limit is ${MAX_ACTORS}; ${CONTEXT_ADVICE}`;
  return { type: 'error', code: ERROR.temporarilyUnavailable, text };
}

/**
 * Checks that a write leaves the key with an allowed number of siblings, and an allowed total size.
 *
 * @param bytes the size of the request
 * @param context the causal context of the write. The write replaces the siblings that it covers
 * @param nodeCount the number of nodes in the cluster
 * @returns the error for the client; null if the write fits
 */
export function checkWriteLimits(
  versions: Versions,
  bytes: number,
  context: VersionVector,
  nodeCount: number,
  lineage = NO_LINEAGE,
): ErrorOutcome | null {
  const contextCounts = new Map(context);
  const wildcards = context.filter(([actor]) => isWildcard(actor));
  const isKept = ({ actor, count }: Versions[number]): boolean =>
    count > (contextCounts.get(actor) ?? 0) &&
    !wildcards.some((wildcard) => includes(wildcard, [actor, count], lineage));
  const liveCount = versions.length < MAX_SIBLINGS ? 0 : read(versions).length;
  // Allow a write that replaces a version, so that clients can shrink a key that a partition has pushed over the limit.
  if (liveCount >= MAX_SIBLINGS && versions.every((slot) => slot.version === null || isKept(slot))) {
    const text = `the key has ${liveCount} versions that "context" does not cover; the limit is ${MAX_SIBLINGS}; ${CONTEXT_ADVICE}`;
    return { type: 'error', code: ERROR.temporarilyUnavailable, text };
  }
  // Skip the size check for small writes, and in a single-node cluster, which never sends versions in a message.
  if (nodeCount === 1 || (bytes <= SMALL_WRITE_BYTES && versions.length <= FEW_VERSIONS)) return null;
  const limit = Math.floor(VERSIONS_LIMIT_BYTES / nodeCount);
  if (bytes > limit) {
    const text = `the write takes ${bytes} bytes; in a cluster of ${nodeCount} nodes the limit is ${limit}`;
    return { type: 'error', code: ERROR.malformedRequest, text };
  }
  const keptVersions = versions.filter(isKept);
  const keptBytes = utf8.encode(JSON.stringify(keptVersions)).length;
  if (keptBytes + bytes <= limit) return null;
  const keptDescription = `the key keeps ${keptVersions.length} versions that "context" does not cover, of ${keptBytes} bytes`;
  const text = `${keptDescription}; with this write of ${bytes} bytes they exceed the limit of ${limit}; ${CONTEXT_ADVICE}`;
  return { type: 'error', code: ERROR.temporarilyUnavailable, text };
}
