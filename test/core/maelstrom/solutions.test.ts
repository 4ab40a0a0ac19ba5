import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, it, vi } from 'vitest';
import { startPipedNode } from '../../end-to-end/inner-node.ts';
import { NodeProcess } from '../../end-to-end/node-process.ts';
import type { PipedNode } from '../../end-to-end/piped-node.ts';
import { SOAK } from '../../support/more.ts';
import { ignoreStalls } from '../../support/stalls.ts';

ignoreStalls();

const folder = mkdtempSync(join(tmpdir(), 'actorum-solutions-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
afterEach(() => vi.unstubAllEnvs());

type Exchange = readonly [request: object, reply: object];

/** Starts a node, compares each reply, and kills the node. */
async function talk(args: readonly string[], ...exchanges: readonly Exchange[]): Promise<PipedNode> {
  // A directory must survive a real kill -9. Starts with the same seed must share no module state.
  const needsProcess = args.includes('--data-dir') || args.includes('--seed');
  const node = needsProcess ? new NodeProcess(args) : startPipedNode(args);
  try {
    node.init();
    for (const [i, [request, reply]] of exchanges.entries()) {
      node.send({ ...request, msg_id: i + 2 });
      expect((await node.reply(i + 2, 60_000)).body).toMatchObject(reply);
    }
  } finally {
    await node.destroy();
  }
  return node;
}

const as = (workload: string) => ['--workload', workload];
const ok = (type: string, request: object, reply: object = {}): Exchange => [
  { type, ...request },
  { type: `${type}_ok`, ...reply },
];
const refused = (request: object, code: number, text: string): Exchange => [
  request,
  { type: 'error', code, text: expect.stringContaining(text) },
];
const txn = (request: string, reply = request) =>
  ok('txn', { txn: JSON.parse(request) }, { txn: JSON.parse(reply) });

describe('a node replies as Maelstrom requires, also after kill -9:', () => {
  const stories: { [workload: string]: { before: Exchange[]; after: Exchange[] } } = {
    broadcast: {
      before: [
        ok('topology', { topology: { n1: [] } }),
        ok('broadcast', { message: 7 }),
        ok('broadcast', { message: 7 }),
        refused({ type: 'broadcast' }, 12, 'field "message" is missing: it must be an integer'),
        refused({ type: 'gossip', messages: [8] }, 10, 'unknown type "gossip"'),
      ],
      after: [ok('read', {}, { messages: [7] })],
    },
    'g-set': {
      before: [
        ok('add', { element: 2 }),
        refused({ type: 'cas', key: 1, from: 1, to: 2, in_reply_to: 1 }, 10, 'g-set this node accepts'),
        refused({ type: 'write' }, 10, 'g-set this node accepts init, echo, add, read'),
      ],
      after: [ok('add', { element: 1 }), ok('read', {}, { value: [1, 2] })],
    },
    'g-counter': {
      before: [
        ok('add', { delta: 5 }),
        refused({ type: 'add', delta: -1 }, 12, 'field "delta" must be an integer from 0'),
      ],
      after: [ok('add', { delta: 2 }), ok('read', {}, { value: 7 })],
    },
    'pn-counter': {
      before: [ok('add', { delta: -5 }), refused({ type: 'add', delta: 0.5 }, 12, 'not 0.5')],
      after: [ok('add', { delta: 2 }), ok('read', {}, { value: -3 })],
    },
    'txn-read-committed': {
      before: [
        txn('[["w",1,6],["r",1,null],["w",1,7]]', '[["w",1,6],["r",1,6],["w",1,7]]'),
        txn('[]'),
        refused({ type: 'txn', txn: [['append', 1, 8]] }, 12, 'field "txn[0][0]" must be "r" or "w"'),
        ok('echo', { echo: 1 }, { echo: 1 }),
      ],
      after: [txn('[["r",1,null],["r",2,null]]', '[["r",1,7],["r",2,null]]')],
    },
  };

  it.each(Object.entries(stories))('%s', async (workload, { before, after }) => {
    if (!SOAK && workload !== 'broadcast') {
      await talk(as(workload), ...before, ...after);
      return;
    }
    const args = [...as(workload), '--data-dir', join(folder, workload)];
    await talk(args, ...before);
    await talk(args, ...after);
  });
});

it('ACTORUM_WORKLOAD selects the workload, and ids differ between starts with the same seed', async () => {
  vi.stubEnv('ACTORUM_WORKLOAD', 'unique-ids');
  const start = async () =>
    (await talk(['--seed', '1'], ok('generate', {}, { id: expect.any(String) }))).output;
  expect(await start()).not.toEqual(await start());
  await talk(as('echo'), ok('echo', { echo: 1 }, { echo: 1 }), refused({ type: 'generate' }, 10, 'echo'));
});

it('a solution numbers its replies with the errors, and sends none for a request without msg_id', async () => {
  const node = startPipedNode(as('g-counter'));
  node.init();
  node.send({ type: 'add', delta: 1 });
  for (const [i, type] of ['read', 'unknown', 'read'].entries()) {
    node.send({ type, msg_id: i + 2 });
    await node.reply(i + 2, 60_000);
  }
  await node.end();
  expect(node.messages().map(({ body }) => body)).toMatchObject([
    { type: 'init_ok', msg_id: 0 },
    { type: 'read_ok', msg_id: 1, value: 1 },
    { type: 'error', msg_id: 2 },
    { type: 'read_ok', msg_id: 3 },
  ]);
});

it('a solution does not perform a request with an invalid msg_id', async () => {
  const node = startPipedNode(as('g-counter'));
  node.init();
  node.send(...[null, {}, 'x', -1, 1.5].map((msg_id) => ({ type: 'add', delta: 1, msg_id })));
  await node.reply(1.5);
  node.send({ type: 'read', msg_id: 2 });
  await node.reply(2);
  await node.end();
  expect(node.messages().map(({ body }) => body)).toMatchObject([
    { type: 'init_ok' },
    ...['x', -1, 1.5].map((in_reply_to) => ({ type: 'error', code: 12, in_reply_to })),
    { type: 'read_ok', value: 0 },
  ]);
  expect(node.log.match(/"body.msg_id" must be/g)).toHaveLength(2);
});

it('a strict transaction reads its own write of null, not the committed value', async () => {
  const node = startPipedNode(as('txn-rw-register'));
  node.onLine((line) => {
    const { dest, body } = JSON.parse(line);
    if (dest !== 'lin-kv') return;
    // The log has one commit, and accepts the next.
    const read = body.key === 0 ? { type: 'read_ok', value: { 1: 6 } } : { type: 'error', code: 20 };
    const response = { ...(body.type === 'read' ? read : { type: 'cas_ok' }), in_reply_to: body.msg_id };
    node.sendLines(JSON.stringify({ src: 'lin-kv', dest: 'n1', body: response }));
  });
  const [request, reply] = txn(
    '[["r",1,null],["w",1,null],["r",1,null]]',
    '[["r",1,6],["w",1,null],["r",1,null]]',
  );
  node.init();
  node.send({ ...request, msg_id: 2 });
  expect((await node.reply(2)).body).toMatchObject(reply);
  await node.end();
});

if (SOAK)
  it('a data directory belongs to one workload', async () => {
    const directory = ['--data-dir', join(folder, 'one')];
    await talk([...as('txn-read-committed'), ...directory], txn('[["w",1,6]]'));
    for (const workload of ['txn-list-append', 'lin-kv']) {
      const node = new NodeProcess([...as(workload), ...directory]);
      node.init();
      await node.end();
      expect(node.log).toContain('holds data of the protocol txn-read-committed, and this node needs ');
    }
  });
