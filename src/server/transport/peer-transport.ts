import type { Line } from '../../core/platform/index.ts';

/** How the nodes of `actorum serve` reach each other. tcp.ts implements it. */

/** What is known of another node. */
export type PeerState = {
  readonly id: string;
  /** Where this node sends its messages; null if it does not know. */
  readonly address: string | null;
  readonly isConnected: boolean;
  /** The reason that it gave, if it has refused the latest connection. */
  readonly refusal?: string | undefined;
  /** True once it has connected to this node with a cluster id, which only a cluster with data has. */
  readonly hasCluster?: boolean;
  /** The length of the messages that wait to be sent. */
  readonly waitingBytes: number;
  /** Messages since the start. */
  readonly sent: number;
  readonly received: number;
  readonly dropped: number;
  /** The frames from it whose checksum did not match. Each has ended its connection. */
  readonly damaged: number;
  /** The time since anything arrived from it; null if nothing has arrived yet. */
  readonly silentMs: number | null;
};

/** Ends the reason with which a node refuses one that has another cluster id. */
export const FOREIGN =
  'belongs to another cluster: correct its addresses, or, if one cluster has replaced the other, move the directories of the old nodes away and start them again. Keep those directories: the new cluster lacks their writes';

/** Whether a node of another cluster responds at this peer's address. */
export function isForeign({ refusal }: PeerState): boolean {
  return refusal?.endsWith(FOREIGN) === true;
}

/** Addresses of nodes (`host:port`) by their names. */
export type Addresses = { readonly [node: string]: string };

/** One message: a text, or any bytes. */
export type TransportMessage = string | Uint8Array;

/**
 * Carries messages between the nodes of a cluster. Messages may be lost, repeated and reordered, and Raft expects that.
 */
export type PeerTransport = {
  /** Where other nodes reach this one. */
  readonly address: string;
  /**
   * Queues one message. Never blocks and never throws. Drops the message, and counts it, if the queue of this node is
   * full or its address is unknown.
   * @param inOrder whether the message must not arrive before earlier ones. Other messages, if they are large, do not
   *   delay those that follow
   */
  send(to: string, message: TransportMessage, inOrder?: boolean): void;
  /**
   * Whether a long message is arriving, or on its way to another node, and moves. Heartbeats behind it are late, so its
   * sender and its receiver must not call each other silent.
   */
  readonly isTransferring: boolean;
  /** Whether the event loop of this node or of a peer is blocked, or was a moment ago. Its messages are then late. */
  isBlocked(node: string): boolean;
  peers(): readonly PeerState[];
  /** Adds addresses of other nodes, such as that of a new member. */
  learn(addresses: Addresses): void;
  /** Sends what waits, for a moment, and closes all connections. */
  close(): Promise<void>;
};

/** The name of a node, and the callbacks of its transport. */
export type TransportOptions = {
  /** The name of this node. */
  readonly id: string;
  /** Only nodes that name the same cluster accept each other. */
  readonly cluster: string;
  /** Takes messages that arrived together from one node. */
  readonly onMessages: (lines: readonly Line[], from: string) => void;
  /** The transport keeps connections to members, and dials other nodes only for a message. Default: all are members. */
  readonly isMember?: (node: string) => boolean;
  /** Takes one sentence for the log. The same sentence comes at most once a minute. */
  readonly onWarning: (text: string) => void;
  readonly onInfo?: (text: string) => void;
};

/**
 * Larger messages take a second connection, unless they must arrive in order. Smaller ones arrive in less than 10 ms
 * even on a slow network.
 */
export const LARGE_BYTES = 64 * 1024;

/** The longest queue for one node. A single longer message is sent all the same. */
export const QUEUE_LIMIT_BYTES = 32 * 1024 * 1024;

/** The transport of a node that has no network, as in tests and simulations. */
export const NO_PEERS: PeerTransport = {
  address: '',
  isTransferring: false,
  isBlocked: () => false,
  send() {},
  peers: () => [],
  learn() {},
  close: async () => {},
};
