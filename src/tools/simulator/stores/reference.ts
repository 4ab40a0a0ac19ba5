import type { Opaque, RegisterOperation } from '../../../../machines/operations.ts';
import type { Entry, Origin } from '../../../../machines/raft/events.ts';
import type { Membership, MembershipAt } from '../../../../machines/raft/types.ts';
import { invariant } from '../../../../machines/util/assert.ts';
import type { Json } from '../../../../machines/util/json.ts';
import { nameOfKey } from '../../../core/replica/raft/registers/key-registers.ts';
import { identity } from '../../histories/json.ts';
import { Digest } from '../../search/digest.ts';

/**
 * A second implementation of the state machine, independent of the node's own. It applies the committed log of a run,
 * and knows the correct registers at every index, whether a node got there by entries or by a snapshot.
 */
export class Reference {
  readonly #entries: Entry[] = [];
  readonly #State: typeof ReferenceState;
  readonly #state: ReferenceState;
  /** The digest of the state after each entry; the first is that of the empty state. */
  readonly #digests: bigint[] = [0n];

  readonly #memberships: MembershipAt[];

  /** @param initialMembers the members before the first entry; null if memberships are not checked */
  constructor(initialMembers: Membership | null = null, State = ReferenceState) {
    this.#State = State;
    this.#state = new State();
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
    if (op?.type === 'members')
      this.#memberships.push({ index: this.length, membership: op.membership as Membership });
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

  #valuesAt(index: number): ReadonlyMap<string, Json> {
    const state = new this.#State();
    for (const entry of this.#entries.slice(0, index)) state.apply(entry);
    return state.values;
  }
}

type NodeRequests = { incarnation: number; floor: number; readonly applied: Set<number> };

/** The registers of a Maelstrom node, and the requests that have taken effect. */
export class ReferenceState {
  /** The index of the latest write to each key, and its value. */
  readonly values = new Map<string, readonly [written: number, value: Json]>();
  readonly #nodes = new Map<string, NodeRequests>();
  #index = 0;
  /** The digest of all pairs. It does not depend on their order, and every pair changes it. */
  digest = 0n;

  apply({ op, origin, number, term }: Entry): void {
    this.#index += 1;
    if (op === null || origin === null || op.type === 'members' || !this.#isFirst(origin, number)) return;
    this.execute(op, term);
  }

  /** Executes a command. The reference of another state machine overrides this. */
  protected execute(command: Opaque, _term: number): void {
    const op = command as RegisterOperation;
    if (op.type === 'write') this.put(nameOfKey(op.key), op.value);
    if (op.type !== 'cas') return;
    const [, value] = this.values.get(nameOfKey(op.key)) ?? [];
    const fits = value === undefined ? op.createIfNotExists : identity(value) === identity(op.from);
    if (fits) this.put(nameOfKey(op.key), op.to);
  }

  /** @param value undefined deletes the key */
  protected put(key: string, value: Json | undefined): void {
    const before = this.values.get(key);
    if (before !== undefined) this.digest ^= hashOf(key, before);
    this.values.delete(key);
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
