import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, it, vi } from 'vitest';
import { hashMembers } from '../../src/replica/cluster-identity.ts';
import { SOAK, soakOnly } from '../support/more.ts';
import { ignoreStalls } from '../support/stalls.ts';
import { startPipedNode } from './inner-node.ts';
import { NodeProcess } from './node-process.ts';
import type { PipedNode } from './piped-node.ts';

ignoreStalls();

const folder = mkdtempSync(join(tmpdir(), 'actorum-solutions-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
afterEach(() => vi.unstubAllEnvs());

type Exchange = readonly [request: object, reply: object];

/** Starts a node, compares each reply with all of its fields, and kills the node. */
async function talk(args: readonly string[], ...exchanges: readonly Exchange[]): Promise<PipedNode> {
  // A directory must survive a real kill -9. Starts with the same seed must share no module state.
  const needsProcess = args.includes('--data-dir') || args.includes('--seed');
  const node = needsProcess ? new NodeProcess(args) : startPipedNode(args);
  try {
    node.init();
    for (const [i, [request, reply]] of exchanges.entries()) {
      node.send({ ...request, msg_id: i + 2 });
      expect((await node.reply(i + 2, 60_000)).body).toEqual({ ...reply, in_reply_to: i + 2, msg_id: i + 1 });
    }
  } finally {
    node.kill();
    await node.exit();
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
const PROTO = '__proto__';

describe('a node answers as Maelstrom requires, also after kill -9:', () => {
  const stories: { [workload: string]: { before: Exchange[]; after: Exchange[] } } = {
    broadcast: {
      before: [
        ok('topology', { topology: { n1: [] } }),
        ok('broadcast', { message: { a: 1, b: 2 } }),
        ok('broadcast', { message: { b: 2, a: 1 } }),
        refused({ type: 'broadcast' }, 12, 'field "message" is missing: it must be any JSON value'),
        refused({ type: 'broadcast', message: 'x'.repeat(2 ** 17) }, 12, 'at most 131072 bytes'),
      ],
      after: [ok('read', {}, { messages: [{ a: 1, b: 2 }] })],
    },
    'g-set': {
      before: [
        ok('add', { element: null }),
        refused({ type: 'write' }, 10, 'g-set this node accepts init, echo, add, read'),
      ],
      after: [ok('add', { element: 'null' }), ok('read', {}, { value: [null, 'null'] })],
    },
    'g-counter': {
      before: [
        ok('add', { delta: 5 }),
        refused({ type: 'add', delta: -1 }, 12, 'field "delta" must be an integer from 0'),
        refused({ type: 'add', delta: Number.MAX_SAFE_INTEGER }, 14, 'smaller delta'),
      ],
      after: [ok('add', { delta: 2 }), ok('read', {}, { value: 7 })],
    },
    'pn-counter': {
      before: [ok('add', { delta: -5 }), refused({ type: 'add', delta: 0.5 }, 12, 'not 0.5')],
      after: [ok('add', { delta: 2 }), ok('read', {}, { value: -3 })],
    },
    kafka: {
      before: [
        ok('send', { key: PROTO, msg: 'a' }, { offset: 0 }),
        ok('send', { key: PROTO, msg: null }, { offset: 1 }),
        ok('commit_offsets', { offsets: { [PROTO]: 1 } }),
        refused({ type: 'commit_offsets', offsets: { k: 1, l: -1 } }, 12, 'field "offsets"'),
      ],
      after: [
        ok('commit_offsets', { offsets: { [PROTO]: 0 } }),
        ok('poll', { offsets: { [PROTO]: 1, k: 0 } }, { msgs: { [PROTO]: [[1, null]] } }),
        ok('send', { key: PROTO, msg: 'c' }, { offset: 2 }),
        ok('list_committed_offsets', { keys: [PROTO, 'k'] }, { offsets: { [PROTO]: 1 } }),
      ],
    },
    'txn-list-append': {
      before: [
        txn('[["r",1,null],["append",1,6],["r",1,null]]', '[["r",1,null],["append",1,6],["r",1,[6]]]'),
        refused(
          { type: 'txn', txn: [['w', 1, 7]] },
          12,
          'field "txn[0][0]" must be "r" or "append" ("w" needs --workload txn-rw-register), not "w"',
        ),
      ],
      after: [txn('[["append",1,[8]],["r","1",null]]'), txn('[["r",1,null]]', '[["r",1,[6,[8]]]]')],
    },
    'txn-rw-register': {
      before: [
        txn('[["w",1,6],["w",1,7]]'),
        txn('[]'),
        refused({ type: 'txn', txn: [['w', 1]] }, 12, 'txn[0]'),
      ],
      after: [txn('[["r",1,null]]', '[["r",1,7]]')],
    },
    'txn-read-committed': {
      before: [txn('[["w",1,6],["r",1,null],["w",1,7]]', '[["w",1,6],["r",1,6],["w",1,7]]'), txn('[]')],
      after: [txn('[["r",1,null],["r","1",null]]', '[["r",1,7],["r","1",null]]')],
    },
  };

  /** The gate restarts one workload with a log, and one without. The simulator restarts all of them. */
  const RESTARTED = ['kafka', 'broadcast'];

  it.each(Object.entries(stories))('%s', async (workload, { before, after }) => {
    if (!SOAK && !RESTARTED.includes(workload)) {
      await talk(as(workload), ...before, ...after);
      return;
    }
    const args = [...as(workload), '--data-dir', join(folder, workload), '--checkpoint-entries', '2'];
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

it.each(['txn-rw-register', ...soakOnly('txn-read-committed')])(
  'a transaction of %s that is too large has no effect',
  async (workload) => {
    const large = ['w', 1, 'x'.repeat(2 ** 20)];
    const reads = Array(5).fill(['r', 1, null]);
    await talk(
      as(workload),
      refused({ type: 'txn', txn: [large, ...reads] }, 14, 'shorter values'),
      txn('[["r",1,null]]'),
    );
  },
);

it('a poll returns large messages one at a time', async () => {
  const msg = 'x'.repeat(300_000);
  const sends = [0, 1].map((offset) => ok('send', { key: 'k', msg }, { offset }));
  await talk(as('kafka'), ...sends, ok('poll', { offsets: { k: 0 } }, { msgs: { k: [[0, msg]] } }));
});

it.runIf(SOAK)('a data directory belongs to one workload', async () => {
  const directory = ['--data-dir', join(folder, 'one')];
  await talk([...as('txn-rw-register'), ...directory], txn('[["w",1,6]]'));
  for (const workload of ['txn-list-append', 'lin-kv']) {
    const node = new NodeProcess([...as(workload), ...directory]);
    node.init();
    await node.end();
    expect(node.log).toContain('holds data of txn-rw-register, and this node needs ');
  }
});

it('a follower ignores entries of another workload', async () => {
  const node = startPipedNode(as('txn-list-append'));
  node.init(['n1', 'n2']);
  const op = { type: 'call', body: { type: 'send', key: 'k', msg: 1 } };
  const entries = [{ term: 1, op, origin: { node: 'n2', incarnation: 1, floor: 1 }, number: 1, bytes: 9 }];
  const append = { type: 'append.request', term: 1, prevIndex: 0, prevTerm: 0, commitIndex: 1, round: 0 };
  node.sendLines(
    JSON.stringify({
      src: 'n2',
      dest: 'n1',
      body: { ...append, entries, cluster: hashMembers(['n1', 'n2']) },
    }),
  );
  expect(await node.end()).toBe(0);
  expect(node.log).toContain('ignored a malformed append.request');
});
