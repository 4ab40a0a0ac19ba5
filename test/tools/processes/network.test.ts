import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { Prng } from '../../../src/core/util/prng.ts';
import { deliveriesOf, Links } from '../../../src/tools/faults/links.ts';
import { Network } from '../../../src/tools/processes/network.ts';
import type { NodeProcess } from '../../../src/tools/processes/node-process.ts';

beforeEach(() => {
  vi.useFakeTimers();
});
afterEach(() => {
  vi.useRealTimers();
});

/** A network of three nodes, each of which records the messages that it receives. */
function network() {
  const heard = new Map<string, number[]>();
  const violations: string[] = [];
  const notes: string[] = [];
  const net = new Network({
    latency: { kind: 'constant', meanMs: 0 },
    prng: new Prng(7),
    nowMs: () => performance.now(),
    onViolation: (node, problem) => violations.push(`${node} ${problem}`),
    onNote: (node, text) => notes.push(`${node} ${text}`),
  });
  const nodes = ['n1', 'n2', 'n3'].map((id) => {
    heard.set(id, []);
    const node = {
      id,
      running: true,
      hasOutput: true,
      isOutboxFull: false,
      send: (line: string) => heard.get(id)?.push(JSON.parse(line).body.number ?? -1),
    };
    net.attachNode(node as unknown as NodeProcess);
    return node;
  });
  let sent = 0;
  const send = (src: string, dest: string): number => {
    sent += 1;
    net.route(src, JSON.stringify({ src, dest, body: { type: 'x', number: sent } }));
    return sent;
  };
  return { net, nodes, heard: (node: string) => heard.get(node) ?? [], send, violations, notes };
}

test('a request to a service gets a reply despite faults, with all digits of its integers', () => {
  const { net } = network();
  const lines: string[] = [];
  net.attachNode({
    id: 'n1',
    running: true,
    send: (line: string) => lines.push(line),
  } as unknown as NodeProcess);
  net.links.disturb({ loss: 1 });
  const value = '[9007199254740993,"9007199254740993",0.12345678901234568]';
  net.route('n1', `{"src":"n1","dest":"lin-kv","body":{"type":"write","key":1,"value":${value},"msg_id":1}}`);
  net.route(
    'n1',
    '{"src":"n1","dest":"lin-kv","body":{"type":"read","key":1,"msg_id":2,"in_reply_to":null}}',
  );
  expect(lines[1]).toBe(
    `{"id":3,"src":"lin-kv","dest":"n1","body":{"type":"read_ok","value":${value},"in_reply_to":2}}`,
  );
  expect([...net.sent.totals.keys()]).toEqual(['write', 'write_ok', 'read', 'read_ok']);
});

describe('messages between nodes', () => {
  test('wait until their node has written its first line', () => {
    const { nodes, heard, send } = network();
    Object.assign(nodes[1] as object, { hasOutput: false });
    const early = [send('n1', 'n2'), send('n3', 'n2')];
    expect(heard('n2')).toEqual([]);
    send('n2', 'n1');
    expect(heard('n2')).toEqual(early);
  });

  test('are lost while their node is reserved for the client that sets it up', () => {
    const { net, heard, send } = network();
    net.reserve('n2', 'c9');
    send('n1', 'n2');
    for (const number of [8, 9]) net.request({ src: `c${number}`, dest: 'n2', body: { type: 'x', number } });
    net.reserve('n2', null);
    send('n1', 'n2');
    expect(heard('n2')).toEqual([9, 2]);
  });

  test('are dropped at random at the configured rate, and counted', () => {
    const { net, heard, send } = network();
    const undo = net.links.disturb({ loss: 0.3 });
    for (let i = 0; i < 2000; i += 1) send('n1', 'n2');
    expect(heard('n2').length + net.lost.loss).toBe(2000);
    expect(net.lost.loss / 2000).toBeCloseTo(0.3, 1);
    undo();
    const last = send('n1', 'n2');
    expect(heard('n2').at(-1)).toBe(last);
  });

  test('are duplicated at most once, and the duplicate arrives later', async () => {
    const { net, heard, send } = network();
    net.links.disturb({ duplicate: 0.25 });
    for (let i = 0; i < 2000; i += 1) send('n1', 'n2');
    const atOnce = heard('n2').slice();
    expect(atOnce.slice(0, 20)).toEqual(Array.from({ length: 20 }, (_, index) => index + 1));
    await vi.advanceTimersByTimeAsync(550);
    const counts = new Map<number, number>();
    for (const number of heard('n2')) counts.set(number, (counts.get(number) ?? 0) + 1);
    expect(counts.size).toBe(2000);
    expect(Math.max(...counts.values())).toBe(2);
    expect(heard('n2').length / 2000 - 1).toBeCloseTo(0.25, 1);
  });

  test('are delayed and reordered, and none is lost', async () => {
    const { net, heard, send } = network();
    net.links.disturb({ reorder: 0.2 });
    for (let i = 0; i < 300; i += 1) {
      send('n1', 'n2');
      await vi.advanceTimersByTimeAsync(1);
    }
    await vi.advanceTimersByTimeAsync(500);
    const got = heard('n2');
    expect([...got].sort((a, b) => a - b)).toEqual(Array.from({ length: 300 }, (_, index) => index + 1));
    const overtaken = got.filter((number, index) => got.slice(index + 1).some((later) => later < number));
    expect(overtaken.length).toBeGreaterThan(100);
  });

  test('cross a link only after every partition that cuts it is healed', () => {
    const { net, heard, send } = network();
    const mendBoth = net.links.cut([
      ['n1', 'n2'],
      ['n2', 'n1'],
    ]);
    const mendOne = net.links.cut([['n1', 'n2']]);
    expect(net.links.cutLinks).toHaveLength(2);
    mendBoth();
    send('n1', 'n2');
    const back = send('n2', 'n1');
    expect(heard('n2')).toEqual([]);
    expect(heard('n1')).toEqual([back]);
    mendOne();
    const after = send('n1', 'n2');
    expect(heard('n2')).toEqual([after]);
    expect(net.lost.partition).toBe(1);
    expect(net.links.cutLinks).toEqual([]);
  });

  test('to a node that is down are dropped silently, as are client requests', () => {
    const { net, nodes, heard, send, violations } = network();
    const [, down] = nodes;
    if (down !== undefined) down.running = false;
    const replies: unknown[] = [];
    net.attachClient('c1', { receive: (_, body) => replies.push(body) });
    net.request({ src: 'c1', dest: 'n2', body: { type: 'read', key: 1, msg_id: 1 } });
    send('n1', 'n2');
    expect(heard('n2')).toEqual([]);
    expect(net.lost.down).toBe(2);
    expect(replies).toEqual([]);
    expect(violations).toEqual([]);
    if (down !== undefined) down.running = true;
    const number = send('n1', 'n2');
    expect(heard('n2')).toEqual([number]);
  });

  test('are delivered to the new process if their node has restarted meanwhile', async () => {
    const { net, heard, send } = network();
    net.links.disturb({ delayMs: 20 });
    send('n1', 'n2');
    const later: number[] = [];
    const successor = {
      id: 'n2',
      running: true,
      hasOutput: true,
      isOutboxFull: false,
      send: (line: string) => later.push(JSON.parse(line).body.number),
    };
    net.attachNode(successor as unknown as NodeProcess);
    await vi.advanceTimersByTimeAsync(30);
    expect(heard('n2')).toEqual([]);
    expect(later).toEqual([1]);
  });
});

test('a node may send in the name of a client, as in Maelstrom, but not of one that does not exist', () => {
  const { net, heard, violations, notes } = network();
  net.attachClient('c1', { receive: () => {} });
  net.route('n1', JSON.stringify({ src: 'c1', dest: 'n2', body: { type: 'x', number: 7 } }));
  expect(heard('n2')).toEqual([7]);
  expect(notes).toEqual([expect.stringContaining('n1 sends messages whose "src" is another node or client')]);
  net.route('n1', JSON.stringify({ src: 'c2', dest: 'n2', body: { type: 'x', number: 8 } }));
  expect(violations).toEqual([expect.stringContaining('n1 wrote a message from "c2", which does not exist')]);
});

test('healthy links deliver every message once without delay, and use no random numbers', () => {
  const prng = new Prng(1);
  const other = new Prng(1);
  expect(deliveriesOf(new Links().faultOf('n1', 'n2'), prng)).toEqual([0]);
  expect(prng.fraction()).toBe(other.fraction());
});
