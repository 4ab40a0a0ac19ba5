// What the JavaScript nodes in this folder share. Each takes the name of a variant, mostly a bug, as its argument.
import { createInterface } from 'node:readline';

export const variant = process.argv[2];
export const node = { id: '', others: [], first: '' };
const waiting = new Map();
let sent = 0;

export function send(dest, body) {
  process.stdout.write(`${JSON.stringify({ src: node.id, dest, body })}\n`);
}

/** Handlers that let the first node perform every request. */
export function atFirstNode(handlers) {
  const forward = (body) =>
    new Promise((resolve) => {
      sent += 1;
      waiting.set(sent, resolve);
      send(node.first, { ...body, msg_id: sent });
    });
  const routed = (body) => (node.id === node.first ? handlers[body.type](body) : forward(body));
  return Object.fromEntries(Object.keys(handlers).map((type) => [type, routed]));
}

/** A handler takes the body of a message, and returns the fields of the reply. */
export function serve(handlers) {
  const init = ({ node_id: id, node_ids: all }) => {
    Object.assign(node, { id, others: all.filter((other) => other !== id), first: all[0] });
  };
  createInterface({ input: process.stdin }).on('line', async (line) => {
    const { src, body } = JSON.parse(line);
    if (body.in_reply_to) return waiting.get(body.in_reply_to)?.(body);
    const fields = await { init, ...handlers }[body.type](body);
    if (body.msg_id) send(src, { type: `${body.type}_ok`, ...fields, in_reply_to: body.msg_id });
  });
}
