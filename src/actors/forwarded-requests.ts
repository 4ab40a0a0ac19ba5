import { ERROR, type Outcome } from '../../machines/operations.ts';
import { TransientMap } from '../util/transient-map.ts';
import type { Reply } from './owner-idempotency.ts';

/** Identifies a forwarded request. `sender` names one run of a node, which has answered its requests below `floor`. */
export type Forwarded = { readonly sender: string; readonly number: number; readonly floor: number };

type Sender = {
  floor: number;
  open: TransientMap<number, true>;
  readonly refused: Map<number, { readonly outcome: Outcome; readonly index: number }>;
};

/**
 * Filters the copies of requests that nodes forward to an owner again and again. A temporary refusal is not stored, so
 * the owner must remember it: the client has heard that the request was not applied, and a copy may still arrive.
 */
export class ForwardedRequests {
  readonly #senders = new Map<string, Sender>();

  /** Returns the function that takes the request's outcome, or null for a copy that must not run. */
  admit({ sender: name, number, floor }: Forwarded, reply: Reply): Reply | null {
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

  /** Forgets the requests that have no outcome, because their owner has ended. Their next copies may run. */
  abandon(): void {
    for (const sender of this.#senders.values()) sender.open = new TransientMap();
  }

  #getSender(name: string, floor: number): Sender {
    const sender = this.#senders.get(name) ?? { floor, open: new TransientMap(), refused: new Map() };
    this.#senders.set(name, sender);
    if (floor <= sender.floor) return sender;
    sender.floor = floor;
    for (const number of sender.refused.keys()) if (number < floor) sender.refused.delete(number);
    return sender;
  }
}
