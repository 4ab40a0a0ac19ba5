// The deadline of a request was a constant for a client that waits one second. On a slow network, a follower replied with
// error 0 after 880 ms, although its client still waited and the write was about to succeed.
import { expect, it } from 'vitest';
import { startPipedNode } from '../end-to-end/inner-node.ts';

it.concurrent.for([
  [200, 880],
  [400, 880],
  [800, 1760],
])(
  'with an election timeout of %d ms, a node gives up after %d ms',
  async ([timeoutMs, deadlineMs], { onTestFinished }) => {
    const node = startPipedNode(['--election-timeout-ms', String(timeoutMs)]);
    onTestFinished(() => node.destroy());
    node.init(['n1', 'n2', 'n3']);
    const sentMs = performance.now();
    node.send({ type: 'write', msg_id: 2, key: 'x', value: 1 });
    const { body } = await node.reply(2);
    expect(body).toMatchObject({ code: 11, text: expect.stringContaining(`within ${deadlineMs} ms`) });
    // Only a lower bound, which a busy machine cannot break.
    expect(performance.now() - sentMs).toBeGreaterThan(0.9 * deadlineMs!);
  },
);
