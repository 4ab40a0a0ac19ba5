import type { RaftContext } from '../../../../machines/raft/context.ts';
import type { Entry } from '../../../../machines/raft/events.ts';
import { entryAt, isEvicted, type Log, lastIndex, slice, termAt } from '../../../../machines/raft/log.ts';
import { isMember, isSoleVoter } from '../../../../machines/raft/membership.ts';
import { isRecovering } from '../../../../machines/raft/recovery.ts';
import type { Membership, MembershipAt } from '../../../../machines/raft/types.ts';
import { invariant } from '../../../../machines/util/assert.ts';
import { canonical, type Json } from '../../../../machines/util/json.ts';
import { inWords } from '../../../core/util/usage.ts';
import {
  checkDerivedState,
  findMembership,
  isQuorumOf,
} from '../../model-check/models/raft-derived-state.ts';
import { Reference, type ReferenceState } from './reference.ts';

/** The part of a Raft snapshot that the invariants check. */
export type RaftView = {
  readonly context: RaftContext;
  readonly isLeader: boolean;
  /** The last applied entry. The chart may be ahead, because a write that it needs may not be durable yet. */
  readonly appliedIndex: number;
  /** The values of the registers, by their names in the state. */
  values(): ReadonlyMap<string, Json>;
};

/** An entry of some log, the term before it, and the nodes that have had it and not lost it in a crash. */
type Seen = { readonly prevTerm: number; readonly entry: Entry; readonly nodes: Set<string> };

/**
 * The properties of the paper's figure 3, checked after every step of every node. Each check looks only at what the
 * step has changed, and compares it with everything that any node ever held. A log may begin after a base, and a node
 * may reach an index by a snapshot instead of by entries. Then its base must be committed, and its registers must hold
 * the result of the committed log.
 */
export class Invariants {
  readonly #before = new Map<string, RaftView>();
  /** The leader of each term. */
  readonly #leaders = new Map<number, string>();
  /** The terms that each node has led as the sole voter since its latest start. */
  readonly #led = new Map<string, readonly number[]>();
  /** The committed log, and its result in the registers. */
  readonly reference: Reference;
  /** For each index, the node that applied it first. */
  readonly #firstBy: string[] = [];
  /** For each index, the term of that node. It may be later than the entry's own term (paper figure 8). */
  readonly #committedIn: number[] = [];
  /** Every entry that was ever in a log, by its index: one for each term, with the term before it. */
  readonly #entries = new Map<number, Seen[]>();
  readonly #membership = new MembershipInvariants();
  /** The lowest index and term of a state from which each node may serve reads, as of its latest start. */
  readonly #readable = new Map<string, { readonly index: number; readonly term: number }>();
  /** The number of comparisons. Zero would mean that nothing was checked. */
  checks = 0;
  /** How often a node got its state from a checkpoint, its own or another node's. */
  restores = 0;
  /** The largest number of entries in a log. */
  longestLog = 0;

  /** @param initialMembers the members before the first entry */
  constructor(initialMembers: Membership | null = null, State?: typeof ReferenceState) {
    this.reference = new Reference(initialMembers, State);
  }

  get committedCount(): number {
    return this.reference.length;
  }

  get termsLed(): number {
    return this.#leaders.size;
  }

  get memberships(): number {
    return this.#membership.seen;
  }

  /**
   * Called when a node has crashed. Entries that were only in its log may not have been durable, so they do not count
   * any more: a sole voter may forget a term that it has led. Durable entries are checked again after the restart.
   *
   * @param durableTerm the term on its disk. The node has sent nothing as the leader of a later term (`DiskChecker`
   *   checks that), so another node may still win such a term.
   */
  forget(name: string, durableTerm = Number.POSITIVE_INFINITY): void {
    for (const term of this.#led.get(name) ?? []) if (term > durableTerm) this.#leaders.delete(term);
    this.#led.delete(name);
    const log = this.#before.get(name)?.context.log;
    this.#before.delete(name);
    if (log === undefined) return;
    for (let index = lastIndex(log); index > log.base.index; index -= 1) {
      const place = this.#entries.get(index) ?? [];
      for (const { nodes } of place) nodes.delete(name);
      this.#entries.set(
        index,
        place.filter(({ nodes }) => nodes.size > 0),
      );
    }
  }

  /** @throws InvariantViolation that names the property that does not hold */
  check(name: string, view: RaftView): void {
    const { context, isLeader } = view;
    const before = this.#before.get(name);
    if (before !== undefined && isSameView(before, view)) return;
    const { log, commitIndex, term, memberships } = context;
    const known = before?.context;
    if (before === undefined)
      this.#readable.set(name, { index: isRecovering(context) ? this.committedCount : 0, term });
    // Committed entries come first, because all others are compared with them.
    this.#checkApplied(name, before, view);
    if (isLeader && !(before?.isLeader && known?.term === term)) this.#checkLeader(name, context);
    if (known === undefined || known.log !== log) this.#checkLog(name, known?.log, log);
    invariant(commitIndex >= (known?.commitIndex ?? 0), 'the commit index never goes back', () => ({
      name,
      before: known?.commitIndex,
      commitIndex,
    }));
    this.#checkDerivedState(view);
    if (memberships !== known?.memberships) this.#membership.checkLog(name, memberships);
    if (isLeader && (memberships !== known?.memberships || !before?.isLeader)) {
      this.#membership.checkLeader(name, memberships, Math.max(commitIndex, this.committedCount));
    }
    this.#before.set(name, view);
  }

  /** Does the same as `check`, and also compares the values of the registers with the committed log. */
  checkState(name: string, view: RaftView): void {
    this.check(name, view);
    this.checks += 1;
    this.reference.checkState(name, view.appliedIndex, view.values());
  }

  /**
   * Checks a node that serves a read from its own state. The history cannot show this fault, because a session without
   * a token may see any state, even the empty one.
   */
  checkLocalRead(name: string, view: RaftView): void {
    this.check(name, view);
    this.checks += 1;
    const { appliedIndex, context } = view;
    const { index = 0, term = 0 } = this.#readable.get(name) ?? {};
    const applied = this.reference.entryAt(appliedIndex);
    const hasCaughtUp = applied !== undefined && applied.term >= term && appliedIndex >= index;
    invariant(
      hasCaughtUp && isMember(context.membership, name),
      'only a member that has caught up since its start serves reads from its own state',
      () => ({ name, appliedIndex, needs: { index, term }, membership: context.membership }),
    );
  }

  #checkDerivedState({ context, appliedIndex }: RaftView): void {
    if (this.reference.membershipAt(0) === undefined) return;
    const { log } = context;
    // Up to here, the log has been compared with the committed one.
    const verified = Math.max(appliedIndex, log.base.index);
    checkDerivedState(
      context,
      (index) =>
        findMembership(slice(log, verified + 1, index)) ??
        this.reference.membershipAt(Math.min(index, verified))!,
    );
  }

  #checkLeader(name: string, { term, log, membership }: RaftContext): void {
    this.checks += 1;
    const other = this.#leaders.get(term);
    invariant(
      other === undefined || other === name,
      'Election Safety: at most one leader a term',
      () => `${other} and ${name} were both elected in term ${term}`,
    );
    this.#leaders.set(term, name);
    if (isSoleVoter(membership, name)) this.#led.set(name, [...(this.#led.get(name) ?? []), term]);
    // Entries below the base were committed when they were compacted; that is checked where the base changes.
    for (let index = Math.max(log.base.index, 1); index <= this.committedCount; index += 1) {
      const committed = this.reference.entryAt(index)!;
      const has = index <= lastIndex(log) && termAt(log, index) === committed.term;
      // A node may know that an entry is committed before the leader of an earlier term learns that its term is over.
      invariant(
        has || this.#committedIn[index - 1]! > term,
        'Leader Completeness: a leader has every committed entry',
        () =>
          `${name} leads term ${term} without entry #${index} of term ${committed.term}, which ${this.#firstBy[index - 1]} has applied`,
      );
    }
  }

  #checkLog(name: string, before: Log | undefined, log: Log): void {
    const { base } = log;
    this.longestLog = Math.max(this.longestLog, lastIndex(log) - base.index);
    if (base.index > 0 && base.index !== before?.base.index) {
      this.checks += 1;
      const committed = this.reference.entryAt(base.index);
      invariant(
        committed?.term === base.term,
        'only committed entries are compacted, and every log begins at a committed entry',
        () => ({ name, base, committed }),
      );
    }
    for (let index = lastIndex(log); index > base.index; index -= 1) {
      const entry = entryAt(log, index);
      if (isEvicted(entry)) return;
      if (before !== undefined && has(before, index) && entryAt(before, index) === entry) return;
      this.checks += 1;
      const prevTerm = termAt(log, index - 1);
      const place = this.#entries.get(index) ?? [];
      const seen = place.find((other) => other.entry.term === entry.term);
      if (seen === undefined) {
        place.push({ prevTerm, entry, nodes: new Set([name]) });
        this.#entries.set(index, place);
        continue;
      }
      seen.nodes.add(name);
      invariant(
        isSame(seen.entry, entry) && seen.prevTerm === prevTerm,
        'Log Matching: equal index and term mean equal logs up to there',
        () =>
          `${inWords([...seen.nodes], 'and')} have had entry #${index} of term ${entry.term}, but at ${name} ${seen.prevTerm === prevTerm ? 'it holds another operation' : `it follows term ${prevTerm} instead of ${seen.prevTerm}`}`,
      );
    }
  }

  #checkApplied(name: string, before: RaftView | undefined, view: RaftView): void {
    const { context, appliedIndex, values } = view;
    const { log } = context;
    // An entry may be applied and compacted in the same step. Then the log from before the step still has it.
    const logs = before === undefined ? [log] : [before.context.log, log];
    const from = before?.appliedIndex ?? 0;
    invariant(appliedIndex >= from, 'the applied index never goes back', () => ({
      name,
      from,
      appliedIndex,
    }));
    if (appliedIndex === from) return;
    const holder = logs.find((one) => has(one, from + 1) && has(one, appliedIndex));
    // A node that has just started has its state from its checkpoint, even if its log still has the entries.
    if (before === undefined || holder === undefined) {
      this.restores += 1;
      this.checks += 1;
      this.reference.checkState(name, appliedIndex, values());
      return;
    }
    for (let index = from + 1; index <= appliedIndex; index += 1) {
      this.checks += 1;
      this.#checkCommitted(name, context.term, index, entryAt(holder, index));
    }
  }

  #checkCommitted(name: string, term: number, index: number, entry: Entry): void {
    const committed = this.reference.entryAt(index);
    if (committed === undefined) {
      this.reference.apply(entry);
      this.#firstBy.push(name);
      this.#committedIn.push(term);
      return;
    }
    invariant(
      isSame(committed, entry),
      'State Machine Safety: no two nodes apply different entries at one index',
      () =>
        `${this.#firstBy[index - 1]} has applied entry #${index} of term ${committed.term}, and ${name} applies another one of term ${entry.term}`,
    );
  }
}

/** Whether the log still has the entry. */
function has(log: Log, index: number): boolean {
  return index > log.base.index && index <= lastIndex(log);
}

/** Most steps of a node change nothing that is checked here. */
function isSameView(a: RaftView, b: RaftView): boolean {
  return a.context === b.context && a.isLeader === b.isLeader && a.appliedIndex === b.appliedIndex;
}

/** Whether two entries are copies of one. A leader makes at most one entry of a request, and entries never change. */
function isSame(a: Entry, b: Entry): boolean {
  if (a === b) return true;
  if (a.term !== b.term || a.op?.type !== b.op?.type) return false;
  const { origin: from } = a;
  const { origin: to } = b;
  if (a.op?.type === 'members' || b.op?.type === 'members') return canonical(a.op) === canonical(b.op);
  if (from === null || to === null) return from === to;
  return from.node === to.node && from.incarnation === to.incarnation && a.number === b.number;
}

/**
 * Checks that quorums of successive memberships overlap: any two decisions have a node in common. Quorums are found by
 * trying all sets of nodes, and not with the node's own code.
 */
class MembershipInvariants {
  /** Pairs of memberships that are known to be safe. */
  readonly #safe = new Set<string>();
  readonly #seen = new Set<string>();

  /** The number of different memberships so far. */
  get seen(): number {
    return this.#seen.size;
  }

  /** @param memberships those of one log, in order. @throws InvariantViolation if two successive ones are not safe */
  checkLog(node: string, memberships: readonly MembershipAt[]): void {
    for (const [position, { index, membership }] of memberships.entries()) {
      const text = canonical(membership as never);
      this.#seen.add(text);
      const { voters, outgoing, learners } = membership;
      const twice = learners.filter((name) => voters.includes(name) || outgoing.includes(name));
      invariant(twice.length === 0, 'a learner is not a voter', () => ({ node, index, membership }));
      const next = memberships[position + 1];
      if (next === undefined) continue;
      const pair = `${text} ${canonical(next.membership as never)}`;
      if (this.#safe.has(pair)) continue;
      const apart = disjointQuorums(membership, next.membership);
      invariant(apart === null, 'quorums of successive memberships overlap', () => ({
        node,
        index: next.index,
        memberships: [membership, next.membership],
        quorums: apart,
      }));
      this.#safe.add(pair);
    }
  }

  /** @param committed the highest index that any node knows to be committed */
  checkLeader(node: string, memberships: readonly MembershipAt[], committed: number): void {
    const open = memberships.filter(({ index }) => index > committed);
    invariant(open.length <= 1, 'one change of membership at a time', () => ({ node, committed, open }));
  }
}

/** Two quorums, one of each membership, that share no node; null if there are none. Tries up to 2^n sets of n nodes. */
export function disjointQuorums(
  a: Membership,
  b: Membership,
): readonly [readonly string[], readonly string[]] | null {
  const nodes = [...new Set([...a.voters, ...a.outgoing, ...b.voters, ...b.outgoing])];
  for (let set = 0; set < 2 ** nodes.length; set += 1) {
    const these = nodes.filter((_, position) => (set >> position) % 2 === 1);
    const others = nodes.filter((_, position) => (set >> position) % 2 === 0);
    if (isQuorumOf(a, these) && isQuorumOf(b, others)) return [these, others];
  }
  return null;
}
