import type { LinkFields } from '../../../../machines/gossip/messages.ts';
import { hash } from '../../util/hash.ts';

const MAX_EPOCH_GAP = 2 ** 20;

/**
 * Returns a new epoch (restart number) that exceeds an earlier one by a random gap. The gap keeps two starts from
 * choosing the same epoch when both continue from the same one. That happens with a copied directory, or if the earlier
 * epoch comes from a peer that has missed the first start.
 * @param startId a text that differs for each start
 */
export function chooseEpochAfter(epoch: number, startId: string): number {
  return epoch + 1 + ((hash(0, startId) >>> 0) % MAX_EPOCH_GAP);
}

/**
 * What a node must do about a peer's message: process or drop it, and react to a restart or an outdated epoch that it
 * reveals.
 */
export type ReceiveDecision = {
  /** True if the node should process the message; false if it is stale. */
  readonly isAccepted: boolean;
  /** True for the first message received from the peer since the peer last started. */
  readonly isNewIncarnation: boolean;
  /**
   * True if the message carries an outdated epoch (restart number) for its sender or its receiver. The node must then
   * reply with a hello message, which tells the peer the current epochs.
   */
  readonly needsHello: boolean;
  /**
   * The epoch that the peer has on record for this node, if higher than the node's own; otherwise null. The node must
   * then raise its epoch above this value.
   */
  readonly higherOwnEpoch: number | null;
};

/**
 * One end of the link between two nodes. Messages may be lost, duplicated and reordered, but the link gives two
 * guarantees that tombstone garbage collection relies on:
 * - Once it accepts a tombstone announcement (see tombstone.machine.ts), it rejects all earlier messages from the peer.
 * - It rejects messages that were sent to this node before its last restart.
 *
 * Each run of a node has an epoch, normally the wall-clock time at start-up. If the clock was set back, the new epoch
 * can be lower than an earlier one. A peer that knows the earlier epoch reports it, and the node then raises its own.
 */
export class PeerLink {
  /** The peer's latest known epoch; 0 until its first message arrives. */
  #peerEpoch = 0;
  /**
   * The highest fence number (see `raiseFence`) received from the peer since the peer last started. Messages with a
   * lower fence number are rejected.
   */
  #peerFence = 0;
  #ownFence = 0;

  get peerEpoch(): number {
    return this.#peerEpoch;
  }

  /** Returns the header fields that this node adds to every message to the peer. */
  headerFields(epoch: number): Omit<LinkFields, 'from' | 'digest'> {
    return { epoch, to: this.#peerEpoch, fence: this.#ownFence };
  }

  /**
   * Increments the fence number that outgoing messages carry. Once the peer sees the new number, it rejects all earlier
   * messages. Called before sending tombstone announcements.
   */
  raiseFence(): void {
    this.#ownFence += 1;
  }

  /** Decides whether an incoming message is current or stale. `epoch` is this node's own epoch. */
  receive(message: LinkFields, epoch: number): ReceiveDecision {
    const higherOwnEpoch = message.to > epoch ? message.to : null;
    if (message.epoch < this.#peerEpoch) {
      return { isAccepted: false, isNewIncarnation: false, needsHello: true, higherOwnEpoch };
    }
    const isNewIncarnation = message.epoch > this.#peerEpoch;
    if (isNewIncarnation) {
      this.#peerEpoch = message.epoch;
      this.#peerFence = 0;
    }
    if (message.to !== epoch)
      return { isAccepted: false, isNewIncarnation, needsHello: true, higherOwnEpoch };
    const isAccepted = message.fence >= this.#peerFence;
    if (isAccepted) this.#peerFence = message.fence;
    return { isAccepted, isNewIncarnation, needsHello: false, higherOwnEpoch };
  }
}
