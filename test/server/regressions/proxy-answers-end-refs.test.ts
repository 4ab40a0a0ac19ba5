import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/index.ts';
import { ownNodes } from '../own-nodes.ts';
import { listener } from '../stores/postgres/machines.ts';

/**
 * Traefik returns 404 while a node restarts. That closed all refs for good, and dropped their events.
 *
 * Cause: the client judged a response by its status alone, and not by who had sent it.
 */

const PATIENT = { timeout: 60_000, interval: 20 };
const STATUSES = [200, 400, 403, 404, 409, 410, 412, 501, 521];
const buildPage = (status: number) => new Response('no route\n\nid: 999999\n\n', { status });

it('refs and watches survive any response from a proxy', async () => {
  const { urls } = await ownNodes({ listener });
  const outlast = async (status: number) => {
    let refusals: number | null = null;
    const restart = new AbortController();
    const client = connect(urls, {
      deadlineMs: 60_000,
      timeoutMs: 30_000,
      async fetch(url, init) {
        if (refusals === null) return fetch(url, { ...init, signal: restart.signal });
        refusals += 1;
        return refusals <= 9 ? buildPage(status) : fetch(url, init);
      },
    });
    onTestFinished(() => client.close());
    const name = String(status);
    const seen: unknown[] = [];
    await client.put(name, 'before');
    client
      .watch(name)
      .subscribe({ next: ({ value }) => seen.push(value), error: (error) => seen.push(error) });
    const ref = await client.actor<typeof listener>('listener', name).ref();
    await expect
      .poll(() => [ref.connection.getSnapshot().status, ...seen], PATIENT)
      .toEqual(['connected', 'before']);

    refusals = 0;
    restart.abort();
    ref.send({ type: 'HEAR', number: 1 });
    await client.put(name, 'after');
    await expect.poll(() => ref.getSnapshot().context.heard, PATIENT).toEqual([1]);
    await expect.poll(() => seen, PATIENT).toEqual(['before', 'after']);
  };
  await Promise.all(STATUSES.map(outlast));
});

it.each([404, 412])("a write has an unknown outcome after a proxy's %i", async (status) => {
  const client = connect('http://proxy', { deadlineMs: 50, fetch: async () => buildPage(status) });
  await expect(client.put('x', 1)).rejects.toMatchObject({ status, applied: 'unknown' });
});

it('a redirect does not turn an event into a successful read', async () => {
  const { urls, client: direct } = await ownNodes({ listener });
  await direct.actor('listener', 'a').create();
  const proxy = createServer(({ url }, response) =>
    response.writeHead(301, { location: `${urls[0]}${url}` }).end(),
  );
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void proxy.close());
  const { port } = proxy.address() as AddressInfo;
  const client = connect(`http://127.0.0.1:${port}`, { deadlineMs: 60_000, timeoutMs: 30_000 });
  // The second request shows that the client did not take the first one for a success.
  proxy.once('request', () => proxy.once('request', () => client.close()));
  const sent = client.actor('listener', 'a').send({ type: 'HEAR', number: 1 });
  await expect(sent).rejects.toMatchObject({ status: 301, applied: 'unknown' });
});
