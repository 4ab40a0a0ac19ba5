import { UsageError } from '../../core/util/usage.ts';
import type { Fingerprint } from './fingerprint.ts';
import { MAX_MESSAGES, type StateRecord } from './state-record.ts';
import { changesNothing, DEAD, NOTHING_LEFT, RESPONDS, type TransitionCache } from './transition-cache.ts';

/** The maximum number of immediate responses that one step may cause. Each record reserves space for them. */
export const MAX_RESPONSES = 1024;

/** A message whose receiver responded without changing, and the event that replaces it: see `Model.remainder`. */
export type ImmediateResponse = {
  readonly event: number;
  readonly sent: readonly number[];
  readonly rest: number;
};

/** Adds messages to the records of a search, with the responses that change nothing else. */
export class Responder {
  /** The index of the first message that the latest step has added to its record. */
  firstNewMessage = 0;
  /** The responses of the latest step, for a trace; null during the search. */
  log: ImmediateResponse[] | null = null;
  readonly #transitions: TransitionCache<never, never, never>;

  constructor(transitions: TransitionCache<never, never, never>) {
    this.#transitions = transitions;
  }

  /** Adds messages to a record, without copies of those that stay in flight. */
  send(record: StateRecord, sent: readonly number[]): void {
    for (let i = 0; i < sent.length; i += 1) {
      const message = sent[i]!;
      const receiver = this.#transitions.receivers[message]!;
      if (this.#transitions.outcomeOf(record.actorState(receiver), message) === DEAD) continue;
      if (!this.#transitions.isRepeatable[message] || !record.hasMessage(message)) record.addMessage(message);
    }
  }

  /**
   * Delivers the messages that do not change their receiver, such as a request that it refuses. Only responses follow
   * from that. The messages stay in flight, so the state with the responses can do all that the state without them can,
   * and the search needs only the former. What is left of a message after its response may be simpler: see
   * `Model.remainder`.
   *
   * The messages before `firstNewMessage` are already part of the fingerprints. They are examined again only if they
   * are for `changedActor`, which is -1 for none.
   */
  settle(record: StateRecord, changedActor: number, fingerprint: Fingerprint): void {
    const countBefore = record.messageCount;
    let hasGaps = false;
    for (let k = changedActor < 0 ? this.firstNewMessage : 0; k < record.messageCount; k += 1) {
      const message = record.message(k);
      if (message === NOTHING_LEFT) continue;
      const receiver = this.#transitions.receivers[message]!;
      const isNew = k >= this.firstNewMessage;
      if ((!isNew && receiver !== changedActor) || !this.#transitions.isRepeatable[message]) continue;
      const local = record.actorState(receiver);
      if (this.#transitions.outcomeOf(local, message) !== RESPONDS) continue;
      const firstResponse = record.messageCount;
      let onlyResponds = true;
      for (const transition of this.#transitions.transitionsOf(receiver, local, message)) {
        if (changesNothing(transition, local)) this.send(record, transition.sent);
        else onlyResponds = false;
      }
      const rest = onlyResponds ? this.#transitions.remainderOf(local, message) : message;
      this.log?.push({ event: message, sent: Array.from(record.copyMessages(firstResponse)), rest });
      if (rest === message) continue;
      const isRedundant = rest === NOTHING_LEFT || record.hasMessage(rest);
      record.setMessage(k, isRedundant ? NOTHING_LEFT : rest);
      hasGaps ||= isRedundant;
      if (isNew) continue;
      fingerprint.subtract(this.#transitions.events.hashes, message);
      if (!isRedundant) fingerprint.add(this.#transitions.events.hashes, rest);
    }
    if (record.messageCount - countBefore > MAX_RESPONSES)
      throw new Error(`one step leads to more than ${MAX_RESPONSES} messages`);
    if (record.messageCount > MAX_MESSAGES) {
      throw new UsageError(
        `more than ${MAX_MESSAGES} messages are in flight`,
        'limit how often an actor resends a message',
      );
    }
    if (hasGaps) this.#removeGaps(record);
  }

  #removeGaps(record: StateRecord): void {
    const { messageCount } = record;
    const { firstNewMessage } = this;
    record.messageCount = 0;
    for (let k = 0; k < messageCount; k += 1) {
      const message = record.message(k);
      if (message !== NOTHING_LEFT) record.addMessage(message);
      else if (k < firstNewMessage) this.firstNewMessage -= 1;
    }
  }
}
