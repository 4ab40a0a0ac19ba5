// broadcast and g-set. Variants: gossip is right; send-once never repeats a message; replace does not merge sets.
import { node, send, serve, variant } from './node.mjs';

let set = new Set();
let neighbours;

function tell(nodes, elements) {
  for (const other of nodes) send(other, { type: 'gossip', elements });
}

function add(element) {
  set.add(element);
  if (variant === 'send-once') tell(node.others, [element]);
}

if (variant !== 'send-once') setInterval(() => tell(neighbours ?? node.others, [...set]), 50).unref();
serve({
  topology({ topology }) {
    neighbours = topology[node.id];
  },
  gossip({ elements }) {
    set = new Set(variant === 'replace' ? elements : [...set, ...elements]);
  },
  broadcast: ({ message }) => add(message),
  add: ({ element }) => add(element),
  read: () => ({ [neighbours ? 'messages' : 'value']: [...set] }),
});
