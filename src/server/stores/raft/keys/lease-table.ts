import { ABSENT, type Bytes, rangeOfPrefix } from '../../../../../machines/register/index.ts';
import { invariant } from '../../../../../machines/util/index.ts';
import type { ItemReader, StateItems } from '../../../../core/replica/raft/index.ts';
import {
  KeyPages,
  MAX_KEYS_PER_PAGE,
  type PageItem,
  type PageView,
} from '../../../../core/replica/raft/registers/index.ts';
import type { Sliced } from '../../../../core/util/index.ts';
import {
  decodeInt64,
  decodeKey,
  encodeInt64,
  encodeKey,
  INT64_BYTES,
  type KeyItem,
  leaseOf,
  PageReader,
} from '../../../../core/wire/index.ts';

/** `dueMs` and `term` are those of the latest grant or renewal in the log. */
export type StoredLease = {
  readonly dueMs: number;
  readonly ttlMs: number;
  readonly term: number;
  readonly owner: string | undefined;
};

/** A lease, as the index of due times lists it. */
export type IndexedLease = { readonly id: string; readonly storedDueMs: number };

export type LeasedKey = readonly [key: Bytes, lease: string];

const TABLE_NAME = 'lease-page';
export const LEASE_PAGE_PREFIX = `${TABLE_NAME}/`;

/** The first byte of each kind of record. Ids and times take eight bytes each. */
const KIND = {
  /** `i ID` is a lease. */
  lease: 'i',
  /** `k ID KEY` exists for each of its keys. */
  key: 'k',
  /** `t TIME ID` orders the leases by their stored due times. */
  due: 't',
} as const;

/** The item of a record that consists only of its name. */
const NO_ITEM = encodeKey({ ...ABSENT, value: '' });
/** These records are much shorter than keys with values, so a page needs so many times more to fill a disk page. */
const RECORDS_PER_KEY = 5;

/**
 * Stores the leases and their two indexes in pages of the same format as those of keys. As a state item of its own, each
 * of these short records would take several times its size on disk.
 */
export class LeaseTable {
  readonly #createPages: () => KeyPages;
  #pages: KeyPages;

  constructor(items: StateItems, keysPerPage = MAX_KEYS_PER_PAGE) {
    this.#createPages = () => new KeyPages(items, RECORDS_PER_KEY * keysPerPage, TABLE_NAME);
    this.#pages = this.#createPages();
  }

  get pages(): KeyPages {
    return this.#pages;
  }

  /** Reads the index of a checkpoint, and returns a function that switches to it. See `StateMachine.load`. */
  *load(checkpoint: ItemReader): Sliced<() => void> {
    const pages = this.#createPages();
    yield* pages.load(checkpoint);
    return () => {
      this.#pages = pages;
    };
  }

  find(id: string): StoredLease | undefined {
    const item = this.#pages.liveView.find(nameOfLease(id));
    return item && decodeLease(item);
  }

  /** Writes or deletes a lease. @returns the lease that it replaces */
  store(id: string, lease: StoredLease | undefined): StoredLease | undefined {
    const before = this.find(id);
    if (before !== undefined) this.#pages.delete([nameOfDueTime({ id, storedDueMs: before.dueMs })]);
    if (lease !== undefined) {
      this.#pages.set(nameOfLease(id), encodeLease(lease));
      this.#pages.set(nameOfDueTime({ id, storedDueMs: lease.dueMs }), NO_ITEM);
    } else if (before !== undefined) this.#pages.delete([nameOfLease(id)]);
    return before;
  }

  /** Records that a key has moved from one lease to another. Null stands for no lease. */
  moveKey(key: Bytes, from: string | null, to: string | null): void {
    if (from === to) return;
    if (from !== null) this.removeKeys([[key, from]]);
    if (to !== null) this.#pages.set(nameOfLeasedKey(key, to), NO_ITEM);
  }

  /** Removes keys from their leases. @returns the same as `KeyPages.delete` */
  removeKeys(keys: readonly LeasedKey[]): number[] {
    return this.#pages.delete(keys.map(([key, id]) => nameOfLeasedKey(key, id)));
  }

  /** Like `KeyPages.createPageMeter`, for the keys that one entry adds to leases, or removes from them. */
  createPageMeter(): (key: Bytes, lease: string | null) => number {
    const measurePage = this.#pages.createPageMeter();
    return (key, lease) => (lease === null ? 0 : measurePage(nameOfLeasedKey(key, lease)));
  }

  /**
   * Checks that the indexes list exactly the stored leases, and those of these keys that have one.
   * @throws InvariantViolation
   */
  validate(keys: PageView): void {
    this.#pages.validate();
    const expected: Bytes[] = [];
    for (const [key, item] of keys.walk(rangeOfPrefix(''))) {
      const id = leaseOf(item);
      if (id !== null) expected.push(nameOfLeasedKey(key, id));
    }
    for (const [name, item] of this.#pages.liveView.walk(rangeOfPrefix(KIND.lease))) {
      const { dueMs } = decodeLease(item!);
      expected.push(name, nameOfDueTime({ id: readId(name), storedDueMs: dueMs }));
    }
    const stored = Array.from(this.#pages.liveView.walk(rangeOfPrefix('')), ([name]) => name);
    invariant(
      JSON.stringify(stored) === JSON.stringify(expected.sort()),
      'the indexes list each lease and each of its keys once',
      () => ({ stored, expected }),
    );
  }
}

/** Yields the keys of a lease in order, from the key `from` on. */
export function* walkLeasedKeys(view: PageView, id: string, from: Bytes): Iterable<Bytes> {
  const prefix = nameOfLeasedKey('', id);
  for (const [name] of view.walk({ from: prefix + from, to: rangeOfPrefix(prefix).to }))
    yield name.slice(prefix.length);
}

/** Yields the leases in the order of their stored due times, from the first one after `after` on. */
export function* walkDueTimes(view: PageView, after: IndexedLease | null): Iterable<IndexedLease> {
  const { from, to } = rangeOfPrefix(KIND.due);
  for (const [name] of view.walk({ from: after === null ? from : `${nameOfDueTime(after)}\0`, to }))
    yield { id: readId(name), storedDueMs: Number(decodeInt64(name, KIND.due.length)) };
}

/** Whether `walkDueTimes` yields this lease only after another one. */
export function isIndexedAfter(lease: IndexedLease, other: IndexedLease): boolean {
  return nameOfDueTime(lease) > nameOfDueTime(other);
}

/** Returns the leases in a page of the table. They precede the indexes, so no page after one without leases has any. */
export function listLeases([, page]: PageItem): (readonly [id: string, lease: StoredLease])[] {
  const reader = new PageReader(page);
  return Array.from({ length: reader.countBelow(KIND.key) }, (_, record) => [
    readId(reader.keyAt(record)),
    decodeLease(reader.itemAt(record)),
  ]);
}

/** A lease uses the three counters of a key's item, and its value. */
function encodeLease({ dueMs, ttlMs, term, owner }: StoredLease): KeyItem {
  const value = owner ?? 0;
  return encodeKey({ value, encoding: null, written: dueMs, created: ttlMs, version: term, lease: null });
}

function decodeLease(item: KeyItem): StoredLease {
  const { value: owner, written: dueMs, created: ttlMs, version: term } = decodeKey(item);
  return { dueMs, ttlMs, term, owner: typeof owner === 'string' ? owner : undefined };
}

function nameOfLease(id: string): Bytes {
  return KIND.lease + encodeInt64(id);
}

function nameOfLeasedKey(key: Bytes, id: string): Bytes {
  return KIND.key + encodeInt64(id) + key;
}

function nameOfDueTime({ id, storedDueMs }: IndexedLease): Bytes {
  return KIND.due + encodeInt64(storedDueMs) + encodeInt64(id);
}

/** Returns the id at the end of a name. */
function readId(name: Bytes): string {
  return String(decodeInt64(name, name.length - INT64_BYTES));
}
