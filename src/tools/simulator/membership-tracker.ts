import { isQuorum } from '../../../machines/raft/membership.ts';
import type { Membership, MembershipAt } from '../../../machines/raft/types.ts';
import { canonical } from '../../../machines/util/json.ts';

/**
 * After this time, in milliseconds, a request to change the membership has no effect any more: nodes and clients give
 * up before.
 */
const REQUEST_LIFETIME_MS = 5000;

/**
 * Knows which memberships may take effect, and which disks are corrupt, so that faults never destroy a majority for
 * good. A membership may take effect if it is in the log of any node, running or down, or if it was requested and the
 * request is still in flight.
 */
export class MembershipTracker {
  readonly #known = new Map<string, readonly MembershipAt[]>();
  #latest: readonly Membership[] | null = null;
  #asked: { readonly membership: Membership; readonly untilMs: number }[] = [];
  /** The nodes whose promises may be lost: their disks are corrupt, or may be, or they have crashed for good. */
  readonly corrupt = new Set<string>();

  /**
   * Records the memberships in the log of a node. A crash does not remove them.
   * @returns whether the latest one has changed
   */
  see(node: string, memberships: readonly MembershipAt[]): boolean {
    const before = this.#known.get(node);
    if (before === memberships) return false;
    this.#known.set(node, memberships);
    this.#latest = null;
    return before?.at(-1)?.index !== memberships.at(-1)?.index;
  }

  /** The latest membership in the log of each node, except for nodes that belong to no cluster yet. */
  get latest(): readonly Membership[] {
    this.#latest ??= [...this.#known]
      .flatMap(([node, memberships]) => (node === '' ? [] : (memberships.at(-1)?.membership ?? [])))
      .filter(({ voters }) => voters.length > 0);
    return this.#latest;
  }

  /** Records a membership that an operator has requested. */
  ask(membership: Membership, nowMs: number): void {
    this.#asked.push({ membership, untilMs: nowMs + REQUEST_LIFETIME_MS });
  }

  /** Whether every membership that may take effect still has a majority if this node's disk is corrupt, too. */
  canLose(node: string, nowMs: number): boolean {
    const lost = new Set([...this.corrupt, node]);
    this.#asked = this.#asked.filter(({ untilMs }) => untilMs > nowMs);
    const known = [...this.#known.values()].flat();
    const all = [...known, ...this.#asked].map(({ membership }) => membership);
    const distinct = new Map(all.map((membership) => [canonical(membership as never), membership]));
    return [...distinct.values()].every((membership) => survives(membership, lost));
  }

  /** Whether every majority with this node includes one of `others`, in the latest membership of each log. */
  needsOneOf(others: ReadonlySet<string>, node: string): boolean {
    const isNeeded = (voters: readonly string[]) =>
      !voters.includes(node) || voters.filter((name) => !others.has(name)).length * 2 <= voters.length;
    return this.latest.every(({ voters, outgoing }) => isNeeded(voters) && isNeeded(outgoing));
  }

  /** Whether this membership has a majority without the corrupt nodes. */
  canBecome(membership: Membership): boolean {
    return survives(membership, this.corrupt);
  }
}

/** Whether the nodes that remain can decide. */
function survives(membership: Membership, lost: ReadonlySet<string>): boolean {
  return membership.voters.length === 0 || isQuorum(membership, (node) => !lost.has(node));
}
