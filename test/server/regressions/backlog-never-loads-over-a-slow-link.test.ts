// A statement had a fixed size and a fixed deadline. If it missed the deadline, the worker dropped its session and its
// cache, and then sent the same statement again.
import { randomBytes } from 'node:crypto';
import { describe, expect, it, onTestFinished } from 'vitest';
import { assign, createMachine } from 'xstate';
import { hasPostgres, newSchema } from '../../support/postgres.ts';
import { DatabaseProxy } from '../stores/postgres/proxy.ts';
import { PATIENT, range, worker } from '../stores/postgres/workers.ts';

const LEASE_MS = 2000;
/** In bytes per millisecond. At this rate, 3 MB take one and a half leases. */
const BANDWIDTH = 1000;

const fill = assign(({ event }) => ({ report: randomBytes(event.bytes / 2).toString('hex') }));
const device = createMachine({
  id: 'device',
  initial: 'empty',
  states: {
    empty: { on: { FILL: { target: 'full', actions: fill } } },
    full: { on: { CHECK: 'checked' } },
    checked: {},
  },
});

describe.skipIf(!hasPostgres).each([
  { count: 100, bytes: 30_000 },
  { count: 1, bytes: 3_900_000 },
])('$count actors of $bytes bytes', ({ count, bytes }) => {
  it('are committed and loaded over a link that needs more than a lease for them', async () => {
    const { server, storeSchema } = await newSchema();
    const proxy = await DatabaseProxy.start(server.port);
    onTestFinished(() => proxy.end());
    const sendToAll = async (type: string, state: string) => {
      const node = await worker({ store: proxy.url, storeSchema, leaseMs: LEASE_MS, actors: { device } });
      const text = `select sum(count)::int as count from ${storeSchema}.summaries where content like '%${state}%'`;
      const sendAndCount = async () => {
        await Promise.allSettled(range(count).map((id) => node.send('device', `${id}`, { type, bytes })));
        return server.sql(text);
      };
      await expect.poll(sendAndCount, PATIENT).toEqual([{ count }]);
      await node.stop();
    };
    proxy.bandwidth = { up: BANDWIDTH, down: Number.POSITIVE_INFINITY };
    await sendToAll('FILL', 'full');
    proxy.bandwidth = { up: Number.POSITIVE_INFINITY, down: BANDWIDTH };
    await sendToAll('CHECK', 'checked');
  });
});
