import { sha256 } from '@noble/hashes/sha2.js';
import { bytesToHex, utf8ToBytes } from '@noble/hashes/utils.js';

const KEY_DIGITS = 24;

/** The text includes a child's input, which can be long. Node hashes it ten times as fast as the portable code. */
function hashText(text: string): string {
  const crypto = globalThis.process?.getBuiltinModule?.('node:crypto');
  return crypto?.hash('sha256', text) ?? bytesToHex(sha256(utf8ToBytes(text)));
}

/**
 * Derives the keys of a step's timers, children and messages from the stored cause of that step. A restore brings the
 * cause back, so the step runs again, and the same work must get the same key. See
 * docs/design/actors.md#why-keys-survive-a-restore.
 */
export class DerivedKeys {
  readonly #cause: readonly string[];
  /** How often the step has started each piece of work. The count tells identical pieces apart. */
  readonly #counts = new Map<string, number>();

  /** @param cause identifies a timer, a message or the result of a promise. Only one committed step may have it */
  constructor(cause: readonly string[]) {
    this.#cause = cause;
  }

  /**
   * @param work describes what is started. The key does not depend on its position in the step, because a restored step
   *   may start other work before it
   */
  create(work: readonly unknown[]): string {
    const digest = hashText(JSON.stringify([this.#cause, work])).slice(0, KEY_DIGITS);
    const count = this.#counts.get(digest) ?? 0;
    this.#counts.set(digest, count + 1);
    return `${digest}.${count}`;
  }
}
