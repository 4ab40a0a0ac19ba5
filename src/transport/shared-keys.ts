import type { ConnectionOptions, TlsOptions } from 'node:tls';
import { deriveKey } from '../host/token.ts';

/** TLS between nodes that have common secrets and no certificates: pre-shared keys (RFC 5489, RFC 7905). */

/** Another node must know one of these secrets. */
export type SharedKeys = { readonly secrets: readonly string[] };

/** TLS 1.3 would let a server show a certificate instead of the key. This cipher suite of TLS 1.2 does not. */
const SUITE = {
  ciphers: 'ECDHE-PSK-CHACHA20-POLY1305',
  minVersion: 'TLSv1.2',
  maxVersion: 'TLSv1.2',
} as const;

/** A connection can offer one key. So each failed attempt is followed by one with the next secret. */
export function offerKey({ secrets }: SharedKeys, failures: number): ConnectionOptions {
  const secret = secrets[failures % secrets.length];
  return { ...SUITE, pskCallback: () => (secret === undefined ? null : keyOf(secret)) };
}

/** The options of a server that accepts each of the secrets. */
export function acceptKeys({ secrets }: SharedKeys): TlsOptions {
  const keys = secrets.map(keyOf);
  return {
    ...SUITE,
    pskCallback: (_, offered) => keys.find(({ identity }) => identity === offered)?.psk ?? null,
  };
}

/** The identity is sent in the clear. It does not reveal the key. */
function keyOf(secret: string) {
  return { identity: deriveKey(secret, 'identity').toString('hex'), psk: deriveKey(secret, 'key') };
}
