import type { ClusterMetadata } from '../../../core/replica/gossip/index.ts';
import { computeHmac, isSameSignature } from '../../util/hmac.ts';

/** A signature has the first 128 bits of its HMAC. */
const SIGNATURE_BYTES = 16;

/** Starts the name of a key that a node has added before it met its cluster. */
const OWN_KEY_PREFIX = '_';

/** `unknown` if this node lacks the key, but a member may have it. */
export type Verification = 'valid' | 'wrong' | 'unknown';

/**
 * Signs texts with the keys in the cluster's metadata, and verifies the signatures of all members. A signature is
 * `KEY.HMAC`, where `KEY` is the name of its key. See docs/conflict-store.md.
 */
export class Signer {
  readonly #metadata: ClusterMetadata;
  readonly #ownKey: { readonly name: string; readonly secret: string };
  readonly #reachesAllMembers: () => boolean;

  /** @param ownKey is added to the metadata if this node must sign before it knows any key */
  constructor(
    metadata: ClusterMetadata,
    ownKey: { readonly name: string; readonly secret: string },
    reachesAllMembers: () => boolean,
  ) {
    this.#metadata = metadata;
    this.#ownKey = { ...ownKey, name: OWN_KEY_PREFIX + ownKey.name };
    this.#reachesAllMembers = reachesAllMembers;
  }

  get hasClusterKey(): boolean {
    return this.#metadata.hasClusterKey;
  }

  /** This may add a key, so a client may get the signature only when the changes of this turn are durable. */
  sign(text: string): string {
    const { name, secret } = this.#ownKey;
    if (this.#metadata.value.signingKeys === undefined) this.#metadata.addSigningKey(name, secret);
    const { id, signingKeys } = this.#metadata.value;
    return this.#signWith(this.hasClusterKey ? id! : Object.keys(signingKeys!)[0]!, text);
  }

  verify(text: string, signature: string): Verification {
    const name = signature.split('.', 1)[0]!;
    if (!this.#hasKey(name)) return this.#mayLearnKey(name) ? 'unknown' : 'wrong';
    return isSameSignature(signature, this.#signWith(name, text)) ? 'valid' : 'wrong';
  }

  /** An unreachable member may have started empty, and have added a key of its own. */
  #mayLearnKey(name: string): boolean {
    return !this.hasClusterKey || (name.startsWith(OWN_KEY_PREFIX) && !this.#reachesAllMembers());
  }

  #hasKey(name: string): boolean {
    return Object.hasOwn(this.#metadata.value.signingKeys ?? {}, name);
  }

  #signWith(name: string, text: string): string {
    const hmac = computeHmac(this.#metadata.value.signingKeys![name]!, text);
    return `${name}.${hmac.toString('base64url', 0, SIGNATURE_BYTES)}`;
  }
}
