/** What the server uses of this folder. */

export { ClusterMetadata, listCurrentMembers } from './cluster-metadata.ts';
export { ConflictStoreReplica, OVERLOADED_ERROR } from './conflict-store-replica.ts';
export { formatLanes, hashItem } from './digest-trie.ts';
export type { StoreCounters } from './item-journal.ts';
export { isTombstone } from './items.ts';
export type { PeerProgress, Readiness } from './readiness.ts';
export type { CopyRequest } from './receipts.ts';
