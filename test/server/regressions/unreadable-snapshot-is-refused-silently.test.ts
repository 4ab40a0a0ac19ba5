import { expect, it } from 'vitest';
import { loneNode } from '../lone-node.ts';

/**
 * A node of `actorum serve` never caught up with a leader of a later storage format, and its log did not say why.
 *
 * Cause: the node dropped each message of another node that it could not decode, without a notice.
 */

it('a node logs once why it refuses a snapshot of another format, however often the leader repeats it', async () => {
  const voters = ['n1', 'n2', 'n3'];
  const { node } = await loneNode(voters);
  const lines: string[] = [];
  node.notices.subscribe(({ text }) => lines.push(text));
  for (const round of [1, 2, 3]) {
    const checkpoint = { index: 5, term: 1, membership: { voters, outgoing: [], learners: [] } };
    const items = [[`actors/order/${round}`, [5, { later: 'shape' }]]];
    const body = { type: 'snapshot.request', term: 1, checkpoint, after: null, items, next: null, round };
    const text = JSON.stringify({ src: 'n2', dest: 'n1', body });
    node.receive([{ text, bytes: text.length }], 'n2');
  }
  expect(lines).toEqual([expect.stringMatching(/snapshot from "n2".*storage format \d+.*upgrade this node/)]);
});
