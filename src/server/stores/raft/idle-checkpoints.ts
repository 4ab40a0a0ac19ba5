import type { RaftReplica } from '../../../core/replica/raft/index.ts';

/**
 * A node is idle if it applies at most `maxEntries` entries, of at most `maxBytes` together, within `ms`. A few entries are
 * allowed, because the leader's housekeeping and the heartbeats of applications never stop.
 */
const IDLE = { ms: 10_000, maxEntries: 100, maxBytes: 100_000 } as const;

/**
 * Takes a checkpoint when the node is idle. Under load, a large state has a long log, because frequent checkpoints would
 * slow down the writes. Without load a checkpoint delays no client, and saves the next start from replaying that log.
 */
export class IdleCheckpoints {
  readonly #replica: Pick<RaftReplica, 'saveLongLog'>;
  /** When the current period began, and what the node has applied since. */
  #period = { sinceMs: Number.NEGATIVE_INFINITY, entries: Number.POSITIVE_INFINITY, bytes: 0 };

  constructor(replica: Pick<RaftReplica, 'saveLongLog'>) {
    this.#replica = replica;
  }

  countApplied(entries: number, bytes: number): void {
    this.#period.entries += entries;
    this.#period.bytes += bytes;
  }

  /** Call it about once a second. */
  tick(nowMs: number): void {
    const { sinceMs, entries, bytes } = this.#period;
    const isQuiet = entries <= IDLE.maxEntries && bytes <= IDLE.maxBytes;
    if (isQuiet && nowMs - sinceMs < IDLE.ms) return;
    if (isQuiet) this.#replica.saveLongLog();
    this.#period = { sinceMs: nowMs, entries: 0, bytes: 0 };
  }
}
