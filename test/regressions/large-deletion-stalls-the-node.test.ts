/**
 * A node applied a deletion or a revocation in one turn, and sent no heartbeat meanwhile. The entry is short, so no
 * checkpoint followed, and each start applied it again.
 */

import { expect, it, onTestFinished } from 'vitest';
import { yieldToEventLoop } from '../../src/host/clock.ts';
import { backupPages } from '../../src/replica/raft/backup.ts';
import { DeletedBytes } from '../../src/replica/raft/keys/deleted-bytes.ts';
import { StateItems } from '../../src/replica/raft/state-items.ts';
import { formatBackup } from '../../src/server/routes/backup-file.ts';
import { EmbeddedCluster } from '../server/embedded-cluster.ts';
import { SOAK, soakOnly } from '../support/more.ts';
import { ignoreStalls } from '../support/stalls.ts';

ignoreStalls();

const KEYS = SOAK ? 100_000 : 2500;

/** Counts the keys that each turn of the event loop deletes, until the test ends. */
function countDeletions(): number[] {
  const { add } = DeletedBytes.prototype;
  const turns: number[] = [];
  let count = 0;
  DeletedBytes.prototype.add = function (key) {
    add.call(this, key);
    count += 1;
    if (count > 1) return;
    void yieldToEventLoop().then(() => {
      turns.push(count);
      count = 0;
    });
  };
  onTestFinished(() => void Object.assign(DeletedBytes.prototype, { add }));
  return turns;
}

it.each(['deletion', ...soakOnly('revocation')])(
  'a large %s takes many turns, is atomic, and brings on a checkpoint',
  async (kind) => {
    const cluster = await EmbeddedCluster.plan(['n1']);
    if (!SOAK) cluster.settings = { checkpointEntries: 500 };
    await cluster.run('n1');
    const lease = (await cluster.ask('n1', 'POST', '/leases', { ttlMs: 3_600_000 })).body.id;
    const keyOf = (number: number) => `jobs/${String(number).padStart(6, '0')}`;
    for (let first = 0; first < KEYS; first += 100) {
      const success = Array.from({ length: 100 }, (_, i) => ({
        type: 'put',
        key: keyOf(first + i),
        value: 1,
        lease,
      }));
      expect(await cluster.ask('n1', 'POST', '/txn', { success })).toMatchObject({ status: 200 });
    }

    const turns = countDeletions();
    const deletion = cluster.ask(
      'n1',
      'DELETE',
      kind === 'deletion' ? '/kv?prefix=jobs/' : `/leases/${lease}`,
    );
    const success = [{ type: 'get', prefix: 'jobs/', limit: 1 }];
    const read = async () =>
      (await cluster.ask('n1', 'POST', '/txn', { success }, { 'actorum-index': '1' })).body;
    let seen = await read();
    for (; seen.results[0].count > 0; seen = await read())
      expect(seen.results).toMatchObject([{ count: KEYS, items: [{ key: keyOf(0) }] }]);
    await deletion;
    expect(turns.length).toBeGreaterThan(1);
    expect(Math.max(...turns)).toBeLessThanOrEqual(2000);

    await cluster.stop('n1');
    turns.length = 0;
    await cluster.run('n1');
    await cluster.ready('n1');
    expect([(await read()).results[0].count, turns]).toEqual([0, []]);
  },
);

it('a backup can pause while it passes deleted keys, and has no lines for them', async () => {
  const items = new StateItems();
  for (let number = 0; number < 1000; number += 1) items.set(`kv/${number}`, undefined);
  items.set('kv/last', [1, 'kept', 1, 1]);
  const header = { version: 1, cluster: 'test', index: 1, time: 0 };
  const pieces: string[] = [];
  for await (const piece of formatBackup(header, backupPages(items.freeze()))) pieces.push(piece);
  expect(pieces.slice(1, 4)).toEqual(['', '', expect.stringContaining('kept')]);
});
