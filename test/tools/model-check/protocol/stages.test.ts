import { describe, expect, it } from 'vitest';
import { type AnyStateMachine, assign, createMachine } from 'xstate';
import type { ScriptedRequest } from '../../../../src/core/maelstrom/protocol/definition.ts';
import { always, protocol, reply, send } from '../../../../src/core/maelstrom/protocol/index.ts';
import { type SearchGoal, type StageOptions, startSearch } from '../../../../src/tools/model-check/index.ts';
import { soakOnly } from '../../../support/more.ts';

/** A register whose owner copies it to its peers. Every node serves reads, so a read can be stale. */
const node = createMachine({
  context: ({ input }: { input: { id: string; nodes: string[] } }) => ({
    peers: input.nodes.filter((one) => one !== input.id),
    value: null,
    ticks: 0,
  }),
  on: {
    write: {
      actions: [
        assign({ value: ({ event }) => event.value }),
        send(
          ({ context }) => context.peers,
          ({ event }) => ({ type: 'copy', value: event.value }),
        ),
        reply({ type: 'write_ok' }),
      ],
    },
    cas: { guard: () => false, actions: reply({ type: 'cas_ok' }) },
    copy: { actions: assign({ value: ({ event }) => event.value }) },
    read: { actions: reply(({ context }) => ({ type: 'read_ok', value: context.value })) },
  },
  initial: 'ticking',
  states: {
    ticking: {
      after: {
        100: {
          target: 'ticking',
          reenter: true,
          actions: assign({ ticks: ({ context }) => context.ticks + 1 }),
        },
      },
    },
  },
} as Parameters<typeof createMachine>[0]);

const WRITE = { c1: [['n1', { type: 'write', key: 0, value: 7 }]] } as const;
const readAt = (name: string) =>
  ({ requests: { c2: [[name, { type: 'read', key: 0 }]] }, timers: [] }) as const;
const has =
  (name: string): SearchGoal =>
  (nodes) =>
    nodes[name]!.context.value === 7;

// Messages in flight are either duplicable or queued, and the gate has a network of each kind.
describe.each([{ duplicating: true }, ...soakOnly({ duplicating: false }), { ordered: true }])(
  'a search in stages, on a network %j',
  (network) => {
    const register = protocol({ node, workload: 'lin-kv', network });
    const copied = startSearch(register).reach('n2 has the write', has('n2'), {
      requests: WRITE,
      timers: [],
    });

    it('continues from its goal, and says that only a part was searched', () => {
      expect(copied.explore('a read at n2', readAt('n2'))).toMatch(
        /^OK: no violation.*\nNot checked:\n {2}only a part was searched: the \d+ states that "a read at n2" allows from the end of "n2 has the write"/,
      );
    });

    it('shows a violation from the initial state, with the stages', () => {
      expect(() => copied.explore('a read at n3', readAt('n3'))).toThrow(
        /does not hold: .*\n\n +Stage 1: n2 has the write\n +1 +n1 +write from c1.*\n +2 +n2 +copy from n1.*\n +Stage 2: a read at n3\n +3 +n3 +read from c2/,
      );
    });

    it('fails if it has not tested what it asks for', () => {
      const links = [['n1', 'n2', 'n3']];
      expect(() => copied.explore('a read at n3', { ...readAt('n3'), links })).toThrow(
        /has not tested the requests of c2, [\s\S]*Stage 1/,
      );
      const ignored = { c2: [['n3', { type: 'cas', key: 0, from: 1, to: 2 }]] } as const;
      const waiting = copied.reach('c2 waits', (_, { history }) => history.length === 2, {
        requests: ignored,
        timers: [],
      });
      expect(() => waiting.explore('a read at n3', readAt('n3'))).toThrow(
        'has not tested the requests of c2',
      );
      expect(() => copied.explore('idle', { links: [], timers: [] })).toThrow('allows no step');
    });

    it('keeps the messages of closed links for later stages, and fails if a goal cannot be reached', () => {
      const reach = (links: StageOptions['links']) =>
        copied.reach('n3 has it', has('n3'), { links: links!, timers: [] });
      expect(() =>
        reach([
          ['n1', 'n2'],
          ['n2', 'n3'],
        ]),
      ).toThrow(/the stage "n3 has it" cannot reach its goal[\s\S]*Stage 1/);
      expect(() => reach(({ body }) => body.type !== 'copy')).toThrow('cannot reach its goal');
      expect(reach([['n1', 'n3']]).explore('a read at n3', readAt('n3'))).toContain('no violation');
    });

    it('shows goals the messages in flight, and which of them are new', () => {
      const toN3 =
        (field: 'messages' | 'sent'): SearchGoal =>
        (_, status) =>
          status[field].some(({ dest }) => dest === 'n3');
      startSearch(register).reach('a copy is sent', toN3('sent'), { requests: WRITE, timers: [] });
      copied.reach('a copy is in flight', toN3('messages'), { timers: [] });
      expect(() => copied.reach('a copy is sent', toN3('sent'), { timers: [] })).toThrow(
        'cannot reach its goal',
      );
    });

    it('crashes the named nodes, or any of so many', () => {
      const isEmpty: SearchGoal = ({ n2 }) => n2!.context.value === null;
      expect(() => copied.reach('n2 forgets', isEmpty, { timers: [], crashes: ['n1'] })).toThrow(
        'cannot reach',
      );
      for (const crashes of [1, ['n2']])
        expect(() =>
          copied.reach('n2 forgets', isEmpty, { timers: [], crashes }).explore('a read', readAt('n2')),
        ).toThrow(/n2 +crashes[\s\S]*n2 +restarts[\s\S]*Stage 3/);
    });
  },
);

describe('a stage', () => {
  const ticking = protocol({
    node,
    properties: [always('at most five ticks', ({ n1 }) => n1!.context.ticks <= 5)],
  });
  const start = startSearch(ticking, { nodes: 2 });
  const hasTicked =
    (ticks: number): SearchGoal =>
    ({ n1 }) =>
      n1!.context.ticks === ticks;

  it('has its own timers, and its own allowance of timeouts', () => {
    const ticked = start.reach('two ticks', hasTicked(2), { timeouts: 2 });
    ticked.reach('four ticks', hasTicked(4), { timeouts: 2 });
    expect(() => ticked.reach('five ticks', hasTicked(5), { timeouts: 2 })).toThrow('cannot reach');
    expect(() => ticked.reach('three ticks', hasTicked(3), { timers: ['n2'], timeouts: 2 })).toThrow(
      'cannot reach',
    );
  });

  it('checks the invariants on the way to its goal', () => {
    expect(() => start.reach('seven ticks', hasTicked(7), { timers: ['n1'] })).toThrow(
      'does not hold: at most five ticks',
    );
  });

  it('fails if it is cut off, and ends within a bound', () => {
    expect(() => start.explore('ticks', { timers: ['n2'], maxStates: 50 })).toThrow(
      'the stage "ticks" was cut off',
    );
    expect(start.explore('ticks', { timers: ['n2'], within: ({ n2 }) => n2!.context.ticks < 9 })).toContain(
      'no violation',
    );
  });

  it('names a goal that throws, and keeps its error as the cause', () => {
    const cause = new TypeError('no log');
    const goal = () => {
      throw cause;
    };
    expect(() => start.reach('a log', goal)).toThrow(
      expect.objectContaining({
        message: expect.stringMatching(/^the goal of the stage "a log" throws: no log; it gets /),
        cause,
      }),
    );
  });

  it('refuses a request that neither the workload nor a node knows', () => {
    const wildcard = createMachine({ on: { '*': { actions: () => {} }, join: { actions: () => {} } } });
    const explore = (chart: AnyStateMachine, workload: 'lin-kv' | null, body: ScriptedRequest[1]) => () =>
      startSearch(
        protocol({ node: chart, ...(workload && { workload }), properties: [always('true', () => true)] }),
      ).explore('a request', {
        requests: { c1: [['n1', body]] },
        timers: [],
      });
    const unknown = 'c1 sends "reed" in the stage "a request", but the workload lin-kv has no such request';
    expect(explore(node, 'lin-kv', { type: 'reed' })).toThrow(unknown);
    expect(explore(wildcard, 'lin-kv', () => ({ type: 'reed' }))).toThrow(unknown);
    expect(explore(node, null, { type: 'reed' })).toThrow('no node has a transition for it');
    expect(explore(createMachine({}), 'lin-kv', { type: 'read', key: 0 })).toThrow(
      'no node has a transition',
    );
    expect(explore(wildcard, 'lin-kv', { type: 'join' })).not.toThrow();
  });

  it('refuses an async goal, and arguments in the wrong places', () => {
    expect(() => start.reach('never', (async () => false) as never)).toThrow('returns a promise');
    expect(() => start.explore({ timers: [] } as never)).toThrow('a stage has no name');
    expect(() => start.explore('a goal', hasTicked(1) as never)).toThrow('are not an object');
    expect(() => startSearch(ticking, { node: 5 } as never)).toThrow('has no option "node"');
  });

  it.each<[object, string]>([
    [{ link: [] }, 'has no option "link"'],
    [{ links: ['n1', 'n2'] }, '"links" of the stage "bad" is not valid; it takes a list of groups'],
    [{ crashes: 'n1' }, 'or a list of nodes'],
    [{ requests: WRITE, links: async () => false }, 'a function that is not async'],
    [{ timers: ['n9'] }, 'not "n9"'],
    [{ timeouts: -1 }, 'a whole number from 0'],
    [{ requests: { c2: WRITE.c1 } }, 'c1 before c2'],
    [{ requests: { c1: WRITE.c1[0] } }, 'a list of [node, body] pairs'],
    [{ crashes: ['c1'] }, 'only nodes that may crash'],
    [{ crashes: ['n1', 'n1'] }, 'must name nodes that run'],
  ])('refuses the options %j', (options, message) => {
    expect(() => start.explore('bad', options)).toThrow(message);
  });
});

it('gives the goal of a protocol with roles its whole status', () => {
  const start = startSearch(protocol({ roles: { server: { node, count: 2 } }, workload: 'lin-kv' }));
  const goal: SearchGoal = (_, { history, down, roles, sent }) =>
    down.length === 0 && history.length === 1 && roles.server!.n1!.context.value === 7 && sent.length > 0;
  expect(() => start.reach('a write', goal, { requests: WRITE, timers: [] })).not.toThrow();
});
