import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import { setup } from 'xstate';
import { order } from '../../examples/order/order.ts';
import { type EmbeddedNode, startNode } from '../../src/serve/index.ts';

const directory = mkdtempSync(join(tmpdir(), 'actorum-node-'));
let node: EmbeddedNode | null = null;

afterEach(async () => {
  await node?.stop();
  node = null;
  rmSync(directory, { recursive: true, force: true });
});

it('runs machines inside another program, and remembers them', async () => {
  const options = { dataDir: join(directory, 'n1'), http: '127.0.0.1:0', actors: { order } };
  node = await startNode(options);
  const paying = await node.send('order', 'o-1', { type: 'PAY', amount: 5 });
  expect(paying).toMatchObject({ value: 'charging', context: { amount: 5 } });
  await node.stop();
  node = await startNode(options);
  // The promise may have ended before the restart or after it.
  for (;;) {
    const answer = await fetch(`${node.url}/actors/order/o-1`);
    const { value, context } = (await answer.json()) as { value: string; context: { receipt: string } };
    if (value === 'charging') continue;
    expect([value, context.receipt]).toEqual(['paid', `order/o-1/charge/${paying.index}`]);
    break;
  }
  await expect(node.send('order', 'o-1', { type: 'PAY', amount: 5 })).rejects.toThrow(
    'order o-1 is paid: it takes SHIP, CANCEL, not PAY',
  );
});

it('says which option is wrong', async () => {
  await expect(startNode({ http: 'here' })).rejects.toThrow('--http is "here"');
  const actors = { 'a b': setup({}).createMachine({}) };
  await expect(startNode({ actors })).rejects.toThrow('the machine "a b" cannot be a type of actors');
});
