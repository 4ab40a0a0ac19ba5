import type { Prng } from '../../../src/core/util/prng.ts';

/** Six keys at most: etcd sorts so few in a stable way. */
export const KEYS = ['a', 'a\0', 'a/b', 'b', '\xc3\xa9', '\xff\x80'].map((key) => btoa(key));
const VALUES = ['', '1', '1.0', '{"a": 1}', 'text', '\xc3\xa9', '\0\xff', '\xef\xbb\xbf1'].map((value) =>
  btoa(value),
);
const LEASES = ['1', '77', '9223372036854775807'];
const TO_THE_END = btoa('\0');

/** Draws requests to etcd, some of them invalid. Their revisions count as etcd does, without gaps. */
export class RandomCalls {
  /** The latest revision. */
  revision = 1;
  readonly #prng: Prng;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  next(): readonly [path: string, request: object] {
    const prng = this.#prng;
    const share = prng.fraction();
    const ID = prng.pick(LEASES);
    if (share < 0.25) return ['kv/put', this.#put()];
    if (share < 0.45) return ['kv/range', this.#read()];
    if (share < 0.5) return ['kv/deleterange', { ...this.#range(TO_THE_END), prev_kv: prng.chance(0.5) }];
    if (share < 0.88) return ['kv/txn', this.#transaction(0)];
    if (share < 0.93) return ['lease/grant', { ID, TTL: prng.pick([5000, 1e6, 9e9 + 1]) }];
    if (share < 0.95) return ['lease/revoke', { ID }];
    return share < 0.99 ? ['lease/timetolive', { ID, keys: true }] : ['lease/leases', {}];
  }

  watch(): object {
    const prng = this.#prng;
    return {
      ...this.#range(TO_THE_END),
      start_revision: prng.chance(0.3) ? 0 : Math.max(1, this.revision - prng.below(20)),
      prev_kv: prng.chance(0.5),
      filters: prng.pick([[], [], ['NOPUT'], ['NODELETE']]),
      watch_id: prng.pick([0, 0, 3]),
    };
  }

  recentRevision(): number {
    return Math.max(1, this.revision + 1 - this.#prng.below(12));
  }

  #sometimes(chance: number, fields: object): object {
    return Object.fromEntries(Object.entries(fields).filter(() => this.#prng.chance(chance)));
  }

  #key(): string {
    return this.#prng.chance(0.005) ? '' : this.#prng.pick(KEYS);
  }

  #range(lastEnd: string): object {
    const prng = this.#prng;
    return { key: this.#key(), range_end: prng.pick(['', '', prng.pick(KEYS), lastEnd]) };
  }

  #put(): object {
    const prng = this.#prng;
    return {
      key: this.#key(),
      ...this.#sometimes(0.8, { value: prng.pick(VALUES) }),
      ...this.#sometimes(0.3, { lease: prng.pick(LEASES), prev_kv: true }),
      ...this.#sometimes(0.06, { ignore_value: true, ignore_lease: true }),
    };
  }

  #read(): object {
    const prng = this.#prng;
    const sort = {
      sort_order: prng.pick(['ASCEND', 'DESCEND']),
      sort_target: prng.pick(['KEY', 'VERSION', 'CREATE', 'MOD', 'VALUE']),
    };
    const bounds = ['min_mod', 'max_mod', 'min_create', 'max_create'].map((name) => [
      `${name}_revision`,
      Math.min(this.revision, this.recentRevision()),
    ]);
    return {
      ...this.#range(TO_THE_END),
      ...(prng.chance(0.4) && sort),
      ...this.#sometimes(0.3, {
        limit: prng.below(5) - 1,
        revision: this.recentRevision(),
        serializable: true,
      }),
      ...this.#sometimes(0.1, { keys_only: true, count_only: true, ...Object.fromEntries(bounds) }),
    };
  }

  #comparison(): object {
    const prng = this.#prng;
    const revision = prng.chance(0.3) ? 0 : this.recentRevision();
    const operand = prng.pick([
      { target: 'VERSION', version: prng.below(3) },
      { target: 'CREATE', create_revision: revision },
      { target: 'MOD', mod_revision: revision },
      { target: 'MOD', version: 5 },
      { target: 'VALUE', value: prng.pick(VALUES) },
      { target: 'LEASE', lease: prng.pick(['0', ...LEASES]) },
    ]);
    return {
      ...this.#range(TO_THE_END),
      ...operand,
      result: prng.pick(['EQUAL', 'NOT_EQUAL', 'LESS', 'GREATER']),
    };
  }

  #transaction(depth: number): object {
    const some = (most: number, draw: () => object) =>
      Array.from({ length: this.#prng.below(most + 1) }, draw);
    const step = () => this.#step(depth);
    return { compare: some(2, () => this.#comparison()), success: some(3, step), failure: some(2, step) };
  }

  #step(depth: number): object {
    const share = this.#prng.fraction();
    if (share < 0.4) return { request_put: this.#put() };
    // A key that changes twice in one revision has another `prev_kv` here (docs/etcd.md). These deletes rule that out.
    if (share < 0.55 && depth === 0)
      return { request_delete_range: { ...this.#range(btoa('\xff\xff')), prev_kv: true } };
    return share < 0.88 || depth === 2
      ? { request_range: this.#read() }
      : { request_txn: this.#transaction(depth + 1) };
  }
}
