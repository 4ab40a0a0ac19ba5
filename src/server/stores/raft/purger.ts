import { invariant } from '../../../../machines/util/index.ts';
import { monotonicMs, pause } from '../../../core/platform/index.ts';
import type { StoreResponse } from '../../actors/actor-service.ts';
import { operationFailed, unavailable } from '../../util/http-error.ts';
import { limitDeletions } from './compaction.ts';
import { decodeDiskUse, type HealthMonitor } from './health.ts';
import type { ServedReplica } from './state/served-state.ts';

/** How long a purge waits for a checkpoint to free space. */
const STALL_MS = 30_000;
const POLL_MS = 50;

type Dependencies = {
  readonly id: string;
  readonly replica: ServedReplica;
  readonly health: HealthMonitor;
  readonly heapBytes: number;
  /** Submits a `purge` operation that begins at this block of values. */
  submit(from: number, done: (response: StoreResponse) => void): void;
  /** Resolves when this node has applied an index, or has given up waiting for it. */
  reaches(index: number): Promise<unknown>;
};

/**
 * Schedules purges. A deleted value stays in its block of values while its neighbours remain, and a purge rewrites such
 * blocks without it. The leader purges when a disk needs the space, and `admin compact` purges all blocks.
 */
export class Purger {
  readonly #deps: Dependencies;
  /** The block at which the purge for a full disk continues; null while its operation is in flight. */
  #nextBlock: number | null = 0;

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  /** On the leader, purges deleted values while they take more space than a member has left. Call it every second. */
  tick(): void {
    const from = this.#nextBlock;
    if (from === null || !this.#deps.replica.raft.snapshot.matches('leader') || !this.#isDue) return;
    this.#nextBlock = null;
    this.#deps.submit(from, ({ outcome }) => {
      const next = outcome.type === 'purge_ok' ? outcome.next : from;
      this.#nextBlock = next ?? 0;
      if (next !== null && next !== from) this.tick();
    });
  }

  /**
   * Removes all values that have been deleted so far from their blocks.
   * @throws HttpError 503 without a leader, or if a full disk allows no progress
   */
  async purgeAll(): Promise<void> {
    const { submit, reaches } = this.#deps;
    const purge = (from: number) => new Promise<StoreResponse>((resolve) => submit(from, resolve));
    let endMs = monotonicMs() + STALL_MS;
    for (let from: number | null = 0; from !== null;) {
      const { outcome, index }: StoreResponse = await purge(from);
      if (outcome.type === 'error') throw operationFailed(outcome);
      invariant(outcome.type === 'purge_ok' && index !== null, 'a purge has its own outcome', () => outcome);
      await reaches(index);
      if (outcome.next !== from) endMs = monotonicMs() + STALL_MS;
      else if (monotonicMs() < endMs) await pause(POLL_MS);
      else throw unavailable('the disks have no space to rewrite the remaining values; delete more data');
      from = outcome.next;
    }
  }

  /**
   * Whether deleted values take more space than some member has left, and each such member can record a further purge
   * now. A purge leaves half of a member's limit to the deletions of clients. The member takes a checkpoint beyond that.
   */
  get #isDue(): boolean {
    const { id: self, replica, health, heapBytes } = this.#deps;
    const { unpurgedBytes, deletedBytes } = replica.stateMachine.keys;
    let isNeeded = false;
    for (const id of [self, ...replica.raft.snapshot.context.peers]) {
      const { disk, deletionLimit = 0, lacksRoomForDeletions } = health.reportOf(id) ?? {};
      // A member that takes no checkpoints must not delay the purge for the others.
      const takesCheckpoints = !lacksRoomForDeletions && !health.isLagging(id);
      if (!disk || unpurgedBytes <= disk.roomBytes || !takesCheckpoints) continue;
      if (deletionLimit - deletedBytes.totalBytes < limitDeletions(decodeDiskUse(disk), heapBytes) / 2)
        return false;
      isNeeded = true;
    }
    return isNeeded;
  }
}
