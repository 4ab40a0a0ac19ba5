import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { SOAK, soakOnly } from '../support/more.ts';
import { ignoreStalls } from '../support/stalls.ts';
import { ran } from '../tools/processes/ran.ts';
import { startPipedNode } from './inner-node.ts';

// Maelstrom starts all nodes, and starts them again, with the same arguments.

ignoreStalls();

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'actorum-same-arguments-'));
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

/** Sends `init` and one request to a node of its own. @param id that of Maelstrom's envelope */
async function talk(args: readonly string[], name: string, id: number | undefined, ...requests: object[]) {
  const node = startPipedNode([...args, '--data-dir', join(root, '{node}')]);
  const init = { type: 'init', node_id: name, node_ids: [name] };
  const lines = [init, ...requests].map((body, index) => ({
    src: 'c1',
    dest: name,
    body: { ...body, msg_id: index },
  }));
  node.sendLines(...lines.map((line, index) => JSON.stringify(index === 0 ? { id, ...line } : line)));
  const [initReply, reply] = [await node.reply(0), await node.reply(requests.length)];
  await node.end();
  return { init: initReply.body, reply: reply.body, log: node.log };
}

describe.each([
  ['lin-kv', [], { type: 'write', key: 1, value: 7 }, { type: 'read', key: 1 }, { value: 7 }],
  ['g-set', ['--workload', 'g-set'], { type: 'add', element: 7 }, { type: 'read' }, { value: [7] }],
])('{node} in --data-dir, for %s', (_, args, write, read, written) => {
  it('keeps the data through a restart, and refuses it at the start of the next test', async () => {
    expect((await talk(args, 'n1', 0, write)).log).toBe('');
    const restarted = await talk(args, 'n1', 40, read);
    expect(restarted.reply).toMatchObject(written);
    expect(restarted.log).toBe('');
    const next = await talk(args, 'n1', 0);
    expect(next.init).toMatchObject({
      code: 12,
      text: expect.stringContaining('has data from an earlier test'),
    });
    expect(next.init.text).toContain('--test-count');
    const unknown = await talk(args, 'n1', undefined, read);
    expect(unknown.reply).toMatchObject(written);
    expect(unknown.log).toContain(`continues with the earlier data in ${join(root, 'n1')}`);
  });
});

it.each([
  [0, 'write_ok', /^$/],
  [40, 'error', /n1 was restarted.*needs --data-dir.*The id 40 of its init/],
])('without a directory, a write after an init with the id %i gets %s', async (id, type, log) => {
  const node = startPipedNode([]);
  const body = { type: 'init', msg_id: 1, node_id: 'n1', node_ids: ['n1'] };
  node.sendLines(JSON.stringify({ id, src: 'c1', dest: 'n1', body }));
  node.send({ type: 'write', key: 1, value: 7, msg_id: 2 });
  const { body: reply } = await node.reply(2);
  expect(reply.type).toBe(type);
  expect(reply.text ?? '').toMatch(log);
  await node.end();
  expect(node.log).toMatch(log);
});

it.each([
  ['lin-kv', { type: 'read', key: 1 }, true, ['c9', 'c1', 'c10', 'c2']],
  ['g-counter', { type: 'add', delta: 1 }, true, ['c9', 'c10', 'c2']],
  ['echo', { type: 'echo', echo: 1 }, false, ['c9', 'c10', 'c2']],
])(
  'a restarted node of %s replies to no client that Maelstrom may have closed',
  async (name, request, isWarned, served) => {
    const node = startPipedNode(['--workload', name]);
    const line = (id: number, src: string, body: object) =>
      JSON.stringify({ id, src, dest: 'n1', body: { ...body, msg_id: id } });
    node.sendLines(
      line(40, 'c9', { type: 'init', node_id: 'n1', node_ids: ['n1'] }),
      line(39, 'c1', request),
      line(0, 'c10', request),
      line(42, 'c2', request),
    );
    await node.reply(42);
    await node.end();
    expect(node.messages().map(({ dest }) => dest)).toEqual(served);
    expect(node.log.includes('dropped a reply to "c1"')).toBe(!served.includes('c1'));
    // Only a node with durable state is told to use a directory.
    expect(node.log.includes('--data-dir')).toBe(isWarned);
  },
);

it('any name of a node becomes one directory under that path', async () => {
  for (const name of ['..', 'a/b', 'a%002fb']) expect((await talk([], name, 0)).init.type).toBe('init_ok');
  expect(readdirSync(root).sort()).toEqual(['%002e.', 'a%0025002fb', 'a%002fb']);
  expect((await talk([], 'n'.repeat(1000), 0)).init).toMatchObject({ code: 12 });
});

it('a node reports an ignored request once for each type', async () => {
  const node = startPipedNode(['--protocol', resolve('examples/protocols/echo.ts')]);
  node.init();
  const types = ['read', 'write', 'read', 'topology', 'echo'];
  node.send(...types.map((type, index) => ({ type, echo: 1, msg_id: 2 + index })));
  await node.reply(1 + types.length);
  await node.end();
  expect(node.log.match(/n1 ignores the request "\w+" of "c1"/g)).toEqual([
    'n1 ignores the request "read" of "c1"',
    'n1 ignores the request "write" of "c1"',
  ]);
});

it.each([
  ['a lesson with roles', ['--protocol', resolve('examples/protocols/sharded-kv.ts')]],
  ...soakOnly(['Raft', []] as [string, string[]]),
])('%s is linearizable under the faults of Maelstrom', async (_, args) => {
  const load = ['--rate', '50', '--time-limit', SOAK ? '20' : '3', '--nemesis', 'kill,pause,partition'];
  const forNodes = ['--', ...args, '--data-dir', join(root, '{node}')];
  const { results } = await ran(['--bin', 'dist/actorum.js', ...load, '--no-report', ...forNodes]);
  expect(results.anomalies).toEqual([]);
  expect(results.faults.map(({ fault }) => fault)).toContain('kill');
  expect(results.operations.all.ok).toBeGreaterThan(0);
});
