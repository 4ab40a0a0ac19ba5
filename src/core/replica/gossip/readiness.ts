/** The state of the replication between this node and one other member, as this node sees it. */
export type PeerProgress = {
  readonly name: string;
  /** Whether the peer has sent a message recently. It is `unknown` shortly after start-up, until the first arrives. */
  readonly contact: 'unknown' | 'reachable' | 'unreachable';
  /**
   * The result of the full syncs with the peer: `filled` if the peer had itself caught up with the cluster before one
   * of them, `unfilled` if it had not, and null if no sync is complete yet.
   */
  readonly synced: 'filled' | 'unfilled' | null;
  /** The number of items that the peer holds, as it last reported. */
  readonly size: number;
  /** The time since the two nodes last completed a comparison of all items, or since this node first knew the peer. */
  readonly lagMs: number;
  /** A lower bound for how far the peer's wall clock is ahead of this node's; negative if it is behind. */
  readonly clockSkewMs: number;
  /**
   * Whether the peer has room for more items. It is `full` if it has reported a lack of space, and `declining` if an
   * anti-entropy round with it has also timed out since.
   */
  readonly space: 'free' | 'full' | 'declining';
};

/**
 * Whether a node has caught up with its cluster, or why not. Operators wait for `ready` before they stop another node.
 */
export type Readiness =
  | { readonly state: 'ready' }
  /** The node is still syncing with these peers. `total` is the number of items on the one that has the most. */
  | { readonly state: 'syncing'; readonly peers: readonly string[]; readonly total: number }
  /** The node started empty, and must wait for these unreachable peers, because they may have data that it lacks. */
  | { readonly state: 'waiting'; readonly peers: readonly string[] }
  /** These peers, which are a majority of the members, belong to another cluster than this node's data does. */
  | { readonly state: 'foreign'; readonly peers: readonly string[] }
  /**
   * The node has never joined its cluster, and a peer refuses its connections, for example because its mode differs.
   */
  | { readonly state: 'refused'; readonly reason: string }
  /** The node was removed, or has not been added yet. */
  | { readonly state: 'outside' };

/**
 * Decides whether a member has caught up with its cluster since it started.
 *
 * Every node first syncs with each peer that it can reach, because its directory may be an old copy. A node that
 * started empty also needs evidence that it lacks nothing: a sync with a peer that has itself caught up, or with all
 * peers, as in a new cluster. No timeout replaces that evidence, because an empty node cannot tell a new cluster from a
 * partition.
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
