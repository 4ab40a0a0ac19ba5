import { expect, it } from 'vitest';
import { type Step, transactionOf } from '../../../machines/keys/transactions.ts';
import { rangeOfKey, rangeOfPrefix } from '../../../machines/keys/values.ts';
import type { PageItem } from '../../../src/replica/raft/registers/pages.ts';
import { StateItems } from '../../../src/replica/raft/state-items.ts';
import { KeyStore } from '../../../src/server/stores/raft/keys/key-store.ts';
import { runToEnd } from '../../../src/util/sliced.ts';
import { isBytes } from '../../../src/wire/key-bytes.ts';

/**
 * The revocation of a lease with one key in each page ended a node with "heap out of memory", and again at each start.
 *
 * Cause: all pages that an entry changes stay in memory until the next checkpoint, and its budget counted only keys. A
 * page with a single character above U+00FF also took two bytes for each of its characters.
 */

const USER_COUNT = 1500;
const NOTE = `It’s ${'x'.repeat(485)}`;
const noteOf = (user: number, note: number) => `users/${10_000 + user}/notes/${note}`;
const FIRST_NOTES = Array.from({ length: USER_COUNT }, (_, user) => noteOf(user, 0));

/** Each user has eight notes, and the first one has a lease. */
function createStore() {
  const items = new StateItems();
  const keys = new KeyStore(items, 0);
  let revision = 0;
  const apply = (op: Parameters<KeyStore['apply']>[0]) => {
    revision += 1;
    return runToEnd(keys.apply(op, revision));
  };
  /** Returns the pages that have changed since the last call. */
  const takePages = () => {
    keys.flush();
    return items
      .takeChanges()
      .flatMap(({ name, value }) => (name.startsWith('page/') && value ? [(value as PageItem)[1]] : []));
  };
  apply({ type: 'lease', action: 'grant', id: '1', ttlMs: 5000 });
  for (let i = 0; i < 8 * USER_COUNT; i += 1)
    apply({ type: 'write', key: noteOf(i >> 3, i % 8), value: NOTE, lease: i % 8 === 0 ? '1' : null });
  takePages();
  return { apply, takePages };
}

const deleteKey = (key: string): Step => ({ type: 'delete', range: rangeOfKey(key), returnsPrevious: false });

it.each([
  { type: 'lease', action: 'revoke', id: '1' } as const,
  transactionOf(...FIRST_NOTES.map(deleteKey)),
])('an accepted deletion changes pages of at most a quarter of its limit: $type', (op) => {
  const { apply, takePages } = createStore();
  let deletionLimit = 2_000_000;
  while (apply({ ...op, deletionLimit }).type === 'error') deletionLimit *= 1.25;
  const pages = takePages();
  expect(pages.length).toBeGreaterThan(USER_COUNT / 2);
  expect(pages.every(isBytes)).toBe(true);
  expect(pages.reduce((sum, page) => sum + page.length, 0)).toBeLessThan(deletionLimit / 4);
});

it('the deletion of neighbouring keys needs nothing for their pages', () => {
  const { apply } = createStore();
  const op = transactionOf({ type: 'delete', range: rangeOfPrefix('users/'), returnsPrevious: false });
  expect(apply({ ...op, deletionLimit: 8 * USER_COUNT * 4200 }).type).toBe('txn_ok');
});

it('nested transactions cannot put keys into any number of pages', () => {
  const { apply, takePages } = createStore();
  const putAll = (keys: readonly string[]) =>
    transactionOf(
      ...keys.map(
        (key): Step => ({
          type: 'put',
          key,
          content: { value: NOTE, encoding: null },
          lease: null,
          returnsPrevious: false,
        }),
      ),
    );
  expect(apply(putAll(FIRST_NOTES))).toMatchObject({
    reason: 'tooLarge',
    text: expect.stringContaining('split it'),
  });
  expect(takePages()).toEqual([]);
  expect(apply(putAll(FIRST_NOTES.map((key) => `new/${key}`))).type).toBe('txn_ok');
});
