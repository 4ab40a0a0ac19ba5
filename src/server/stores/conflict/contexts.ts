import { deflateSync, inflateSync } from 'node:zlib';
import * as v from 'valibot';
import type { VersionVector } from '../../../../machines/clocks/version-vector.ts';
import { MAX_COUNT } from '../../../../machines/register/index.ts';
import { fromJson } from '../../../../machines/util/index.ts';
import { formatLanes, hashItem } from '../../../core/replica/gossip/index.ts';
import type { Signer } from './signer.ts';

/**
 * A causal context is a version vector encoded as an opaque string for clients: `VECTOR.CHECKSUM.SIGNATURE`.
 *
 * The signature binds the vector to its key and its cluster. The checksum serves a node that has not met its cluster,
 * and therefore cannot verify the signature: it still detects a context that was truncated, or issued for another key.
 */

/** The longest context in bytes. It is the limit of HTTP headers, which does not apply to the calls of a batch. */
export const MAX_CONTEXT_BYTES = 16 * 1024;
/**
 * A version vector whose JSON exceeds this size is compressed. Otherwise a key with hundreds of concurrent versions
 * would have a context that exceeds the 16 KiB limit on HTTP headers.
 */
const MAX_PLAIN_BYTES = 512;
const MAX_INFLATED_BYTES = 1024 * 1024;
/** The character `[`. An uncompressed vector is a JSON array, so it starts with this byte. */
const BRACKET = 0x5b;

const CONTEXT_PATTERN = /^([\w-]+)\.(\w+)\.(\w+\.[\w-]+)$/;

const VECTOR = v.array(
  v.strictTuple([v.string(), v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(MAX_COUNT))]),
);

/** The cluster in which a context is valid. */
export type Scope = {
  readonly name: string;
  readonly signer: Signer;
  /** Without credentials, any client may write anything. Until it has met its cluster, a node then trusts short contexts. */
  readonly hasCredentials: boolean;
};

/** Encodes the version vector of a key as an opaque string for clients. */
export function encodeContext(scope: Scope, key: string, vector: VersionVector): string {
  const plain = Buffer.from(JSON.stringify(vector));
  const bytes = plain.length > MAX_PLAIN_BYTES ? deflateSync(plain) : plain;
  const encoded = bytes.toString('base64url');
  const signature = scope.signer.sign(toSignedText(key, encoded));
  return `${encoded}.${computeChecksum(scope, key, encoded)}.${signature}`;
}

/**
 * The inverse of `encodeContext`.
 * @returns `wrong` if the cluster has not issued this context for this key, and `unknown` if this node cannot tell
 */
export function decodeContext(
  scope: Scope,
  key: string,
  context: string,
): VersionVector | 'wrong' | 'unknown' {
  if (context.length > MAX_CONTEXT_BYTES) return 'wrong';
  const [, encoded = '', checksum, signature = ''] = CONTEXT_PATTERN.exec(context) ?? [];
  if (checksum !== computeChecksum(scope, key, encoded)) return 'wrong';
  const verification = scope.signer.verify(toSignedText(key, encoded), signature);
  if (verification === 'wrong') return verification;
  const bytes = Buffer.from(encoded, 'base64url');
  if (verification === 'unknown' && !mayTrust(scope, bytes)) return verification;
  try {
    const plain = bytes[0] === BRACKET ? bytes : inflateSync(bytes, { maxOutputLength: MAX_INFLATED_BYTES });
    return v.parse(VECTOR, fromJson(plain.toString()));
  } catch {
    return 'wrong';
  }
}

/** Whether a node accepts a vector whose signature it cannot verify. It never decompresses one. */
function mayTrust({ hasCredentials, signer }: Scope, bytes: Buffer): boolean {
  return !hasCredentials && !signer.hasClusterKey && bytes[0] === BRACKET && bytes.length <= MAX_PLAIN_BYTES;
}

function toSignedText(key: string, encoded: string): string {
  return `context ${encoded} ${JSON.stringify(key)}`;
}

function computeChecksum({ name }: Scope, key: string, encoded: string): string {
  return formatLanes(hashItem(key, `${encoded} ${name}`));
}
