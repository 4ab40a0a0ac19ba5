import { expect, it } from 'vitest';
import { type Step, transactionOf } from '../../../machines/keys/transactions.ts';
import { rangeOfKey } from '../../../machines/keys/values.ts';
import type { Snapshots } from '../../../machines/raft/context.ts';
import { StateItems } from '../../../src/replica/raft/state-items.ts';
import type { Timers } from '../../../src/runtime/ports.ts';
import { GrowthGate } from '../../../src/server/stores/raft/growth-gate.ts';
import { KeyStore } from '../../../src/server/stores/raft/keys/key-store.ts';
import type { DiskUse } from '../../../src/storage/files/disk-space.ts';
import { runToEnd } from '../../../src/util/sliced.ts';
import { pack } from '../../../src/wire/packing.ts';

/**
 * A node with a full disk accepted the revocation of a lease, ran out of space, and did so again at each start. Purges
 * and short writes used up the reserve, too.
 *
 * Cause: these write whole pages and blocks again, which the estimates left out, or counted in characters.
 */

const KEY_COUNT = 400;
const keyAt = (i: number) => `key${1000 + i}`;
const SCATTERED_KEYS = Array.from({ length: KEY_COUNT / 8 }, (_, i) => keyAt(8 * i));

/** Every eighth key has a lease. */
function createStore(value: string) {
  const items = new StateItems();
  const keys = new KeyStore(items, 0);
  let revision = 0;
  const apply = (op: Parameters<KeyStore['apply']>[0]) => {
    revision += 1;
    return runToEnd(keys.apply(op, revision));
  };
  /** Returns the size of its records. */
  const checkpoint = () => {
    keys.flush();
    const records = items.takeChanges().map(({ value = null }) => pack(value));
    return records.reduce((sum, record) => sum + Buffer.byteLength(record), 0);
  };
  apply({ type: 'lease', action: 'grant', id: '1', ttlMs: 5000 });
  for (let i = 0; i < KEY_COUNT; i += 1)
    apply({ type: 'write', key: keyAt(i), value, lease: i % 8 === 0 ? '1' : null });
  checkpoint();
  return { keys, apply, checkpoint };
}

const deleteKey = (key: string): Step => ({ type: 'delete', range: rangeOfKey(key), returnsPrevious: false });

it.each([
  transactionOf(...SCATTERED_KEYS.map(deleteKey)),
  { type: 'lease', action: 'revoke', id: '1' } as const,
])('a deletion counts the large pages that it writes again: $type', (op) => {
  const { keys, apply, checkpoint } = createStore('漢'.repeat(500));
  expect(apply({ ...op, deletionLimit: 400_000 })).toMatchObject({ reason: 'noRoomToDelete' });
  expect(apply({ ...op, deletionLimit: 1_000_000 }).type).not.toBe('error');
  const writtenBytes = checkpoint();
  expect(writtenBytes).toBeGreaterThan(400_000);
  expect(keys.deletedBytes.unsavedBytes).toBeGreaterThan(writtenBytes);
});

it('a purge counts the bytes of the values that it writes again', () => {
  const { keys, apply, checkpoint } = createStore('漢'.repeat(2000));
  apply({ type: 'lease', action: 'revoke', id: '1' });
  checkpoint();
  apply({ type: 'purge', from: 0, deletionLimit: keys.deletedBytes.unsavedBytes + 500_000 });
  const writtenBytes = checkpoint();
  expect(writtenBytes).toBeGreaterThan(300_000);
  expect(writtenBytes).toBeLessThan(500_000);
});

it('short writes wait while the pages that they change could fill the disk', () => {
  const { keys, apply, checkpoint } = createStore('x'.repeat(500));
  const snapshots = { checkpointing: null as object | null, appliedBytes: 0 };
  const countAdmitted = () => {
    const gate = new GrowthGate({
      keys,
      timers: { set: () => {} } as unknown as Timers,
      nowMs: () => 0,
      findLimitingDisk: () => ({ id: 'n1', disk: { isFull: false, headroomBytes: 300_000 } as DiskUse }),
      isClusterFull: () => false,
      snapshots: () => snapshots as Snapshots,
    });
    let count = 0;
    const run = () => {
      count += 1;
    };
    for (const key of SCATTERED_KEYS) gate.admit({ type: 'write', key, value: 1 }, 50, run, () => {});
    return count;
  };
  expect(countAdmitted()).toBe(24);
  for (const key of SCATTERED_KEYS) apply({ type: 'write', key, value: 1 });
  snapshots.checkpointing = {};
  expect(countAdmitted()).toBe(0);
  checkpoint();
  expect(countAdmitted()).toBe(0);
  snapshots.checkpointing = null;
  expect(countAdmitted()).toBe(24);
});
