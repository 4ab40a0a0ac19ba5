/** The settings of a node. They never change while it runs. */
export type RaftSettings = {
  /** This node's name. */
  readonly id: string;
  /** The number of this incarnation; 0 if unknown. */
  readonly incarnation: number;
  /** A node that has heard no leader for one to two times as long starts an election. */
  readonly electionTimeoutMs: number;
  /** How often a leader sends heartbeats. Well below the election timeout. */
  readonly heartbeatMs: number;
  /** How long entries and commit indexes may wait for a follower that no decision needs. */
  readonly batchDelayMs: number;
  /** The most bytes of entries in one message. A single larger entry is sent all the same. */
  readonly maxMessageBytes: number;
  /** The most unacknowledged messages with entries for one follower. */
  readonly maxInflightMessages: number;
  /** The most unacknowledged bytes of entries for one follower. */
  readonly maxInflightBytes: number;
  /** A learner can become a voter if it lacks at most so many entries. A voter that lacks more would delay commits. */
  readonly promotionLagEntries: number;
  /** A checkpoint is due when so many entries have been applied since the last one, */
  readonly checkpointEntries: number;
  /** or so many bytes of entries. */
  readonly checkpointBytes: number;
  /** The most entries before a checkpoint that stay in the log, for followers that are slightly behind. */
  readonly trailingEntries: number;
  /**
   * A leader keeps up to so many bytes of log before its checkpoint, for followers that catch up. A follower that needs
   * more gets the latest snapshot instead, so the settings alone limit the log.
   */
  readonly retainedBytes: number;
  /** A follower that catches up may miss so many checks of the quorum in a row, and keeps its snapshot and its log. */
  readonly graceChecks: number;
};

/**
 * A client of Maelstrom waits one second, so followers notice a lost leader within 0.4 to 0.8 s. Messages stay far
 * below the longest line that a node accepts.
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
  graceChecks: 25,
} as const;

/**
 * The most bytes of entries or items in a repeated probe or chunk. A leader repeats both with each heartbeat.
 * Copies of a whole message would need 3 MB/s, and the queue of a slower link would grow without bound.
 */
export const REPEATED_BYTES = 8 * 1024;
