import { handle, type Json, nodeTypes, protocol, reply, send, type VersionVector } from 'actorum/protocol';
import { assign, setup } from 'xstate';

/**
 * A store that keeps concurrent writes as siblings (Parker et al., "Detection of Mutual Inconsistency in Distributed
 * Systems", 1983). A vector counts the writes of each client. With BUG=1, one sibling wins, as in last-writer-wins.
 */
const PICKS_A_WINNER = Boolean(process.env.BUG);

type Version = { value: Json; vc: VersionVector };
/** The siblings of each key, by its JSON. */
type Store = Record<string, Version[]>;
type Context = { peers: string[]; store: Store };
type Message = { type: 'gossip'; store: Store };

const NOT_SUPPORTED = 10;

function covers(one: Version, other: Version): boolean {
  return Object.entries(other.vc).every(([client, count]) => count <= (one.vc[client] ?? 0));
}

function countWrites({ vc }: Version): number {
  return Object.values(vc).reduce((sum, count) => sum + count, 0);
}

/** Keeps the versions that no other one has replaced, in the same order at every node. */
function findSiblings(versions: Version[]): Version[] {
  const siblings = [...new Set(versions.map((version) => JSON.stringify(version)))]
    .sort()
    .map((text): Version => JSON.parse(text))
    .filter((version) => !versions.some((other) => covers(other, version) && !covers(version, other)));
  return PICKS_A_WINNER ? siblings.sort((a, b) => countWrites(a) - countWrites(b)).slice(-1) : siblings;
}

function merge(ours: Store, theirs: Store): Store {
  const merged = Object.entries(theirs).map(([key, versions]) => [
    key,
    findSiblings([...(ours[key] ?? []), ...versions]),
  ]);
  return { ...ours, ...Object.fromEntries(merged) };
}

const node = setup({
  types: nodeTypes<'lww-kv', Context, Message>(),
  actions: {
    gossip: send(
      ({ context }) => context.peers,
      ({ context }) => ({ type: 'gossip', store: context.store }),
    ),
  },
}).createMachine({
  id: 'version-vectors',
  context: ({ input: { id, nodes, stored } }) => ({
    peers: nodes.filter((name) => name !== id),
    store: {},
    ...stored,
  }),
  on: {
    set_mode: {
      actions: reply(({ event }) =>
        event.mode === 'vv' ? { type: 'set_mode_ok' } : { type: 'error', code: NOT_SUPPORTED },
      ),
    },
    vv_write: {
      actions: handle(({ context, event: { src, key, value, context: seen }, reply }) => {
        const vc = { ...seen, [src]: (seen[src] ?? 0) + 1 };
        reply({ type: 'vv_write_ok', vc });
        return { store: merge(context.store, { [JSON.stringify(key)]: [{ value, vc }] }) };
      }),
    },
    vv_read: {
      actions: reply(({ context, event }) => {
        const values = context.store[JSON.stringify(event.key)] ?? [];
        return { type: 'vv_read_ok', values, conflict: values.length > 1 };
      }),
    },
    gossip: { actions: assign({ store: ({ context, event }) => merge(context.store, event.store) }) },
  },
  initial: 'gossiping',
  states: { gossiping: { after: { 500: { target: 'gossiping', reenter: true, actions: 'gossip' } } } },
});

export default protocol({
  node,
  workload: 'lww-kv',
  durable: ['store'],
  tolerates: 2,
  requests: [
    ['n1', { type: 'vv_write', key: 'x', value: 'a', context: {} }],
    [
      ['n2', { type: 'vv_read', key: 'x' }],
      ['n2', (read) => ({ type: 'vv_write', key: 'x', value: 'b', context: read.values[0]?.vc ?? {} })],
    ],
  ],
});
