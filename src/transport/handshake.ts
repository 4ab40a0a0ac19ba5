import { createHmac, randomBytes } from 'node:crypto';
import type { Connection } from './connection.ts';
import { type Greeting, readGreeting } from './greeting.ts';

const NO_GREETING = 'it sent no greeting: only nodes of actorum may connect here';
const NO_COMMON_TOKEN = 'the nodes share no admin token: give all of them the same --token-file';

/**
 * One end of the first lines of a connection. The node that connects greets first.
 *
 * Nodes with secrets exchange random challenges before that. A greeting then has one proof for each secret: an HMAC of
 * both challenges and both names (the three-pass authentication of ISO/IEC 9798-4). So no secret is sent, and a proof is
 * worthless on another connection. One common secret is enough, so secrets can be replaced node by node.
 */
export class Handshake {
  readonly #connection: Pick<Connection, 'say'>;
  readonly #secrets: readonly string[] | null;
  readonly #ownChallenge = randomBytes(16).toString('base64url');
  #otherChallenge: string | null = null;
  /** The greeting of the node that connects; null at the other end. */
  #opening: Greeting | null = null;

  /** @param secrets null if the other node needs none */
  constructor(connection: Pick<Connection, 'say'>, secrets: readonly string[] | null) {
    this.#connection = connection;
    this.#secrets = secrets;
  }

  /** Begins the handshake at the node that connects. */
  open(greeting: Greeting): void {
    this.#opening = greeting;
    if (this.#secrets === null) this.greet(greeting);
    else this.#connection.say('challenge', this.#ownChallenge);
  }

  /** Sends a greeting. The node that accepts a connection calls this after it has accepted the other greeting. */
  greet(greeting: Greeting): void {
    const proofs = this.#proofsOf(greeting, [this.#ownChallenge, this.#otherChallenge]);
    this.#connection.say('greeting', { ...greeting, proofs });
  }

  /**
   * Takes a line of the other end.
   * @returns its authentic greeting, or the reason to refuse it, or null if the handshake needs another line
   */
  hear(word: string, value: unknown): Greeting | string | null {
    if (word === 'challenge' && typeof value === 'string' && this.#otherChallenge === null) {
      if (this.#secrets === null) return NO_COMMON_TOKEN;
      this.#otherChallenge = value;
      if (this.#opening === null) this.#connection.say('challenge', this.#ownChallenge);
      else this.greet(this.#opening);
      return null;
    }
    const greeting = word === 'greeting' ? readGreeting(value) : NO_GREETING;
    if (typeof greeting === 'string' || this.#secrets === null) return greeting;
    const expected = this.#proofsOf(greeting, [this.#otherChallenge, this.#ownChallenge]);
    // The time of this comparison tells an attacker nothing: each challenge allows one attempt.
    return expected.some((proof) => greeting.proofs?.includes(proof)) ? greeting : NO_COMMON_TOKEN;
  }

  /** @param challenges first that of the node that greets */
  #proofsOf({ cluster, from, to }: Greeting, challenges: readonly (string | null)[]): string[] {
    const text = JSON.stringify([cluster, from, to, ...challenges]);
    return (this.#secrets ?? []).map((secret) =>
      createHmac('sha256', secret).update(text).digest('base64url'),
    );
  }
}
