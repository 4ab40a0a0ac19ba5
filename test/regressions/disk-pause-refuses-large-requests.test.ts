/**
 * While a disk paused, large writes were refused after 0.7 s, although `actorum serve` gives a request 5 s. That wait
 * was a constant, which suited the deadline of a Maelstrom node. It also hid that a node forgot its limit on bytes in
 * flight after two seconds without a response.
 */

import { expect, it } from 'vitest';
import { applied, forwarded, RequestsDriver, submission } from '../support/requests.ts';

function queueLargeWrites(count: number): RequestsDriver {
  const node = new RequestsDriver({ deadlineMs: 5000, maxForwardedBytes: 50_000 });
  node.lead('b', 1, 0);
  node.arrive(0, ...Array.from({ length: count }, (_, i) => submission(i + 1, { bytes: 40_000 })));
  return node;
}

it('a large request waits for as long as its deadline allows', () => {
  const node = queueLargeWrites(10);
  node.waitUntil(4500);
  expect(node.responses).toEqual([]);

  for (let number = 1; number <= 10; number += 1) node.respond([applied(number, number)]);

  expect(node.responses.map(({ outcome }) => outcome.type)).toEqual(new Array(10).fill('write_ok'));
});

it('a silent leader gets only a few large requests, and the others fail with a definite error', () => {
  const node = queueLargeWrites(10);

  expect(new Set(forwarded(node.waitUntil(5000)))).toEqual(new Set([1, 2, 3]));

  expect(
    node.responses.filter(({ outcome }) => outcome.type === 'error' && outcome.code === 11),
  ).toHaveLength(7);
});
