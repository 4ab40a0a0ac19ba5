import {
  always,
  clientTypes,
  complete,
  handle,
  nodeTypes,
  protocol,
  reply,
  send,
  sometimes,
} from 'actorum/protocol';
import { assign, or, setup } from 'xstate';
import {
  type Command,
  EMPTY,
  execute,
  executeOnce,
  type Request,
  type Result,
  type Store,
} from './lib/registers.ts';

/**
 * Primary-backup replication (Alsberg and Day, "A Principle for Resilient Sharing of Distributed Resources", 1976), with a
 * view server that detects failures. docs/learn/primary-backup.md explains it, and the bugs that BUG=name plants.
 */
const BUG = process.env.BUG;

const PING_MS = 100;
const RETRY_MS = 100;
/** A server counts as dead when a whole period of this length has passed without its ping. */
const DETECTION_MS = 400;

type View = { number: number; primary: string | null; backup: string | null };

type Message =
  /** `ready` is the number of the latest view for which the server has the data. */
  | { type: 'ping'; ready: number }
  | { type: 'get_view' }
  | { type: 'view'; view: View }
  | { type: 'command'; command: Command }
  | { type: 'result'; seq: number; result: Result }
  | { type: 'transfer'; number: number; store: Store }
  | { type: 'transfer_ok'; number: number }
  | { type: 'forward'; number: number; command: Command }
  | { type: 'forward_ok'; number: number; client: string; seq: number };

const NO_VIEW: View = { number: 0, primary: null, backup: null };

// The view server decides which server is the primary, and which is its backup.

type ViewServer = {
  view: View;
  /** The servers that have pinged in this period. */
  recent: string[];
  /** Those that have pinged in this period or in the last one. */
  alive: string[];
};

function findIdle({ view, alive }: ViewServer): string | null {
  return alive.find((server) => server !== view.primary && server !== view.backup) ?? null;
}

function isAlive({ alive }: ViewServer, server: string | null): boolean {
  return server !== null && alive.includes(server);
}

/** The server that may replace the primary. Only the backup has the data. */
function findSuccessor(context: ViewServer): string | null {
  if (BUG === 'no-failover') return null;
  if (isAlive(context, context.view.backup)) return context.view.backup;
  return BUG === 'promote-idle' ? findIdle(context) : null;
}

/** The next view, with this primary, and with an idle server as its backup if there is one. */
function nextView(context: ViewServer, primary: string | null): View {
  const idle = findIdle(context);
  return { number: context.view.number + 1, primary, backup: idle === primary ? null : idle };
}

/** The list is sorted, so that `check` sees equal sets as one state. */
function withServer(servers: string[], server: string): string[] {
  return [...new Set([...servers, server])].sort();
}

const viewServer = setup({
  types: nodeTypes<never, ViewServer, Message>(),
  guards: {
    hasIdleServer: ({ context }) => findIdle(context) !== null,
    mustReplacePrimary: ({ context }) =>
      !isAlive(context, context.view.primary) && findSuccessor(context) !== null,
    mustReplaceBackup: ({ context }) => {
      const { primary, backup } = context.view;
      const isMissing = backup === null ? findIdle(context) !== null : !isAlive(context, backup);
      return isAlive(context, primary) && isMissing;
    },
  },
  actions: {
    choosePrimary: assign({ view: ({ context }) => nextView(context, findIdle(context)) }),
    replacePrimary: assign({ view: ({ context }) => nextView(context, findSuccessor(context)) }),
    replaceBackup: assign({ view: ({ context }) => nextView(context, context.view.primary) }),
  },
}).createMachine({
  id: 'view-server',
  context: { view: NO_VIEW, recent: [], alive: [] },
  on: { get_view: { actions: reply(({ context }) => ({ type: 'view', view: context.view })) } },
  type: 'parallel',
  states: {
    detector: {
      on: {
        ping: {
          actions: [
            assign(({ context, event }) => ({
              recent: withServer(context.recent, event.src),
              alive: withServer(context.alive, event.src),
            })),
            reply(({ context }) => ({ type: 'view', view: context.view })),
          ],
        },
      },
      initial: 'listening',
      states: {
        listening: {
          after: {
            [DETECTION_MS]: {
              target: 'listening',
              reenter: true,
              actions: assign(({ context }) => ({ alive: context.recent, recent: [] })),
            },
          },
        },
      },
    },
    view: {
      initial: 'none',
      states: {
        none: { always: { guard: 'hasIdleServer', target: 'unacknowledged', actions: 'choosePrimary' } },
        unacknowledged: {
          description: 'The backup may lack the data, so the view must not change.',
          entry: send(
            ({ context: { view } }) => [view.primary, view.backup].filter((server) => server !== null),
            ({ context }) => ({ type: 'view', view: context.view }),
          ),
          on: {
            ping: {
              guard: ({ context: { view }, event }) =>
                BUG === 'no-ack' || (event.src === view.primary && event.ready === view.number),
              target: 'acknowledged',
            },
          },
        },
        acknowledged: {
          always: [
            { guard: 'mustReplacePrimary', target: 'unacknowledged', actions: 'replacePrimary' },
            { guard: 'mustReplaceBackup', target: 'unacknowledged', actions: 'replaceBackup' },
          ],
        },
      },
    },
  },
});

// A server is idle, the backup or the primary, as its latest view says.

type Server = {
  id: string;
  viewServer: string;
  view: View;
  /** The number of the latest view for which this server has the data. */
  ready: number;
  store: Store;
  /** The command that the backup has not confirmed yet. */
  pending: Command | null;
};

const apply = BUG === 'no-dedup' ? execute : executeOnce;

function ping({ view, ready }: Server): Message {
  return { type: 'ping', ready: BUG === 'early-ack' ? view.number : ready };
}

const server = setup({
  types: nodeTypes<never, Server, Message>(),
  guards: {
    isPrimary: ({ context }) => context.view.primary === context.id,
    isBackup: ({ context }) => context.view.backup === context.id,
    isLocalRead: ({ event }) =>
      BUG === 'local-read' && event.type === 'command' && event.command.request.type === 'read',
    hasNoBackup: ({ context }) => context.view.backup === null,
  },
  actions: {
    executeAndReply: handle(({ context, send }, command: Command) => {
      const store = apply(context.store, command);
      send(command.client, { type: 'result', ...store.sessions[command.client]! });
      return { store };
    }),
  },
}).createMachine({
  id: 'server',
  context: ({ input: { id, roles } }) => ({
    id,
    viewServer: roles.viewServer![0],
    view: NO_VIEW,
    ready: 0,
    store: EMPTY,
    pending: null,
  }),
  type: 'parallel',
  states: {
    heartbeat: {
      initial: 'pinging',
      states: {
        pinging: {
          entry: send(
            ({ context }) => context.viewServer,
            ({ context }) => ping(context),
          ),
          after: { [PING_MS]: { target: 'pinging', reenter: true } },
        },
      },
    },
    role: {
      on: {
        view: {
          guard: ({ context, event }) => event.view.number > context.view.number,
          target: '.idle',
          actions: assign({ view: ({ event }) => event.view, pending: null }),
        },
      },
      initial: 'idle',
      states: {
        idle: {
          always: [
            { guard: 'isPrimary', target: 'primary' },
            { guard: 'isBackup', target: 'backup' },
          ],
        },
        backup: {
          on: {
            transfer: {
              guard: ({ context, event }) => event.number === context.view.number,
              actions: [
                assign(({ context, event: { number, store } }) =>
                  context.ready < number || BUG === 'state-twice' ? { store, ready: number } : {},
                ),
                reply(({ event }) => ({ type: 'transfer_ok', number: event.number })),
              ],
            },
            forward: {
              guard: ({ context, event }) => event.number === context.view.number,
              actions: [
                assign({ store: ({ context, event }) => apply(context.store, event.command) }),
                reply(({ event: { number, command } }) => ({
                  type: 'forward_ok',
                  number,
                  client: command.client,
                  seq: command.seq,
                })),
              ],
            },
          },
        },
        primary: {
          initial: 'starting',
          states: {
            starting: { always: [{ guard: 'hasNoBackup', target: 'serving' }, { target: 'transferring' }] },
            transferring: {
              entry: send(
                ({ context }) => context.view.backup!,
                ({ context: { view, store } }) => ({
                  type: 'transfer',
                  number: view.number,
                  store: BUG === 'table-stays' ? { ...store, sessions: {} } : store,
                }),
              ),
              on: {
                transfer_ok: {
                  guard: ({ context, event }) => event.number === context.view.number,
                  target: 'serving',
                },
              },
              after: { [RETRY_MS]: { target: 'transferring', reenter: true } },
            },
            serving: {
              entry: [
                assign({ ready: ({ context }) => context.view.number }),
                send(
                  ({ context }) => context.viewServer,
                  ({ context }) => ping(context),
                ),
              ],
              initial: 'waiting',
              states: {
                waiting: {
                  entry: assign({ pending: null }),
                  on: {
                    command: [
                      {
                        guard: or(['hasNoBackup', 'isLocalRead']),
                        actions: { type: 'executeAndReply', params: ({ event }) => event.command },
                      },
                      { target: 'forwarding', actions: assign({ pending: ({ event }) => event.command }) },
                    ],
                  },
                },
                forwarding: {
                  description:
                    'Other commands are ignored, so that both servers execute all of them in one order.',
                  entry: send(
                    ({ context }) => context.view.backup!,
                    ({ context }) => ({
                      type: 'forward',
                      number: context.view.number,
                      command: context.pending!,
                    }),
                  ),
                  on: {
                    command: {
                      guard: 'isLocalRead',
                      actions: { type: 'executeAndReply', params: ({ event }) => event.command },
                    },
                    forward_ok: {
                      guard: ({ context: { view, pending }, event }) =>
                        event.number === view.number &&
                        event.client === pending?.client &&
                        event.seq === pending.seq,
                      target: 'waiting',
                      actions: { type: 'executeAndReply', params: ({ context }) => context.pending! },
                    },
                  },
                  after: {
                    [RETRY_MS]: { target: BUG === 'gives-up' ? 'waiting' : 'forwarding', reenter: true },
                  },
                },
              },
            },
          },
        },
      },
    },
  },
});

// A client repeats its command until it has the result, and asks for the view whenever the primary does not reply.

type Client = { id: string; viewServer: string; view: View; seq: number; request: Request | null };

const client = setup({ types: clientTypes<'lin-kv', Client, Message>() }).createMachine({
  id: 'client',
  context: ({ input: { id, roles } }) => ({
    id,
    viewServer: roles.viewServer![0],
    view: NO_VIEW,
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
      initial: 'starting',
      states: {
        starting: {
          always: [
            { guard: ({ context }) => context.view.primary === null, target: 'lookingUp' },
            { target: 'asking' },
          ],
        },
        asking: {
          entry: send(
            ({ context }) => context.view.primary!,
            ({ context: { id, seq, request } }) => ({
              type: 'command',
              command: { client: id, seq, request: request! },
            }),
          ),
          after: { [RETRY_MS]: 'lookingUp' },
        },
        lookingUp: {
          entry: send(({ context }) => context.viewServer, { type: 'get_view' }),
          on: {
            view: {
              guard: ({ context, event: { view } }) =>
                view.primary !== null && view.number >= context.view.number,
              target: 'asking',
              actions: assign({ view: ({ event }) => event.view }),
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
    viewServer: { node: viewServer, failures: 'none' },
    server: { node: server, count: 2, failures: 'crash-stop', tolerates: 1 },
  },
  client,
  workload: 'lin-kv',
  requests: [
    [
      ['server', { type: 'write', key: 'x', value: 1 }],
      ['server', { type: 'read', key: 'x' }],
    ],
    ['server', { type: 'write', key: 'x', value: 2 }],
  ],
  // The service stops for good if a member of an unacknowledged view stays away, or a primary without a backup.
  assuming: (_, { down, roles }) =>
    Object.values(roles.viewServer).every((snapshot) => {
      if (down.length === 0) return true;
      const { primary, backup } = snapshot.context.view;
      const running = [primary, backup].filter((member) => member !== null && !down.includes(member));
      return running.length >= (snapshot.matches({ view: 'unacknowledged' }) && backup !== null ? 2 : 1);
    }),
  properties: [
    always('a primary without a pending command has the same values as its backup', (_, { roles }) =>
      Object.values(roles.server).every((primary) => {
        if (!primary.matches({ role: { primary: { serving: 'waiting' } } })) return true;
        const { view, store } = primary.context;
        const backup = view.backup === null ? undefined : roles.server[view.backup]?.context;
        return (
          backup?.view.number !== view.number ||
          JSON.stringify(backup.store.values) === JSON.stringify(store.values)
        );
      }),
    ),
    sometimes('two servers both act as the primary', (_, { roles }) => {
      return (
        Object.values(roles.server).filter((snapshot) => snapshot.matches({ role: 'primary' })).length > 1
      );
    }),
  ],
});
