import { ERROR, type Outcome } from '../../../machines/operations.ts';
import type { OwnerRequest } from '../../../machines/raft/events.ts';
import type { Reply } from '../../actors/owner-idempotency.ts';
import { TransientMap } from '../../util/transient-map.ts';

/** A request, and the wall-clock time by which its step must start. */
export type TimedRequest = { readonly request: OwnerRequest; readonly startByMs: number };

/** The requests of one run of a node. Those numbered below `floor` have been answered. */
type Sender = {
  floor: number;
  readonly open: TransientMap<number, true>;
  readonly refused: Map<number, { readonly outcome: Outcome; readonly index: number }>;
};

/**
 * Filters the copies of requests that nodes forward to the leader again and again. A temporary refusal is in no log, so
 * the leader must remember it: the client has heard that the request was not applied, and a copy may still arrive.
 */
export class ForwardedRequests {
  readonly #senders = new Map<string, Sender>();

  /** Returns the function that takes the request's outcome, or null for a copy that must not run. */
  admit({ origin, number }: OwnerRequest, reply: Reply): Reply | null {
    const sender = this.#getSender(`${origin.node} ${origin.incarnation}`, origin.floor);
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

  #getSender(name: string, floor: number): Sender {
    const sender = this.#senders.get(name) ?? { floor, open: new TransientMap(), refused: new Map() };
    this.#senders.set(name, sender);
    if (floor <= sender.floor) return sender;
    sender.floor = floor;
    for (const number of sender.refused.keys()) if (number < floor) sender.refused.delete(number);
    return sender;
  }
}
