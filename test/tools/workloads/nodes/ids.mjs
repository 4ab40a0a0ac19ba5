import { node, serve, variant } from './node.mjs';

let count = 0;
let second = 0;
const variants = {
  // Right, until the node restarts.
  'name-and-count': () => ({ id: [node.id, count++] }),
  // Right, until the clock goes back.
  snowflake() {
    const now = Math.floor(Date.now() / 1000);
    if (now !== second) [second, count] = [now, 0];
    return { id: [node.id, second, count++] };
  },
  count: () => ({ id: count++ }),
  // As with Go's omitempty. A reply that lacks a field of its schema violates the protocol.
  'omits-zero': () => (count++ === 0 ? {} : { id: [node.id, count] }),
  'too-deep': () => ({ id: JSON.parse(`${'['.repeat(1000)}${']'.repeat(1000)}`) }),
  refuses: () => ({ type: 'error', code: 11 }),
};
serve({ generate: variants[variant] });
