import type { IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { sendPlainly } from '../plain-request.ts';
import { startServer } from '../test-server.ts';

/**
 * Found by a review. A client pipelined requests and disconnected. The node then answered 429 to all clients, until it
 * was restarted. And one connection with 500 unread responses of 1 MB took 500 MB of memory.
 *
 * Cause: Node emits no `close` for a response that waits behind another one, so it counted as open for ever.
 * Neither the number of such responses nor their size had a limit.
 */

const PATIENCE = { timeout: 30_000 };

/** Sends requests on one connection, to a node that answers none of them. */
async function pipeline(count: number, openRequests: number) {
  const server = await startServer({ limits: { openRequests, requestMs: 10_000 } });
  onTestFinished(() => server.close());
  server.node.stepper = new Promise(() => {});
  const socket = connect(Number(new URL(server.url).port), '127.0.0.1').on('error', () => {});
  socket.resume().write('GET /kv/a HTTP/1.1\r\nHost: a\r\n\r\n'.repeat(count));
  const health = async () => (await fetch(`${server.url}/health`)).status;
  return { requests: server.node.requests, socket, health };
}

it('the requests of a closed connection do not count as in flight', async () => {
  const { requests, socket, health } = await pipeline(10, 5);
  await expect.poll(() => requests.length, PATIENCE).toBe(5);
  expect(await health()).toBe(429);
  socket.destroy();
  await expect.poll(health, PATIENCE).toBe(200);
});

it('a node closes a connection with more than 1,000 requests in flight', async () => {
  const { requests, socket, health } = await pipeline(1500, 1200);
  await expect.poll(() => socket.closed, PATIENCE).toBe(true);
  expect(requests.length).toBeLessThanOrEqual(1000);
  await expect.poll(health, PATIENCE).toBe(200);
});

it('a node closes the connection with the oldest unread response, and keeps serving clients that read', async () => {
  // One response is larger than the buffers of the operating system, and two fit into the limit.
  const value = 'x'.repeat(16e6);
  const server = await startServer({ limits: { inFlightBytes: 2.5 * value.length } });
  onTestFinished(() => server.close());
  server.node.write('a', value);
  const ask = () => sendPlainly(`${server.url}/kv/a`);
  const [oldest, ...later] = [await ask(), await ask(), await ask()];
  for (const answer of later) expect(await countBytes(answer)).toBeGreaterThan(value.length);
  await expect(countBytes(oldest)).rejects.toThrow();
  // The capacity is free again.
  for (const answer of [await ask(), await ask()])
    expect(await countBytes(answer)).toBeGreaterThan(value.length);
});

// Streams bypassed both limits: three connections with 900 of them took a gigabyte.
it.each(['/kv/a', '/trace'])(
  'a node closes a connection with a request pipelined behind the stream %s',
  async (path) => {
    const server = await startServer();
    onTestFinished(() => server.close());
    const socket = connect(Number(new URL(server.url).port), '127.0.0.1').on('error', () => {});
    socket.resume().write(`GET ${path} HTTP/1.1\r\nHost: a\r\nAccept: text/event-stream\r\n\r\n`.repeat(2));
    await expect.poll(() => socket.closed, PATIENCE).toBe(true);
  },
);

it.each([
  { length: 16e6, left: 2, what: 'closes the oldest stream with an unread event' },
  { length: 20_000, left: 3, what: 'does not count events that the operating system has accepted' },
])('a node $what', async ({ length, left }) => {
  const server = await startServer({ limits: { inFlightBytes: 2.5 * length, keepAliveMs: 600_000 } });
  onTestFinished(() => server.close());
  const watch = () => fetch(`${server.url}/kv/a`, { headers: { accept: 'text/event-stream' } });
  const streams = [await watch(), await watch(), await watch()];
  server.node.write('a', 'x'.repeat(length));
  const getsEvent = async ({ body }: Response) => {
    let bytes = 0;
    for await (const chunk of body ?? []) {
      bytes += chunk.length;
      if (bytes > length) return true;
    }
    return false;
  };
  const results = await Promise.all(streams.map((stream) => getsEvent(stream).catch(() => false)));
  expect(results.filter(Boolean)).toHaveLength(left);
});

it('readers can neither interrupt a backup nor keep an administrator from taking one', async () => {
  const [read, admin] = ['read', 'admin'].map((rights) => rights.repeat(8)) as [string, string];
  const tokens = [
    { rights: 'read', text: read },
    { rights: 'admin', text: admin },
  ] as const;
  const server = await startServer({ tokens });
  onTestFinished(() => server.close());
  server.node.write('a', 'x'.repeat(16e6));
  const ask = (token: string) =>
    sendPlainly(`${server.url}/backup`, { headers: { authorization: `Bearer ${token}` } });
  const answers: IncomingMessage[] = [];
  for (const token of [admin, read, read, read, read, read, admin]) answers.push(await ask(token));
  expect(answers.map(({ statusCode }) => statusCode)).toEqual([200, 200, 200, 200, 200, 429, 200]);
  for (const answer of answers.filter(({ statusCode }) => statusCode === 200))
    expect(await readEnd(answer)).toContain('"sha256"');
  expect(await readEnd(await ask(read))).toContain('"sha256"');
});

async function countBytes(answer: IncomingMessage): Promise<number> {
  let bytes = 0;
  for await (const chunk of answer) bytes += chunk.length;
  return bytes;
}

/** Reads a response, and keeps its last 80 bytes. */
async function readEnd(answer: IncomingMessage): Promise<string> {
  let end = Buffer.alloc(0);
  for await (const chunk of answer) end = Buffer.concat([end, chunk.subarray(-80)]).subarray(-80);
  return end.toString();
}
