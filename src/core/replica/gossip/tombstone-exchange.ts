import type { MessageOf } from '../../../../machines/gossip/messages.ts';
import { sameJson } from '../../../../machines/util/json.ts';
import type { Membership } from './membership.ts';
import type { Tombstones } from './tombstones.ts';

/**
 * Exchanges tombstone announcements ("I have this tombstone") with the peers. An announcement counts only between nodes
 * that agree on the epoch (restart number) of every node in the cluster.
 */
export class TombstoneExchange {
  readonly #tombstones: Tombstones;
  readonly #membership: Membership;
  /** For each peer, the epoch of every node, as last reported by that peer. */
  readonly #epochViews = new Map<string, readonly number[]>();

  constructor(tombstones: Tombstones, membership: Membership) {
    this.#tombstones = tombstones;
    this.#membership = membership;
  }

  recordView({ from, view }: MessageOf<'gossip.differ'>): void {
    this.#epochViews.set(from, view);
  }

  /** Sends a peer the next batch of announcements. */
  announce(peer: string): void {
    const view = this.#membership.listEpochs();
    if (!areAllEpochsKnown(view) || !sameJson(view, this.#epochViews.get(peer) ?? [])) return;
    const batch = this.#tombstones.queueFor(peer).nextBatch();
    if (batch === null) return;
    this.#membership.raiseFence(peer);
    this.#membership.send(peer, { type: 'gossip.tell', view, ...batch });
  }

  handleAnnouncements({ from, view, number, statements }: MessageOf<'gossip.tell'>): void {
    if (!sameJson(view, this.#membership.listEpochs())) return;
    const refused = this.#tombstones.handleStatements(from, statements);
    this.#membership.send(from, { type: 'gossip.told', number, refused });
  }

  handleAcknowledgement({ from, number, refused }: MessageOf<'gossip.told'>): void {
    this.#tombstones.queueFor(from).acknowledge(number, refused);
  }
}

function areAllEpochsKnown(view: readonly number[]): boolean {
  return view.every((epoch) => epoch > 0);
}
