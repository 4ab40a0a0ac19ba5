import { describe, expect, it } from 'vitest';
import { assign, createMachine, raise, spawnChild } from 'xstate';
import { always, eventually, send } from '../../../../src/core/maelstrom/protocol/index.ts';
import { check } from '../../../../src/tools/model-check/check.ts';
import { mergeCoverage } from '../../../../src/tools/workloads/transition-coverage.ts';
import { define, type Options, startingWith } from './define.ts';

const ANYTHING: Options = { properties: [always('anything', () => true)] };
const SEARCHES = {
  plain: {},
  decoupled: { batch: 1, edgesPerMove: 0 },
  symbolic: { batch: 1, edgesPerMove: Number.POSITIVE_INFINITY },
};

function listUntaken(config: object, options: Options = {}, bounds = {}): string[] {
  const { unexercised = [] } = check(define(config, { ...ANYTHING, ...options }), { nodes: 2, ...bounds });
  return unexercised.flatMap((gap) => /^the transition "(.*)"$/.exec(gap)?.[1] ?? []);
}

describe('check lists the transitions that no run takes', () => {
  const isFromNobody = ({ event }: { event: { src: string } }) => event.src === 'nobody';

  it.each(Object.entries(SEARCHES))('by state, event and guard, in the %s search', (_, search) => {
    const config = {
      initial: 'starting',
      on: { noop: {}, unused: {} },
      states: {
        starting: { always: [{ guard: () => true, target: 'idle' }, { target: 'done' }] },
        idle: {
          on: {
            go: { target: 'asking', actions: [send('n2', { type: 'ask' }), send('n2', { type: 'noop' })] },
            ask: [{ guard: isFromNobody }, { guard: isFromNobody }, { target: 'done' }],
          },
        },
        // Other runs reach the target of the later timer.
        asking: { after: { 100: 'done', 1000: 'done' } },
        done: {},
      },
    };
    expect(listUntaken(config, { network: { duplicating: false } }, search)).toEqual([
      'root: unused',
      'starting: always [else]',
      'idle: ask [isFromNobody], branch 1',
      'idle: ask [isFromNobody], branch 2',
      'asking: after 1 s',
    ]);
  });

  it('of children, also of those that a factory creates', () => {
    const createWorker = () => createMachine({ id: 'worker', on: { stop: {} } });
    const config = {
      invoke: { id: 'helper', src: createMachine({ after: { 5: {} }, on: { stop: {} } }) },
      on: { go: { actions: assign(({ spawn }) => ({ worker: spawn(createWorker()) })) } },
    };
    expect(listUntaken(config)).toEqual(['root of helper: stop', 'root of worker: stop']);
    expect(listUntaken({ entry: spawnChild(createWorker()), on: { go: {} } })).toEqual([
      'root of worker: stop',
    ]);
  });

  it('of a child whose name and states another child has, too', () => {
    const createPhase = () => createMachine({ after: { 5: {} } });
    const config = {
      initial: 'first',
      states: {
        first: { invoke: { id: 'phase', src: createPhase() }, on: { unused: 'second' } },
        second: { invoke: { id: 'phase', src: createPhase() } },
      },
    };
    expect(listUntaken(config)).toContain('root of phase #2: after 5 ms');
  });

  it('of a child without an id, if `spawnChild` starts another one with the same states', () => {
    const createChild = (goes: boolean) => createMachine({ after: { 5: { guard: () => goes } } });
    const entry = [spawnChild(createChild(true), { id: 'x' }), spawnChild(createChild(false), { id: 'y' })];
    expect(listUntaken({ entry, on: { go: {} } })).toEqual([expect.stringMatching(/^root of y: after 5 ms/)]);
  });

  it('of children without an id that a function spawns, but once for the copies from a factory', () => {
    const createStopping = () => createMachine({ entry: raise({ type: 'stop' }), on: { stop: {} } });
    const createIdle = (number: number) => createMachine({ context: { number }, on: { stop: {} } });
    const entry = assign(({ spawn }) => ({
      children: [spawn(createStopping()), spawn(createIdle(1)), spawn(createIdle(2))],
    }));
    expect(listUntaken({ entry, on: { go: {} } })).toEqual([
      expect.stringMatching(/^root of a child #[0-9a-f]{6}: stop$/),
    ]);
  });

  it('but not those of two random choices with the same outcome', () => {
    const isHeads = () => Math.floor(Math.random() * 2) === 0;
    expect(listUntaken({ on: { go: [{ guard: isHeads }, {}] } }, { network: { lossy: false } })).toEqual([]);
  });

  it('such as a timeout that a synchronous network rules out', () => {
    const config = {
      on: { ping: { actions: send('n1', { type: 'pong' }) } },
      ...startingWith({
        waiting: { entry: send('n2', { type: 'ping' }), on: { pong: 'done' }, after: { 100: 'done' } },
        done: {},
      }),
    };
    expect(listUntaken(config)).toEqual([]);
    expect(listUntaken(config, { network: { synchronous: true } })).toEqual(['waiting: after 100 ms']);
  });
});

describe('check names the timers that a bound has kept from firing', () => {
  const retrying = {
    initial: 'asking',
    states: { asking: { after: { 100: { target: 'asking', reenter: true } } } },
  };
  const deadline = startingWith({ collecting: { ...retrying, after: { 1000: 'done' } }, done: {} });
  const listUnfired = (config: object, timeouts: number, options: Options = {}) =>
    check(define(config, { ...ANYTHING, ...options }), { nodes: 1, timeouts }).unfired;
  const KEPT = ['--timeouts 1 kept "collecting: after 1 s" from firing'];

  it('such as a deadline behind a retry', () => {
    expect(listUnfired(deadline, 1)).toEqual(KEPT);
    expect(listUnfired(deadline, 2)).toEqual([]);
  });

  it('even if it fires after the faults have ended, where no invariant is checked', () => {
    const isNotCollecting = eventually('it ends', (nodes: object) => Object.values(nodes)[0].matches('done'));
    expect(listUnfired(deadline, 1, { properties: [isNotCollecting] })).toEqual(KEPT);
  });

  it('such as a delayed event whose transition is taken without it', () => {
    const entry = [raise({ type: 'give-up' }), raise({ type: 'give-up' }, { delay: 1000 })];
    const config = startingWith({ collecting: { ...retrying, entry, on: { 'give-up': {} } } });
    expect(listUnfired(config, 1)).toEqual(['--timeouts 1 kept the delayed event "give-up" from firing']);
  });

  it('such as the branch for the last attempt, under --timeouts or "within"', () => {
    type Counting = { context: { attempts: number } };
    const isLast = ({ context }: Counting) => context.attempts === 3;
    const count = assign(({ context }) => ({ attempts: context.attempts + 1 }));
    const after = {
      100: [
        { guard: isLast, target: 'done' },
        { target: 'asking', reenter: true, actions: count },
      ],
    };
    const config = { context: { attempts: 0 }, ...startingWith({ asking: { after }, done: {} }) };
    const timer = '"asking: after 100 ms [isLast]"';
    expect(listUnfired(config, 2)).toEqual([`--timeouts 2 kept ${timer} from firing`]);
    const within: Options['within'] = ({ n1 }) => n1?.context.attempts < 2;
    expect(listUnfired(config, 9, { within })).toEqual([`"within" kept ${timer} from firing`]);
    expect(listUnfired(config, 4)).toEqual([]);
  });

  it('but not a timer that an earlier one always cancels', () => {
    const config = startingWith({ asking: { after: { 100: 'done', 1000: 'done' } }, done: {} });
    expect(listUnfired(config, 1)).toEqual([]);
  });
});

it('a campaign lists the transitions of a child that only some of its runs have spawned', () => {
  const withChild = { taken: ['root: go'], untaken: ['root: stop', 'root of worker: stop'] };
  const without = { taken: ['root: stop'], untaken: ['root: go'] };
  expect(mergeCoverage(withChild, without).untaken).toEqual(['root of worker: stop']);
});
