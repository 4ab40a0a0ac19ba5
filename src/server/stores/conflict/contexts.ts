import { deflateSync, inflateSync } from 'node:zlib';
import * as v from 'valibot';
import type { VersionVector } from '../../../../machines/clocks/version-vector.ts';
import { fromJson } from '../../../../machines/json.ts';
import { MAX_COUNT } from '../../../../machines/register/owner.ts';
import { formatLanes, hashItem } from '../../../replica/gossip/digest-trie.ts';

/**
 * A causal context is a version vector encoded as an opaque string for clients: `VECTOR.CLUSTER.CHECKSUM`.
 *
 * The checksum covers the cluster, the key and the vector, so a node can detect a context that was edited, truncated,
 * or issued for another key. It is not a signature, because nodes that have never communicated must accept each other's
 * contexts. A client can therefore forge a context; docs/decisions/0012-version-vector-actors.md explains how the
 * replica limits the harm.
 */

/**
 * A version vector whose JSON exceeds this size is compressed. Otherwise a key with hundreds of concurrent versions
 * would have a context that exceeds the 16 KiB limit on HTTP headers.
 */
const MAX_PLAIN_BYTES = 512;
const MAX_INFLATED_BYTES = 1024 * 1024;
/** The character `[`. An uncompressed vector is a JSON array, so it starts with this byte. */
const BRACKET = 0x5b;

const VECTOR = v.array(
  v.strictTuple([v.string(), v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(MAX_COUNT))]),
);

/** The cluster in which a context is valid. A node that has not met its cluster yet has no id, and accepts any. */
export type Scope = { readonly name: string; readonly id: string | null };

/** Encodes the version vector of a key as an opaque string for clients. */
export function encodeContext(scope: Scope, key: string, vector: VersionVector): string {
  const plain = Buffer.from(JSON.stringify(vector));
  const bytes = plain.length > MAX_PLAIN_BYTES ? deflateSync(plain) : plain;
  return addChecksum(scope, key, `${bytes.toString('base64url')}.${scope.id ?? ''}`);
}

/** The inverse of `encodeContext`. Returns null if the string is malformed, or was encoded for another scope or key. */
export function decodeContext(scope: Scope, key: string, context: string): VersionVector | null {
  const [encoded = '', id = ''] = context.split('.');
  if (context !== addChecksum(scope, key, `${encoded}.${id}`)) return null;
  if (id !== '' && scope.id !== null && id !== scope.id) return null;
  const bytes = Buffer.from(encoded, 'base64url');
  try {
    const plain = bytes[0] === BRACKET ? bytes : inflateSync(bytes, { maxOutputLength: MAX_INFLATED_BYTES });
    return v.parse(VECTOR, fromJson(plain.toString()));
  } catch {
    return null;
  }
}

function addChecksum({ name }: Scope, key: string, text: string): string {
  return `${text}.${formatLanes(hashItem(key, `${text} ${name}`))}`;
}
