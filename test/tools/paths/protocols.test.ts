import { expect, it } from 'vitest';
import { createMachine } from 'xstate';
import twoPhaseCommit from '../../../examples/protocols/two-phase-commit.ts';
import { protocol, reply, rpc } from '../../../src/core/maelstrom/protocol/index.ts';
import { pathsOf } from '../../../src/tools/paths/index.ts';

const describeSteps = ({ paths }: ReturnType<typeof pathsOf>) =>
  paths.flatMap(({ kind, steps }) =>
    kind === 'real'
      ? steps.map((step) => {
          const sent = step.emitted.map(({ dest, body }) => `${body.type} to ${dest}`);
          return `${step.kind === 'event' ? `${step.event.type} from ${Object(step.event).src}` : step.kind}: ${sent.join(', ')}`;
        })
      : [],
  );

it('a node gets the requests and the messages of its peers, and each step lists what it sends', () => {
  const found = pathsOf(twoPhaseCommit);
  expect(found.unreached, found.report).toEqual([]);
  expect(describeSteps(found)).toEqual(
    expect.arrayContaining([
      'begin from c1: begin_ok to c1, prepare to n2, prepare to n3',
      'prepare from n2: yes to n2',
      'yes from n3: commit to n2, commit to n3',
      'inquire from n2: abort to n2',
      'wait: inquire to n2, inquire to n3',
    ]),
  );
  expect(found.paths.flatMap((path) => (path.kind === 'real' ? path.missing : []))).toEqual([]);
});

const asking = {
  invoke: {
    src: rpc,
    input: { dest: 'n2', body: { type: 'get' } },
    onDone: {
      target: 'idle',
      actions: reply({ src: 'c1', msg_id: 1 }, ({ event }) => Object(event).output),
    },
    onError: 'idle',
  },
};
const proxied = protocol({
  roles: {
    proxy: {
      node: createMachine({ initial: 'idle', states: { idle: { on: { read: 'asking' } }, asking } } as never),
    },
    store: {
      node: createMachine({ on: { get: { actions: reply({ type: 'read_ok', value: 7 }) } } } as never),
    },
  },
  requests: [['proxy', { type: 'read' }]],
} as never);

it('an rpc is a message, and the replies of its receiver are its results', () => {
  expect(describeSteps(pathsOf({ protocol: proxied, node: 'proxy' }))).toEqual(
    expect.arrayContaining(['read from c1: get to n2', 'result: read_ok to c1']),
  );
  expect(describeSteps(pathsOf({ protocol: proxied, node: 'store' }))).toEqual([
    'get from n1: read_ok to n1',
  ]);
});

it('a protocol with roles needs a node', () => {
  expect(() => pathsOf(proxied)).toThrow('node is undefined; it takes proxy, store, n1 or n2');
});
