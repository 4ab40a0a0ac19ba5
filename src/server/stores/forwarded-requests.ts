import { ERROR } from '../../../machines/error-codes.ts';
import { TransientMap } from '../../core/util/index.ts';
import type { ReplyCallback } from '../actors/owner/idempotency.ts';
import type { Outcome } from '../wire/operations.ts';

/** Identifies a forwarded request. `sender` names one run of a node. Its requests below `floor` are finished. */
export type Forwarded = { readonly sender: string; readonly number: number; readonly floor: number };

type Sender = {
  floor: number;
  open: TransientMap<number, true>;
  readonly refused: Map<number, { readonly outcome: Outcome; readonly index: number }>;
};

/**
 * Deduplicates forwarded requests, which a node resends until it gets a response. Temporary rejections are not in the
 * store, so this class remembers them. Otherwise a late duplicate could be applied after the client was told that its
 * request had failed.
 */
export class ForwardedRequests {
  readonly #senders = new Map<string, Sender>();

  /** Returns the callback for the request's outcome, or null if the request is a duplicate that must not run. */
  admit({ sender: name, number, floor }: Forwarded, reply: ReplyCallback): ReplyCallback | null {
    const sender = this.#getSender(name, floor);
    const refusal = sender.refused.get(number);
    if (refusal !== undefined) reply(refusal.outcome, refusal.index);
    if (refusal !== undefined || number < sender.floor || sender.open.has(number)) return null;
    sender.open.set(number, true);
    return (outcome, index) => {
      sender.open.delete(number);
      if (outcome.type === 'error' && outcome.code === ERROR.temporarilyUnavailable)
        sender.refused.set(number, { outcome, index });
      reply(outcome, index);
    };
  }

  /** Forgets the requests in flight when the actors' owner closes, so that they can run again when they are resent. */
  abandon(): void {
    for (const sender of this.#senders.values()) sender.open = new TransientMap();
  }

  #getSender(name: string, floor: number): Sender {
    const sender = this.#senders.getOrInsertComputed(name, () => ({
      floor,
      open: new TransientMap(),
      refused: new Map(),
    }));
    if (floor <= sender.floor) return sender;
    sender.floor = floor;
    for (const number of sender.refused.keys()) if (number < floor) sender.refused.delete(number);
    return sender;
  }
}
