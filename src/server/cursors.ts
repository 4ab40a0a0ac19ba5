import { createHash, createHmac, scrypt, timingSafeEqual } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { LRUCache } from 'lru-cache';
import type { Cursor } from './headers.ts';

/**
 * Tells whether a client has really seen an index of an actor. Indexes are easy to guess, so under an `authorize` hook
 * a node needs one of two proofs before it resumes a stream. See docs/decisions/0057-authorization.md.
 *
 * - A cursor is an index with a signature, and is valid at every node.
 * - A plain index counts at the node that has shown it to a request with the same credentials.
 */

/** The cursors of one client for one actor. */
export type ActorCursors = {
  /**
   * Notes that the client sees the actor as it is at `index`, and returns the cursor.
   * @param written the index of the actor's latest step, if that is lower
   */
  issue(index: number, written?: number): string;
  hasSeen(cursor: Cursor): boolean;
};

/** A node remembers this many pairs of a client and an actor. */
const MAX_REMEMBERED = 20_000;
/** The signature follows the index as decimal places, after so many zeros that `Number(cursor)` is still the index. */
const ZEROS = '0'.repeat(17);
/** Headers that say nothing about the sender, and differ between its requests. All others may be credentials. */
const PER_REQUEST =
  /^(?:(?:accept|actorum|content|idempotency|if|sec|x-b3)(?:-.*)?|.*(?:trace|request|correlation)-?(?:id|parent|state)|baggage|cache-control|connection|expect|keep-alive|last-event-id|origin|pragma|priority|referer|te|transfer-encoding)$/;

export class Cursors {
  readonly #getSecret: () => string;
  #key: { readonly secret: string; readonly bytes: Promise<Buffer> } | null = null;
  /** The lowest index of an actor that this node has shown to a client, by a hash of both. */
  readonly #firstSeen = new LRUCache<string, number>({ max: MAX_REMEMBERED });

  /** @param getSecret see `ActorService.secret` */
  constructor(getSecret: () => string) {
    this.#getSecret = getSecret;
  }

  /** @param name the actor, as `type/id` */
  async open(request: IncomingMessage, name: string): Promise<ActorCursors> {
    const key = await this.#deriveKey();
    const reader = hashReader(request, name);
    const sign = (index: number) => {
      const digest = createHmac('sha256', key).update(`${index} ${name}`).digest();
      return `${ZEROS}${digest.readBigUInt64BE()}`;
    };
    const firstSeen = () => this.#firstSeen.get(reader) ?? Number.POSITIVE_INFINITY;
    return {
      issue: (index, written = index) => {
        if (written < firstSeen()) this.#firstSeen.set(reader, written);
        return `${index}.${sign(index)}`;
      },
      hasSeen: ({ index, signature }) => isEqual(signature, sign(index)) || index >= firstSeen(),
    };
  }

  /** The secret of a Raft cluster is short, so scrypt makes each guess of it expensive. */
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

function hashReader({ headers, socket }: IncomingMessage, name: string): string {
  const names = Object.keys(headers).filter((header) => !PER_REQUEST.test(header));
  const credentials = names.sort().map((header) => [header, headers[header]]);
  return createHash('sha256')
    .update(JSON.stringify([name, socket.remoteAddress, credentials]))
    .digest('base64');
}

function isEqual(given: string, expected: string): boolean {
  return given.length === expected.length && timingSafeEqual(Buffer.from(given), Buffer.from(expected));
}
