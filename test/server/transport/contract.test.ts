import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createAuthority } from '../../support/certificates.ts';
import { isInstalled } from '../../support/programs.ts';
import { delivers, eventually, type TestNode, tcpNode } from './nodes.ts';

/** What holds for connections with and without TLS. */

const issue = isInstalled('openssl') ? createAuthority() : null;
const open: TestNode[] = [];

afterEach(async () => {
  await Promise.all(open.splice(0).map((node) => node.close()));
});

type Open = (id: string, earlier: readonly TestNode[]) => Promise<TestNode>;

const overTcp =
  (isSecure: boolean): Open =>
  (id, earlier) => {
    const peers = Object.fromEntries(earlier.map(({ address }, index) => [`n${index + 1}`, address]));
    return tcpNode(id, { peers, tls: isSecure && issue ? issue(id) : null });
  };

describe.each([
  ['TCP', overTcp(false)],
  ['TLS', overTcp(true)],
])('over %s', (protocol, openNode) => {
  beforeEach(({ skip }) => skip(protocol === 'TLS' && issue === null));

  /** Opens n1, n2, …, which know each other. */
  async function openNodes(count: number): Promise<TestNode[]> {
    const nodes: TestNode[] = [];
    for (let number = 1; number <= count; number += 1) nodes.push(await openNode(`n${number}`, nodes));
    open.push(...nodes);
    await Promise.all(
      nodes.flatMap((from, i) => nodes.map((to, j) => (i === j ? null : delivers(from, to, `n${j + 1}`)))),
    );
    return nodes;
  }

  it('messages arrive unchanged at the node that they are for', async () => {
    const [n1, n2, n3] = (await openNodes(3)) as [TestNode, TestNode, TestNode];
    const texts = ['{}', '{"text":"ä \\u2028 😀 \\ud800"}', `{"long":"${'é'.repeat(40_000)}"}`];
    for (const text of texts) n1.send('n2', text, true);
    n2.send('n3', '{"other":true}');
    await eventually(() => {
      expect(n2.from('n1')).toEqual(texts);
      expect(n3.messages).toEqual([{ from: 'n2', text: '{"other":true}' }]);
    });
    expect(n1.messages).toEqual([]);
    expect(n2.peers().find(({ id }) => id === 'n1')).toMatchObject({ isConnected: true });
  });

  it('keeps the order of messages that need it, whatever their length', async () => {
    const [n1, n2] = (await openNodes(2)) as [TestNode, TestNode];
    const texts = Array.from(
      { length: 200 },
      (_, i) => `{"i":${i},"x":"${'x'.repeat(i % 10 === 0 ? 200_000 : 10)}"}`,
    );
    for (const text of texts) n1.send('n2', text, true);
    await eventually(() => expect(n2.from('n1')).toHaveLength(texts.length));
    expect(n2.from('n1').every((text, i) => text === texts[i])).toBe(true);
  });

  it('a heartbeat does not wait for a snapshot', async () => {
    const [n1, n2] = (await openNodes(2)) as [TestNode, TestNode];
    const snapshot = { items: 'x'.repeat(15_000_000) };
    n1.send('n2', Buffer.from(JSON.stringify(snapshot)));
    n1.send('n2', '{"heartbeat":1}');
    await eventually(() => expect(n2.from('n1')).toHaveLength(2));
    expect(n2.from('n1')[0]).toBe('{"heartbeat":1}');
    expect(n2.from('n1')[1]).toBe(JSON.stringify(snapshot));
  });

  it('a restarted node is reachable again', async () => {
    const [n1, n2] = (await openNodes(2)) as [TestNode, TestNode];
    await n2.close();
    const again = await openNode('n2', [n1]);
    open.push(again);
    await delivers(n1, again, 'n2');
    await delivers(again, n1, 'n1');
    expect(n1.warnings).toEqual([]);
  });
});
