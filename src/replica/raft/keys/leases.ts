import type { Subject } from 'rxjs';
import { type LeaseEffect, type LeaseEvent, leaseMachine } from '../../../../machines/keys/lease.machine.ts';
import type { Bytes } from '../../../../machines/keys/values.ts';
import type { LeaseOperation, RenewLeasesOperation } from '../../../../machines/operations.ts';
import { type ActorStep, emit } from '../../../runtime/chart-actor.ts';
import { createStepper } from '../../../runtime/step.ts';
import { costOf, type Sliced } from '../../../util/sliced.ts';
import { type StateItems, walkItems } from '../state-items.ts';
import { LeaseClock, readLeaseTime } from './lease-clock.ts';

/** `lease/ID` is a lease, and `leased/ID/KEY` exists for each of its keys. */
export const LEASE_PREFIX = 'lease/';
const LEASED_KEY_PREFIX = 'leased/';
/** `lease-due/TIME/ID` orders the leases by their due times. */
const DUE_PREFIX = 'lease-due/';
const LEASE_COUNT_ITEM = 'lease-count';
/** The items that are derived from leases and keys, and so are in no backup. */
export const LEASE_INDEXES = [LEASED_KEY_PREFIX, DUE_PREFIX, LEASE_COUNT_ITEM];
export type LeaseItem =
  | readonly [dueMs: number, ttlMs: number]
  | readonly [dueMs: number, ttlMs: number, owner: string];
type CountItem = readonly [0, count: number];

/** Takes each name of a list, and reports whether all so far fit. */
type NameBudget = (name: string) => boolean;
export type NamePage = { readonly names: readonly string[]; readonly hasMore: boolean };

/** The approximate memory that a name takes in a list, in addition to its characters. */
const NAME_OVERHEAD_BYTES = 80;
const TIME_DIGITS = 16;
/** Each renewal leaves a removed item in the index until the next checkpoint. One search skips at most this many. */
const MAX_SCANNED_ITEMS = 5000;

const stepper = createStepper(leaseMachine);
const absentSnapshot = stepper.start(undefined).snapshot;
const grantedSnapshot = stepper.machine.resolveState({ value: 'granted', context: absentSnapshot.context });

/** Creates a budget that limits a list of names to about `maxBytes` of memory. */
export function createByteBudget(maxBytes: number): NameBudget {
  let bytes = 0;
  return (name) => {
    bytes += NAME_OVERHEAD_BYTES + name.length;
    return bytes <= maxBytes;
  };
}

/** Records that a key has moved from one lease to another. Null stands for no lease. */
export function moveKeyToLease(items: StateItems, key: Bytes, from: string | null, to: string | null): void {
  if (from === to) return;
  if (from !== null) items.set(`${LEASED_KEY_PREFIX}${from}/${key}`, undefined);
  if (to !== null) items.set(`${LEASED_KEY_PREFIX}${to}/${key}`, [0, null]);
}

/** Stores a lease from a backup, with its full TTL. */
export function loadLease(items: StateItems, id: string, ttlMs: number, owner?: string): void {
  storeLease(items, id, buildLeaseItem(readLeaseTime(items) + ttlMs, ttlMs, owner));
}

function buildLeaseItem(dueMs: number, ttlMs: number, owner: string | undefined): LeaseItem {
  return owner === undefined ? [dueMs, ttlMs] : [dueMs, ttlMs, owner];
}

/** Runs the `lease` chart of each lease. Between two events, a lease is only its stored item, also on the leader. */
export class Leases {
  readonly clock: LeaseClock;
  readonly #items: StateItems;
  readonly #steps: Subject<ActorStep> | undefined;
  /** The name in the index of due times from which `takeDue` continues. */
  #nextDueName = DUE_PREFIX;

  constructor(items: StateItems, steps?: Subject<ActorStep>) {
    this.clock = new LeaseClock(items);
    this.#items = items;
    this.#steps = steps;
  }

  get count(): number {
    return countLeases(this.#items);
  }

  has(id: string): boolean {
    return this.#items.get(LEASE_PREFIX + id) !== undefined;
  }

  findOwner(id: string): string | undefined {
    return this.#items.get<LeaseItem>(LEASE_PREFIX + id)?.[2];
  }

  /** Lists the ids of leases, as they are when the work begins. As in etcd, the one that expires first comes first. */
  list(fits: NameBudget): Sliced<NamePage> {
    return this.#listNames(DUE_PREFIX, '', fits, dueItemName(0, '').length);
  }

  /** Lists the keys of a lease in order, from the key `from` on, as they are when the work begins. */
  listKeys(id: string, fits: NameBudget, from: Bytes = ''): Sliced<NamePage> {
    return this.#listNames(`${LEASED_KEY_PREFIX}${id}/`, from, fits);
  }

  /** Returns a lease's TTL and its remaining time. Both are 0 if it does not exist. */
  measure(id: string): { readonly ttlMs: number; readonly remainingMs: number } {
    const [dueMs, ttlMs] = this.#items.get<LeaseItem>(LEASE_PREFIX + id) ?? [0, 0];
    return { ttlMs, remainingMs: Math.max(0, dueMs - this.clock.read()) };
  }

  /** Starts the clock of a new leader, which takes all due leases again. */
  startAsLeader(term: number, monotonicMs: () => number): void {
    this.clock.start(term, monotonicMs);
    this.#nextDueName = DUE_PREFIX;
  }

  /** Returns the ids of at most `limit` further leases whose time has run out, the earliest first. */
  takeDue(limit: number): string[] {
    const endName = dueItemName(this.clock.read(), '');
    const ids: string[] = [];
    let scannedItemCount = 0;
    for (const [name, item] of this.#items.scanWithRemovals(DUE_PREFIX, this.#nextDueName)) {
      if (name >= endName || ids.length >= limit || scannedItemCount === MAX_SCANNED_ITEMS) break;
      scannedItemCount += 1;
      this.#nextDueName = `${name}\0`;
      if (item !== undefined) ids.push(name.slice(endName.length));
    }
    return ids;
  }

  /** Applies an entry, and returns the lease's decision. After `remove`, the caller deletes the keys and the lease. */
  apply(op: LeaseOperation): LeaseEffect | undefined {
    const nowMs = this.clock.advance(op.nowMs);
    if (op.action === 'grant')
      return this.#sendEvent(op.id, { type: 'grant', ttlMs: op.ttlMs, nowMs }, op.owner);
    return this.#sendEvent(op.id, op.action === 'expire' ? { type: 'expire', nowMs } : { type: 'revoke' });
  }

  /** Applies an entry of renewals. Returns the TTL of each lease, or 0 if it has ended. */
  renew(op: RenewLeasesOperation): number[] {
    const event = { type: 'renew', nowMs: this.clock.advance(op.nowMs) } as const;
    return op.ids.map((id) => {
      const effect = this.#sendEvent(id, event);
      return effect?.type === 'store' ? effect.ttlMs : 0;
    });
  }

  /** Gives each lease its full TTL again, because a recovery may have lost its latest renewal. */
  *renewAll(): Sliced {
    for (const id of (yield* this.list(() => true)).names) {
      this.#sendEvent(id, { type: 'renew', nowMs: readLeaseTime(this.#items) });
      yield 1;
    }
  }

  remove(id: string): void {
    storeLease(this.#items, id, undefined);
  }

  #sendEvent(id: string, event: LeaseEvent, newOwner?: string): LeaseEffect | undefined {
    const item = this.#items.get<LeaseItem>(LEASE_PREFIX + id);
    const before =
      item === undefined ? absentSnapshot : stepper.at(grantedSnapshot, { ttlMs: item[1], dueMs: item[0] });
    const { snapshot, effects } = stepper.step(before, event);
    if (this.#steps?.observed)
      emit(this.#steps, {
        actor: `lease ${id}`,
        chart: leaseMachine.id,
        event,
        before: null,
        snapshot,
        effects,
      });
    const [effect] = effects;
    if (effect?.type === 'store') {
      const owner = item === undefined ? newOwner : item[2];
      storeLease(this.#items, id, buildLeaseItem(effect.dueMs, effect.ttlMs, owner));
      const name = dueItemName(effect.dueMs, id);
      if (name < this.#nextDueName) this.#nextDueName = name;
    }
    return effect;
  }

  /** @param skipped the number of characters to leave out at the start of each name */
  *#listNames(prefix: string, from: string, fits: NameBudget, skipped = prefix.length): Sliced<NamePage> {
    const items = this.#items.freeze();
    try {
      const names: string[] = [];
      for (const [name, item] of walkItems(items, prefix, prefix + from)) {
        yield costOf(name.length);
        if (item === undefined) continue;
        const suffix = name.slice(skipped);
        if (!fits(suffix)) return { names, hasMore: true };
        names.push(suffix);
      }
      return { names, hasMore: false };
    } finally {
      items.close();
    }
  }
}

/** Writes or deletes a lease, with its indexes. */
function storeLease(items: StateItems, id: string, item: LeaseItem | undefined): void {
  const before = items.get<LeaseItem>(LEASE_PREFIX + id);
  items.set(LEASE_PREFIX + id, item);
  if (before !== undefined) items.set(dueItemName(before[0], id), undefined);
  if (item !== undefined) items.add(dueItemName(item[0], id), [0, null]);
  const countChange = Number(item !== undefined) - Number(before !== undefined);
  if (countChange !== 0)
    items.set(LEASE_COUNT_ITEM, [0, countLeases(items) + countChange] satisfies CountItem);
}

function countLeases(items: StateItems): number {
  return items.get<CountItem>(LEASE_COUNT_ITEM)?.[1] ?? 0;
}

function dueItemName(dueMs: number, id: string): string {
  return `${DUE_PREFIX}${String(dueMs).padStart(TIME_DIGITS, '0')}/${id}`;
}
