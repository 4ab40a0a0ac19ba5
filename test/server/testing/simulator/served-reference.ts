import type { Json } from '../../../../machines/util/json.ts';
import { nameOfKey } from '../../../../src/core/replica/raft/registers/index.ts';
import type {
  LeaseOperation,
  LoggedOperation,
  RenewLeasesOperation,
} from '../../../../src/server/wire/operations.ts';
import type { KeyTransaction } from '../../../../src/server/wire/transactions.ts';
import { type Reference, ReferenceState } from '../../../../src/tools/simulator/stores/reference.ts';

/** The reference for the keys of `actorum serve`. The checkers of their workloads check actors. */
export class ServedReferenceState extends ReferenceState {
  /** The names (`idempotencyKey`) of the changes that were applied. */
  readonly #named = new Set<string>();
  /** The granted leases, the time of the lease clock, and the lease of each key that has one. */
  readonly #granted = new Map<string, { readonly ttlMs: number; renewedMs: number; term: number }>();
  #nowMs = 0;
  /** The time of the lease clock after the latest entry about leases in each term. */
  readonly #lastMsByTerm = new Map<number, number>();
  readonly #leases = new Map<string, string>();

  protected override execute(op: LoggedOperation, term: number): void {
    if (op.type === 'txn') return this.#transact(op);
    if (op.type === 'lease' || op.type === 'renew_leases') return this.#changeLeases(op, term);
    if (op.type !== 'write' && op.type !== 'delete') return super.execute(op, term);
    const key = nameOfKey(op.key);
    const [written] = this.values.get(key) ?? [0];
    if (op.idempotencyKey !== undefined) {
      const name = JSON.stringify([op.idempotencyKey.clientId, op.idempotencyKey.number]);
      if (this.#named.has(name)) return;
      this.#named.add(name);
    }
    if (op.ifIndex !== undefined && op.ifIndex !== written) return;
    this.put(key, op.type === 'write' ? op.value : undefined);
  }

  protected override put(key: string, value: Json | undefined): void {
    this.#leases.delete(key);
    super.put(key, value);
  }

  /** It knows what simulated clients send: flat transactions that compare the latest write of single keys. */
  #transact({ compare, success, failure }: KeyTransaction): void {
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
      this.put(nameOfKey(step.key), step.content.value);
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
    for (const name of [...this.values.keys()].filter(isDeleted).sort()) this.put(name, undefined);
  }
}

/** A write to the register `name`, or with the value undefined its deletion. */
export type ReferenceChange = {
  readonly index: number;
  readonly name: string;
  readonly value: Json | undefined;
};

/** Lists all changes of the committed log, in order. */
export function listChanges(committed: Reference): readonly ReferenceChange[] {
  const changes: ReferenceChange[] = [];
  let index = 1;
  class RecordingState extends ServedReferenceState {
    protected override put(name: string, value: Json | undefined): void {
      changes.push({ index, name, value });
      super.put(name, value);
    }
  }
  const state = new RecordingState();
  for (; index <= committed.length; index += 1) state.apply(committed.entryAt(index)!);
  return changes;
}
