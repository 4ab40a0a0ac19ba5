import type { LinkFields } from '../../../machines/gossip/messages.ts';

/** What to do with a message. */
export type Arrival = {
  /** The node handles the message. */
  readonly taken: boolean;
  /** It is the first message of this incarnation of the peer. */
  readonly isNewIncarnation: boolean;
  /** The node answers with a hello, because the peer does not know the current incarnations. */
  readonly needsHello: boolean;
  /** The epoch that the peer knows for this node, if it is higher than the current one; otherwise null. */
  readonly outlivedBy: number | null;
};

/**
 * One end of the link between two nodes. Messages may be lost, duplicated and reordered, with two exceptions, on
 * which the removal of tombstones depends. After the node has taken a statement of the peer, it takes no message that
 * the peer sent before. And it takes no message that was sent to an earlier incarnation of itself.
 *
 * An epoch is the number of an incarnation: the wall clock at its start. If a clock was turned back, a new epoch can
 * be lower than an earlier one. A peer that knows the earlier one reports it, and the node then raises its epoch.
 */
export class Link {
  /** The latest epoch of the peer; 0 before its first message. */
  #theirEpoch = 0;
  /** The number of the latest statement that was taken from this incarnation of the peer. */
  #theirFence = 0;
  #fence = 0;

  get theirEpoch(): number {
    return this.#theirEpoch;
  }

  /** The fields that this node adds to each message to the peer. */
  fields(epoch: number): Omit<LinkFields, 'from'> {
    return { epoch, to: this.#theirEpoch, fence: this.#fence };
  }

  /** Starts a new statement: all later messages are marked as sent after it. */
  raiseFence(): void {
    this.#fence += 1;
  }

  /** @param epoch the epoch of this node */
  receive(message: LinkFields, epoch: number): Arrival {
    const outlivedBy = message.to > epoch ? message.to : null;
    if (message.epoch < this.#theirEpoch) {
      return { taken: false, isNewIncarnation: false, needsHello: true, outlivedBy };
    }
    const isNewIncarnation = message.epoch > this.#theirEpoch;
    if (isNewIncarnation) {
      this.#theirEpoch = message.epoch;
      this.#theirFence = 0;
    }
    if (message.to !== epoch) return { taken: false, isNewIncarnation, needsHello: true, outlivedBy };
    const taken = message.fence >= this.#theirFence;
    if (taken) this.#theirFence = message.fence;
    return { taken, isNewIncarnation, needsHello: false, outlivedBy };
  }
}
