import type { GossipEffect, gossipMachine } from '../../../../machines/gossip/gossip.machine.ts';
import { type Findings, isNothing, type MessageOf } from '../../../../machines/gossip/messages.ts';
import { type ChartActor, emit } from '../../runtime/chart-actor.ts';
import { computeReply, PeerSync, startComparison } from './anti-entropy.ts';
import type { GossipDependencies } from './dependencies.ts';
import type { Items } from './items.ts';
import type { Membership } from './membership.ts';
import type { NodeClock } from './node-clock.ts';
import type { PeerProgress } from './readiness.ts';

/**
 * The maximum factor by which the reply timeout grows for a peer on a slow link. With a timeout of one second, this
 * lets a full message pass through a link of 8 kB/s.
 */
const MAX_PATIENCE = 32;

type Comparison = MessageOf<'gossip.compare' | 'gossip.differ'>;

/** How many local items a merge has changed, and whether it has turned a deleted write back into a tombstone. */
export type MergeResult = { readonly changedCount: number; readonly hasCorrected: boolean };

type RoundsDependencies = Pick<GossipDependencies, 'id' | 'nowMs' | 'wallMs' | 'summarize' | 'onSync'> & {
  readonly items: Items;
  readonly clock: NodeClock;
  isFull(): boolean;
  mergeItems(message: Comparison): MergeResult;
};

type Peer = {
  readonly name: string;
  readonly actor: ChartActor<typeof gossipMachine>;
  /** The full anti-entropy sync with this peer that is in progress; null if there is none. */
  sync: PeerSync | null;
  /** The time at which the latest complete sync started. */
  syncedAtMs: number;
  /** Whether the next anti-entropy round with this peer should start at once, instead of after the usual interval. */
  needsUrgentSync: boolean;
  synced: PeerProgress['synced'];
  size: number;
  /** The monotonic time at which the two nodes last completed a comparison of all items, whichever had started it. */
  comparedMs: number;
  /** This node's wall-clock time when it began its latest round with the peer, for estimating the clock skew. */
  openedWallMs: number;
  clockSkewMs: number;
  space: PeerProgress['space'];
  /** Whether this node, for lack of space, has refused an item from the peer's response. It then skips one round. */
  wasDeclined: boolean;
  /**
   * The factor by which the reply timeout for this peer is extended. It doubles whenever a response arrives after its
   * timeout, and returns to 1 when a sync is complete.
   */
  patience: number;
  /** The earliest request to this peer that has timed out, until a response to it or to a later one arrives. */
  timedOut: { readonly round: number; readonly step: number } | null;
};

/**
 * Runs the anti-entropy rounds that the chart of each peer asks for, and responds to the peers' rounds. A full sync
 * consists of as many rounds as it takes to compare all items.
 */
export class Rounds {
  readonly #deps: RoundsDependencies;
  readonly #membership: Membership;
  readonly #peers = new Map<string, Peer>();
  /** The peer from which this node copies all items after it has started empty; null until it has chosen one. */
  #refillSource: Peer | null = null;

  constructor(deps: RoundsDependencies, membership: Membership) {
    this.#deps = deps;
    this.#membership = membership;
  }

  addPeer(name: string, actor: Peer['actor']): void {
    this.#peers.set(name, {
      name,
      actor,
      sync: null,
      syncedAtMs: Number.NEGATIVE_INFINITY,
      needsUrgentSync: false,
      synced: null,
      size: 0,
      comparedMs: this.#deps.nowMs(),
      openedWallMs: 0,
      clockSkewMs: 0,
      space: 'free',
      wasDeclined: false,
      patience: 1,
      timedOut: null,
    });
  }

  /** Starts a new full sync with every peer immediately. Earlier syncs no longer count in `progress`. */
  resync(): void {
    for (const peer of this.#peers.values()) {
      peer.sync = null;
      peer.synced = null;
    }
    this.requestSync();
  }

  /** Starts a full sync with each peer as soon as possible. A sync that is already running continues instead. */
  requestSync(): void {
    for (const peer of this.#peers.values()) {
      peer.needsUrgentSync = true;
      this.startUrgentRound(peer.name);
    }
  }

  /**
   * The monotonic time up to which this node is in sync with all members. It has exchanged with each of them all items
   * that either side had before this time.
   */
  get syncedAtMs(): number {
    return Math.min(...this.#membership.otherMembers.map((name) => this.#peers.get(name)!.syncedAtMs));
  }

  /** Describes the replication with each other member: whether it is reachable, how long ago they synced, and more. */
  get progress(): PeerProgress[] {
    return this.#membership.otherMembers.map((name) => {
      const { synced, size, space, comparedMs, clockSkewMs } = this.#peers.get(name)!;
      const lagMs = this.#deps.nowMs() - comparedMs;
      return { name, contact: this.#membership.contactWith(name), synced, size, space, lagMs, clockSkewMs };
    });
  }

  /**
   * Whether this node pushes its changes to a peer and starts anti-entropy rounds with it. Normally both must be
   * members. A removed node continues until one sync with the peer is complete, because it may have the only copy of a
   * write.
   */
  replicatesTo(name: string): boolean {
    const { metadata } = this.#membership;
    const { id } = this.#deps;
    if (!metadata.members.includes(name)) return false;
    return (
      metadata.members.includes(id) ||
      (metadata.hasEverBeenMember(id) && this.#peers.get(name)!.synced === null)
    );
  }

  /** Starts a round with the peer now, if one is urgent and none is running. */
  startUrgentRound(name: string): void {
    const { needsUrgentSync, actor } = this.#peers.get(name)!;
    if (needsUrgentSync && this.replicatesTo(name) && actor.snapshot.matches({ acquainted: 'idle' }))
      emit(actor.inbox, { type: 'round.requested' });
  }

  abandonSync(name: string): void {
    this.#peers.get(name)!.sync = null;
  }

  /** Extends the chart's reply timeout for a peer on a slow link. */
  extendTimeoutMs(name: string, timeoutMs: number): number {
    return this.#peers.get(name)!.patience * timeoutMs;
  }

  recordTimeout(name: string): void {
    const peer = this.#peers.get(name)!;
    const { round, step } = peer.actor.snapshot.context;
    peer.timedOut ??= { round, step };
    if (peer.space === 'full') peer.space = 'declining';
  }

  execute(name: string, effect: Extract<GossipEffect, { type: 'open' | 'ended' | 'ask' | 'respond' }>): void {
    const peer = this.#peers.get(name)!;
    switch (effect.type) {
      case 'open':
        return this.#openRound(peer, effect.round);
      case 'ended':
        return this.#endRound(peer, effect.cut);
      case 'ask': {
        const { round, step, findings } = effect;
        return this.#membership.send(peer.name, { type: 'gossip.compare', round, step, ...findings });
      }
      case 'respond': {
        const { round, step, findings } = effect;
        const summary = {
          clock: this.#deps.clock.vector,
          ...this.#deps.summarize(),
          size: this.#deps.items.size,
          isFull: this.#deps.isFull(),
          wallMs: this.#deps.wallMs(),
        };
        return this.#membership.send(peer.name, {
          type: 'gossip.differ',
          round,
          step,
          view: this.#membership.listEpochs(),
          summary,
          ...findings,
        });
      }
    }
  }

  handleSynced(message: MessageOf<'gossip.synced'>): void {
    this.#peers.get(message.from)!.comparedMs = this.#deps.nowMs();
    this.#deps.clock.advance(message.clock);
    this.#deps.onSync(message);
  }

  handleRequest(message: MessageOf<'gossip.compare'>): void {
    const peer = this.#peers.get(message.from)!;
    const { round, step } = message;
    if (this.#isRefilling) return this.#postpone(peer.name);
    const { found } = this.#compare(message);
    if (step === 0 && message.ranges[0]?.[0] === '' && isNothing(found)) peer.comparedMs = this.#deps.nowMs();
    emit(peer.actor.inbox, { type: 'step.asked', round, step, response: found });
  }

  handleResponse(message: MessageOf<'gossip.differ'>): void {
    const peer = this.#peers.get(message.from)!;
    this.#handleSummary(peer, message);
    const { round, step, cut } = message;
    // A response that arrives after its timeout shows that the link is slow rather than lossy. Double the timeout,
    // because the next round would send as much data, and be late again.
    if (round === peer.timedOut?.round && step === peer.timedOut.step + 1)
      peer.patience = Math.min(MAX_PATIENCE, 2 * peer.patience);
    if (peer.timedOut !== null && (round > peer.timedOut.round || step > peer.timedOut.step))
      peer.timedOut = null;
    const { found, received } = this.#compare(message);
    emit(peer.actor.inbox, { type: 'step.replied', round, step, response: found, received, cut });
  }

  /**
   * Handles the rest of a message from which this node, for lack of space, has removed items. No sync may complete by
   * it, or the nodes would conclude that this one has those items.
   */
  handleDeclined(rest: Comparison): void {
    if (rest.type === 'gossip.compare') {
      this.#deps.mergeItems(rest);
      return this.#postpone(rest.from);
    }
    const peer = this.#peers.get(rest.from)!;
    peer.sync = null;
    peer.wasDeclined = true;
    this.handleResponse(rest);
  }

  /** Merges the items in an anti-entropy message. Returns the content of the reply, and how many items have changed. */
  #compare(message: Comparison): { found: Findings; received: number } {
    const { changedCount, hasCorrected } = this.#deps.mergeItems(message);
    const found = computeReply(this.#deps.items, message, message.round);
    // If the merge has turned a deleted write back into a tombstone, mark the round as incomplete. The push of that
    // tombstone may be lost, so the sync needs another round.
    return { found: { ...found, cut: found.cut || hasCorrected }, received: changedCount };
  }

  #handleSummary(peer: Peer, { round, step, summary, cut }: MessageOf<'gossip.differ'>): void {
    const { sync } = peer;
    peer.size = summary.size;
    if (!summary.isFull) peer.space = 'free';
    else if (peer.space === 'free') peer.space = 'full';
    if (sync === null || round !== peer.actor.snapshot.context.round) return;
    // Estimate the clock skew. The peer read its wall clock between this node's request and now, so only a reading
    // outside that interval counts as skew, and a network delay never does.
    if (step === 1)
      peer.clockSkewMs =
        Math.max(0, summary.wallMs - this.#deps.wallMs()) + Math.min(0, summary.wallMs - peer.openedWallMs);
    sync.peerSummary ??= summary;
    if (cut && summary.isFilled && !this.#isRefilling && this.#lacksData) this.#refillSource = peer;
    // Abandon the sync if the peer's version vector has gone back. The peer has then lost data, so it may now lack
    // items in the ranges that were already compared.
    if (!this.#deps.clock.covers(summary.clock, sync.peerSummary.clock)) peer.sync = null;
  }

  get #lacksData(): boolean {
    return !this.#deps.summarize().isFilled && !this.progress.some(({ synced }) => synced === 'filled');
  }

  /**
   * Whether this node started empty and is copying all items from one peer (`#refillSource`). It postpones all other
   * anti-entropy rounds meanwhile, because they would transfer the same items again.
   */
  get #isRefilling(): boolean {
    const source = this.#refillSource;
    return source !== null && source.sync !== null && source.timedOut === null && this.#lacksData;
  }

  /**
   * Skips an anti-entropy round by sending only a hello, so that the round times out as if its message were lost. The
   * hello shows the peer that this node is still reachable.
   */
  #postpone(name: string): void {
    this.#membership.sendHello(name);
  }

  #openRound(peer: Peer, round: number): void {
    if (!this.replicatesTo(peer.name)) return;
    const mustWait = peer.wasDeclined || (this.#isRefilling && peer !== this.#refillSource);
    peer.wasDeclined = false;
    if (mustWait) return this.#postpone(peer.name);
    peer.openedWallMs = this.#deps.wallMs();
    peer.sync ??= new PeerSync(this.#deps.clock.vector, this.#deps.nowMs());
    this.#membership.send(peer.name, {
      type: 'gossip.compare',
      round,
      step: 0,
      ...startComparison(this.#deps.items, peer.sync.range),
    });
  }

  #endRound(peer: Peer, isTruncated: boolean): void {
    const { sync } = peer;
    if (sync === null || sync.peerSummary === null) return;
    sync.endRound(isTruncated);
    peer.needsUrgentSync = !sync.isComplete;
    if (!sync.isComplete) return;
    peer.sync = null;
    peer.patience = 1;
    peer.comparedMs = this.#deps.nowMs();
    peer.syncedAtMs = sync.startedAtMs;
    if (peer.synced !== 'filled') peer.synced = sync.peerSummary.isFilled ? 'filled' : 'unfilled';
    this.#deps.clock.advance(sync.peerSummary.clock);
    this.#deps.onSync(sync.peerSummary);
    if (this.#deps.clock.covers(sync.peerSummary.clock, sync.clock)) return;
    const { removedTs } = this.#deps.summarize();
    this.#membership.send(peer.name, { type: 'gossip.synced', clock: sync.clock, removedTs });
  }
}
