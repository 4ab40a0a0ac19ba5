import type { VersionVector } from '../clocks/version-vector.ts';
import type { Item, PackedItem } from '../conflict-store/items.ts';
import type { Lineage } from '../register/lineage.ts';

/**
 * The messages between the nodes of the conflict store. The id of an item (`itemId`) is a letter for its mode, and
 * the canonical text of its key. Digests and hashes have 16 hexadecimal digits. An empty range has the digest `''`.
 */

/**
 * The fields of every message, by which a node rejects messages of earlier incarnations (src/replica/gossip/link.ts).
 */
export type LinkFields = {
  readonly from: string;
  /** The incarnation of the sender. A later one has a higher number. */
  readonly epoch: number;
  /** The latest incarnation of the receiver that the sender knows; 0 for none. */
  readonly to: number;
  /** How many batches of statements the sender has sent to the receiver, including this message. */
  readonly fence: number;
  /** The digest of the sender's metadata. The receiver accepts items only after it has merged that metadata. */
  readonly digest: string;
};

/** What all nodes of a cluster share, apart from their items. */
export type Metadata = {
  /** A random name, chosen when all initial members have met; null until this node has learnt it. */
  readonly id: string | null;
  /** How often each node was added or removed. An odd number means that it is a member. */
  readonly memberships: VersionVector;
  readonly lineage: Lineage;
  /** Omitted until there is a key. Only `actorum serve` creates any. */
  readonly signingKeys?: SigningKeys;
};

/**
 * The secrets with which nodes sign contexts and session tokens, by name. The cluster's key is named after its id. The
 * others come from nodes that had to sign before they met the cluster (docs/decisions/0122-session-tokens.md).
 */
export type SigningKeys = { readonly [name: string]: string };

/** Consecutive events of one node: those that the clock `to` includes, and the clock `from` does not. */
export type EventRange = { readonly from: VersionVector; readonly to: VersionVector };

/** The state of a node as a whole. */
export type Summary = {
  /** The events that it has merged (src/replica/gossip/node-clock.ts). */
  readonly clock: VersionVector;
  /** Whether it has ever caught up with the cluster since it started empty. */
  readonly isFilled: boolean;
  /** The latest timestamp of a removed tombstone that it knows of, in seconds; null for none. */
  readonly removedTs: number | null;
  /** Whether it lacks the space for new items of its peers. */
  readonly isFull: boolean;
  /** Its wall clock, in milliseconds since 1970. */
  readonly wallMs: number;
  /** The number of its items. */
  readonly size: number;
};

/** A range of items: all whose hashed id starts with these hexadecimal digits, at most 8. */
export type Prefix = string;

/** One digest for the whole range, or sixteen for its parts by the next digit. */
export type RangeDigests = readonly [range: Prefix, digests: readonly string[]];

/** The items of the sender in a range, from the id `from` to before the id `until`; null for the end of the range. */
export type RangeList = {
  readonly range: Prefix;
  readonly from: string;
  readonly until: string | null;
  readonly entries: readonly (readonly [id: string, hash: string])[];
};

/** One step of a comparison, in either direction. */
export type Findings = {
  readonly ranges: readonly RangeDigests[];
  readonly lists: readonly RangeList[];
  /** Items that the receiver lacks, or has with other content. */
  readonly items: readonly PackedItem[];
  /** The ids of items that the sender lacks, or has with other content. */
  readonly wants: readonly string[];
  /** The message was truncated. The next round finds the remaining differences. */
  readonly cut: boolean;
};

export const NOTHING: Findings = { ranges: [], lists: [], items: [], wants: [], cut: false };

/** Whether the findings are empty. */
export function isNothing({ ranges, lists, items, wants }: Findings): boolean {
  return ranges.length + lists.length + items.length + wants.length === 0;
}

/**
 * What a node states about a tombstone. `expired`: it agrees to the removal. `stable`: it knows that all nodes agree.
 * See tombstone.machine.ts.
 */
export type Stage = 'expired' | 'stable';
export type Statement = readonly [id: string, hash: string, stage: Stage];

export type GossipMessage = LinkFields &
  /** Introduces the sender. With epoch 0, it only asks for the hello of the receiver. */
  (
    | { readonly type: 'gossip.hello'; readonly metadata: Metadata }
    /** What has changed at the sender in its last turn. With `span`, the items include all events in it. */
    | {
        readonly type: 'gossip.push';
        readonly items: readonly PackedItem[];
        readonly span?: EventRange;
        readonly receipt?: number;
      }
    /** The sender has the items of the push with this `receipt` on its disk. */
    | { readonly type: 'gossip.stored'; readonly receipt: number }
    /** A request of the node that has started the round. The first one has step 0. */
    | ({ readonly type: 'gossip.compare'; readonly round: number; readonly step: number } & Findings)
    /** The response to the step before. `view` has the incarnations of all nodes that the sender knows, by name. */
    | ({
        readonly type: 'gossip.differ';
        readonly round: number;
        readonly step: number;
        readonly view: readonly number[];
        readonly summary: Summary;
      } & Findings)
    /** The sender has compared all items, so the receiver has merged all events of this clock. */
    | ({ readonly type: 'gossip.synced' } & Pick<Summary, 'clock' | 'removedTs'>)
    /** Statements that are valid for these incarnations of all nodes. */
    | {
        readonly type: 'gossip.tell';
        readonly number: number;
        readonly view: readonly number[];
        readonly statements: readonly Statement[];
      }
    /** The receiver has recorded these statements, except for the refused ids. */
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
