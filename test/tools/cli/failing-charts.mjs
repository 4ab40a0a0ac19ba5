import { always, protocol, reply, rpc, send } from 'actorum/protocol';
import { assign, createMachine, enqueueActions } from 'xstate';

/** Makes ids with a read and a write of one key, which are not atomic. */
export function counter(dest) {
  const states = {
    idle: { on: { generate: { target: 'reading', actions: assign({ request: ({ event }) => event }) } } },
    reading: {
      invoke: {
        src: rpc,
        input: { dest, body: { type: 'read', key: 'last' } },
        onDone: { target: 'writing', actions: assign({ next: ({ event }) => event.output.value + 1 }) },
        onError: { target: 'writing', actions: assign({ next: 1 }) },
      },
    },
    writing: {
      invoke: {
        src: rpc,
        input: ({ context }) => ({ dest, body: { type: 'write', key: 'last', value: context.next } }),
        onDone: {
          target: 'idle',
          actions: reply(
            ({ context }) => context.request,
            ({ context }) => ({ type: 'generate_ok', id: context.next }),
          ),
        },
      },
    },
  };
  const node = createMachine({ context: { request: null, next: 0 }, initial: 'idle', states });
  return protocol({ workload: 'unique-ids', node });
}

export function withoutRead() {
  const node = createMachine({ on: { broadcast: { actions: reply({ type: 'broadcast_ok' }) } } });
  return protocol({ workload: 'broadcast', node });
}

export function refusing() {
  const node = createMachine({ on: { generate: { actions: reply({ type: 'error', code: 11 }) } } });
  return protocol({ workload: 'unique-ids', node });
}

/** Sends `finished`, but handles `done`. */
export function misspelt() {
  const on = {
    echo: { actions: send('n1', { type: 'work.begin' }) },
    'work.*': [
      {
        guard: ({ event }) => event.type === 'work.begin',
        actions: [send('n1', { type: 'work.end' }), send('n1', { type: 'finished' })],
      },
    ],
    done: {},
  };
  return protocol({
    workload: 'echo',
    node: createMachine({ on }),
    requests: [['n1', { type: 'echo', echo: 1 }]],
  });
}

/** n2 fails long after the restart of another node. */
export function failingAfterRestart() {
  const fail = () => {
    throw new Error('a peer has restarted');
  };
  const node = createMachine({
    context: ({ input: { stored } }) => ({ starts: (stored.starts ?? 0) + 1 }),
    entry: send('n2', ({ context }) => ({ type: 'started', starts: context.starts })),
    initial: 'calm',
    states: {
      calm: { on: { started: { guard: ({ event }) => event.starts > 1, target: 'failing' } } },
      failing: { after: { 500: { actions: fail } } },
    },
  });
  return protocol({ node, workload: 'echo', durable: ['starts'] });
}

/** Violates its property when the only request arrives, and never replies. */
export const unanswered = () =>
  protocol({
    node: createMachine({ initial: 'idle', states: { idle: { on: { go: 'busy' } }, busy: {} } }),
    requests: [['n1', { type: 'go' }]],
    properties: [always('n1 is idle', ({ n1 }) => n1.matches('idle'))],
  });

/** A store on one node that logs each request, and creates the reply of this type without enqueuing it. */
export function forgetting(forgotten) {
  const actions = enqueueActions(({ context, event: { type, key, value, from, to }, enqueue }) => {
    // biome-ignore lint/suspicious/noConsole: the chart under test logs.
    console.info('got %s', type);
    if (type !== 'write' && !(key in context)) return enqueue(reply({ type: 'error', code: 20 }));
    if (type === 'read') return enqueue(reply({ type: 'read_ok', value: context[key] }));
    if (type === 'cas' && context[key] !== from) return enqueue(reply({ type: 'error', code: 22 }));
    enqueue.assign({ [key]: value ?? to });
    if (`${type}_ok` === forgotten) reply({ type: forgotten });
    else enqueue(reply({ type: `${type}_ok` }));
  });
  const node = createMachine({ on: { read: { actions }, write: { actions }, cas: { actions } } });
  return protocol({ node, workload: 'lin-kv', failures: 'none' });
}
