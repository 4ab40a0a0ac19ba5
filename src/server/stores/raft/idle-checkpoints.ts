import type { RaftReplica } from '../../../replica/raft/index.ts';

/**
 * A node is idle if its cluster has committed at most `maxEntries` entries within `ms`. A few are allowed, because the
 * leader's housekeeping and the heartbeats of applications never stop.
 */
const IDLE = { ms: 10_000, maxEntries: 100 } as const;

/**
 * Takes a checkpoint when the node is idle. Under load, a large state has a long log, because frequent checkpoints would
 * slow down the writes. Without load a checkpoint delays no client, and saves the next start from replaying that log.
 */
export class IdleCheckpoints {
  readonly #replica: RaftReplica;
  /** The time and the commit index at which the current quiet period began. */
  #quietSince: { readonly ms: number; readonly index: number } | null = null;

  constructor(replica: RaftReplica) {
    this.#replica = replica;
  }

  /** Call it about once a second. */
  tick(nowMs: number): void {
    const { commitIndex } = this.#replica.raft.snapshot.context;
    const since = this.#quietSince;
    const isQuiet = since !== null && commitIndex - since.index <= IDLE.maxEntries;
    if (isQuiet && nowMs - since.ms < IDLE.ms) return;
    if (isQuiet) this.#replica.saveLongLog();
    this.#quietSince = { ms: nowMs, index: commitIndex };
  }
}
