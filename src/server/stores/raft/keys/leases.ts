import type { Subject } from 'rxjs';
import type { SnapshotFrom } from 'xstate';
import type { Bytes } from '../../../../../machines/register/index.ts';
import { type LeaseEffect, type LeaseEvent, leaseMachine } from '../../../../../machines/server/index.ts';
import type { StateItems } from '../../../../core/replica/raft/index.ts';
import type { PageView } from '../../../../core/replica/raft/registers/index.ts';
import { type ActorStep, createStepper, emit } from '../../../../core/runtime/index.ts';
import { costOf, DueQueue, type Sliced } from '../../../../core/util/index.ts';
import type { LeaseOperation, RenewLeasesOperation, Stamps } from '../../../wire/operations.ts';
import { DueLeases } from './due-leases.ts';
import { LeaseClock } from './lease-clock.ts';
import { countLeases, moveLeaseToTerm, NO_TERM, readTerm } from './lease-items.ts';
import { type LeaseTable, type StoredLease, walkDueTimes, walkLeasedKeys } from './lease-table.ts';

/** Takes each name of a list, and reports whether all so far fit. */
type NameBudget = (name: string) => boolean;
export type NamePage = { readonly names: readonly string[]; readonly hasMore: boolean };

type LeaseSnapshot = SnapshotFrom<typeof leaseMachine>;

/** What the leader of a term keeps only in its memory. */
type Leadership = {
  readonly term: number;
  /** The due time of each lease that it has renewed without the log. */
  readonly dueMsById: Map<string, number>;
  readonly dueLeases: DueLeases;
};

/** The approximate memory that a name takes in a list, in addition to its characters. */
const NAME_OVERHEAD_BYTES = 80;

/** A grant that commits within this time keeps the due time of its entry, so that most leases cost the leader no memory. */
export const PROMPT_COMMIT_MS = 50;

/** The transition function of the `lease` chart. */
export const leaseStepper = createStepper(leaseMachine);
const absentSnapshot = leaseStepper.start(undefined).snapshot;
const heldSnapshot = leaseStepper.machine.resolveState({
  value: { granted: 'held' },
  context: absentSnapshot.context,
});

/** Creates a budget that limits a list of names to about `maxBytes` of memory. */
export function createByteBudget(maxBytes: number): NameBudget {
  let bytes = 0;
  return (name) => {
    bytes += NAME_OVERHEAD_BYTES + name.length;
    return bytes <= maxBytes;
  };
}

/**
 * Runs the `lease` chart of each lease. Between two events, a lease is its stored record. Entries of the log see only
 * that, so they have the same effect on every node. The leader's own decisions also see its renewals in memory.
 */
export class Leases {
  readonly clock: LeaseClock;
  readonly #items: StateItems;
  readonly #table: LeaseTable;
  readonly #steps: Subject<ActorStep> | undefined;
  #leadership: Leadership | null = null;

  constructor(items: StateItems, table: LeaseTable, steps?: Subject<ActorStep>) {
    this.clock = new LeaseClock(items);
    this.#items = items;
    this.#table = table;
    this.#steps = steps;
  }

  get count(): number {
    return countLeases(this.#items);
  }

  /** The term in which this node manages the leases as the leader; null if it does not. */
  get leaderTerm(): number | null {
    return this.#leadership?.term ?? null;
  }

  /** Whether some lease was neither granted nor renewed in `term`. */
  hasInherited(term: number): boolean {
    return readTerm(this.#items, term).leaseCount < this.count;
  }

  has(id: string): boolean {
    return this.#table.find(id) !== undefined;
  }

  findOwner(id: string): string | undefined {
    return this.#table.find(id)?.owner;
  }

  /**
   * Lists the ids of leases, as they are when the work begins. As in etcd, the one that expires first comes first, but
   * only the leader knows of the latest renewals.
   */
  *list(fits: NameBudget): Sliced<NamePage> {
    const queue = new DueQueue<string>();
    let hasMore = false;
    for (const { id, storedDueMs } of this.#walkFrozen((view) => walkDueTimes(view, null))) {
      hasMore = !fits(id);
      if (hasMore) break;
      queue.add(Math.max(storedDueMs, this.#findRememberedDueMs(id)), id);
      yield 1;
    }
    const names: string[] = [];
    for (let id = queue.takeFirst(); id !== undefined; id = queue.takeFirst()) {
      names.push(id);
      yield 1;
    }
    return { names, hasMore };
  }

  /** Lists the keys of a lease in order, from the key `from` on, as they are when the work begins. */
  *listKeys(id: string, fits: NameBudget, from: Bytes = ''): Sliced<NamePage> {
    const names: Bytes[] = [];
    for (const key of this.#walkFrozen((view) => walkLeasedKeys(view, id, from))) {
      yield costOf(key.length);
      if (!fits(key)) return { names, hasMore: true };
      names.push(key);
    }
    return { names, hasMore: false };
  }

  /** Returns a lease's TTL and its remaining time. Both are 0 if it does not exist. */
  measure(id: string): { readonly ttlMs: number; readonly remainingMs: number } {
    const { ttlMs, dueMs } = this.#loadAsLeader(id).context;
    return { ttlMs, remainingMs: Math.max(0, dueMs - this.clock.read()) };
  }

  /** Starts the clock of a new leader, which must have applied all entries of earlier terms. */
  startAsLeader(term: number, monotonicMs: () => number): void {
    this.clock.start(monotonicMs);
    const dueLeases = new DueLeases(this.#table, (id) => this.#loadAsLeader(id).context.dueMs);
    this.#leadership = { term, dueMsById: new Map(), dueLeases };
  }

  /** Stops the clock, and forgets the renewals in memory. A leader may do so within its term only if it holds no lease. */
  stopAsLeader(): void {
    this.clock.stop();
    this.#leadership = null;
  }

  /** Returns the ids of at most `limit` further leases whose time has run out. */
  takeDue(limit: number): string[] {
    return this.#leadership?.dueLeases.take(this.clock.read(), limit) ?? [];
  }

  /** Returns what the leader of `term` adds to an entry about leases as it appends it. */
  createStamps(op: LeaseOperation | RenewLeasesOperation, term: number): Stamps {
    if (this.leaderTerm !== term) return {};
    const nowMs = this.clock.read();
    const isExpiry = op.type === 'lease' && op.action === 'expire';
    return isExpiry ? { nowMs, leaderDueMs: this.#findRememberedDueMs(op.id) } : { nowMs };
  }

  /**
   * Renews leases in the leader's memory. A majority must have confirmed the leader since the request arrived.
   * @returns the TTL of each lease, 0 if it has ended, or null if its renewal must go through the log
   */
  keepAlive(ids: readonly string[]): (number | null)[] {
    const event = { type: 'keepAlive', nowMs: this.clock.confirm() } as const;
    return ids.map((id) => {
      const effect = this.#step(id, this.#loadAsLeader(id), event);
      if (effect?.type !== 'remember') return effect?.type === 'refuse' ? 0 : null;
      this.#leadership?.dueMsById.set(id, effect.dueMs);
      return effect.ttlMs;
    });
  }

  /**
   * Applies an entry of `term`, and returns the lease's decision. After `remove`, the caller deletes the keys and the
   * lease.
   */
  apply(op: LeaseOperation, term: number): LeaseEffect | undefined {
    const nowMs = this.clock.advance(op.nowMs, term);
    if (op.action === 'grant') {
      const effect = this.#applyEvent(op.id, { type: 'grant', ttlMs: op.ttlMs, nowMs }, term, op.owner);
      if (effect?.type === 'store') this.#startTtlAtCommit(op.id, nowMs);
      return effect;
    }
    if (op.action === 'revoke') return this.#applyEvent(op.id, { type: 'revoke' }, term);
    return this.#applyEvent(op.id, { type: 'expire', nowMs, leaderDueMs: op.leaderDueMs ?? 0 }, term);
  }

  /** Applies an entry of renewals. Returns the TTL of each lease, or 0 if it has ended. */
  renew(op: RenewLeasesOperation, term: number): number[] {
    const event = { type: 'renew', nowMs: this.clock.advance(op.nowMs, term) } as const;
    return op.ids.map((id) => {
      const effect = this.#applyEvent(id, event, term);
      return effect?.type === 'store' ? effect.ttlMs : 0;
    });
  }

  /** Gives each lease its full TTL again, because a recovery may have lost its latest renewal. */
  *renewAll(): Sliced {
    for (const id of (yield* this.list(() => true)).names) {
      this.#applyEvent(id, { type: 'renew', nowMs: this.clock.appliedMs }, NO_TERM);
      yield 1;
    }
  }

  /** Stores a lease from a backup, with its full TTL. */
  importLease(id: string, ttlMs: number, owner: string | undefined): void {
    this.#store(id, { dueMs: this.clock.appliedMs + ttlMs, ttlMs, term: NO_TERM, owner });
  }

  remove(id: string): void {
    this.#store(id, undefined);
    this.#leadership?.dueMsById.delete(id);
  }

  /** Only the leader must do so, because its successor starts the TTL again. */
  #startTtlAtCommit(id: string, appendedMs: number): void {
    const nowMs = this.clock.read();
    if (nowMs - appendedMs <= PROMPT_COMMIT_MS) return;
    const effect = this.#step(id, this.#loadAsLeader(id), { type: 'grant.delayed', nowMs });
    if (effect?.type === 'remember') this.#leadership?.dueMsById.set(id, effect.dueMs);
  }

  #applyEvent(id: string, event: LeaseEvent, term: number, newOwner?: string): LeaseEffect | undefined {
    const effect = this.#step(id, this.#load(id, term), event);
    if (effect?.type !== 'store') return effect;
    const owner = event.type === 'grant' ? newOwner : this.findOwner(id);
    this.#store(id, { dueMs: effect.dueMs, ttlMs: effect.ttlMs, term, owner });
    this.#leadership?.dueLeases.onStored(id, effect.dueMs);
    return effect;
  }

  #store(id: string, lease: StoredLease | undefined): void {
    const before = this.#table.store(id, lease);
    moveLeaseToTerm(this.#items, before?.term, lease?.term);
  }

  #step(id: string, before: LeaseSnapshot, event: LeaseEvent): LeaseEffect | undefined {
    const { snapshot, effects } = leaseStepper.step(before, event);
    if (this.#steps?.observed)
      emit(this.#steps, {
        actor: `lease ${id}`,
        chart: leaseMachine.id,
        event,
        before: null,
        snapshot,
        effects,
      });
    return effects[0];
  }

  /**
   * Returns the state of a lease in `term`. A lease of an earlier term gets its `term.ended` only here, so that an
   * election costs the same with any number of leases.
   */
  #load(id: string, term: number | null, rememberedDueMs = 0): LeaseSnapshot {
    const lease = this.#table.find(id);
    if (lease === undefined) return absentSnapshot;
    const { ttlMs, dueMs, term: leaseTerm } = lease;
    const held = leaseStepper.at(heldSnapshot, { ttlMs, dueMs: Math.max(dueMs, rememberedDueMs) });
    if (leaseTerm === term) return held;
    const { lastLoggedMs } = readTerm(this.#items, leaseTerm);
    return leaseStepper.step(held, { type: 'term.ended', lastLoggedMs }).snapshot;
  }

  /** To a node that has stopped leading, every lease is one of an earlier term. */
  #loadAsLeader(id: string): LeaseSnapshot {
    return this.#load(id, this.leaderTerm, this.#findRememberedDueMs(id));
  }

  #findRememberedDueMs(id: string): number {
    return this.#leadership?.dueMsById.get(id) ?? 0;
  }

  /** Walks the table as it is at the first step, so the caller may pause. */
  *#walkFrozen<T>(walk: (view: PageView) => Iterable<T>): Iterable<T> {
    const items = this.#items.freeze();
    try {
      yield* walk(this.#table.pages.freeze(items));
    } finally {
      items.close();
    }
  }
}
