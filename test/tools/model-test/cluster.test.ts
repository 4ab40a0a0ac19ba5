import { describe, expect, it, vi } from 'vitest';
import { type AnyEventObject, assign, createMachine, raise } from 'xstate';
import type { ProtocolDefinition } from '../../../src/core/maelstrom/protocol/definition.ts';
import { protocol, reply, send } from '../../../src/core/maelstrom/protocol/index.ts';
import { testModel } from '../../../src/tools/model-test/index.ts';
import { SOAK } from '../../support/more.ts';
import { failingSteps, pastedOptions } from './support.ts';

const failureOf = (test: Promise<unknown>) => test.catch((error) => error) as Promise<Error>;

type Input = { input: { id: string; nodes: string[]; stored: object } };
type Args = {
  context: { id: string; peers: string[]; items: number[]; bootMs: number };
  event: AnyEventObject;
};

/** A replicated set. Like the lessons, it has only updates in `requests`. */
function createSet(bug = '', options: object = {}): ProtocolDefinition {
  const union = (items: number[], others: number[]) => [...new Set([...items, ...others])].sort();
  const read = ({ context: { id, items, bootMs } }: Args) => ({
    type: 'read_ok',
    value: bug === 'read' || (bug === 'n2' && id === 'n2') ? items.slice(1) : items,
    bootMs,
  });
  const gossip = send(
    ({ context }: Args) => context.peers,
    ({ context }: Args) => ({ type: 'gossip', items: context.items }),
  );
  const node = createMachine({
    context: ({ input: { id, nodes, stored } }: Input) => ({
      id,
      peers: nodes.filter((one) => one !== id),
      items: [],
      bootMs: Date.now(),
      ...stored,
    }),
    on: {
      add: {
        actions: [
          assign(({ context, event }: Args) => ({ items: union(context.items, [event.element]) })),
          reply({ type: 'add_ok' } as never),
        ],
      },
      read: { actions: bug === 'loop' ? raise({ type: 'read' }) : reply(read as never) },
      gossip: {
        actions: assign(({ context, event }: Args) => ({
          items: union(context.items, bug === 'gossip' ? [] : event.items),
        })),
      },
    },
    initial: 'up',
    states: { up: { after: { 500: { target: 'up', reenter: true, actions: gossip } } } },
    // XState's types would need a declaration of each message.
  } as never);
  const requests = [['n1', { type: 'add', element: 1 }]];
  return protocol({
    node,
    workload: 'g-set',
    durable: bug === 'volatile' ? [] : ['items'],
    requests,
    ...options,
  } as never);
}

describe('the test of a protocol', () => {
  const set = createSet();
  const limits = { maxStates: 50, maxSteps: 600 };

  it('passes a correct one, whose clock goes on after a restart, and covers all of it', async () => {
    const { uncovered, steps } = await testModel({ protocol: set, implementation: createSet(), ...limits });
    expect(uncovered).toEqual([]);
    expect(steps).toBeLessThanOrEqual(600);
  });

  it.for([
    ['read', /^(add|gossip) .*, read /],
    ['gossip', /^gossip .*, (read|wait) /],
    ['n2', /^(add|gossip) .*, read /],
    ['volatile', /^(add|gossip) .*, restart, (read|wait) /],
    ['loop', /^read /],
  ] as const)('finds the bug "%s", on steps that can be pasted', async ([bug, steps]) => {
    const options = { protocol: set, implementation: createSet(bug), ...limits };
    const failure = await failureOf(testModel(options));
    expect(failingSteps(failure)).toMatch(steps);
    expect(failingSteps(await failureOf(testModel({ ...options, ...pastedOptions(failure) })))).toMatch(
      steps,
    );
    await testModel({ ...options, implementation: set, ...pastedOptions(failure) });
  });

  it('shows the change of a field also without the runs of a cluster', async () => {
    const events = () => [{ type: 'gossip', items: [1], src: 'n2' }];
    const failure = await failureOf(
      testModel({ protocol: set, implementation: createSet('gossip'), events, maxSteps: 8 }),
    );
    expect(failingSteps(failure)).toMatch(/^gossip .*, wait 500 ms$/);
  });

  it('keeps to `node`', async () => {
    await testModel({ protocol: set, implementation: createSet('n2'), node: 'n1', ...limits });
  });

  it('lists what it leaves out', async () => {
    const listLeftOut = async (options: object) =>
      (await testModel({ protocol: set, implementation: set, ...limits, ...options })).uncovered;
    expect(await listLeftOut({ implementation: set.roles[0]!.node })).toEqual([
      "node n2, which needs a test with `node: 'n2'`",
      'a restart of n1, which needs a protocol as `implementation`',
    ]);
    expect(await listLeftOut({ protocol: createSet('', { network: { lossy: false } }) })).toEqual([
      "a network that is lossy, which only the implementation's `network` allows",
    ]);
  });

  it('refuses a restart of anything but a protocol', async () => {
    const options = {
      protocol: set,
      implementation: set.roles[0]!.node,
      steps: [{ kind: 'restart' } as const],
    };
    await expect(testModel(options)).rejects.toThrow('give a protocol as `implementation`');
  });
});

/** `termination` needs other random numbers than the search has, and `primary-backup` has roles and a client chart. */
const BUGS = [
  ['version-vectors', '1'],
  ['read-your-writes', '1'],
  ['termination', '1'],
  ['primary-backup', 'gives-up'],
  ...(SOAK ? ['lww', 'raft', 'paxos', 'synod', 'maekawa', 'queue', 'two-phase-commit'] : []).map((name) => [
    name,
    '1',
  ]),
  ...(SOAK ? [['sharded-kv', 'table-stays']] : []),
];

it.for(BUGS)('%s with BUG=%s differs from the correct protocol', async ([name, bug]) => {
  const url = new URL(`../../../examples/protocols/${name}.ts`, import.meta.url);
  const correct = (await import(url.href)).default;
  vi.stubEnv('BUG', bug);
  const implementation = (await import(`${url.href}?${bug}`).finally(() => vi.unstubAllEnvs())).default;
  const options = { protocol: correct, implementation };
  const failure = await failureOf(testModel(options));
  expect(failingSteps(await failureOf(testModel({ ...options, ...pastedOptions(failure) })))).toBe(
    failingSteps(failure),
  );
});
