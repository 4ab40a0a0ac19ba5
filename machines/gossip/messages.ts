import type { VersionVector } from '../clocks/version-vector.ts';
import type { Item, PackedItem } from '../conflict-store/items.ts';
import type { Lineage } from '../register/lineage.ts';

/**
 * These types describe the messages between the nodes of the conflict store. The id of an item (`itemId`) is a letter
 * for its mode, followed by the canonical JSON of its key. Digests and hashes have 16 hexadecimal digits. An empty
 * range has the digest `''`.
 */

/**
 * Every gossip message has these fields. They let the receiver reject stale messages, such as those from before a
 * restart of either node (src/core/replica/gossip/link.ts).
 */
export type LinkFields = {
  readonly from: string;
  /** The sender's epoch, a number that rises each time the sender restarts. */
  readonly epoch: number;
  /** The receiver's latest epoch, as far as the sender knows; 0 if it knows none. */
  readonly to: number;
  /**
   * A counter that the sender raises with each batch of tombstone statements. Once the receiver has seen a value, it
   * rejects messages with a lower one. So a delayed write cannot arrive after a statement that it was deleted.
   */
  readonly fence: number;
  /** The digest of the sender's cluster metadata. The receiver accepts items only after it has merged that metadata. */
  readonly digest: string;
};

/** The metadata of a conflict store's cluster, which nodes exchange and merge separately from the keys. */
export type Metadata = {
  /** The cluster's random id, chosen when all initial members have met; null until this node has learnt it. */
  readonly id: string | null;
  /**
   * For each node, how often it has been added to the cluster or removed from it. An odd count means that it is a
   * member. Two nodes merge these counts like version vectors.
   */
  readonly memberships: VersionVector;
  readonly lineage: Lineage;
  /** The secrets for signing contexts and session tokens; left out if there are none. Only `actorum serve` has any. */
  readonly signingKeys?: SigningKeys;
};

/**
 * The secrets with which nodes sign contexts and session tokens, by name. The cluster's key is named after its id. The
 * others come from nodes that had to sign before they met the cluster (docs/conflict-store.md).
 */
export type SigningKeys = { readonly [name: string]: string };

/** A range of consecutive writes of one node: those that the vector `to` includes, and the vector `from` does not. */
export type EventRange = { readonly from: VersionVector; readonly to: VersionVector };

/** A node's summary of its own state, which it sends with each anti-entropy response. */
export type Summary = {
  /** The node clock: a version vector of the writes that the node has merged (src/core/replica/gossip/node-clock.ts). */
  readonly clock: VersionVector;
  /** Whether the node has caught up with the cluster at least once since it started without data. */
  readonly isFilled: boolean;
  /** The highest timestamp of any removed tombstone that the node knows of, in seconds; null for none. */
  readonly removedTs: number | null;
  /** Whether the node has no space left for new items from its peers. */
  readonly isFull: boolean;
  /** The node's wall clock, in milliseconds since 1970. */
  readonly wallMs: number;
  /** The number of items that the node stores. */
  readonly size: number;
};

/**
 * A prefix names a range of items: all whose hashed id starts with these hexadecimal digits. It has at most 8 digits.
 */
export type Prefix = string;

/**
 * A node of the Merkle tree over the items. It has either one digest for the whole range, or sixteen digests for its
 * subranges, one for each next hexadecimal digit.
 */
export type RangeDigests = readonly [range: Prefix, digests: readonly string[]];

/**
 * Lists the id and the hash of each item that the sender has in a range, so that the receiver can find the items that
 * differ. The list covers the ids from `from` to before `until`, or to the end of the range if `until` is null.
 */
export type RangeList = {
  readonly range: Prefix;
  readonly from: string;
  readonly until: string | null;
  readonly entries: readonly (readonly [id: string, hash: string])[];
};

/**
 * The payload of an anti-entropy request or response. It has digests and lists of ranges for the receiver to compare
 * next, and the items that are already known to differ.
 */
export type Findings = {
  readonly ranges: readonly RangeDigests[];
  readonly lists: readonly RangeList[];
  /** Items that the receiver lacks, or has with other content. */
  readonly items: readonly PackedItem[];
  /** The ids of items that the sender lacks, or has with other content. */
  readonly wants: readonly string[];
  /** True if the message was cut off at the size limit. A later round finds the remaining differences. */
  readonly cut: boolean;
};

export const NOTHING: Findings = { ranges: [], lists: [], items: [], wants: [], cut: false };

/** Whether the findings are empty. */
export function isNothing({ ranges, lists, items, wants }: Findings): boolean {
  return ranges.length + lists.length + items.length + wants.length === 0;
}

/**
 * The two statements that a node makes to its peers before a tombstone is removed. `expired` says that the node has the
 * tombstone, and agrees to its removal. `stable` says that it knows that all nodes agree. See tombstone.machine.ts.
 */
export type Stage = 'expired' | 'stable';
export type Statement = readonly [id: string, hash: string, stage: Stage];

export type GossipMessage = LinkFields &
  /** `gossip.hello` introduces the sender to a peer. With epoch 0, it only asks the peer for its own hello. */
  (
    | { readonly type: 'gossip.hello'; readonly metadata: Metadata }
    /**
     * Pushes the items that have just changed at the sender. With `span`, they include every write in that range, so
     * the receiver can advance its node clock. With `receipt`, the sender asks for a `gossip.stored`.
     */
    | {
        readonly type: 'gossip.push';
        readonly items: readonly PackedItem[];
        readonly span?: EventRange;
        readonly receipt?: number;
      }
    /** Acknowledges the push that had this `receipt`: its items are now on the disk of the acknowledging node. */
    | { readonly type: 'gossip.stored'; readonly receipt: number }
    /** An anti-entropy request from the node that has started the round. The first request has step 0. */
    | ({ readonly type: 'gossip.compare'; readonly round: number; readonly step: number } & Findings)
    /**
     * The response to a `gossip.compare`. `view` has the epoch of each member of the cluster, as the sender knows it.
     */
    | ({
        readonly type: 'gossip.differ';
        readonly round: number;
        readonly step: number;
        readonly view: readonly number[];
        readonly summary: Summary;
      } & Findings)
    /**
     * Tells the receiver that a full anti-entropy comparison is complete, so it has every write that `clock` covers.
     */
    | ({ readonly type: 'gossip.synced' } & Pick<Summary, 'clock' | 'removedTs'>)
    /** A batch of statements about tombstones. They are valid only while every node has the epoch that `view` lists. */
    | {
        readonly type: 'gossip.tell';
        readonly number: number;
        readonly view: readonly number[];
        readonly statements: readonly Statement[];
      }
    /**
     * Acknowledges the `gossip.tell` with this `number`. All its statements were recorded, except those in `refused`.
     */
    | { readonly type: 'gossip.told'; readonly number: number; readonly refused: readonly string[] }
  );

export type GossipType = GossipMessage['type'];
export type MessageOf<T extends GossipType> = Extract<GossipMessage, { type: T }>;

/** Whether this is a message of the conflict store. */
export function isGossip<M extends { readonly type: string }>(
  message: M,
): message is Extract<M, GossipMessage> {
  return message.type.startsWith('gossip.');
}

/** A message without its link fields. */
export type Content = GossipMessage extends infer M
  ? M extends GossipMessage
    ? Omit<M, keyof LinkFields>
    : never
  : never;

/** The id of an item: `l"a"` for the key `"a"` in mode lww, and `v"a"` in mode vv. */
export function itemId(kind: Item['kind'], name: string): string {
  return kind.charAt(0) + name;
}
