import { expect, it } from 'vitest';
import { createMachine, setup } from 'xstate';
import {
  eventually,
  eventuallyAlways,
  protocol,
  send,
} from '../../../../src/core/maelstrom/protocol/index.ts';
import { check } from '../../../../src/tools/model-check/index.ts';
import { concludeRounds } from '../../../../src/tools/model-check/protocol/report.ts';
import { checkInRounds } from '../../../../src/tools/model-check/protocol/rounds.ts';

/** What `check` says about timers and messages that are late. */

const RELIABLE = { lossy: false, duplicating: false };
const other = ({ context }: { context: { id: string } }) => (context.id === 'n1' ? 'n2' : 'n1');

/** Two people in a corridor. Each steps aside after a delay, unless the other has done so first. */
function corridor(delaysMs: Record<string, number>, synchronous = false) {
  const node = setup({
    types: { context: {} as { id: string }, input: {} as { id: string } },
    delays: { pause: ({ context }) => delaysMs[context.id]! },
  }).createMachine({
    context: ({ input }) => ({ id: input.id }),
    initial: 'blocked',
    states: {
      blocked: {
        after: { pause: { target: 'moved', actions: send(other, { type: 'moved' }) } },
        on: { moved: 'passed' },
      },
      moved: { on: { moved: 'blocked' } },
      passed: {},
    },
  });
  return protocol({
    node,
    nodeCount: 2,
    failures: 'none',
    network: { ...RELIABLE, ordered: true, synchronous },
    properties: [
      eventually('one passes', (nodes) => Object.values(nodes).some((one) => one.matches('passed'))),
    ],
  });
}

it('finds a livelock that needs a timer to be slightly late, and says so', () => {
  expect(check(corridor({ n1: 100, n2: 110 }), { timeouts: 0 })).toMatchObject({
    property: 'one passes',
    text: expect.stringContaining('slightly late'),
  });
});

it('lets delays that differ by a third break the symmetry', () => {
  expect(check(corridor({ n1: 150, n2: 200 }), { timeouts: 0 }).verdict).toBe('holds');
});

it('keeps timers on time on a synchronous network, and says that its messages take no time', () => {
  const { verdict, text } = check(corridor({ n1: 100, n2: 110 }, true));
  expect(verdict).toBe('holds');
  expect(text).toContain('runs in which a message takes time');
  expect(text).not.toContain('all properties hold');
});

const heartbeats = protocol({
  roles: {
    leader: {
      node: createMachine({
        initial: 'leading',
        states: {
          leading: {
            after: { 100: { target: 'leading', reenter: true, actions: send('n2', { type: 'beat' }) } },
          },
        },
      }),
    },
    follower: {
      node: createMachine({
        on: { beat: { target: '.following', reenter: true } },
        initial: 'following',
        states: { following: { after: { 110: 'suspecting' } }, suspecting: {} },
      }),
    },
  },
  failures: 'none',
  properties: [eventuallyAlways('n2 follows', ({ n2 }) => n2!.matches('following'))],
});

it('never lets a late timer overtake another one', () => {
  expect(check(heartbeats, { timeouts: 1 }).verdict).toBe('holds');
});

it('is unknown if only rounds without a timeout have ended, unless the user has asked for those', () => {
  const conclude = (options: object) =>
    concludeRounds(checkInRounds(heartbeats, { timeMs: 1e9, ...options })).line;
  expect(conclude({ maxStates: 1 })).toMatch(/^UNKNOWN: no round in which a timer fires has ended/);
  expect(conclude({ maxStates: 1, fixed: { timeouts: 0 } })).toMatch(
    /^OK: no violation found with 0 timeouts/,
  );
});
