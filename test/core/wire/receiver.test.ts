import { describe, expect, it } from 'vitest';
import type { Workload } from '../../../machines/workloads.ts';
import { encode } from '../../../src/core/wire/codec.ts';
import { createReceiver, LINE_LIMIT_BYTES, OPERATION_LIMIT_BYTES } from '../../../src/core/wire/receiver.ts';
import { KEY_LIMIT_BYTES } from '../../../src/core/wire/values.ts';

function start(nodeIds: readonly string[] | null = ['n1', 'n2'], workload: Workload = 'lin-kv') {
  const warnings: string[] = [];
  const receiver = createReceiver((text) => warnings.push(text), workload);
  const receive = (...texts: string[]) =>
    receiver.receive(texts.map((text) => ({ text, bytes: Buffer.byteLength(text) })));
  if (nodeIds !== null) receive(init(nodeIds));
  return { receive, warnings };
}

const line = (src: string, body: object, dest = 'n1') => JSON.stringify({ src, dest, body });
const init = (nodeIds: readonly string[]) =>
  line('c0', { type: 'init', msg_id: 1, node_id: 'n1', node_ids: nodeIds });
const read = (msgId: number, dest = 'n1') => line('c1', { type: 'read', msg_id: msgId, key: 'x' }, dest);
/** Messages between nodes name their cluster. */
const cluster = 'abc';
const vote = (src: string, term: number) =>
  line(src, { type: 'vote.response', term, granted: true, cluster });

describe('a batch of lines', () => {
  it('becomes one event with the messages of nodes, and then one with the requests, each in order', () => {
    const events = start().receive(read(2), vote('n2', 1), read(3), vote('n2', 2));
    expect(events).toMatchObject([
      { type: 'peers.received', messages: [{ term: 1 }, { term: 2 }] },
      { type: 'requests.received', dest: 'n1', requests: [{ msgId: 2 }, { msgId: 3 }] },
    ]);
  });

  it('keeps the order of messages before and after an init', () => {
    const events = start(null).receive(read(2), vote('n2', 1), init(['n1', 'n2']), read(3));
    expect(events.map((event) => event.type)).toEqual([
      'peers.received',
      'requests.received',
      'init.received',
      'requests.received',
    ]);
  });

  it('separates requests to different nodes, because before init each gets a reply under that name', () => {
    expect(start(null).receive(read(1), read(2), read(3, 'n7'))).toMatchObject([
      { dest: 'n1', requests: [{ msgId: 1 }, { msgId: 2 }] },
      { dest: 'n7', requests: [{ msgId: 3 }] },
    ]);
  });

  it('returns no event for invalid lines and for replies, and logs invalid lines', () => {
    const { receive, warnings } = start();
    expect(receive('garbage', line('c1', { type: 'error', in_reply_to: 1 }))).toEqual([]);
    expect(warnings).toEqual(['ignored a line (not JSON): "garbage"']);
  });

  it('logs a warning for an error that cannot be returned without a msg_id', () => {
    const { receive, warnings } = start();
    expect(receive(line('c1', { type: 'read' }))).toMatchObject([{ type: 'invalid.received', msgId: null }]);
    expect(warnings[0]).toMatch(/^ignored a message without msg_id from "c1": field "key" is missing/);
  });
});

describe('senders that count as nodes', () => {
  it('before init, every sender of a node message', () => {
    expect(start(null).receive(vote('n9', 1))).toMatchObject([{ type: 'peers.received' }]);
  });

  it('every sender that names a cluster, because members change, while clients get error 10 or a warning', () => {
    const { receive, warnings } = start();
    const clients = [{ msg_id: 5 }, {}].map((id) => line('c1', { type: 'campaign.request', term: 9, ...id }));
    expect(receive(vote('n2', 1), ...clients, vote('n1', 9))).toMatchObject([
      { type: 'invalid.received', client: 'c1', msgId: 5, code: 10 },
      { type: 'invalid.received', client: 'c1', msgId: null, code: 10 },
      // A message that claims to come from the receiver itself.
      { type: 'invalid.received', client: 'n1', msgId: null, code: 10 },
      { type: 'peers.received', messages: [{ from: 'n2' }] },
    ]);
    expect(warnings[0]).toMatch(/^ignored a message without msg_id from "c1"/);
    expect(receive(vote('n9', 1))).toMatchObject([{ type: 'peers.received', messages: [{ from: 'n9' }] }]);
  });

  it('in the conflict store, only the nodes of the first init', () => {
    const met = (src: string) => line(src, { type: 'gossip.push', epoch: 1, cluster });
    const { receive, warnings } = start(['n1', 'n2'], 'lww-kv');
    receive(line('c0', { type: 'init', msg_id: 2, node_id: 'n1', node_ids: ['n1', 'evil'] }));
    expect(receive(met('evil'))).toMatchObject([{ type: 'invalid.received', code: 10 }]);
    warnings.length = 0;
    expect(receive(met('n2'))).toEqual([]);
    expect(warnings).toEqual(['ignored a malformed gossip.push from "n2": field "to" is missing']);
  });

  it('never the receiver itself, also after a second init with another name', () => {
    const { receive } = start();
    receive(line('c0', { type: 'init', msg_id: 2, node_id: 'n9', node_ids: ['n9', 'n1'] }));
    expect(receive(vote('n1', 9))).toMatchObject([{ type: 'invalid.received' }]);
  });

  it('a malformed message of a node causes a warning, and gets no reply', () => {
    const { receive, warnings } = start();
    expect(
      receive(line('n2', { type: 'vote.response', msg_id: 3, term: -1, granted: true, cluster })),
    ).toEqual([]);
    expect(warnings).toEqual(['ignored a malformed vote.response from "n2": field "term" is invalid']);
  });

  const entryWith = (op: object | null) => ({ term: 1, op, origin: null, number: 0, bytes: 1 });

  it.each([
    {
      body: {
        type: 'append.request',
        prevIndex: 0,
        prevTerm: 0,
        entries: [entryWith(null), entryWith({ type: 'swap' })],
      },
      part: 'field "entries[1]", with the operation "swap", is invalid',
    },
    {
      body: {
        type: 'forward.response',
        incarnation: 1,
        outcomes: [{ number: 1, index: 1, outcome: { type: 'swap_ok' } }],
      },
      part: 'field "outcomes[0]", with the outcome "swap_ok", is invalid',
    },
    { body: { type: 'gossip.stored' }, part: 'the nodes of lin-kv do not send that type' },
  ])('the warning names the malformed part: $part', ({ body, part }) => {
    const { receive, warnings } = start();
    receive(line('n2', { ...body, term: 1, cluster }));
    expect(warnings).toEqual([`ignored a malformed ${body.type} from "n2": ${part}`]);
  });
});

describe('a request that is too long to be forwarded', () => {
  // In JSON, each number grows from 4 to 21 digits. The line is within the limit, but the forwarded message
  // is not.
  const growing = `{"src":"c1","dest":"n1","body":{"type":"write","msg_id":2,"key":1,"value":[${'1e20,'.repeat(1_000_000)}0]}}`;

  it('is refused in a cluster, by its size when it is encoded again', () => {
    expect(growing.length).toBeLessThan(OPERATION_LIMIT_BYTES / 2);
    const [event] = start().receive(growing);
    expect(event).toMatchObject({ type: 'invalid.received', msgId: 2, code: 12 });
    expect(event?.type === 'invalid.received' && event.text).toMatch(/^write takes 220000\d\d bytes as JSON/);
  });

  it('is refused by a single node, too, because other nodes may join its cluster', () => {
    expect(start(['n1']).receive(growing)).toMatchObject([{ type: 'invalid.received', code: 12 }]);
  });

  it('is accepted by a single node of the conflict store, whose nodes never change', () => {
    expect(start(['n1'], 'lww-kv').receive(growing)).toMatchObject([{ type: 'requests.received' }]);
  });

  it('is accepted up to exactly the limit, and its full size is counted', () => {
    const write = (length: number) =>
      line('c1', { type: 'write', msg_id: 2, key: 1, value: 'x'.repeat(length) });
    const around = JSON.stringify({ type: 'write', key: 1, value: '' }).length;
    const { receive } = start();
    expect(receive(write(OPERATION_LIMIT_BYTES - around))).toMatchObject([{ type: 'requests.received' }]);
    expect(receive(write(OPERATION_LIMIT_BYTES - around + 1))).toMatchObject([{ code: 12 }]);
  });
});

describe('a key that is too long for a snapshot', () => {
  const read = (key: string) => line('c1', { type: 'read', msg_id: 2, key });

  it('is refused with the field and the limit, and is accepted up to exactly the limit', () => {
    const { receive } = start();
    expect(receive(read('k'.repeat(KEY_LIMIT_BYTES - 2)))).toMatchObject([{ type: 'requests.received' }]);
    const [event] = receive(read('k'.repeat(KEY_LIMIT_BYTES - 1)));
    expect(event).toMatchObject({ type: 'invalid.received', msgId: 2, code: 12 });
    expect(event?.type === 'invalid.received' && event.text).toBe(
      'field "key" must be a value of at most 131072 bytes as JSON, not one of 131073 bytes',
    );
  });

  it('the limits leave enough space in a line for the largest chunk: the largest operation and three escaped keys', () => {
    const serialized = `key/${JSON.stringify('"'.repeat((KEY_LIMIT_BYTES - 2) / 2))}`;
    const around = JSON.stringify({ type: 'write', key: 1, value: '' }).length;
    const value = 'x'.repeat(OPERATION_LIMIT_BYTES - around);
    const names = Array.from({ length: 100 }, (_, i) => `${i}`.padEnd(100, 'n'));
    const body = {
      type: 'snapshot.request',
      term: Number.MAX_SAFE_INTEGER,
      checkpoint: {
        index: Number.MAX_SAFE_INTEGER,
        term: Number.MAX_SAFE_INTEGER,
        membership: { voters: names, outgoing: names, learners: names },
      },
      after: serialized,
      items: [[serialized, value]],
      next: serialized,
      round: Number.MAX_SAFE_INTEGER,
    };
    expect(encode('n1', 'n2', body).length).toBeLessThan(LINE_LIMIT_BYTES);
  });
});
