// Variants: primary is right, with huge gaps between offsets and short polls; local has its own logs on each node;
// exclusive polls after the requested offset; twice appends each message twice.
import { atFirstNode, serve, variant } from './node.mjs';

const logs = {};
const committed = {};

function append(key, msg) {
  logs[key] ??= [];
  const offset = logs[key].length * (variant === 'primary' ? 1e12 : 1);
  logs[key].push([offset, msg]);
  return { offset };
}

function entries(key, from) {
  const least = variant === 'exclusive' ? from + 1 : from;
  return (logs[key] ?? []).filter(([offset]) => offset >= least).slice(0, 3);
}

const handlers = {
  send({ key, msg }) {
    if (variant === 'twice') append(key, msg);
    return append(key, msg);
  },
  poll: ({ offsets }) => ({
    msgs: Object.fromEntries(Object.entries(offsets).map(([key, from]) => [key, entries(key, from)])),
  }),
  commit_offsets({ offsets }) {
    Object.assign(committed, offsets);
  },
  list_committed_offsets: ({ keys }) => ({
    offsets: Object.fromEntries(keys.map((key) => [key, committed[key]])),
  }),
};
serve(variant === 'local' ? handlers : atFirstNode(handlers));
