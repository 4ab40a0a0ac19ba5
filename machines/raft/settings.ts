/** The settings of a node. They never change while it runs. */
export type RaftSettings = {
  /** This node's name. */
  readonly id: string;
  /** The number of this incarnation; 0 if unknown. */
  readonly incarnation: number;
  /** A node starts an election if it has not heard from a leader for a random time between this and twice this. */
  readonly electionTimeoutMs: number;
  /** How often a leader sends heartbeats. Well below the election timeout. */
  readonly heartbeatMs: number;
  /** How long the leader may postpone entries and commit indexes for a follower that was not in the latest majority. */
  readonly batchDelayMs: number;
  /** The maximum size of the entries in one message. A single larger entry is still sent. */
  readonly maxMessageBytes: number;
  /** The maximum number of unacknowledged append messages per follower. */
  readonly maxInflightMessages: number;
  /** The maximum size of the unacknowledged entries per follower. */
  readonly maxInflightBytes: number;
  /**
   * A learner can be promoted only if it is at most this many entries behind. A voter that lags further would delay
   * commits.
   */
  readonly promotionLagEntries: number;
  /**
   * A checkpoint is due once this many entries have been applied since the last one. A state of more than four times
   * `checkpointBytes` raises both limits in proportion.
   */
  readonly checkpointEntries: number;
  /** A checkpoint is also due once this many bytes of entries have been applied. */
  readonly checkpointBytes: number;
  /** The maximum number of entries to keep before a checkpoint, for followers that are slightly behind. */
  readonly trailingEntries: number;
  /**
   * The size of the log that a leader may retain before its checkpoint for followers that are catching up, even if the
   * state is smaller. A node without a disk never retains more.
   */
  readonly retainedBytes: number;
  /** The size of the backlog that a leader retains for a follower that is down, as a share of the state's size. */
  readonly backlogShare: number;
  /**
   * How many consecutive quorum checks a follower may miss while catching up, before the leader abandons its
   * snapshot.
   */
  readonly graceChecks: number;
};

/**
 * The default settings. A client of Maelstrom waits only one second for a reply, so followers notice a lost leader
 * within 0.4 to 0.8 s. Messages stay far below the longest line that a node accepts.
 */
export const DEFAULT_LIMITS = {
  electionTimeoutMs: 400,
  heartbeatMs: 80,
  batchDelayMs: 8,
  maxMessageBytes: 256 * 1024,
  maxInflightMessages: 16,
  maxInflightBytes: 1024 * 1024,
  promotionLagEntries: 1000,
  checkpointEntries: 10_000,
  checkpointBytes: 16 * 1024 * 1024,
  trailingEntries: 1000,
  retainedBytes: 256 * 1024 * 1024,
  backlogShare: 1,
  graceChecks: 25,
} as const;

/**
 * The most bytes of entries or items in a repeated probe or chunk. A leader repeats both with each heartbeat.
 * Copies of a whole message would need 3 MB/s, and the queue of a slower link would grow without bound.
 */
export const REPEATED_BYTES = 8 * 1024;
