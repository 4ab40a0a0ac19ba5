import { EventEmitter } from 'node:events';
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { describe, expect, it } from 'vitest';
import { checkCommand } from '../../../../src/tools/cli/check.ts';
import { nodeCommand } from '../../../../src/tools/cli/node.ts';
import { runCommand } from '../../../support/command.ts';
import { openLessons, STORES } from './stores.ts';

const argumentsOf = openLessons();

describe.each(STORES)('the lesson $lesson', ({ lesson, mistake }) => {
  // After a change to the checker's output, `npx vitest run stores.test --update` updates the pages.
  it('quotes the bug that check finds', async () => {
    const result = await runCommand(checkCommand, argumentsOf(lesson, 'check'));
    expect(result).toMatchObject({ status: 1, stdout: expect.stringMatching(mistake) });
    const excerpt = /^(In the end|The replies).*?(?=\n\nSearched)/ms.exec(result.stdout)?.[0];
    const page = resolve(`docs/learn/${lesson}.md`);
    const quoted = readFileSync(page, 'utf8').replace(/(?<=```\n\n```text\n)[^`]*/, `${excerpt}\n`);
    await expect(quoted).toMatchFileSnapshot(page);
  });
});

/** Sends `init` and these requests to a node, and returns the bodies of its replies to them. */
async function converse(
  args: readonly string[],
  requests: readonly object[],
  nodes = ['n1'],
): Promise<unknown[]> {
  const init = { src: 'c0', dest: 'n1', body: { type: 'init', msg_id: 1, node_id: 'n1', node_ids: nodes } };
  const messages = requests.map((body, index) => ({
    src: 'c1',
    dest: 'n1',
    body: { msg_id: index + 2, ...body },
  }));
  const stdin = Readable.from([
    Buffer.from([init, ...messages].map((one) => `${JSON.stringify(one)}\n`).join('')),
  ]);
  const stdout = new PassThrough();
  await nodeCommand(args, Object.assign(new EventEmitter(), { stdin, stdout, stderr: new PassThrough() }));
  const [first, ...others] = String(stdout.read())
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  expect(first).toEqual({ src: 'n1', dest: 'c0', body: { type: 'init_ok', in_reply_to: 1, msg_id: 0 } });
  return others.filter(({ dest }) => dest === 'c1').map(({ body }) => body);
}

const WRITE = { type: 'write', key: 'x', value: 'hi' };
const ts = expect.any(Number);

it.each<[string, object[], object[]]>([
  ['raft', [WRITE, { type: 'read', key: 'x' }], [{ type: 'write_ok' }, { type: 'read_ok', value: 'hi' }]],
  [
    'read-your-writes',
    [WRITE, { type: 'ryw_read', key: 'x', last_write_index: 1, prefer_follower: true }],
    [
      { type: 'write_ok', commit_index: 1 },
      { type: 'ryw_read_ok', value: 'hi', served_by: 'n1', follower_applied_index: 1, waited_ms: 0 },
    ],
  ],
  [
    'lww',
    [
      { type: 'kv_read', key: 'missing' },
      WRITE,
      { type: 'kv_merge', entries: { x: { value: 'old', ts: 1 }, y: { value: [null], ts: 2 } } },
      { type: 'kv_read', key: 'x' },
      { type: 'kv_read', key: 'y' },
    ],
    [
      { type: 'error', code: 20, text: 'Key not found' },
      { type: 'write_ok', ts },
      { type: 'kv_merge_ok', updated: 1 },
      { type: 'kv_read_ok', key: 'x', value: 'hi', ts },
      { type: 'kv_read_ok', key: 'y', value: [null], ts: 2 },
    ],
  ],
  [
    'version-vectors',
    [
      { type: 'set_mode', mode: 'vv' },
      { type: 'vv_write', key: 'x', value: 'a', context: {} },
      { type: 'vv_read', key: 'x' },
    ],
    [
      { type: 'set_mode_ok' },
      { type: 'vv_write_ok', vc: { c1: 1 } },
      { type: 'vv_read_ok', values: [{ value: 'a', vc: { c1: 1 } }], conflict: false },
    ],
  ],
])(
  'the chart %s replies as its lesson shows, and its node numbers the replies',
  async (name, requests, replies) => {
    expect(await converse(['--protocol', `examples/protocols/${name}.ts`], requests)).toEqual(
      replies.map((body, index) => ({ ...body, in_reply_to: index + 2, msg_id: index + 1 })),
    );
  },
);

it.each([5, 999])(
  'the leader of three nodes refuses a read with the token %i, which its log has not reached',
  async (token) => {
    const read = { type: 'ryw_read', key: 'x', last_write_index: token, prefer_follower: true };
    const args = ['--protocol', 'examples/protocols/read-your-writes.ts'];
    expect(await converse(args, [read], ['n1', 'n2', 'n3'])).toMatchObject([
      { type: 'error', code: 11, in_reply_to: 2, msg_id: 1 },
    ]);
  },
);

it('a chart prints the same as our solution, also for a request without msg_id', async () => {
  const requests = [{ type: 'add', delta: 2, msg_id: undefined }, { type: 'read' }];
  const expected = [{ type: 'read_ok', value: 2, in_reply_to: 3, msg_id: 1 }];
  const nodes = ['n1', 'n2'];
  expect(await converse(['--protocol', 'examples/protocols/g-counter.ts'], requests, nodes)).toEqual(
    expected,
  );
  expect(await converse(['--workload', 'g-counter'], requests, nodes)).toEqual(expected);
});
