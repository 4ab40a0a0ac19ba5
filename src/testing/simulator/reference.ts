import { invariant } from '../../../machines/assert.ts';
import { canonical, type Json } from '../../../machines/json.ts';
import type { LeaseOperation, RenewLeasesOperation } from '../../../machines/operations.ts';
import type { Entry, Origin } from '../../../machines/raft/events.ts';
import type { Membership, MembershipAt } from '../../../machines/raft/types.ts';
import type { Transaction } from '../../../machines/server/transactions.ts';
import { nameOfKey } from '../../replica/raft/registers/key-registers.ts';
import { Digest } from './digest.ts';

/** A write to the register `name`, or with the value undefined its deletion. */
export type ReferenceChange = {
  readonly index: number;
  readonly name: string;
  readonly value: Json | undefined;
};

/**
 * A second implementation of the state machine, independent of the node's own. It applies the committed log of a run,
 * and knows the correct registers at every index, whether a node got there by entries or by a snapshot.
 */
export class Reference {
  readonly #entries: Entry[] = [];
  readonly #state: ReferenceState;
  /** The digest of the state after each entry; the first is that of the empty state. */
  readonly #digests: bigint[] = [0n];

  readonly #memberships: MembershipAt[];

  /** @param initialMembers the members before the first entry; null if memberships are not checked */
  constructor(initialMembers: Membership | null = null) {
    this.#state = new ReferenceState();
    this.#memberships = initialMembers === null ? [] : [{ index: 0, membership: initialMembers }];
  }

  /** The number of applied entries. */
  get length(): number {
    return this.#entries.length;
  }

  /** The entry at an index, from 1. */
  entryAt(index: number): Entry | undefined {
    return this.#entries[index - 1];
  }

  /** Applies the next entry of the committed log. */
  apply(entry: Entry): void {
    this.#entries.push(entry);
    const { op } = entry;
    if (op?.type === 'members') this.#memberships.push({ index: this.length, membership: op.membership });
    this.#state.apply(entry);
    this.#digests.push(this.#state.digest);
  }

  /**
   * Checks the registers of a node.
   * @param values by their names in the state
   * @throws InvariantViolation if they are not the result of the committed log
   */
  checkState(node: string, index: number, values: ReadonlyMap<string, Json>): void {
    const digest = this.#digests[index];
    invariant(digest !== undefined, 'only committed entries are applied', () => ({
      node,
      index,
      committed: this.length,
    }));
    let held = 0n;
    for (const [key, value] of values) held ^= hashOf(key, value);
    invariant(held === digest, 'the state at an index is the result of the committed log', () => ({
      node,
      index,
      holds: [...values],
      should: [...this.#valuesAt(index)],
    }));
  }

  /** The committed membership as of an index. */
  membershipAt(index: number): Membership | undefined {
    return this.#memberships.findLast((at) => at.index <= index)?.membership;
  }

  /** Lists all changes of the committed log, in order. */
  listChanges(): readonly ReferenceChange[] {
    const changes: ReferenceChange[] = [];
    const state = new ReferenceState();
    state.onChange = (change) => changes.push(change);
    for (const entry of this.#entries) state.apply(entry);
    return changes;
  }

  #valuesAt(index: number): ReadonlyMap<string, Json> {
    const state = new ReferenceState();
    for (const entry of this.#entries.slice(0, index)) state.apply(entry);
    return state.values;
  }
}

type NodeRequests = { incarnation: number; floor: number; readonly applied: Set<number> };

class ReferenceState {
  /** The index of the latest write to each key, and its value. */
  readonly values = new Map<string, readonly [written: number, value: Json]>();
  /** The names (`idempotencyKey`) of the changes that were applied. */
  readonly #named = new Set<string>();
  readonly #nodes = new Map<string, NodeRequests>();
  /** The granted leases, the time of the lease clock, and the lease of each key that has one. */
  readonly #granted = new Map<string, { readonly ttlMs: number; renewedMs: number; term: number }>();
  #nowMs = 0;
  /** The time of the lease clock after the latest entry about leases in each term. */
  readonly #lastMsByTerm = new Map<number, number>();
  readonly #leases = new Map<string, string>();
  onChange: ((change: ReferenceChange) => void) | null = null;
  #index = 0;
  /** The digest of all pairs. It does not depend on their order, and every pair changes it. */
  digest = 0n;

  apply({ op, origin, number, term }: Entry): void {
    this.#index += 1;
    if (op === null || origin === null || op.type === 'members' || !this.#isFirst(origin, number)) return;
    if (op.type === 'txn') return this.#transact(op);
    if (op.type === 'lease' || op.type === 'renew_leases') return this.#changeLeases(op, term);
    // The checkers of their workloads check all other actors.
    if (op.type !== 'write' && op.type !== 'cas' && op.type !== 'delete') return;
    const key = nameOfKey(op.key);
    const [written, value] = this.values.get(key) ?? [0, undefined];
    if (op.type === 'cas') {
      const fits = value === undefined ? op.createIfNotExists : canonical(value) === canonical(op.from);
      if (fits) this.#put(key, op.to);
      return;
    }
    if (op.idempotencyKey !== undefined) {
      const name = JSON.stringify([op.idempotencyKey.clientId, op.idempotencyKey.number]);
      if (this.#named.has(name)) return;
      this.#named.add(name);
    }
    if (op.ifIndex !== undefined && op.ifIndex !== written) return;
    this.#put(key, op.type === 'write' ? op.value : undefined);
  }

  /** It knows what simulated clients send: flat transactions that compare the latest write of single keys. */
  #transact({ compare, success, failure }: Transaction): void {
    const holds = compare.every(
      ({ range, operand }) => (this.values.get(nameOfKey(range.from))?.[0] ?? 0) === operand,
    );
    const steps = holds ? success : failure;
    if (steps.some((step) => step.type === 'put' && step.lease !== null && !this.#granted.has(step.lease)))
      return;
    for (const step of steps) {
      if (step.type === 'delete')
        this.#deleteAll((name) => name >= `kv/${step.range.from}` && name < `kv/${step.range.to}`);
      if (step.type !== 'put' || step.content === 'keep') continue;
      this.#put(nameOfKey(step.key), step.content.value);
      if (step.lease !== null) this.#leases.set(nameOfKey(step.key), step.lease);
    }
  }

  #changeLeases(op: LeaseOperation | RenewLeasesOperation, term: number): void {
    this.#nowMs = Math.max(this.#nowMs, op.nowMs ?? 0);
    this.#lastMsByTerm.set(term, this.#nowMs);
    const renewal = { renewedMs: this.#nowMs, term };
    if (op.type === 'renew_leases') {
      for (const [id, lease] of this.#granted) if (op.ids.includes(id)) Object.assign(lease, renewal);
      return;
    }
    const lease = this.#granted.get(op.id);
    if (op.action === 'grant') this.#granted.set(op.id, lease ?? { ttlMs: op.ttlMs, ...renewal });
    if (op.action === 'grant' || lease === undefined) return;
    const dueMs =
      lease.term === term
        ? Math.max(lease.renewedMs + lease.ttlMs, op.leaderDueMs ?? 0)
        : (this.#lastMsByTerm.get(lease.term) ?? 0) + lease.ttlMs;
    if (op.action === 'expire' && this.#nowMs <= dueMs) return;
    this.#granted.delete(op.id);
    this.#deleteAll((name) => this.#leases.get(name) === op.id);
  }

  #deleteAll(isDeleted: (name: string) => boolean): void {
    for (const name of [...this.values.keys()].filter(isDeleted).sort()) this.#put(name, undefined);
  }

  /** @param value undefined deletes the key */
  #put(key: string, value: Json | undefined): void {
    const before = this.values.get(key);
    if (before !== undefined) this.digest ^= hashOf(key, before);
    this.values.delete(key);
    this.#leases.delete(key);
    this.onChange?.({ index: this.#index, name: key, value });
    if (value === undefined) return;
    this.digest ^= hashOf(key, [this.#index, value]);
    this.values.set(key, [this.#index, value]);
  }

  /**
   * Whether a request takes effect. It does so only once, and only until its node has settled it (thesis 6.3). Requests
   * of an earlier incarnation of the node have no effect: the first request of each names the one before it.
   */
  #isFirst({ node, incarnation, floor, previous }: Origin, number: number): boolean {
    const known = this.#nodes.get(node);
    if (known === undefined || (known.incarnation !== incarnation && known.incarnation === previous)) {
      this.#nodes.set(node, { incarnation, floor, applied: new Set([number]) });
      return true;
    }
    if (known.incarnation !== incarnation || number < known.floor || known.applied.has(number)) return false;
    known.applied.add(number);
    known.floor = Math.max(known.floor, floor);
    return true;
  }
}

/** The hash of a pair, with 64 bits. Nodes keep the order of an object's members, so it counts, too. */
function hashOf(key: string, value: Json): bigint {
  const digest = new Digest();
  digest.text(key);
  digest.json(value);
  const { a, b } = digest.words;
  return (BigInt(a >>> 0) << 32n) | BigInt(b >>> 0);
}
