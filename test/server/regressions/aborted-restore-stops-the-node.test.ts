import { expect, it } from 'vitest';
import { rangeOfPrefix } from '../../../machines/register/values.ts';
import { readRestoreStatus } from '../../../src/core/replica/raft/restore-status.ts';
import { runToEnd } from '../../../src/core/util/sliced.ts';
import { KeyStore } from '../../../src/server/stores/raft/keys/key-store.ts';
import { applyRestore, MAX_ITEMS_PER_ABORT } from '../../../src/server/stores/raft/state/backup.ts';
import type { RestoreOperation } from '../../../src/server/wire/operations.ts';
import { transactionOf } from '../../../src/server/wire/transactions.ts';
import { createServerState } from '../support/served-state.ts';

/**
 * A node stopped with "state item is missing" if it received a transaction while a large restore was being aborted.
 *
 * Cause: the abort removed the pages of keys in batches, and their index only at its end. A node estimates the result
 * of a transaction before it refuses it.
 */

it('the keys stay readable between the entries that abort a restore', () => {
  const { items, actorTables } = createServerState().stateMachine;
  const keys = new KeyStore(items, 0, undefined, 1);
  const apply = (op: Partial<RestoreOperation>, index: number) =>
    runToEnd(applyRestore({ items, actorTables, keys }, { id: 'r', ...op } as RestoreOperation, index));
  const records = Array.from({ length: MAX_ITEMS_PER_ABORT + 5 }, (_, i) => {
    return { key: `k${10_000 + i}`, value: 'x'.repeat(600), index: 1 };
  });
  apply({ action: 'load', part: 0, records }, 1);
  apply({ action: 'abort' }, 2);
  expect([readRestoreStatus(items).phase, keys.count]).toEqual(['aborting', 5]);
  const list = transactionOf({ type: 'get', range: rangeOfPrefix(''), returns: 'values' });
  expect(keys.estimateResult(list)).toBeGreaterThan(5 * 600);
  apply({ action: 'abort' }, 3);
  keys.flush();
  expect([...items.scan('')].map(([name]) => name)).toEqual(['page-index/', 'restore', 'values-open']);
});
