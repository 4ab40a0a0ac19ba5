import { afterEach, expect, test, vi } from 'vitest';
import { connect } from '../../src/client/index.ts';
import { settled, virtualTime } from './fake-cluster.ts';

afterEach(() => {
  vi.useRealTimers();
});

test('a lease stays alive, and aborts its signal before a TTL has passed since its last renewal', async () => {
  virtualTime();
  let isCut = false;
  let renewedMs = 0;
  const fetch = async () => {
    if (isCut) throw new Error('no route to the node');
    renewedMs = performance.now();
    // The response is slow. That must not extend the time for which the client relies on it.
    await new Promise((resolve) => setTimeout(resolve, 900));
    return Response.json({ id: '7', index: 1 });
  };
  const { signal } = await settled(connect('http://n1', { fetch }).lease({ ttlMs: 4000 }));
  await vi.advanceTimersByTimeAsync(60_000);
  expect(signal.aborted).toBe(false);
  isCut = true;
  await vi.advanceTimersByTimeAsync(renewedMs + 3999 - performance.now());
  expect(signal.reason.message).toBe('the lease 7 was not renewed within 4000 ms');
});

test("a proxy's 404 neither ends a lease nor confirms its revocation", async () => {
  virtualTime();
  const answers = [Response.json({ id: '7', index: 1 })];
  const fetch = async () => answers.shift() ?? new Response('no route', { status: 404 });
  const lease = await settled(connect('http://proxy', { fetch, deadlineMs: 100 }).lease({ ttlMs: 600_000 }));
  await expect(settled(lease.renew())).rejects.toMatchObject({ status: 404 });
  expect(lease.signal.aborted).toBe(false);
  await expect(settled(lease.revoke())).rejects.toMatchObject({ applied: 'unknown' });
});
