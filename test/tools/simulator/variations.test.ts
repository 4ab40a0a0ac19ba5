import { describe, expect, it } from 'vitest';
import { type AnyStateMachine, assign, createMachine } from 'xstate';
import {
  always,
  eventuallyAlways,
  protocol,
  reply,
  sometimes,
} from '../../../src/core/maelstrom/protocol/index.ts';
import { simulate } from '../../../src/main/simulate.ts';
import { simCommand } from '../../../src/tools/cli/sim.ts';
import { check } from '../../../src/tools/model-check/index.ts';
import { runCommand } from '../../support/command.ts';
import { findFailure } from '../workloads/campaign.ts';

/** What the seeds of a campaign vary besides faults, and what a campaign must have seen. */

const BRIEF = { nemesis: 'none', timeLimit: 0.5 };
const idle = createMachine({ on: { go: { actions: reply({ type: 'go_ok' }) } } });
const requests = [['n1', { type: 'go' }]] as const;

describe('the number of nodes', () => {
  const properties = [always('the size is odd', (nodes: object) => Object.keys(nodes).length % 2 === 1)];

  it('is even in some seeds, and the failure names the declaration', () => {
    expect(() => simulate(protocol({ node: idle, requests, properties }), { seeds: 7 })).toThrow(
      /the size is odd.*This run has 4 nodes.*nodeCount: 3/s,
    );
  });

  it('grows in the last role, unless that has one node', () => {
    const withCount = (count: number) =>
      protocol({
        roles: { first: { node: idle, count: 3 - count }, last: { node: idle, count } },
        properties,
      });
    expect(findFailure(withCount(2), 7)).toContain('the size is odd');
    expect(findFailure(withCount(1), 7)).toBeNull();
  });

  it('is the declared one in sim and check', () => {
    const five = protocol({ node: idle, requests, properties, nodeCount: 5 });
    expect(simulate(five, { seeds: 7 })).toContain('the cluster has 5 nodes');
    expect(check(five).text.split('\n')[0]).toContain('on 5 nodes');
    expect(simulate(five, { seeds: 2, nodes: 3 })).toContain('breaks the assumption nodeCount: 5');
  });
});

describe('the clients of an own workload', () => {
  const node = createMachine({
    context: { items: [] as number[] },
    on: {
      add: {
        actions: [
          assign({ items: ({ context, event }) => [...context.items, event.item] }),
          reply(({ context }) => ({ type: 'add_ok', items: context.items })),
        ],
      },
    },
  });
  const basket = (stickyClients: boolean) =>
    protocol({
      node,
      stickyClients,
      failures: 'none',
      workload: {
        operations: [
          ({ serial, replies }) => ({ type: 'add', item: serial, seen: replies.at(-1)?.items ?? [] }),
        ],
      },
      properties: [
        always('a basket keeps its items', (_, { history }) => {
          const { request, reply } = Object(history.at(-1));
          return !reply || request.seen.every((item: number) => reply.items.includes(item));
        }),
      ],
    });

  it('change their node in some seeds, and the failure names the declaration', () => {
    expect(() => simulate(basket(false), { ...BRIEF, seeds: 3 })).toThrow(
      /keeps its items.*stickyClients: true/s,
    );
  });

  it('stay with one node if the protocol relies on that', () => {
    expect(simulate(basket(true), { ...BRIEF, seeds: 3 })).toContain('each client stays with one node');
  });

  describe('while progress is tested', () => {
    const refuse = { actions: reply({ type: 'error', code: 11 }) };
    const serve = { actions: reply({ type: 'go_ok' }) };
    const declare = (chart: AnyStateMachine, options: { stickyClients?: boolean; tolerates?: number }) =>
      protocol({
        node: chart,
        requests,
        failures: 'none',
        workload: { operations: [{ type: 'go' }] },
        properties: [
          always('each client uses one node', (_, { history }) => {
            const last = history.at(-1);
            return history.find(({ client }) => client === last?.client)?.node === last?.node;
          }),
        ],
        ...options,
      });
    const servedByN1 = createMachine({
      context: ({ input }) => ({ id: Object(input).id }),
      on: { go: [{ guard: ({ context }) => context.id === 'n1', ...serve }, refuse] },
    });

    it('stay with a node that is away, and the failure of other clients names the declaration', () => {
      const options = { ...BRIEF, seed: 1, seeds: 2 };
      expect(() => simulate(declare(idle, { tolerates: 2 }), options)).toThrow(/stickyClients: true/);
      expect(findFailure(declare(idle, { tolerates: 2, stickyClients: true }), 4, { seconds: 1 })).toBeNull();
    });

    it('stay with a node that refuses them', () => {
      const slow = createMachine({
        initial: 'starting',
        states: { starting: { on: { go: refuse }, after: { 20000: 'ready' } }, ready: { on: { go: serve } } },
      });
      expect(simulate(declare(slow, { stickyClients: true }), { ...BRIEF, seeds: 2 })).toContain('OK');
    });

    it('still fail a cluster that needs the node that is away', () => {
      const fragile = declare(servedByN1, { tolerates: 1, stickyClients: true });
      expect(() => simulate(fragile, { ...BRIEF, seeds: 20, nodes: 3 })).toThrow('served no "go"');
      expect(check(fragile).text).toContain('served no "go"');
    });
  });
});

it.each([
  [{ nodeCount: 0 }, '"nodeCount" of protocol() is not valid'],
  [{ stickyClients: true }, 'no "workload.operations"'],
])('protocol() refuses %j', (options, message) => {
  expect(() => protocol({ node: idle, workload: 'echo', ...options })).toThrow(message);
});

it('some seeds have so few operations that a node ends with a single one', () => {
  const node = createMachine({
    context: { count: 0 },
    on: {
      go: { actions: [assign({ count: ({ context }) => context.count + 1 }), reply({ type: 'go_ok' })] },
    },
  });
  const counting = protocol({
    node,
    failures: 'none',
    safetyOnly: true,
    workload: { operations: [{ type: 'go' }] },
    properties: [
      eventuallyAlways('no count is 1', (nodes) =>
        Object.values(nodes).every(({ context }) => context.count !== 1),
      ),
    ],
  });
  expect(findFailure(counting, 22)).toMatch(/^seed (10|11|21|22): "no count is 1"/);
});

it('a batch of seeds is unknown if a "sometimes" holds in none, but a single run is not', () => {
  const never = protocol({ node: idle, requests, properties: [sometimes('it commits', () => false)] });
  expect(() => simulate(never, { seeds: 3 })).toThrow(
    'UNKNOWN: "it commits" has not held in any of the 3 runs',
  );
  expect(simulate(never, { seeds: 1 })).toContain('no run has exercised "it commits"');
});

it('sim of a protocol runs seeds up to a fixed amount of work, unless it gets a seed', async () => {
  // A long run does much of that work cheaply.
  const args =
    'examples/protocols/echo.ts --nemesis none --rate 2000 --concurrency 30 --time-limit 15 --quiet';
  const sim = async (more = '') => (await runCommand(simCommand, `${args}${more}`.split(' '))).stdout;
  expect(await sim()).toMatch(/^OK: no violation in [2-9] runs/);
  expect(await sim(' --seed 1 --time-limit 0.1')).toMatch(/^OK: no violation in this run/);
});
