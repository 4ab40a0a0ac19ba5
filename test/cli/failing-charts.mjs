import { protocol, reply, rpc } from 'actorum/protocol';
import { assign, createMachine } from 'xstate';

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
