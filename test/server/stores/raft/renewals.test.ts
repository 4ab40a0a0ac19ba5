import * as fc from 'fast-check';
import { expect, it, vi } from 'vitest';
import { renewLeases } from '../../../../src/server/stores/raft/renewals.ts';

const [READ_INDEX, LOG_INDEX] = [7, 8];

/** A lease with a TTL of 0 has ended. */
const lease = fc.record({ id: fc.nat().map(String), ttlMs: fc.nat(), needsLog: fc.boolean() });

it('a batch of renewals logs only the leases that need it, and reports the TTL of each', async () => {
  await fc.assert(
    fc.property(fc.uniqueArray(lease, { selector: ({ id }) => id }), (leases) => {
      const find = (id: string) => leases.find((lease) => lease.id === id)!;
      const logged: (readonly string[])[] = [];
      const done = vi.fn();
      renewLeases(
        leases.map(({ id }) => id),
        ({ type, ids }, respond) => {
          if (type === 'keep_alive') {
            const ttlsMs = ids.map(find).map(({ ttlMs, needsLog }) => (needsLog ? null : ttlMs));
            return respond({ outcome: { type: 'keep_alive_ok', ttlsMs }, index: READ_INDEX });
          }
          logged.push(ids);
          const ttlsMs = ids.map((id) => find(id).ttlMs);
          respond({ outcome: { type: 'renew_leases_ok', ttlsMs }, index: LOG_INDEX });
        },
        done,
      );

      const needingLog = leases.filter(({ needsLog }) => needsLog).map(({ id }) => id);
      expect(logged).toEqual(needingLog.length === 0 ? [] : [needingLog]);
      expect(done).toHaveBeenCalledExactlyOnceWith({
        outcome: { type: 'renew_leases_ok', ttlsMs: leases.map(({ ttlMs }) => ttlMs) },
        index: needingLog.length === 0 ? READ_INDEX : LOG_INDEX,
      });
    }),
  );
});

it('a batch of renewals fails as a whole if its log entry does', () => {
  const failure = { outcome: { type: 'error', code: 0, text: 'timed out' }, index: null } as const;
  const kept = { outcome: { type: 'keep_alive_ok', ttlsMs: [1000, null] }, index: READ_INDEX } as const;
  const done = vi.fn();
  renewLeases(['1', '2'], ({ type }, respond) => respond(type === 'keep_alive' ? kept : failure), done);
  expect(done).toHaveBeenCalledExactlyOnceWith(failure);
});
