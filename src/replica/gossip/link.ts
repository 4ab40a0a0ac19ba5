import type { LinkFields } from '../../../machines/gossip/messages.ts';

/** The decision of `Link.receive` about an incoming message. */
export type Arrival = {
  /** True if the node should process the message; false if it is stale. */
  readonly taken: boolean;
  /** True for the first message from a new incarnation of the peer. */
  readonly isNewIncarnation: boolean;
  /** True if the node must reply with a hello, because the message carries an outdated epoch. */
  readonly needsHello: boolean;
  /** Set if the peer knows a higher epoch for this node than its current one. The node must then raise its epoch. */
  readonly outlivedBy: number | null;
};

/**
 * One end of the link between two nodes. Messages may be lost, duplicated and reordered, but the link gives two
 * guarantees that the removal of tombstones needs:
 * - After it accepts a tombstone statement (tombstone.machine.ts), it rejects all messages that the peer sent earlier.
 * - It rejects messages that were sent to an earlier incarnation of this node.
 *
 * An epoch is the number of an incarnation: the wall clock at its start. If a clock was turned back, a new epoch can be
 * lower than an earlier one. A peer that knows the earlier one reports it, and the node then raises its epoch.
 */
export class Link {
  /** The latest epoch of the peer; 0 before its first message. */
  #theirEpoch = 0;
  /** The highest fence accepted from this incarnation of the peer. Messages with a lower fence are rejected. */
  #theirFence = 0;
  #fence = 0;

  get theirEpoch(): number {
    return this.#theirEpoch;
  }

  /** The fields that this node adds to each message to the peer. */
  fields(epoch: number): Omit<LinkFields, 'from'> {
    return { epoch, to: this.#theirEpoch, fence: this.#fence };
  }

  /** Called before sending tombstone statements. Once the peer accepts them, it rejects all earlier messages. */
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
