/**
 * A node ends a shared stream when all its actors have failed. The client took that for a fault of the node: it showed
 * `reconnecting` for an actor that was not in the request yet, and let it wait for a second. A 410 for one actor also
 * showed `reconnecting` for all others. And each new actor subscribed all others again.
 */
import { expect, it, onTestFinished, vi } from 'vitest';
import { followActor } from '../../../src/client/actor-streams.ts';
import { ClientConnection } from '../../../src/client/connection.ts';
import { settingsOf } from '../../../src/client/options.ts';
import { ConnectionPool } from '../../../src/client/pool.ts';

/** A client of nodes whose streams the test writes. */
function scripted(...urls: string[]) {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const requests: {
    url: string;
    ids: string[];
    signal: RequestInit['signal'];
    write(text: string): void;
    end(): void;
  }[] = [];
  const fetch = async (url: unknown, init?: RequestInit) => {
    const ids = JSON.parse(init?.body as string).actors.map(({ id }: { id: string }) => id);
    const start = (body: ReadableStreamDefaultController) =>
      void requests.push({
        url: String(url),
        ids,
        signal: init?.signal,
        write: (text) => body.enqueue(Buffer.from(`${text}\n\n`)),
        end: () => body.close(),
      });
    return new Response(new ReadableStream({ start }), { headers: { 'content-type': 'text/event-stream' } });
  };
  const connection = new ClientConnection(new ConnectionPool(urls, settingsOf({ fetch })));
  const follow = (id: string) => {
    const seen: unknown[] = [];
    const actor = { type: 't', id, since: 0, onConnection: (is: boolean) => seen.push(is) };
    const subscription = followActor(connection, actor).subscribe({
      error: ({ status }) => seen.push(status),
    });
    onTestFinished(() => subscription.unsubscribe());
    return seen;
  };
  /** Lets time pass. @returns the latest request */
  const after = async (ms: number) => {
    await vi.advanceTimersByTimeAsync(ms);
    return requests.at(-1)!;
  };
  return { follow, after, requests };
}

const refusal = (actor: number, status: number) => `data: ${JSON.stringify({ actor, status, error: {} })}`;

it('connects an actor immediately when it joins a stream whose only actor is failing', async () => {
  const { follow, after } = scripted('http://a');
  const bad = follow('bad');
  const first = await after(20);
  const good = follow('good');
  first.write(`${refusal(0, 500)}\n\n: open`);
  first.end();
  const second = await after(100);
  second.write(`${refusal(0, 500)}\n\n: open`);
  await after(1);
  expect([second.ids, good, bad.includes(true)]).toEqual([['bad', 'good'], [true], false]);
});

it('tries the next node after one second if all actors have failed', async () => {
  const { follow, after } = scripted('http://a', 'http://b');
  follow('bad');
  const first = await after(20);
  first.write(`${refusal(0, 500)}\n\n: open`);
  first.end();
  expect(await after(900)).toBe(first);
  expect((await after(200)).url).not.toBe(first.url);
});

it('fails over to another node for one actor without notifying the other refs, and tries all nodes at each gap', async () => {
  const { follow, after } = scripted('http://a', 'http://b');
  const [late, other] = [follow('late'), follow('other')];
  for (let gap = 0; gap < 2; gap += 1) {
    (await after(100)).write(refusal(0, 410));
    (await after(200)).write(': open');
    follow(`more ${gap}`);
  }
  await after(1);
  expect([late.includes(410), other]).toEqual([false, [true, true]]);
});

it('subscribes each of 1,500 actors a few times, over few connections, if they join one by one', async () => {
  const { follow, after, requests } = scripted('http://a');
  const ids = Array.from({ length: 1500 }, (_, id) => `${id}`);
  for (const id of ids) {
    follow(id);
    await after(20);
  }
  const open = requests.filter(({ signal }) => !signal?.aborted);
  expect(open.flatMap((request) => request.ids).sort()).toEqual(ids.sort());
  expect(open.length).toBeLessThanOrEqual(4);
  expect(requests.flatMap((request) => request.ids).length).toBeLessThan(25 * ids.length);
});

it('retries after 401 at each renewal of a token, and fails only if the 401 persists', async () => {
  const { follow, after } = scripted('http://a');
  const seen = follow('a');
  const refuse = async () => {
    const request = await after(1100);
    request.write(`data: ${JSON.stringify({ actor: 0, status: 401, error: { applied: false } })}\n\n: open`);
  };
  for (let renewal = 0; renewal < 2; renewal += 1) {
    await refuse();
    (await after(1100)).write(': open');
    (await after(30_000)).write('reconnect: now');
  }
  expect(seen).toEqual([false, true, false, true]);
  for (let attempt = 0; attempt < 7; attempt += 1) await refuse();
  expect(seen.at(-1)).toBe(401);
});
