import { createMachine } from 'xstate';

/** Perfect links and crash-stop failures, which most textbooks assume. */
export const RELIABLE = { network: { lossy: false, duplicating: false }, failures: 'crash-stop' };
export const FIFO = { network: { lossy: false, ordered: true }, failures: 'crash-stop' };

/** A machine whose context has `id`, `nodes`, `peers` and these fields. */
export function createNode(fields, config, implementations) {
  const context = ({ input: { id, nodes, stored } }) => ({
    id,
    nodes,
    peers: nodes.filter((name) => name !== id),
    ...fields,
    ...stored,
  });
  return createMachine({ context, ...config }, implementations);
}

export const peers = ({ context }) => context.peers;
export const everyone = ({ context }) => context.nodes;
export const isNode =
  (id) =>
  ({ context }) =>
    context.id === id;
export const isMajority = (count, { nodes }) => 2 * count > nodes.length;
export const union = (...lists) => [...new Set(lists.flat())].sort();

/** The contexts of all nodes, except for those in `down`. */
export function contextsOf(nodes, down = []) {
  return Object.values(nodes)
    .map(({ context }) => context)
    .filter(({ id }) => !down.includes(id));
}

export function countIn(nodes, state) {
  return Object.values(nodes).filter((node) => node.matches(state)).length;
}
