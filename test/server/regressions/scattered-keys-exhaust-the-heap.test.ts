import { expect, it } from 'vitest';
import { rangeOfPrefix } from '../../../machines/register/values.ts';
import type { PageItem } from '../../../src/core/replica/raft/registers/pages.ts';
import type { StateChange } from '../../../src/core/runtime/ports.ts';
import { isBytes } from '../../../src/core/wire/key-bytes.ts';
import { type TransactionStep, transactionOf } from '../../../src/server/wire/transactions.ts';
import { createLeasedKeyStore, deleteKey } from './leased-key-store.ts';

/**
 * The revocation of a lease with one key in each page ended a node with "heap out of memory", and again at each start.
 *
 * Cause: all pages that an entry changes stay in memory until the next checkpoint, and its budget counted only keys. A
 * page with a single character above U+00FF also took two bytes for each of its characters.
 */

const USER_COUNT = 1500;
const NOTE = `It’s ${'x'.repeat(485)}`;
/** Each user has eight notes, and the first one has a lease. */
const NOTES = Array.from({ length: 8 * USER_COUNT }, (_, i) => `users/${10_000 + (i >> 3)}/notes/${i % 8}`);
const FIRST_NOTES = NOTES.filter((_, i) => i % 8 === 0);

/** Returns the pages of keys and of leases among these changes. */
function listPages(changes: readonly StateChange[]): string[] {
  return changes.flatMap(({ name, value }) =>
    name.includes('page/') && value ? [(value as PageItem)[1]] : [],
  );
}

it.each([
  { type: 'lease', action: 'revoke', id: '1' } as const,
  transactionOf(...FIRST_NOTES.map(deleteKey)),
])('an accepted deletion changes pages of at most a quarter of its limit: $type', (op) => {
  const { apply, checkpoint } = createLeasedKeyStore(NOTES, NOTE);
  let deletionLimit = 2_000_000;
  while (apply({ ...op, deletionLimit }).type === 'error') deletionLimit *= 1.25;
  const pages = listPages(checkpoint());
  expect(pages.length).toBeGreaterThan(USER_COUNT / 2);
  expect(pages.every(isBytes)).toBe(true);
  expect(pages.reduce((sum, page) => sum + page.length, 0)).toBeLessThan(deletionLimit / 4);
});

it('the deletion of neighbouring keys needs nothing for their pages', () => {
  const { apply } = createLeasedKeyStore(NOTES, NOTE);
  const op = transactionOf({ type: 'delete', range: rangeOfPrefix('users/'), returnsPrevious: false });
  expect(apply({ ...op, deletionLimit: NOTES.length * 4200 }).type).toBe('txn_ok');
});

it('the deletion of neighbouring keys counts the pages of their leases', () => {
  const leaseCount = 400;
  const names = Array.from({ length: 20 * leaseCount }, (_, i) => `${10_000 + i}`.padEnd(300, 'x'));
  const { apply, checkpoint } = createLeasedKeyStore(names, 1, (i) => `${1 + (i % leaseCount)}`);
  const range = { from: '', to: names[leaseCount]! };
  const op = transactionOf({ type: 'delete', range, returnsPrevious: false });
  let deletionLimit = 1_000_000;
  while (apply({ ...op, deletionLimit }).type === 'error') deletionLimit *= 1.25;
  expect(listPages(checkpoint()).join('').length).toBeLessThan(deletionLimit / 4);
});

it('nested transactions cannot put keys into any number of pages', () => {
  const { apply, checkpoint } = createLeasedKeyStore(NOTES, NOTE);
  const putAll = (keys: readonly string[]) =>
    transactionOf(
      ...keys.map(
        (key): TransactionStep => ({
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
  expect(listPages(checkpoint())).toEqual([]);
  expect(apply(putAll(FIRST_NOTES.map((key) => `new/${key}`))).type).toBe('txn_ok');
});
