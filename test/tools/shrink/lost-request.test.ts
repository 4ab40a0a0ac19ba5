// A replay draws other bursts, in which a busy node may first lose a request of another type. The shrinker took that for
// another failure, and printed the whole run.
import { expect, it } from 'vitest';
import { type AnyEventObject, assign, setup } from 'xstate';
import { protocol, reply, rpc } from '../../../src/core/maelstrom/protocol/index.ts';
import { shrinkFailure } from '../../../src/tools/shrink/index.ts';
import { ProtocolRun } from '../../../src/tools/simulator/protocol-run.ts';
import { optionsFor, summarizeProtocol } from '../../../src/tools/simulator/read-options.ts';

const accept = { target: 'busy', actions: 'keep' } as const;
const passOn = (field: 'output' | 'error') => ({
  target: 'idle',
  actions: reply(
    ({ context }) => context.request,
    ({ event }) => Object(event)[field],
  ),
});

/** It passes each request to a service, and ignores those that arrive meanwhile. */
const node = setup({
  types: { context: {} as { request: AnyEventObject | null } },
  actors: { rpc: rpc.typed<AnyEventObject>() },
  actions: { keep: assign({ request: ({ event }) => event }) },
}).createMachine({
  context: { request: null },
  initial: 'idle',
  states: {
    idle: { on: { read: accept, write: accept, cas: accept } },
    busy: {
      invoke: {
        src: 'rpc',
        input: ({ context: { request } }) => ({ dest: 'lin-kv', body: { ...request!, src: undefined } }),
        onDone: passOn('output') as never,
        onError: passOn('error') as never,
      },
    },
  },
});
const proxy = protocol({ node, workload: 'lin-kv' });

it.each([1, 6])('the run in which a busy proxy loses a request is shrunk, with seed %d', (seed) => {
  const options = optionsFor({ fixed: { protocol: summarizeProtocol(proxy) } }, seed);
  const { failure } = new ProtocolRun(proxy, options).run();
  expect(failure).toContain('never replied');
  const { shrunk, lines } = shrinkFailure(proxy, options, failure!);
  expect(shrunk?.failure).toContain('never replied');
  expect(lines.join('\n')).toContain('IGNORED');
});
