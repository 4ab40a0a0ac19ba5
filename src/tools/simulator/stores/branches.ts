import type { RaftContext } from '../../../../machines/raft/context.ts';
import type { RaftEvent } from '../../../../machines/raft/events.ts';
import { type LogBase, lastIndex, termAt } from '../../../../machines/raft/log.ts';
import { invariant } from '../../../../machines/util/assert.ts';

/**
 * Knows the whole log of each leader, also the compacted part, and checks followers against it. After a loss of data,
 * the committed logs form a tree, in which each term is a branch.
 */
export class Branches {
  /** For each term, the last entry that its leader had when it was elected. */
  readonly #roots = new Map<number, LogBase>();
  /** The terms that had several leaders. An index and such a term do not identify an entry. */
  readonly #reused = new Set<number>();
  checks = 0;

  /** Records a node that has just won an election, and has appended its first entry. */
  elect({ term, log }: RaftContext): void {
    if (this.#roots.has(term)) this.#reused.add(term);
    const index = lastIndex(log) - 1;
    this.#roots.set(term, { index, term: termAt(log, index) });
  }

  /** @throws InvariantViolation if this step gives up a committed entry, or follows a leader that lacks one */
  check(before: RaftContext, event: RaftEvent, after: RaftContext): void {
    const { log, commitIndex, settings } = before;
    if (after.log === log && after.commitIndex === commitIndex) return;
    if (event.type !== 'append.request' && event.type !== 'snapshot.request') return;
    this.checks += 1;
    const own = { index: commitIndex, term: termAt(log, commitIndex) };
    const isInstalled = event.type === 'snapshot.request' && after.log !== log;
    const describe = () =>
      `${settings.id} has committed entry #${own.index} of term ${own.term}, which ${event.from} lacks as the leader of term ${event.term}`;
    const leadersTerm = this.#findTerm(event.term, commitIndex) ?? own.term;
    invariant(
      isInstalled
        ? event.checkpoint.term >= own.term && leadersTerm === own.term
        : termAt(after.log, commitIndex) === own.term,
      'a node never gives up a committed entry',
      describe,
    );
    invariant(
      leadersTerm === own.term,
      'a node never continues its committed log with that of another history',
      describe,
    );
  }

  /** The term of an entry in the log of the leader of `leaderTerm`; null if a reused term leaves that open. */
  #findTerm(leaderTerm: number, index: number): number | null {
    let term = leaderTerm;
    while (term > 0) {
      if (this.#reused.has(term)) return null;
      const root = this.#roots.get(term)!;
      if (index > root.index) break;
      term = root.term;
    }
    return term;
  }
}
