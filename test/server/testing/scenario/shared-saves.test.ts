import { expect, it } from 'vitest';
import { assign, createMachine, enqueueActions, fromCallback, fromPromise, setup } from 'xstate';
import { always, scenario } from '../../../../src/main/testing.ts';
import type { StepLog } from '../../../../src/server/testing/scenario/checker.ts';
import { MORE, SOAK } from '../../../support/more.ts';
import { simulateActors } from './simulate.ts';

/** A large actor whose results share saves, under simulated faults. Some results set timers, send or start promises. */

const CALLS = 150;

const tally = createMachine({
  id: 'tally',
  context: { count: 0 },
  on: { ADD: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
});

const wide = setup({
  actors: { call: fromPromise(async () => null), ballast: fromCallback<{ type: string }, string>(() => {}) },
}).createMachine({
  id: 'wide',
  context: { tally: '', started: 0, ended: [] as string[], sent: 0, timers: 0 },
  initial: 'idle',
  states: {
    idle: {
      on: {
        START: {
          target: 'waiting',
          actions: enqueueActions(({ enqueue, event }) => {
            enqueue.assign({ tally: event.tally, started: CALLS });
            for (let call = 0; call < CALLS; call += 1) enqueue.spawnChild('call', { id: `c${call}` });
          }),
        },
      },
    },
    waiting: {
      // The input makes the row large, and keeps the responses short.
      invoke: { src: 'ballast', input: 'x'.repeat(50_000) },
      on: {
        'xstate.done.actor.*': {
          actions: enqueueActions(({ context, event, enqueue }) => {
            const turn = context.ended.length % 12;
            enqueue.assign({ ended: [...context.ended, event.actorId] });
            enqueue.stopChild(event.actorId);
            if (turn === 0) {
              enqueue.assign({ timers: context.timers + 1 });
              enqueue.raise({ type: 'DUE' }, { delay: 100 });
            } else if (turn === 4) {
              enqueue.assign({ sent: context.sent + 1 });
              enqueue.sendTo(({ system }) => system.get(`tally/${context.tally}`), { type: 'ADD' });
            } else if (turn === 8) {
              enqueue.assign({ started: context.started + 1 });
              enqueue.spawnChild('call', { id: `c${context.started}` });
            }
          }),
        },
        DUE: { actions: assign({ timers: ({ context }) => context.timers - 1 }) },
      },
    },
  },
});

const fanOut = scenario({
  actors: { wide, tally },
  events: (ids) => ({ wide: [{ type: 'START', tally: ids.tally }] }),
  results: { call: [{ output: null }] },
  properties: [
    always(
      'no result counts twice',
      ({ wide: { context } }) => new Set(context.ended).size === context.ended.length,
    ),
    always('no timer fires twice', ({ wide }) => wide.context.timers >= 0),
    always(
      'each message arrives once',
      ({ wide, tally }, inFlight) => tally.context.count + inFlight.length === wide.context.sent,
    ),
  ],
});

const NEMESIS = 'kill:leader@0.5,partition@0.5,executor-dies@0.5';

it.each(Array.from({ length: MORE }, (_, at) => at + 1))(
  'shared saves survive the faults of seed %i',
  (seed) => {
    const run = simulateActors(fanOut, seed, {
      nodes: '3',
      'time-limit': '4',
      rate: SOAK ? '40' : '10',
      nemesis: NEMESIS,
    });
    expect(run.failure).toBeNull();
    const changes = run.history
      .flatMap(({ f, type, value }) => (f === 'commits' && type === 'ok' ? (value as StepLog).entries : []))
      .map(({ change }) => change)
      .filter(({ name }) => name.startsWith('wide/'));
    expect(changes.some(({ cause }) => JSON.parse(cause).earlierKeys?.length > 0)).toBe(true);
    const latest = new Map(changes.flatMap(({ name, row }) => (row ? [[name, row]] : [])));
    for (const { view } of latest.values()) {
      const { ended, started, timers } = JSON.parse(view).context;
      expect([ended.length, timers]).toEqual([started, 0]);
    }
  },
);
