import { createHash } from 'node:crypto';
import { deflateSync, inflateSync } from 'node:zlib';
import * as v from 'valibot';
import type { VersionVector } from '../../../machines/clocks/version-vector.ts';
import { MAX_COUNT } from '../../../machines/register/owner.ts';

/**
 * A context is a version vector as an opaque text: `VECTOR.CHECKSUM`, both in base64url.
 *
 * The checksum covers the cluster, the key and the vector. So a node detects a context that was edited, cut off, or read
 * from another key. It is no signature, because nodes that have never met must accept each other's contexts. The
 * replica limits the harm of a false vector with a correct checksum (docs/decisions/0012-version-vector-actors.md).
 */

/** Longer vectors are compressed. With hundreds of siblings they would exceed the 16 KiB of a request's headers. */
const MAX_PLAIN_BYTES = 512;
const MAX_INFLATED_BYTES = 1024 * 1024;
/** The first byte of a vector that is not compressed. */
const BRACKET = 0x5b;
const CHECKSUM_LENGTH = 12;

const VECTOR = v.array(
  v.strictTuple([v.string(), v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(MAX_COUNT))]),
);

/** @param scope names the cluster in which the context is valid */
export function encodeContext(scope: string, key: string, vector: VersionVector): string {
  const plain = Buffer.from(JSON.stringify(vector));
  const bytes = plain.length > MAX_PLAIN_BYTES ? deflateSync(plain) : plain;
  return addChecksum(scope, key, bytes.toString('base64url'));
}

/** @returns null unless `encodeContext` has made the text for this scope and this key */
export function decodeContext(scope: string, key: string, context: string): VersionVector | null {
  const [encoded = ''] = context.split('.');
  if (context !== addChecksum(scope, key, encoded)) return null;
  const bytes = Buffer.from(encoded, 'base64url');
  try {
    const plain = bytes[0] === BRACKET ? bytes : inflateSync(bytes, { maxOutputLength: MAX_INFLATED_BYTES });
    return v.parse(VECTOR, JSON.parse(plain.toString()));
  } catch {
    return null;
  }
}

function addChecksum(scope: string, key: string, encoded: string): string {
  const hash = createHash('sha256').update(JSON.stringify([scope, key, encoded]));
  return `${encoded}.${hash.digest('base64url').slice(0, CHECKSUM_LENGTH)}`;
}
