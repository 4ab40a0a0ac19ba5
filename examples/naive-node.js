#!/usr/bin/env node
// A first attempt at Maelstrom's lin-kv workload: each node keeps its own copy of the data and replicates nothing.
// Check it: npx actorum test --bin examples/naive-node.js --time-limit 5 --rate 100
import { createInterface } from 'node:readline';

const store = new Map();

const handlers = {
  init: () => ({ type: 'init_ok' }),
  read: ({ key }) => (store.has(key) ? { type: 'read_ok', value: store.get(key) } : missing),
  write({ key, value }) {
    store.set(key, value);
    return { type: 'write_ok' };
  },
  cas({ key, from, to }) {
    if (!store.has(key)) return missing;
    if (store.get(key) !== from) return { type: 'error', code: 22, text: `the value is not ${from}` };
    store.set(key, to);
    return { type: 'cas_ok' };
  },
};
const missing = { type: 'error', code: 20, text: 'no such key' };

for await (const line of createInterface({ input: process.stdin })) {
  const { src, dest, body } = JSON.parse(line);
  const reply = handlers[body.type]?.(body) ?? { type: 'error', code: 10, text: `unknown type ${body.type}` };
  process.stdout.write(
    `${JSON.stringify({ src: dest, dest: src, body: { ...reply, in_reply_to: body.msg_id } })}\n`,
  );
}
