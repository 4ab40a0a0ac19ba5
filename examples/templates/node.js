#!/usr/bin/env node
// A Maelstrom node. It reads one JSON message per line from stdin, and writes messages to stdout.
// Log to stderr only: any other line on stdout breaks the protocol.
import { createInterface } from 'node:readline';

/** The name of this node, and the names of all nodes. `init` sets them. */
const node = { id: '', ids: [] };

/** One handler for each type of request. Add yours here. */
const handlers = {
  init(request) {
    node.id = request.body.node_id;
    node.ids = request.body.node_ids;
    reply(request, { type: 'init_ok' });
  },

  echo(request) {
    reply(request, { type: 'echo_ok', echo: request.body.echo });
  },
};

/** Sends a message, and expects no reply. */
function send(dest, body) {
  process.stdout.write(`${JSON.stringify({ src: node.id, dest, body })}\n`);
}

/** Replies to a request, if it has a `msg_id`. */
function reply({ src, body: { msg_id } }, body) {
  if (msg_id !== undefined) send(src, { ...body, in_reply_to: msg_id });
}

const waiting = new Map();
let lastMsgId = 0;

/** Sends a request to a node or a service. Resolves with the body of the reply, or with error 0 after the timeout. */
export function rpc(dest, body, timeoutMs = 1000) {
  const msgId = ++lastMsgId;
  return new Promise((resolve) => {
    waiting.set(msgId, resolve);
    setTimeout(resolve, timeoutMs, { type: 'error', code: 0, text: 'timeout' });
    send(dest, { ...body, msg_id: msgId });
  }).finally(() => waiting.delete(msgId));
}

for await (const line of createInterface({ input: process.stdin })) {
  const message = JSON.parse(line);
  const { type, in_reply_to } = message.body;
  const handler = handlers[type];
  if (in_reply_to !== undefined) waiting.get(in_reply_to)?.(message.body);
  else if (handler !== undefined) handler(message);
  else reply(message, { type: 'error', code: 10, text: `this node has no handler for "${type}"` });
}
