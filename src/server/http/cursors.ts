import { createHash, scrypt } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { LRUCache } from 'lru-cache';
import { computeHmac, isSameSignature } from '../util/hmac.ts';
import type { Cursor } from './headers.ts';

/**
 * Checks whether a client has really seen an actor at a given log index. Resuming a stream reveals all later steps, and
 * indexes are easy to guess. So if an `authorize` hook applies, the client needs one of two proofs
 * (docs/design/access.md):
 *
 * - A cursor, which is a signed index. Every node accepts it.
 * - A plain index, at a node that has shown the actor at that index to a request with the same credentials.
 */

/** Issues and verifies cursors (signed log indexes) for one client and one actor. */
export type ActorCursors = {
  /**
   * Records that the client has seen the actor at `index`, and returns the signed cursor for that index.
   * @param written the index of the actor's latest step, which may be lower than `index`
   */
  issue(index: number, written?: number): string;
  hasSeen(cursor: Cursor): boolean;
};

/** The maximum number of (client, actor) pairs for which a node remembers the first index that it has shown. */
const MAX_REMEMBERED = 20_000;
/** A cursor is `INDEX.`, these zeros, and the signature. The zeros make `Number(cursor)` round to the index. */
const ZEROS = '0'.repeat(17);
/** Matches the headers that vary between a client's requests. All other headers are used to identify the client. */
const PER_REQUEST =
  /^(?:(?:accept|actorum|content|idempotency|if|sec|x-b3)(?:-.*)?|.*(?:trace|request|correlation)-?(?:id|parent|state)|baggage|cache-control|connection|expect|keep-alive|last-event-id|origin|pragma|priority|referer|te|transfer-encoding)$/;

export class Cursors {
  readonly #getSecret: () => string;
  #key: { readonly secret: string; readonly bytes: Promise<Buffer> } | null = null;
  /** The lowest index at which this node has shown an actor to a client, keyed by a hash of client and actor. */
  readonly #firstSeen = new LRUCache<string, number>({ max: MAX_REMEMBERED });

  /** @param getSecret returns the cluster's secret, from which the signing key is derived */
  constructor(getSecret: () => string) {
    this.#getSecret = getSecret;
  }

  /** Returns the cursor functions for the client that sent `request`, and for the actor `name` (`type/id`). */
  async open(request: IncomingMessage, name: string): Promise<ActorCursors> {
    const key = await this.#deriveKey();
    const reader = hashClient(request, name);
    const sign = (index: number) => `${ZEROS}${computeHmac(key, `${index} ${name}`).readBigUInt64BE()}`;
    const firstSeen = () => this.#firstSeen.get(reader) ?? Number.POSITIVE_INFINITY;
    return {
      issue: (index, written = index) => {
        if (written < firstSeen()) this.#firstSeen.set(reader, written);
        return `${index}.${sign(index)}`;
      },
      hasSeen: ({ index, signature }) => isSameSignature(signature, sign(index)) || index >= firstSeen(),
    };
  }

  /** Derives the signing key from the cluster's secret. That secret is short on Raft, so scrypt slows down guessing. */
  #deriveKey(): Promise<Buffer> {
    const secret = this.#getSecret();
    if (secret !== this.#key?.secret) {
      const bytes = new Promise<Buffer>((resolve, reject) =>
        scrypt(secret, 'actorum cursors', 32, (error, key) => (error ? reject(error) : resolve(key))),
      );
      this.#key = { secret, bytes };
    }
    return this.#key.bytes;
  }
}

/** Hashes a name with all that can identify a client: its address, and the headers that its requests have in common. */
export function hashClient(
  { headers, socket }: Pick<IncomingMessage, 'headers' | 'socket'>,
  name: string,
): string {
  const names = Object.keys(headers).filter((header) => !PER_REQUEST.test(header));
  const credentials = names.sort().map((header) => [header, headers[header]]);
  return createHash('sha256')
    .update(JSON.stringify([name, socket.remoteAddress, credentials]))
    .digest('base64');
}
