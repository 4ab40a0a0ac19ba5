// Variants: crdt is right; one-total has one entry for all nodes; one-entry-each merges decrements away; deltas sends
// each add to the others, and so counts a duplicated message twice; null reads a number only at the first node.
import { node, send, serve, variant } from './node.mjs';

const counts = {};

function count({ delta }) {
  const sign = variant === 'one-entry-each' || delta >= 0 ? 1 : -1;
  const entry = `${sign} ${variant === 'one-total' ? 'all' : node.id}`;
  counts[entry] = (counts[entry] ?? 0) + sign * delta;
}

function tell(body) {
  for (const other of node.others) send(other, body);
}

if (variant !== 'deltas') setInterval(() => tell({ type: 'merge', theirs: counts }), 50).unref();
serve({
  count,
  add({ delta }) {
    count({ delta });
    if (variant === 'deltas') tell({ type: 'count', delta });
  },
  merge({ theirs }) {
    for (const [entry, value] of Object.entries(theirs)) counts[entry] = Math.max(counts[entry] ?? 0, value);
  },
  read: () => ({
    value:
      variant === 'null' && node.id !== node.first
        ? null
        : Object.entries(counts).reduce((sum, [entry, value]) => sum + Number.parseInt(entry, 10) * value, 0),
  }),
});
