// A broadcast node with a bug that shows only when a partition heals under load. It numbers its messages, and takes a
// low number for a duplicate. So it drops a repeated message that a new one has overtaken.
import { node, send, serve } from '../../workloads/nodes/node.mjs';

const messages = new Set();
const highest = new Map();
const unacknowledged = new Map();
let count = 0;

serve({
  topology: () => {},
  read: () => ({ messages: [...messages] }),
  broadcast({ message }) {
    messages.add(message);
    count += 1;
    for (const peer of node.others) {
      const body = { type: 'pass', from: node.id, number: count, message };
      unacknowledged.set(`${peer} ${count}`, [peer, body]);
      send(peer, body);
    }
  },
  pass({ from, number, message }) {
    if (number > (highest.get(from) ?? 0)) {
      highest.set(from, number);
      messages.add(message);
    }
    send(from, { type: 'ack', from: node.id, number });
  },
  ack: ({ from, number }) => unacknowledged.delete(`${from} ${number}`),
});

// It repeats messages only after a pause in its input, so that no timing of a test lets the repeat come first.
const repeat = setTimeout(() => {
  for (const [peer, body] of unacknowledged.values()) send(peer, body);
}, 400).unref();
process.stdin.on('data', () => repeat.refresh());
