// A lin-kv node that Maelstrom accepts. Its argument names what is unusual about it. Only the first node has the data.
import { createInterface } from 'node:readline';

const is = (name) => process.argv[2] === name;
const print = (line) => process.stdout.write(`${line}\n`);
const store = new Map();
let isFirst = false;
let writes = 0;

function perform({ type, key, value, from, to, node_id: id, node_ids: all }) {
  if (type === 'init') {
    isFirst = id === all[0];
    return is('init-with-fields') ? { node_id: id } : {};
  }
  if (!isFirst) return { type: 'error', code: 11, text: 'not the leader' };
  if (type === 'write') {
    store.set(key, value);
    writes += 1;
    if (writes % 2 === 1) return {};
    if (is('no-code')) return { type: 'error' };
    if (is('code-as-text')) return { type: 'error', code: '11' };
    return is('some-malformed') ? { value } : {};
  }
  if (type === 'read') return store.has(key) ? { value: store.get(key) } : { type: 'error', code: 20 };
  if (store.get(key) === from && !is('refuses-all')) {
    store.set(key, to);
    return {};
  }
  return { type: 'error', code: is('only-22') || (store.has(key) && !is('only-20')) ? 22 : 20 };
}

createInterface({ input: process.stdin }).on('line', (line) => {
  const { id, src, dest, body } = JSON.parse(line);
  // Nodes in typed languages require this field.
  if (!Number.isInteger(id)) throw new Error('the message has no id');
  const textOf = (reply) => JSON.stringify({ id, src: dest, dest: src, body: reply });
  if (is('stray')) print(textOf({ msg_id: 'a' }));
  const text = textOf({ type: `${body.type}_ok`, ...perform(body), in_reply_to: body.msg_id });
  print(is('trailing') ? `${text} sent` : text);
});
