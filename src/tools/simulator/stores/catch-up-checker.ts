import type { RaftContext } from '../../../../machines/raft/context.ts';
import type { RaftEvent } from '../../../../machines/raft/events.ts';
import { bytesOf, entryAt, isEvicted } from '../../../../machines/raft/log.ts';
import { invariant } from '../../../../machines/util/assert.ts';

/** A follower that has responded within this time is alive, however slow its link is. */
const ALIVE_MS = 5000;

/**
 * Checks that a follower can catch up while clients write, and that its backlog stays out of the leader's memory. The
 * checks at the end of a run cannot see this, because the writes have stopped by then.
 */
export class CatchUpChecker {
  /** When each leader has last heard each follower. */
  readonly #heardMs = new Map<string, number>();

  /** @throws InvariantViolation if a step of a leader makes the snapshot of a living follower useless */
  check(before: RaftContext, event: RaftEvent, after: RaftContext, nowMs: number): void {
    const { id, retainedBytes, trailingEntries } = after.settings;
    if (event.type === 'snapshot.response' || event.type === 'append.response')
      this.#heardMs.set(`${id} ${after.term} ${event.from}`, nowMs);
    if (event.type !== 'checkpoint.durable') return;
    const beforeTail = event.index - trailingEntries;
    invariant(
      beforeTail <= after.log.base.index || isEvicted(entryAt(after.log, beforeTail)),
      'memory holds only a short tail of the log before a checkpoint',
      () => ({ id, base: after.log.base.index, checkpoint: event.index }),
    );
    for (const [follower, { snapshot }] of Object.entries(before.progress)) {
      const index = snapshot?.checkpoint.index ?? -1;
      const heardMs = this.#heardMs.get(`${id} ${after.term} ${follower}`) ?? Number.NEGATIVE_INFINITY;
      if (index < before.log.base.index || nowMs - heardMs > ALIVE_MS) continue;
      invariant(
        after.log.base.index <= index || bytesOf(before.log, index + 1, event.index) > retainedBytes,
        'a leader keeps the log that follows a snapshot which a follower is receiving',
        () => ({ leader: id, follower, snapshot: index, base: after.log.base.index }),
      );
    }
  }
}
