import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Client } from '../../../src/tools/processes/clients.ts';
import type { MaelstromMessage } from '../../../src/tools/processes/envelope.ts';
import type { ClientInbox } from '../../../src/tools/processes/network.ts';
import { linKv } from '../../../src/tools/workloads/lin-kv.ts';

let sent: MaelstromMessage[] = [];
let violations: string[] = [];
let notes: string[] = [];
let client: Client;

beforeEach(() => {
  vi.useFakeTimers();
  sent = [];
  violations = [];
  const network = {
    attachClient: (_id: string, _inbox: ClientInbox) => {},
    request: (message: MaelstromMessage) => {
      sent.push(message);
    },
    onViolation: (node: string, problem: string) => violations.push(`${node} ${problem}`),
    onNote: (node: string, text: string) => notes.push(`${node} ${text}`),
  };
  notes = [];
  client = new Client('c7', network, { timeoutMs: 1000, replies: linKv.replies });
});
afterEach(() => {
  vi.useRealTimers();
});

test('each request has its own msg_id, and its reply completes it', async () => {
  const reply = client.call('n2', { type: 'read', key: 'a' });
  expect(sent[0]).toEqual({
    src: 'c7',
    dest: 'n2',
    body: { type: 'read', key: 'a', msg_id: 1 },
  });
  const body = { type: 'read_ok', value: 3, in_reply_to: 1, msg_id: 9 };
  client.receive('n2', body);
  expect(await reply).toEqual(body);
  void client.call('n2', { type: 'read', key: 'a' });
  expect(sent[1]?.body.msg_id).toBe(2);
  expect(violations).toEqual([]);
});

test('each request has its own timeout of one second', async () => {
  const first = client.call('n1', { type: 'write', key: 1, value: 1 });
  vi.advanceTimersByTime(900);
  client.receive('n1', { type: 'write_ok', in_reply_to: 1 });
  await first;
  let second: unknown;
  void client.call('n1', { type: 'write', key: 1, value: 1 }).then((reply) => {
    second = reply;
  });
  await vi.advanceTimersByTimeAsync(990);
  expect(second).toBeUndefined();
  await vi.advanceTimersByTimeAsync(20);
  expect(second).toBe('no reply');
});

test('late replies are ignored, and replies that match no request are ignored with a note', async () => {
  const reply = client.call('n1', { type: 'write', key: 1, value: 1 });
  vi.advanceTimersByTime(1001);
  expect(await reply).toBe('no reply');
  client.receive('n1', { type: 'write_ok', in_reply_to: 1 });
  expect(notes).toEqual([]);
  client.receive('n1', { type: 'write_ok', in_reply_to: 1 });
  client.receive('n1', { type: 'write_ok' });
  expect(notes).toEqual([
    expect.stringContaining('n1 sent a reply that matches no open request'),
    expect.stringContaining('n1 sent a reply without "in_reply_to"'),
  ]);
  expect(violations).toEqual([]);
});

test('any node may reply', async () => {
  const reply = client.call('n1', { type: 'write', key: 1, value: 1 });
  client.receive('n2', { type: 'write_ok', in_reply_to: 1 });
  expect(await reply).toMatchObject({ type: 'write_ok' });
  expect([...violations, ...notes]).toEqual([]);
});

test('a reply that Maelstrom would reject completes the request as malformed, and is a violation', async () => {
  const reply = client.call('n1', { type: 'write', key: 1, value: 1 });
  client.receive('n1', { type: 'write_ok', in_reply_to: 1, ts: 5 });
  expect(await reply).toBe('malformed reply');
  expect(violations).toEqual([expect.stringContaining('with the field "ts"')]);
});

test('a client allows only one request in flight', () => {
  void client.call('n1', { type: 'read', key: 1 });
  expect(() => client.call('n1', { type: 'read', key: 1 })).toThrow('one thing at a time');
});
