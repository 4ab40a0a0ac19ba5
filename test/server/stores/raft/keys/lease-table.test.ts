import { expect, it } from 'vitest';
import { StateItems } from '../../../../../src/core/replica/raft/state-items.ts';
import { runToEnd } from '../../../../../src/core/util/sliced.ts';
import { KeyStore } from '../../../../../src/server/stores/raft/keys/key-store.ts';
import { ActorTables } from '../../../../../src/server/stores/raft/state/actor-tables.ts';
import { applyRestore, backupPages } from '../../../../../src/server/stores/raft/state/backup.ts';
import type { RestoreOperation } from '../../../../../src/server/wire/operations.ts';

/** With so few keys in a page, these leases take many. */
const KEYS_PER_PAGE = 4;
const IDS = [-(2n ** 63n), -1n, 2n ** 63n - 1n, ...Array.from({ length: 100 }, (_, i) => 255 * (i + 1))].map(
  String,
);
const LEASES = IDS.map((lease, i) => ({
  lease,
  ttlMs: 2000 + i,
  ...(i < 3 && { owner: ['', '0', '漢'][i] }),
}));
const KEYS = IDS.map((lease) => ({ key: `of ${lease}`, value: 1, index: 1, lease }));

function beginRestore() {
  const items = new StateItems();
  const keys = new KeyStore(items, 0, undefined, KEYS_PER_PAGE);
  const state = { items, keys, actorTables: new ActorTables(items) };
  const apply = (op: Partial<RestoreOperation>, index: number) =>
    runToEnd(applyRestore(state, { id: 'r', ...op } as RestoreOperation, index));
  apply({ action: 'load', part: 0, records: [...LEASES, ...KEYS] }, 1);
  return { items, keys, apply };
}

it('a backup has each lease once, with any id and owner', () => {
  const { items, keys } = beginRestore();
  keys.validate();
  const records = [...backupPages(items.freeze())].flat();
  expect(records.sort()).toEqual([...LEASES, ...KEYS].map((record) => JSON.stringify(record)).sort());
  expect(runToEnd(keys.leases.list(() => true)).names).toEqual(IDS);
  for (const id of IDS) expect(runToEnd(keys.leases.listKeys(id, () => true)).names).toEqual([`of ${id}`]);
});

it('an aborted restore leaves no lease', () => {
  const { items, keys, apply } = beginRestore();
  apply({ action: 'abort' }, 2);
  keys.flush();
  keys.validate();
  expect([keys.leases.count, ...items.scan('lease-page/')]).toEqual([0]);
});
