import { eventuallyAlways, nodeTypes, protocol, type Requests, reply, send } from 'actorum/protocol';
import { assertEvent, assign, enqueueActions, sendParent, setup } from 'xstate';

/**
 * A last-writer-wins store with a child actor for each key (Johnson and Thomas, RFC 677, 1975). Children do not survive
 * a crash. So each reports its version to the root, which stores it and later passes it to a new child. With BUG=1,
 * nothing breaks a tie between equal timestamps.
 */
const KEEPS_TIES = Boolean(process.env.BUG);

/** A null value is a tombstone. */
type Version = { value: number | null; timeMs: number; origin: string };
type Register = { id: string; key: number; version: Version };
type Merge = { type: 'merge'; key: number; version: Version };

const UNWRITTEN: Version = { value: null, timeMs: 0, origin: '' };
const MISSING_KEY = 20;

function isNewer(one: Version, other: Version): boolean {
  if (one.timeMs !== other.timeMs) return one.timeMs > other.timeMs;
  return !KEEPS_TIES && one.origin > other.origin;
}

const register = setup({
  types: { context: {} as Register, input: {} as Register, events: {} as Requests['lww-kv'] | Merge },
  actions: {
    /** The timestamp also grows if the clock stands still or goes back. */
    overwrite: assign(({ context: { id, version }, event }) => ({
      version: {
        value: event.type === 'write' ? event.value : null,
        timeMs: Math.max(Date.now(), version.timeMs + 1),
        origin: id,
      },
    })),
    store: sendParent(({ context: { key, version } }) => ({ type: 'changed', key, version })),
  },
}).createMachine({
  id: 'register',
  context: ({ input }) => input,
  on: {
    write: {
      actions: [
        'overwrite',
        'store',
        reply(({ context }) => ({ type: 'write_ok', ts: context.version.timeMs / 1000 })),
      ],
    },
    kv_delete: {
      actions: [
        'overwrite',
        'store',
        reply(({ context }) => ({ type: 'kv_delete_ok', ts: context.version.timeMs / 1000 })),
      ],
    },
    kv_read: {
      actions: reply(({ context: { key, version } }) =>
        version.value === null
          ? { type: 'error', code: MISSING_KEY }
          : { type: 'kv_read_ok', key, value: version.value, ts: version.timeMs / 1000 },
      ),
    },
    merge: {
      guard: ({ context, event }) => isNewer(event.version, context.version),
      actions: [assign({ version: ({ event }) => event.version }), 'store'],
    },
  },
});

type Context = { id: string; peers: string[]; versions: Record<string, Version> };

const node = setup({
  types: nodeTypes<'lww-kv', Context, Merge, { type: 'changed'; key: number; version: Version }>(),
  actors: { register },
  actions: {
    forwardToRegister: enqueueActions(({ context: { id, versions }, event, self, enqueue }) => {
      const { key } = event;
      if (!(`key ${key}` in self.getSnapshot().children))
        enqueue.spawnChild('register', {
          id: `key ${key}`,
          input: { id, key, version: versions[key] ?? UNWRITTEN },
        });
      enqueue.sendTo(`key ${key}`, event);
    }),
    keepVersion: assign(({ context, event }) => {
      assertEvent(event, 'changed');
      return { versions: { ...context.versions, [event.key]: event.version } };
    }),
    gossip: enqueueActions(({ context: { peers, versions }, enqueue }) => {
      for (const [key, version] of Object.entries(versions))
        enqueue(send(peers, { type: 'merge', key: Number(key), version }));
    }),
  },
}).createMachine({
  id: 'lww',
  context: ({ input: { id, nodes, stored } }) => ({
    id,
    peers: nodes.filter((name) => name !== id),
    versions: {},
    ...stored,
  }),
  on: {
    write: { actions: 'forwardToRegister' },
    kv_read: { actions: 'forwardToRegister' },
    kv_delete: { actions: 'forwardToRegister' },
    merge: { actions: 'forwardToRegister' },
    changed: { actions: 'keepVersion' },
  },
  initial: 'serving',
  states: { serving: { after: { 500: { target: 'serving', reenter: true, actions: 'gossip' } } } },
});

export default protocol({
  node,
  workload: 'lww-kv',
  durable: ['versions'],
  requests: [
    ['n1', { type: 'write', key: 0, value: 1 }],
    ['n2', { type: 'write', key: 0, value: 2 }],
  ],
  properties: [
    eventuallyAlways('all nodes have the same values', (nodes) => {
      const stores = Object.values(nodes).map(({ context }) => context.versions);
      return stores
        .flatMap(Object.keys)
        .every((key) => stores.every((one) => one[key]?.value === stores[0]?.[key]?.value));
    }),
  ],
});
