import {
  always,
  clientTypes,
  complete,
  handle,
  type Json,
  nodeTypes,
  protocol,
  reply,
  send,
} from 'actorum/protocol';
import { assign, enqueueActions, setup } from 'xstate';
import { type Command, EMPTY, executeOnce, type Request, type Result, type Store } from './lib/registers.ts';

/**
 * A store whose shards move between groups while clients use them. Each group is one node with a disk, which stands for a
 * replicated group. docs/learn/sharded-kv.md explains it, and the bugs that BUG=name plants.
 */
const BUG = process.env.BUG;

const SHARDS = [0, 1];
const POLL_MS = 100;
const RETRY_MS = 100;

/** `owners` has the group of each shard. */
type Config = { number: number; owners: string[] };
/** An operator's request to give a shard to the group with this index. */
type Move = { shard: number; group: number };

type Message =
  | ({ type: 'reconfigure'; seq: number } & Move)
  /** Asks for the configuration with this number, or for the latest one. */
  | { type: 'get_config'; number: number | 'latest' }
  | { type: 'config'; config: Config }
  | { type: 'command'; command: Command }
  | { type: 'result'; seq: number; result: Result | { type: 'move_ok' } }
  | { type: 'handoff'; number: number; shard: number; store: Store }
  | { type: 'handoff_ok'; number: number; shard: number };

function shardOf(key: Json): number {
  return (
    [...JSON.stringify(key)].reduce((sum, character) => sum + character.charCodeAt(0), 0) % SHARDS.length
  );
}

function firstConfig(groups: readonly string[]): Config {
  return { number: 0, owners: SHARDS.map((shard) => groups[shard % groups.length]!) };
}

// The controller keeps the list of all configurations.

type Controller = {
  groups: readonly string[];
  configs: Config[];
  /** The number of the latest request of each client. */
  sessions: Record<string, number>;
};

const controller = setup({ types: nodeTypes<never, Controller, Message>() }).createMachine({
  id: 'controller',
  context: ({ input: { roles } }) => ({
    groups: roles.group!,
    configs: [firstConfig(roles.group!)],
    sessions: {},
  }),
  on: {
    reconfigure: {
      actions: [
        assign(({ context: { groups, configs, sessions }, event: { src, seq, shard, group } }) => {
          if (seq <= (sessions[src] ?? 0)) return {};
          const owners = configs.at(-1)!.owners.with(shard, groups[group % groups.length]!);
          return {
            configs: [...configs, { number: configs.length, owners }],
            sessions: { ...sessions, [src]: seq },
          };
        }),
        reply(({ event }) => ({ type: 'result', seq: event.seq, result: { type: 'move_ok' } })),
      ],
    },
    get_config: {
      guard: ({ context, event }) => event.number === 'latest' || event.number < context.configs.length,
      actions: reply(({ context, event }) => ({
        type: 'config',
        config: context.configs.at(event.number === 'latest' ? -1 : event.number)!,
      })),
    },
  },
});

// A group takes one configuration after the other. It leaves each only when all of its handoffs are complete.

type Group = {
  id: string;
  controller: string;
  config: Config;
  /** The data of each shard; null if this group does not have it. */
  stores: (Store | null)[];
};

const owns = ({ id, config }: Group, shard: number) => config.owners[shard] === id;
const has = ({ stores }: Group, shard: number) => stores[shard] !== null;

function serves(context: Group, shard: number): boolean {
  if (BUG === 'serves-early') return owns(context, shard);
  if (BUG === 'serves-late') return has(context, shard);
  return owns(context, shard) && has(context, shard);
}

const group = setup({
  types: nodeTypes<never, Group, Message>(),
  guards: {
    isSettled: ({ context }) => SHARDS.every((shard) => owns(context, shard) === has(context, shard)),
  },
  actions: {
    sendHandoffs: enqueueActions(({ context, enqueue }) => {
      const { number, owners } = context.config;
      for (const [shard, data] of context.stores.entries()) {
        if (data === null || owns(context, shard)) continue;
        const store = BUG === 'table-stays' ? { ...data, sessions: {} } : data;
        enqueue(send(owners[shard]!, { type: 'handoff', number, shard, store }));
        if (BUG === 'deletes-early')
          enqueue.assign({ stores: ({ context }) => context.stores.with(shard, null) });
      }
    }),
  },
}).createMachine({
  id: 'group',
  context: ({ input: { id, roles, stored } }) => {
    const config = firstConfig(roles.group!);
    const stores = config.owners.map((owner) => (owner === id ? EMPTY : null));
    return { id, controller: roles.controller![0], config, stores, ...stored };
  },
  on: {
    command: {
      guard: ({ context, event }) => serves(context, shardOf(event.command.request.key)),
      actions: handle(({ context, event: { command }, send }) => {
        const shard = shardOf(command.request.key);
        const store = executeOnce(context.stores[shard] ?? EMPTY, command);
        send(command.client, { type: 'result', ...store.sessions[command.client]! });
        return { stores: context.stores.with(shard, store) };
      }),
    },
    handoff: {
      // A handoff for a later configuration must wait. Its sender repeats it.
      guard: ({ context, event }) => event.number <= context.config.number,
      actions: [
        assign(({ context, event: { number, shard, store } }) => {
          const isAwaited =
            number === context.config.number && (!has(context, shard) || BUG === 'installs-twice');
          return isAwaited ? { stores: context.stores.with(shard, store) } : {};
        }),
        reply(({ event: { number, shard } }) => ({ type: 'handoff_ok', number, shard })),
      ],
    },
  },
  initial: 'reconfiguring',
  states: {
    reconfiguring: {
      entry: 'sendHandoffs',
      always: { guard: 'isSettled', target: 'settled' },
      on: {
        handoff_ok: {
          guard: ({ context, event }) => event.number === context.config.number,
          actions: assign({ stores: ({ context, event }) => context.stores.with(event.shard, null) }),
        },
      },
      after: { [RETRY_MS]: { target: 'reconfiguring', reenter: true } },
    },
    settled: {
      entry: send(
        ({ context }) => context.controller,
        ({ context }) => ({
          type: 'get_config',
          number: BUG === 'skips-config' ? 'latest' : context.config.number + 1,
        }),
      ),
      on: {
        config: {
          guard: ({ context, event }) => event.config.number > context.config.number,
          target: 'reconfiguring',
          actions: assign({ config: ({ event }) => event.config }),
        },
      },
      after: { [POLL_MS]: { target: 'settled', reenter: true } },
    },
  },
});

// A client sends each command to the owner of its shard, and asks for the configuration whenever that does not reply.

type Operation = Request | ({ type: 'move' } & Move);
type Client = { id: string; controller: string; config: Config; seq: number; request: Operation | null };

const client = setup({
  types: clientTypes<Operation, Client, Message>(),
  actions: {
    sendRequest: handle(({ context: { id, controller, config, seq, request }, send }) => {
      if (request === null) return;
      if (request.type === 'move') return send(controller, { ...request, type: 'reconfigure', seq });
      send(config.owners[shardOf(request.key)]!, {
        type: 'command',
        command: { client: id, seq, request },
      });
    }),
  },
}).createMachine({
  id: 'client',
  context: ({ input: { id, roles } }) => ({
    id,
    controller: roles.controller![0],
    config: firstConfig(roles.group!),
    seq: 0,
    request: null,
  }),
  initial: 'idle',
  states: {
    idle: {
      on: {
        operation: {
          target: 'busy',
          actions: assign(({ context, event }) => ({ seq: context.seq + 1, request: event.request })),
        },
      },
    },
    busy: {
      on: {
        result: {
          guard: ({ context, event }) => event.seq === context.seq,
          target: 'idle',
          actions: complete(({ event }) => event.result),
        },
      },
      initial: 'asking',
      states: {
        asking: { entry: 'sendRequest', after: { [RETRY_MS]: 'lookingUp' } },
        lookingUp: {
          entry: send(({ context }) => context.controller, { type: 'get_config', number: 'latest' }),
          on: {
            config: {
              guard: ({ context, event }) => event.config.number >= context.config.number,
              target: 'asking',
              actions: assign({ config: ({ event }) => event.config }),
            },
          },
          after: { [RETRY_MS]: { target: 'lookingUp', reenter: true } },
        },
      },
    },
  },
});

export default protocol({
  roles: {
    controller: { node: controller, failures: 'none' },
    group: { node: group, count: 2, durable: ['config', 'stores'] },
  },
  client,
  workload: 'lin-kv',
  // Each shard is stored at a single node.
  tolerates: 0,
  requests: [
    [
      ['group', { type: 'write', key: 0, value: 1 }],
      ['group', { type: 'write', key: 0, value: 2 }],
      ['group', { type: 'read', key: 0 }],
    ],
    // `sim` and `test` send these, too, because lin-kv has no such request.
    [
      ['controller', { type: 'move', shard: 0, group: 1 }],
      ['controller', { type: 'move', shard: 0, group: 0 }],
    ],
  ],
  properties: [
    always('each shard is stored at some group', (_, { roles }) =>
      SHARDS.every((shard) => Object.values(roles.group).some(({ context }) => has(context, shard))),
    ),
  ],
});
