// Transactions over lists or registers, all performed by the first node.
import { setTimeout as sleep } from 'node:timers/promises';
import { atFirstNode, serve, variant } from './node.mjs';

const store = new Map();

function apply(state, [f, key, value]) {
  if (f === 'r') return [f, key, state.get(key) ?? null];
  state.set(key, f === 'w' ? value : [...(state.get(key) ?? []), value]);
  return [f, key, value];
}

const variants = {
  serial: ({ txn }) => ({ txn: txn.map((step) => apply(store, step)) }),
  /** Other transactions run between the steps. */
  async interleaved({ txn }) {
    const done = [];
    for (const step of txn) done.push(await sleep(5, apply(store, step)));
    return { txn: done };
  },
  /** Snapshot isolation: of two concurrent writers of a key, the first to commit wins. */
  async snapshot({ txn }) {
    const snapshot = new Map(store);
    await sleep(10);
    const writes = txn.filter(([f]) => f !== 'r');
    if (writes.some(([, key]) => store.get(key) !== snapshot.get(key))) return { type: 'error', code: 30 };
    for (const step of writes) apply(store, step);
    return { txn: txn.map((step) => apply(snapshot, step)) };
  },
};
serve(atFirstNode({ txn: variants[variant] }));
