import { afterEach, expect, it } from 'vitest';
import { ClusterFormat } from '../../../src/core/wire/format.ts';
import { LARGE_BYTES } from '../../../src/server/transport/peer-transport.ts';
import type { TcpOptions } from '../../../src/server/transport/tcp.ts';
import { requireFormat } from '../../../src/server/util/http-error.ts';
import { delivers, eventually } from './nodes.ts';
import { closeAll, open } from './tcp-nodes.ts';

afterEach(closeAll);

/** A node of the release with this newest format. It also supports the format before. */
async function start(id: string, newest: number, current: number, options: Partial<TcpOptions> = {}) {
  const format = new ClusterFormat(current, { oldest: newest - 1, newest });
  return Object.assign(await open(id, { ...options, format }), { format });
}

it('the format rises, and its features work, only when all members are connected and support the next one', async () => {
  let decisions = 0;
  const listMembers = () => {
    decisions += 1;
    return ['n1', 'n2', 'n3'];
  };
  const n1 = await start('n1', 6, 5, { listMembers });
  const useFeature = () => requireFormat(n1.format, 6, 'a new feature');
  const expectNoRaise = async () => {
    const before = decisions;
    await eventually(() => expect(decisions > before || n1.format.current > 5).toBe(true));
    expect(n1.format.current).toBe(5);
    expect(useFeature).toThrow(
      expect.objectContaining({ status: 503, message: expect.stringContaining('upgrade all nodes') }),
    );
  };
  const peers = { n1: n1.address };
  const n2 = await start('n2', 6, 5, { peers });
  await delivers(n2, n1, 'n1');
  await expectNoRaise();

  const old = await start('n3', 5, 5, { peers });
  await delivers(old, n1, 'n1');
  await delivers(n1, old, 'n3');
  await expectNoRaise();

  await old.close();
  const n3 = await start('n3', 6, 5, { peers });
  await eventually(() => expect([n1, n2, n3].map(({ format }) => format.current)).toEqual([6, 6, 6]));
  expect(useFeature).not.toThrow();
});

it.each([0, LARGE_BYTES])(
  'a node adopts a format before a message of %i bytes in it arrives',
  async (bytes) => {
    const formatsAtArrival = new Map<string, number>();
    const format = new ClusterFormat(5, { oldest: 5, newest: 6 });
    const n2 = await open('n2', {
      format,
      onMessages(lines) {
        for (const { text } of lines) {
          const name = text.slice(2, 5);
          if (!formatsAtArrival.has(name)) formatsAtArrival.set(name, format.current);
        }
      },
    });
    const n1 = await start('n1', 6, 5, { peers: { n2: n2.address } });
    const deliver = (name: string) =>
      eventually(() => {
        n1.send('n2', JSON.stringify({ [name]: 'x'.repeat(bytes) }));
        expect(formatsAtArrival.has(name)).toBe(true);
      });
    await deliver('old');
    n1.format.raise(6);
    await deliver('new');
    expect(Object.fromEntries(formatsAtArrival)).toEqual({ old: 5, new: 6 });
  },
);

it('a connected node of the previous release rejects messages in a newer format, and logs why', async () => {
  const old = await start('old', 5, 5);
  const n1 = await start('n1', 6, 5, { peers: { old: old.address } });
  await delivers(n1, old, 'old');
  n1.format.raise(6);
  await eventually(() => {
    n1.send('old', '{"new":true}');
    for (const { warnings } of [n1, old])
      expect(warnings.join()).toContain('n1 writes format 6, which old cannot read: upgrade actorum on old');
  });
  expect([old.messages, old.format.current]).toEqual([[], 5]);
});

it("a lone node with a newer format does not raise the cluster's format beyond what a member can read", async () => {
  const n1 = await start('n1', 6, 5);
  const peers = { n1: n1.address };
  await delivers(await start('old', 5, 5, { peers }), n1, 'n1');
  await start('stray', 6, 6, { peers });
  await eventually(() =>
    expect(n1.warnings.join()).toContain('stray writes format 6, which old cannot read'),
  );
  expect(n1.format.current).toBe(5);
});

it('a node that has skipped a release logs that the whole cluster must stop', async () => {
  const n1 = await start('n1', 5, 5);
  const late = await start('late', 7, 6);
  n1.learn({ late: late.address });
  await eventually(() => {
    n1.send('late', '{}');
    expect(late.warnings.join()).toContain(
      'n1 writes format 5, and late runs only beside format 6 or later: stop the whole cluster',
    );
  });
  expect(late.messages).toEqual([]);
});
