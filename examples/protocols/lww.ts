import { handle, type Json, nodeTypes, protocol, type Requests, reply } from 'actorum/protocol';
import { assertEvent, assign, enqueueActions, sendParent, setup } from 'xstate';

/**
 * A last-writer-wins store with a child actor for each key (Johnson and Thomas, RFC 677, 1975). Children do not survive
 * a crash. So each reports its version to the root, which stores it and later passes it to a new child. With BUG=1, the
 * version that arrives last wins, whatever its timestamp is.
 */
const IGNORES_TIMESTAMPS = Boolean(process.env.BUG);

/** `ts` is in seconds. */
type Version = { value: Json; ts: number };
/** `name` is the JSON of the key. */
type Register = { name: string; version: Version | null };
type Merge = { type: 'merge'; key: Json; version: Version };

const MISSING_KEY = 20;

function isNewer(one: Version, other: Version | null | undefined): boolean {
  if (!other || IGNORES_TIMESTAMPS) return true;
  if (one.ts !== other.ts) return one.ts > other.ts;
  // Every node must choose the same winner of a tie.
  return JSON.stringify(one.value) > JSON.stringify(other.value);
}

const register = setup({
  types: { context: {} as Register, input: {} as Register, events: {} as Requests['lww-kv'] | Merge },
  actions: { store: sendParent(({ context }) => ({ type: 'changed', ...context })) },
}).createMachine({
  id: 'register',
  context: ({ input }) => input,
  on: {
    write: {
      actions: enqueueActions(({ context, event, enqueue }) => {
        // The timestamp also grows if the clock stands still or goes back.
        const ts = Math.max(Date.now(), Math.round(1000 * (context.version?.ts ?? 0)) + 1) / 1000;
        enqueue.assign({ version: { value: event.value, ts } });
        enqueue('store');
        enqueue(reply({ type: 'write_ok', ts }));
      }),
    },
    kv_read: {
      actions: reply(({ context: { version }, event: { key } }) =>
        version === null
          ? { type: 'error', code: MISSING_KEY, text: 'Key not found' }
          : { type: 'kv_read_ok', key, ...version },
      ),
    },
    merge: {
      guard: ({ context, event }) => isNewer(event.version, context.version),
      actions: [assign({ version: ({ event }) => event.version }), 'store'],
    },
  },
});

type Context = { peers: string[]; versions: Record<string, Version> };

const node = setup({
  types: nodeTypes<'lww-kv', Context, Merge, { type: 'changed'; name: string; version: Version }>(),
  actors: { register },
  actions: {
    forwardToRegister: enqueueActions(({ context, event, self, enqueue }) => {
      assertEvent(event, ['write', 'kv_read', 'merge']);
      const name = JSON.stringify(event.key);
      if (!(`key ${name}` in self.getSnapshot().children))
        enqueue.spawnChild('register', {
          id: `key ${name}`,
          input: { name, version: context.versions[name] ?? null },
        });
      enqueue.sendTo(`key ${name}`, event);
    }),
    mergeEntries: enqueueActions(({ context, event, enqueue }) => {
      assertEvent(event, 'kv_merge');
      const newer = Object.entries(event.entries).filter(([key, version]) =>
        isNewer(version, context.versions[JSON.stringify(key)]),
      );
      for (const [key, { value, ts }] of newer)
        enqueue.raise({ type: 'merge', key, version: { value, ts }, src: event.src });
      enqueue(reply({ type: 'kv_merge_ok', updated: newer.length }));
    }),
    keepVersion: assign(({ context, event }) => {
      assertEvent(event, 'changed');
      return { versions: { ...context.versions, [event.name]: event.version } };
    }),
    gossip: handle(({ context: { peers, versions }, send }) => {
      for (const [name, version] of Object.entries(versions))
        send(peers, { type: 'merge', key: JSON.parse(name), version });
    }),
  },
}).createMachine({
  id: 'lww',
  context: ({ input: { id, nodes, stored } }) => ({
    peers: nodes.filter((name) => name !== id),
    versions: {},
    ...stored,
  }),
  on: {
    write: { actions: 'forwardToRegister' },
    kv_read: { actions: 'forwardToRegister' },
    merge: { actions: 'forwardToRegister' },
    kv_merge: { actions: 'mergeEntries' },
    changed: { actions: 'keepVersion' },
  },
  initial: 'serving',
  states: { serving: { after: { 500: { target: 'serving', reenter: true, actions: 'gossip' } } } },
});

export default protocol({
  node,
  workload: 'lww-kv',
  durable: ['versions'],
  tolerates: 2,
  requests: [
    ['n1', { type: 'write', key: 'x', value: 'a' }],
    ['n2', { type: 'write', key: 'x', value: 'b' }],
  ],
});
