import { UsageError } from '../../util/usage.ts';
import { DEAD, type Effects, isSettled, NOTHING_LEFT, RESPONDS } from './effects.ts';
import type { Fingerprint } from './fingerprint.ts';

/** The words of a record before the ids of the actors' states: see `search.ts`. */
export const HEADER = 1;
/** The bits of the first word of a record that count its messages. */
export const MAX_MESSAGES = 0xfff;
/** The capacity of a record for the responses that follow from one step. */
export const GROWTH = 1024;

/** A message whose receiver responded without changing, and the event that replaces it: see `Model.remainder`. */
export type ImmediateResponse = {
  readonly event: number;
  readonly sent: readonly number[];
  readonly rest: number;
};

/** Adds messages to the records of a search, with the responses that change nothing else. */
export class Responder {
  /** The place in the record where the new messages begin. */
  old = 0;
  /** The responses of the latest step, for a trace; null during the search. */
  log: ImmediateResponse[] | null = null;
  readonly #effects: Effects<never, never, never>;
  /** The place of the messages in a record. */
  readonly #messages: number;

  constructor(effects: Effects<never, never, never>, actors: number) {
    this.#effects = effects;
    this.#messages = HEADER + actors + 1;
  }

  /** Adds messages to a record, without copies of those that stay in flight. @returns the new end of the record */
  send(to: Int32Array, start: number, from: number, sent: readonly number[]): number {
    const first = start + this.#messages;
    let end = from;
    for (let i = 0; i < sent.length; i += 1) {
      const message = sent[i] as number;
      const receiver = this.#effects.receivers[message] as number;
      if (this.#effects.outcomeOf(to[start + HEADER + receiver] as number, message) === DEAD) continue;
      if (!this.#effects.kept[message] || !has(to, first, end, message)) to[end++] = message;
    }
    return end;
  }

  /**
   * Delivers the messages that do not change their receiver, such as a request that it refuses. Only responses follow
   * from that. The messages stay in flight, so the state with the responses can do all that the state without them can,
   * and the search needs only the former. What is left of a message after its response may be simpler: see
   * `Model.remainder`.
   *
   * The messages from `old` on are new. Earlier ones are already part of the fingerprints, and are looked at again only if they
   * are for `actor`, which has changed; -1 for none.
   * @returns the new end of the record
   */
  settle(to: Int32Array, start: number, until: number, actor: number, fingerprint: Fingerprint): number {
    const first = start + this.#messages;
    let end = until;
    let holes = 0;
    for (let k = actor < 0 ? this.old : first; k < end; k += 1) {
      const message = to[k] as number;
      if (message === NOTHING_LEFT) continue;
      const receiver = this.#effects.receivers[message] as number;
      if ((k < this.old && receiver !== actor) || !this.#effects.kept[message]) continue;
      const local = to[start + HEADER + receiver] as number;
      if (this.#effects.outcomeOf(local, message) !== RESPONDS) continue;
      const effects = this.#effects.of(receiver, local, message);
      const before = end;
      let hasEnded = true;
      for (const effect of effects) {
        if (isSettled(effect, local)) end = this.send(to, start, end, effect.sent);
        else hasEnded = false;
      }
      const rest = hasEnded ? this.#effects.remainderOf(local, message) : message;
      if (this.log !== null)
        this.log.push({ event: message, sent: Array.from(to.subarray(before, end)), rest });
      if (rest === message) continue;
      const isKnown = rest === NOTHING_LEFT || has(to, first, end, rest);
      to[k] = isKnown ? NOTHING_LEFT : rest;
      if (isKnown) holes += 1;
      if (k >= this.old) continue;
      fingerprint.subtract(this.#effects.events.hashes, message);
      if (!isKnown) fingerprint.add(this.#effects.events.hashes, rest);
    }
    if (end - until > GROWTH) throw new Error(`one step leads to more than ${GROWTH} messages`);
    if (end - first > MAX_MESSAGES) {
      throw new UsageError(
        `more than ${MAX_MESSAGES} messages are in flight`,
        'limit how often an actor resends a message',
      );
    }
    return holes === 0 ? end : this.#closeHoles(to, first, end);
  }

  #closeHoles(to: Int32Array, first: number, until: number): number {
    let end = first;
    let old = this.old;
    for (let k = first; k < until; k += 1) {
      if (to[k] !== NOTHING_LEFT) to[end++] = to[k] as number;
      else if (k < this.old) old -= 1;
    }
    this.old = old;
    return end;
  }
}

/** Whether an equal message comes before this one in the record. */
export function isRepeated(block: Int32Array, messages: number, k: number): boolean {
  return has(block, messages, messages + k, block[messages + k] as number);
}

/** Whether the message is in this part of a record. A loop is several times faster here than a copy with `includes`. */
function has(record: Int32Array, from: number, until: number, message: number): boolean {
  for (let i = from; i < until; i += 1) if (record[i] === message) return true;
  return false;
}
