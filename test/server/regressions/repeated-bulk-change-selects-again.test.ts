// A repeated bulk change selected again, so other actors took the place of those that had left the filter. And the
// error of a client's call described only its last page.
import { describe, expect, it, onTestFinished } from 'vitest';
import { createMachine } from 'xstate';
import { connect } from '../../../src/client/index.ts';
import type { NodeOptions } from '../../../src/server/index.ts';
import { ignoreStalls } from '../../support/stalls.ts';
import { ownNodes } from '../own-nodes.ts';

ignoreStalls();

const KEY = { 'idempotency-key': 'monday' };

async function startJobs(count: number, options: NodeOptions = {}) {
  const job = createMachine({ initial: 'open', states: { open: {}, closed: {} } });
  const nodes = await ownNodes({ job }, 1, options);
  const create = (id: string) => nodes.client.actor('job', id).create();
  await Promise.all(Array.from({ length: count }, (_, id) => create(`j${100 + id}`)));
  const countOpen = async () =>
    (await nodes.client.actors('job', { state: 'open', status: 'active' }).count()).count;
  return { ...nodes, create, countOpen };
}

/** A client whose bulk requests go through `intercept`, which gets the number of each and a function that sends it. */
function connectThrough(
  urls: readonly string[],
  intercept: (number: number, send: () => Promise<Response>, url: string) => Promise<Response>,
) {
  let requests = 0;
  const client = connect(urls, {
    deadlineMs: 100_000,
    timeoutMs: 100_000,
    fetch: (url, init) =>
      init?.method === 'POST' ? intercept(++requests, () => fetch(url, init), String(url)) : fetch(url, init),
  });
  onTestFinished(() => client.close());
  return client;
}

const refuse = (status: number, fields: object) => Response.json({ text: 'no', ...fields }, { status });

describe('a repetition with the same Idempotency-Key', () => {
  it('gets the first response, also beside it, in another spelling, and from a new owner', async () => {
    const { ask, restart, create, countOpen } = await startJobs(20);
    const bodies = [{ action: 'delete' }, { action: 'pause' }, { action: 'replace', value: 'closed' }];
    const change = (body: (typeof bodies)[number], query = 'state=open&status=active&limit=5') =>
      ask('POST', `/actors/job?${query}`, body, { 'idempotency-key': body.action });
    const firsts = [];
    for (const body of bodies) {
      const [first, second] = await Promise.all([change(body), change(body)]);
      expect([first.body.changed, second]).toEqual([5, first]);
      firsts.push(first);
    }
    // The first of them takes the place of a deleted actor.
    await Promise.all(['j100', 'a'].map(create));
    await restart();
    for (const [at, body] of bodies.entries())
      expect(await change(body, 'limit=5&status=active&state=%6fpen&repeated=true')).toEqual(firsts[at]);
    expect(await countOpen()).toBe(7);
  });

  it('changes no actor that has matched only since the first request', async () => {
    const { ask, create, countOpen } = await startJobs(0);
    const deleteAll = () => ask('POST', '/actors/job?all=true', { action: 'delete' }, KEY);
    await deleteAll();
    await create('late');
    expect([(await deleteAll()).body.changed, await countOpen()]).toEqual([0, 1]);
  });

  it('is no repetition for another page, or for another user', async () => {
    const authorize: NodeOptions['authorize'] = ({ headers }) => ({ user: String(headers.user) });
    const { ask, countOpen } = await startJobs(12, { authorize });
    const deletePage = async (user: string, after = '') =>
      (
        await ask(
          'POST',
          `/actors/job?all=true&limit=3&after=${after}`,
          { action: 'delete' },
          { ...KEY, user },
        )
      ).body;
    const { next } = await deletePage('ann');
    expect([await deletePage('ann', next), await deletePage('bob')]).toMatchObject([
      { next: 'j105' },
      { next: 'j108' },
    ]);
    expect([(await deletePage('ann')).next, await countOpen()]).toEqual([next, 3]);
  });
});

describe('the client', () => {
  it.each([5, undefined])('counts each actor once after lost responses, with the limit %s', async (limit) => {
    const { urls, countOpen } = await startJobs(12);
    const client = connectThrough(urls, async (number, send) => {
      const response = await send();
      if (number === 1) throw new TypeError('fetch failed');
      return number === 2 ? new Response('timeout', { status: 504 }) : response;
    });
    const result = await client.actors('job', { state: 'open', ...(limit && { limit }) }).delete();
    expect([result, await countOpen()]).toEqual([{ changed: limit ?? 12, refused: [] }, 12 - (limit ?? 12)]);
  });

  it('does not let a node of format 26 repeat a change with a limit', async () => {
    const { urls, countOpen } = await startJobs(12);
    const client = connectThrough(urls, async (_, send, url) => {
      if (url.includes('repeated')) return refuse(400, { applied: false });
      await send();
      throw new TypeError('fetch failed');
    });
    const deletion = client.actors('job', { state: 'open', limit: 5 }).delete();
    await expect(deletion).rejects.toMatchObject({ applied: 'unknown', changed: 0 });
    expect(await countOpen()).toBe(7);
  });
});

it.each<[string, () => Response | 'abort', object]>([
  [
    'a refusal',
    () => refuse(401, { applied: false }),
    { changed: 200, message: expect.stringContaining('It has changed 200 actors, and no others.') },
  ],
  ['an abort', () => 'abort', { changed: 200 }],
  [
    'a page that has failed in part',
    () => refuse(409, { applied: 'unknown', changed: 7 }),
    {
      changed: 207,
      message: expect.stringContaining('It has changed 207 actors, and may have changed more.'),
    },
  ],
])('after the first page, %s describes the whole call', async (_, fail, expected) => {
  const controller = new AbortController();
  const client = connectThrough(['http://node'], async (number) => {
    if (number === 1) return Response.json({ changed: 200, refused: [], next: 'j', index: 1 });
    const response = fail();
    if (response !== 'abort') return response;
    controller.abort();
    throw controller.signal.reason;
  });
  const deletion = client.actors('job', { state: 'open' }).delete({ signal: controller.signal });
  await expect(deletion).rejects.toMatchObject({ applied: 'unknown', ...expected });
});
