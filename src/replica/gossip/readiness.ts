/** The state of this node's exchange with another member. */
export type PeerProgress = {
  readonly name: string;
  /** Whether the peer has sent a message recently. `unknown` while a node that has just started waits for the first. */
  readonly contact: 'unknown' | 'reachable' | 'unreachable';
  /** The state of the peer at the start of the latest complete sync with it; null if there was none. */
  readonly synced: 'filled' | 'unfilled' | null;
  /** The number of its items, as it last reported. */
  readonly size: number;
  /** The time since the two nodes last completed a comparison of all items, or since this node first knew the peer. */
  readonly lagMs: number;
  /** How far the peer's clock is at least ahead of this node's; negative if it is behind. */
  readonly clockSkewMs: number;
  /** Whether it has reported a lack of space. `declining` if it has also left a round unfinished since. */
  readonly space: 'free' | 'full' | 'declining';
};

/** Whether a node has the data of its cluster, so that another node may be stopped or replaced. */
export type Readiness =
  | { readonly state: 'ready' }
  /** The node is copying the items of these peers. The largest of them has `total` items. */
  | { readonly state: 'syncing'; readonly peers: readonly string[]; readonly total: number }
  /** The node started empty, and these peers, which it cannot reach, may have data. */
  | { readonly state: 'waiting'; readonly peers: readonly string[] }
  /** These peers, a majority, belong to another cluster than the node's directory. */
  | { readonly state: 'foreign'; readonly peers: readonly string[] }
  /** The node has not met its cluster, and a peer refuses its connections, for example because of another mode. */
  | { readonly state: 'refused'; readonly reason: string }
  /** The node was removed, or has not been added yet. */
  | { readonly state: 'outside' };

/**
 * Decides whether a member has caught up since it started.
 *
 * Every node first syncs with each peer that it reaches, because its directory may be an old copy. A node that is not
 * filled also needs evidence that it lacks nothing: a sync with a filled peer, or with all peers, as in a new cluster.
 * No timeout replaces that evidence, because an empty node cannot tell a new cluster from a partition.
 *
 * @param isFilled whether the node has ever caught up with its current directory
 */
export function assessCatchUp(isFilled: boolean, peers: readonly PeerProgress[]): Readiness {
  const unsyncedPeers = peers.filter(({ synced }) => synced === null);
  const hasEvidence =
    isFilled || unsyncedPeers.length === 0 || peers.some(({ synced }) => synced === 'filled');
  const pendingPeers = unsyncedPeers.filter(
    ({ contact, space }) => contact !== 'unreachable' && !(hasEvidence && space === 'declining'),
  );
  if (pendingPeers.length > 0) {
    const total = Math.max(...pendingPeers.map(({ size }) => size));
    return { state: 'syncing', peers: pendingPeers.map(({ name }) => name), total };
  }
  return hasEvidence
    ? { state: 'ready' }
    : { state: 'waiting', peers: unsyncedPeers.map(({ name }) => name) };
}
