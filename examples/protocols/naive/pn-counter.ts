import { protocol } from 'actorum/protocol';
import { node } from '../g-counter.ts';

/** Wrong on purpose: the grow-only counter gets negative deltas. See docs/learn/pn-counter.md. */

export default protocol({
  node,
  workload: 'pn-counter',
  durable: ['counts'],
  requests: [['n1', { type: 'add', delta: -3 }]],
});
