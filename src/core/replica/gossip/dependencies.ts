import type { VersionVector } from '../../../../machines/clocks/version-vector.ts';
import type { Item } from '../../../../machines/conflict-store/items.ts';
import type { Metadata, Summary } from '../../../../machines/gossip/messages.ts';
import type { Json } from '../../../../machines/util/json.ts';
import type { Timers } from '../../runtime/ports.ts';
import type { Growth } from '../replica.ts';

/** The settings and callbacks that `Gossip` needs from its replica. */
export type GossipDependencies = {
  readonly id: string;
  /** The delay before the first message to a peer, which gives the peer time to start. */
  readonly startDelayMs: number;
  /** The interval between anti-entropy rounds with each peer. */
  readonly intervalMs: number;
  /** How long an anti-entropy round waits for the peer's reply. */
  readonly replyTimeoutMs: number;
  /** The minimum time that a tombstone is kept before it may be garbage-collected. */
  readonly graceMs: number;
  readonly seed: number;
  /** A number that increases every time the node starts, such as the start time in milliseconds since 1970. */
  readonly epoch: number;
  readonly timers: Timers;
  /** Sends a message, as soon as all earlier changes are durable. */
  send(to: string, body: { readonly [name: string]: Json }): void;
  /** Monotonic time in milliseconds. */
  nowMs(): number;
  /** Milliseconds since 1970. */
  wallMs(): number;
  /**
   * Returns the replica's part of the state that this node reports in anti-entropy responses: whether it has ever
   * caught up with its peers' data, and the highest timestamp of a garbage-collected tombstone.
   */
  summarize(): Pick<Summary, 'isFilled' | 'removedTs'>;
  hasRoomFor(growth: Growth): boolean;
  /** Called when a full sync with a peer is complete, with the state that the peer reported for that sync. */
  onSync(summary: Pick<Summary, 'removedTs'>): void;
  /** Returns whether this node agrees to garbage-collect a tombstone whose grace period has passed. */
  mayDrop(item: Item): boolean;
  /**
   * Merges an item received from a peer into the local state. Must call `Gossip.storeItem` if that changes the item.
   */
  merge(item: Item, from: string): void;
  onChange(item: Item): void;
  /** Called when a tombstone is garbage-collected. The replica must never reuse the tombstone's version counters. */
  onDrop(item: Item): void;
  /** Called when this node increases its epoch (restart number). The replica must persist the new value. */
  onEpoch(epoch: number): void;
  /** Called when the cluster's metadata or this node's clock changes. The replica must persist the new value. */
  onMetadata(after: Metadata, before: Metadata): void;
  onClock(clock: VersionVector): void;
  /** Called when a node of another cluster contacts this one, but only once for each run of that node. */
  onForeignNode(name: string, metadata: Metadata): void;
  /** Flushes pending messages and disk writes. Called after a timer has fired. */
  endTurn(): void;
};
