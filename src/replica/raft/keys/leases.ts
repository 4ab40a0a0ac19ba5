import type { Subject } from 'rxjs';
import type { SnapshotFrom } from 'xstate';
import { type LeaseEffect, type LeaseEvent, leaseMachine } from '../../../../machines/keys/lease.machine.ts';
import type { Bytes } from '../../../../machines/keys/values.ts';
import type { LeaseOperation, Outcome } from '../../../../machines/operations.ts';
import { type ActorStep, emit } from '../../../runtime/chart-actor.ts';
import { createStepper } from '../../../runtime/step.ts';
import type { StateItems } from '../state-items.ts';

/** `lease/ID` is a lease, and `leased/ID/KEY` exists for each of its keys. */
export const LEASES = 'lease/';
export const LEASED = 'leased/';
export type LeaseItem = readonly [renewed: number, ttlMs: number];

type Snapshot = SnapshotFrom<typeof leaseMachine>;

const stepper = createStepper(leaseMachine);
const absent = stepper.start(undefined).snapshot;
const untimed = stepper.machine.resolveState({ value: { granted: 'untimed' }, context: absent.context });

/** What the leases need from a node while it leads. */
export type LeaseLeader = {
  readonly term: number;
  /** A clock that never runs faster than real time. */
  nowMs(): number;
  propose(op: LeaseOperation): void;
};

/** Records that a key has moved from one lease to another. Null stands for no lease. */
export function moveKey(items: StateItems, key: Bytes, from: string | null, to: string | null): void {
  if (from === to) return;
  if (from !== null) items.set(`${LEASED}${from}/${key}`, undefined);
  if (to !== null) items.set(`${LEASED}${to}/${key}`, [0, null]);
}

/** Runs the `lease` chart of each lease. On a follower, a lease is only its stored item between two events. */
export class Leases {
  readonly #items: StateItems;
  readonly #deleteKey: (key: Bytes) => void;
  readonly #steps: Subject<ActorStep> | undefined;
  /** The leases whose countdown runs: all on the leader, and none on a follower. */
  readonly #timed = new Map<string, Snapshot>();
  #leader: LeaseLeader | null = null;

  constructor(items: StateItems, deleteKey: (key: Bytes) => void, steps?: Subject<ActorStep>) {
    this.#items = items;
    this.#deleteKey = deleteKey;
    this.#steps = steps;
  }

  /** The term in which this node counts the time of leases; null if it does not. */
  get ledTerm(): number | null {
    return this.#leader?.term ?? null;
  }

  get hasCountdowns(): boolean {
    return this.#timed.size > 0;
  }

  has(id: string): boolean {
    return this.#items.get(LEASES + id) !== undefined;
  }

  list(): string[] {
    return this.#listNames(LEASES);
  }

  listKeys(id: string): Bytes[] {
    return this.#listNames(`${LEASED}${id}/`);
  }

  /** Returns a lease's TTL, and its remaining time according to the leader. Both are 0 if it does not exist. */
  measure(id: string): { readonly ttlMs: number; readonly remainingMs: number } {
    const snapshot = this.#load(id);
    const { ttlMs, dueMs } = snapshot.context;
    if (this.#leader === null) return { ttlMs, remainingMs: ttlMs };
    const leftMs = snapshot.matches({ granted: 'counting' }) ? dueMs - this.#leader.nowMs() : 0;
    return { ttlMs, remainingMs: Math.max(0, Math.floor(leftMs)) };
  }

  /** Applies the entry with this index and term. Returns the error if the lease refuses it. */
  apply(op: LeaseOperation, index: number, term: number): Outcome | null {
    const effects = this.#send(op.id, toEvent(op, index, term));
    return effects.find((effect) => effect.type === 'refuse')?.outcome ?? null;
  }

  /** Ends all countdowns. With a leader, each lease then gets a whole TTL, because no client could renew it meanwhile. */
  changeLeader(leader: LeaseLeader | null): void {
    for (const id of this.#timed.keys()) this.#send(id, { type: 'leadership.lost' });
    this.#leader = leader;
    if (leader !== null) for (const id of this.list()) this.#startCountdown(id);
  }

  /** Proposes the expiry of at most `limit` leases whose time has run out at `nowMs`. */
  checkTimes(nowMs: number, limit: number): void {
    let left = limit;
    for (const [id, { context }] of this.#timed) {
      if (context.dueMs > nowMs) continue;
      this.#send(id, { type: 'time.passed', nowMs });
      left -= 1;
      if (left === 0) return;
    }
  }

  #startCountdown(id: string): void {
    if (this.#leader !== null) this.#send(id, { type: 'countdown.started', nowMs: this.#leader.nowMs() });
  }

  #send(id: string, event: LeaseEvent): readonly LeaseEffect[] {
    const { snapshot, effects } = stepper.step(this.#load(id), event);
    if (this.#steps?.observed)
      emit(this.#steps, {
        actor: `lease ${id}`,
        chart: leaseMachine.id,
        event,
        before: null,
        snapshot,
        effects,
      });
    const { value } = snapshot;
    if (value === 'absent' || value.granted === 'untimed') this.#timed.delete(id);
    else this.#timed.set(id, snapshot);
    for (const effect of effects) this.#carryOut(id, effect, snapshot);
    return effects;
  }

  #carryOut(id: string, effect: LeaseEffect, { context }: Snapshot): void {
    switch (effect.type) {
      case 'store':
        this.#items.set(LEASES + id, [context.renewed, context.ttlMs] satisfies LeaseItem);
        return this.#startCountdown(id);
      case 'remove':
        for (const key of this.listKeys(id)) this.#deleteKey(key);
        return this.#items.set(LEASES + id, undefined);
      case 'propose.expiry': {
        const { term, propose } = this.#leader as LeaseLeader;
        return propose({ type: 'lease', action: 'expire', id, renewed: effect.renewed, term });
      }
      case 'refuse':
        return;
    }
  }

  #load(id: string): Snapshot {
    const timed = this.#timed.get(id);
    if (timed !== undefined) return timed;
    const item = this.#items.get<LeaseItem>(LEASES + id);
    if (item === undefined) return absent;
    const [renewed, ttlMs] = item;
    return stepper.at(untimed, { ttlMs, renewed, dueMs: 0 });
  }

  #listNames(prefix: string): string[] {
    return Array.from(this.#items.scan(prefix), ([name]) => name.slice(prefix.length));
  }
}

function toEvent(op: LeaseOperation, index: number, term: number): LeaseEvent {
  switch (op.action) {
    case 'grant':
      return { type: 'grant', ttlMs: op.ttlMs, index };
    case 'renew':
      return { type: 'renew', index };
    case 'revoke':
      return { type: 'revoke' };
    case 'expire':
      return { type: 'expire', renewed: op.renewed, proposedTerm: op.term, term };
  }
}
