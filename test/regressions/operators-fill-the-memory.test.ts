import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect, it, onTestFinished } from 'vitest';
import { NodeProcess } from '../end-to-end/node-process.ts';

/**
 * Found by a review. Clients of `--listen` made a node use 1.1 GB for unread answers, and 3.7 GB for their names.
 *
 * Cause: the node queued answers without a limit, and kept each name in a table.
 */

it('a real node with a heap of 64 MB survives 100 MB of names and 1 GB of unread answers', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'actorum-operators-'));
  const path = join(directory, 'socket');
  const smallHeap = ['env', 'NODE_OPTIONS=--max-old-space-size=64'];
  const node = new NodeProcess(['--workload', 'ryw-kv', '--listen', path], smallHeap);
  onTestFinished(() => {
    node.child.kill('SIGKILL');
    rmSync(directory, { recursive: true });
  });
  node.init();
  node.send({ type: 'write', key: 'large', value: 'x'.repeat(1_000_000), msg_id: 2 });
  await node.reply(2, 60_000);
  const line = (src: string, body: object) =>
    `${JSON.stringify({ src, dest: 'n1', body: { ...body, msg_id: 1 } })}\n`;

  const named = connect(path);
  const answers = createInterface(named);
  for (let count = 0; count < 200; count += 1) {
    named.write(line(`${count}`.padEnd(500_000, 'x'), { type: 'ryw_read', key: 'none' }));
    await once(answers, 'line');
  }
  named.destroy();

  const idle = connect(path).on('error', () => {});
  idle.pause().write(line('idle', { type: 'read', key: 'large' }).repeat(1000));
  await expect.poll(() => node.log, { timeout: 60_000 }).toMatch(/it has not read \d{8} bytes of answers/);
  idle.destroy();
  node.send({ type: 'write', key: 'small', value: 1, msg_id: 3 });
  expect((await node.reply(3, 60_000)).body.type).toBe('write_ok');
});
