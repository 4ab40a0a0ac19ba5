import type { Subject } from 'rxjs';
import { type LeaseEffect, type LeaseEvent, leaseMachine } from '../../../../machines/keys/lease.machine.ts';
import type { Bytes } from '../../../../machines/keys/values.ts';
import type { LeaseOperation, RenewLeasesOperation } from '../../../../machines/operations.ts';
import { type ActorStep, emit } from '../../../runtime/chart-actor.ts';
import { createStepper } from '../../../runtime/step.ts';
import type { Sliced } from '../../../util/sliced.ts';
import { type StateItems, scanInSlices } from '../state-items.ts';
import { LeaseClock, readLeaseTime } from './lease-clock.ts';

/** `lease/ID` is a lease, and `leased/ID/KEY` exists for each of its keys. */
export const LEASES = 'lease/';
const LEASED = 'leased/';
/** `lease-due/TIME/ID` orders the leases by their due times. */
const DUE = 'lease-due/';
const COUNT = 'lease-count';
/** The items that are derived from leases and keys, and so are in no backup. */
export const LEASE_INDEXES = [LEASED, DUE, COUNT];
export type LeaseItem = readonly [dueMs: number, ttlMs: number];
type CountItem = readonly [0, count: number];

const TIME_DIGITS = 16;

const stepper = createStepper(leaseMachine);
const absent = stepper.start(undefined).snapshot;
const granted = stepper.machine.resolveState({ value: 'granted', context: absent.context });

/** Records that a key has moved from one lease to another. Null stands for no lease. */
export function moveKey(items: StateItems, key: Bytes, from: string | null, to: string | null): void {
  if (from === to) return;
  if (from !== null) items.set(`${LEASED}${from}/${key}`, undefined);
  if (to !== null) items.set(`${LEASED}${to}/${key}`, [0, null]);
}

/** Stores a lease from a backup, with a whole TTL. */
export function loadLease(items: StateItems, id: string, ttlMs: number): void {
  storeLease(items, id, [readLeaseTime(items) + ttlMs, ttlMs]);
}

/** Runs the `lease` chart of each lease. Between two events, a lease is only its stored item, also on the leader. */
export class Leases {
  readonly clock: LeaseClock;
  readonly #items: StateItems;
  readonly #steps: Subject<ActorStep> | undefined;
  /** All leases follow this position in the index of due times. It saves scans over the places of removed ones. */
  #firstDue = '';

  constructor(items: StateItems, steps?: Subject<ActorStep>) {
    this.clock = new LeaseClock(items);
    this.#items = items;
    this.#steps = steps;
  }

  get count(): number {
    return countLeases(this.#items);
  }

  has(id: string): boolean {
    return this.#items.get(LEASES + id) !== undefined;
  }

  list(): string[] {
    return [...this.#scanNames(LEASES)];
  }

  listKeys(id: string): Bytes[] {
    return [...this.scanKeys(id)];
  }

  /** Yields the keys of a lease in order. The caller may pause between them. */
  scanKeys(id: string): Iterable<Bytes> {
    return this.#scanNames(`${LEASED}${id}/`);
  }

  /** Returns a lease's TTL and its remaining time. Both are 0 if it does not exist. */
  measure(id: string): { readonly ttlMs: number; readonly remainingMs: number } {
    const [dueMs, ttlMs] = this.#items.get<LeaseItem>(LEASES + id) ?? [0, 0];
    return { ttlMs, remainingMs: Math.max(0, dueMs - this.clock.read()) };
  }

  /** Returns the ids of at most `limit` leases whose time has run out, the earliest first. */
  findDue(limit: number): string[] {
    const now = formatTime(this.clock.read());
    const ids: string[] = [];
    if (this.#firstDue >= now) return ids;
    for (const [name] of this.#items.scan(DUE, this.#firstDue)) {
      const position = name.slice(DUE.length);
      // A scan begins after its position, so this one is just before the lease.
      if (ids.length === 0) this.#firstDue = position.slice(0, -1);
      if (position >= now || ids.length === limit) break;
      ids.push(position.slice(TIME_DIGITS + 1));
    }
    return ids;
  }

  /** Applies an entry, and returns the lease's decision. After `remove`, the caller deletes the keys and the lease. */
  apply(op: LeaseOperation): LeaseEffect | undefined {
    const nowMs = this.clock.advance(op.nowMs);
    if (op.action === 'grant') return this.#send(op.id, { type: 'grant', ttlMs: op.ttlMs, nowMs });
    return this.#send(op.id, op.action === 'expire' ? { type: 'expire', nowMs } : { type: 'revoke' });
  }

  /** Applies an entry of renewals. Returns the TTL of each lease, or 0 if it has ended. */
  renew(op: RenewLeasesOperation): number[] {
    const event = { type: 'renew', nowMs: this.clock.advance(op.nowMs) } as const;
    return op.ids.map((id) => {
      const effect = this.#send(id, event);
      return effect?.type === 'store' ? effect.ttlMs : 0;
    });
  }

  /** Gives each lease a whole TTL, because a recovery may have lost its latest renewal. */
  *renewAll(): Sliced {
    for (const id of this.#scanNames(LEASES)) {
      this.#send(id, { type: 'renew', nowMs: readLeaseTime(this.#items) });
      yield 1;
    }
  }

  remove(id: string): void {
    storeLease(this.#items, id, undefined);
  }

  /** Follows a snapshot or a restore, which has replaced the leases. */
  reload(): void {
    this.clock.stop();
    this.#firstDue = '';
  }

  #send(id: string, event: LeaseEvent): LeaseEffect | undefined {
    const item = this.#items.get<LeaseItem>(LEASES + id);
    const before = item === undefined ? absent : stepper.at(granted, { ttlMs: item[1], dueMs: item[0] });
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
      storeLease(this.#items, id, [effect.dueMs, effect.ttlMs]);
      const position = formatTime(effect.dueMs);
      if (position < this.#firstDue) this.#firstDue = position;
    }
    return effect;
  }

  *#scanNames(prefix: string): Iterable<string> {
    for (const [name] of scanInSlices(this.#items, prefix)) yield name.slice(prefix.length);
  }
}

/** Writes or deletes a lease, with its indexes. */
function storeLease(items: StateItems, id: string, item: LeaseItem | undefined): void {
  const before = items.get<LeaseItem>(LEASES + id);
  items.set(LEASES + id, item);
  if (before !== undefined) items.set(`${DUE}${formatTime(before[0])}/${id}`, undefined);
  if (item !== undefined) items.add(`${DUE}${formatTime(item[0])}/${id}`, [0, null]);
  const added = Number(item !== undefined) - Number(before !== undefined);
  if (added !== 0) items.set(COUNT, [0, countLeases(items) + added] satisfies CountItem);
}

function countLeases(items: StateItems): number {
  return items.get<CountItem>(COUNT)?.[1] ?? 0;
}

function formatTime(ms: number): string {
  return String(ms).padStart(TIME_DIGITS, '0');
}
