import type { RaftContext } from './context.ts';
import type { AppendRequest, Entry, RaftMessage } from './events.ts';
import { entryId, findTermStart, type History } from './lineage.ts';
import { lastIndex, termAt } from './log.ts';
import type { TermStart } from './types.ts';

/**
 * This file detects a leader whose log contradicts this node's. Raft rules that out (paper section 5.4), but only if no
 * voter forgets its log. After a voter has returned with an old copy of its disk, this node may have the only copy of
 * acknowledged writes. So it must neither follow that leader nor give up its log: it stops
 * (docs/raft.md#recovering-nodes).
 */

type Follower = History & Pick<RaftContext, 'term' | 'commitIndex'>;
/** Returns the entry at an index of the follower's log, from the disk if necessary; null if the disk has failed. */
type ReadEntry = (index: number) => Entry | null;

/**
 * Returns an index at which a leader's message contradicts this node's log; null if there is none. Two things are
 * contradictions: the leader lacks a committed entry, or a term had different leaders in the two logs.
 *
 * A delayed message of a true leader shows neither. That leader had all committed entries of earlier terms when it was
 * elected, and no check depends on how long its log was when it sent the message.
 */
export function findDivergence(
  follower: Follower,
  message: RaftMessage,
  readEntry: ReadEntry,
): number | null {
  if (message.term < follower.term) return null;
  if (message.type !== 'append.request' && message.type !== 'snapshot.request') return null;
  const found = message.lineage === undefined ? null : compareLineages(follower, message.lineage);
  if (found !== null) return found;
  // A lineage lacks the terms that an earlier release has compacted, and a leader of format 25 sends none.
  if (message.type === 'append.request') return compareEntries(follower, message, readEntry);
  const { checkpoint, termStart, term } = message;
  const known = termStart === undefined ? [checkpoint] : [{ index: termStart, term }, checkpoint];
  const misfit = known.find((entry) => !fitsCommittedLog(follower, entry.index, entry.term));
  return misfit === undefined ? null : Math.min(misfit.index, follower.commitIndex);
}

/**
 * Whether this is the start of a snapshot that would replace committed entries, and nothing shows that its leader has
 * them. Ask it when `findDivergence` has found nothing, which it also does if the lineage begins too late to compare.
 */
export function lacksEvidence(follower: Follower, message: RaftMessage): boolean {
  if (message.type !== 'snapshot.request' || message.after !== null || message.term < follower.term)
    return false;
  const { log, commitIndex } = follower;
  const { checkpoint, lineage: [first] = [] } = message;
  if (commitIndex === 0 || checkpoint.index <= commitIndex) return false;
  if (first !== undefined && first[1] <= commitIndex) return false;
  // Logs that share a term also share all entries before it.
  const terms = first === undefined ? [checkpoint.term] : [first[0], checkpoint.term];
  return !terms.some((term) => term === termAt(log, commitIndex) || findTermStart(follower, term) !== null);
}

function compareLineages(follower: Follower, lineage: readonly TermStart[]): number | null {
  const { log, commitIndex } = follower;
  for (const [term, index, id] of lineage) {
    const own = findTermStart(follower, term);
    if (own !== null && (own[1] !== index || own[2] !== id)) return Math.min(own[1], index);
    // A term that starts after the committed entries is later than all of them.
    if (index > commitIndex && term <= termAt(log, commitIndex)) return commitIndex;
  }
  const [leadersTerm, start = 0] = lineage.findLast(([, index]) => index <= commitIndex) ?? [];
  if (leadersTerm === undefined || leadersTerm === termAt(log, commitIndex)) return null;
  return fitsCommittedLog(follower, start, leadersTerm) ? commitIndex : start;
}

function compareEntries(follower: Follower, message: AppendRequest, readEntry: ReadEntry): number | null {
  const { log, commitIndex } = follower;
  const { prevIndex, prevTerm, prevId, entries } = message;
  for (let index = prevIndex; index <= prevIndex + entries.length; index += 1) {
    const entry = entries[index - prevIndex - 1];
    const term = entry?.term ?? prevTerm;
    if (!fitsCommittedLog(follower, index, term)) return Math.min(index, commitIndex);
    if (index > lastIndex(log)) break;
    const id = entry === undefined ? prevId : entryId(entry);
    if (id === undefined || index <= log.base.index || term !== termAt(log, index)) continue;
    const ownEntry = readEntry(index);
    if (ownEntry !== null && entryId(ownEntry) !== id) return index;
  }
  return null;
}

/**
 * Whether a log with this term at `index` can have all committed entries. Terms never fall along a log, so they also
 * bound the terms of compacted entries, and of later ones.
 */
function fitsCommittedLog({ log, commitIndex }: Follower, index: number, term: number): boolean {
  if (index < log.base.index) return term <= log.base.term;
  return index <= commitIndex ? term === termAt(log, index) : term >= termAt(log, commitIndex);
}

/** The `number` of the commands that a leader creates itself: a few digits of its incarnation, which keep entries short. */
export function leaderMark({ settings }: Pick<RaftContext, 'settings'>): number {
  return settings.incarnation % 99_991;
}
