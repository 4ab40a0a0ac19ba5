import assert from 'node:assert/strict';
import {
  type ExecutorEnding,
  type ExecutorEvent,
  executorMachine,
} from '../../../machines/server/executor.machine.ts';
import type { Model, Reference } from '../../../src/tools/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof executorMachine;

const MAX_SILENT_TICKS = 2;
const endingOf = (suspect: ExecutorEnding['suspect'], isCertain = false): ExecutorEnding => ({
  reason: 'a reason',
  suspect,
  isCertain,
});
const UNKNOWN = endingOf(null);
const ENDINGS = [
  UNKNOWN,
  endingOf({ actor: 't/a', id: 1 }),
  endingOf({ actor: 't/a', id: 1 }, true),
  endingOf('module'),
];

function eventsIn(state: unknown, endings: readonly ExecutorEnding[]): readonly ExecutorEvent[] {
  if (state === 'stopped') return [];
  const ends = (state === 'running' ? endings : [UNKNOWN]).map(
    (ending) => ({ type: 'ended', ending }) as const,
  );
  if (state === 'stopping') return [{ type: 'tick' }, ...ends];
  const always = [{ type: 'tick' }, { type: 'stop' }] as const;
  if (state === 'backingOff') return always;
  if (state === 'starting') return [...always, ...ends, { type: 'loaded' }];
  return state === 'running'
    ? [...always, ...ends, { type: 'heartbeat' }, { type: 'ownership.ended' }]
    : [...always, ...ends];
}

function modelOf(events: Model<Machine>['events']): Model<Machine> {
  const inputs = [{ maxSilentTicks: MAX_SILENT_TICKS }];
  return {
    machine: executorMachine,
    inputs,
    events,
    serialize: ({ value, context }) => JSON.stringify([value, context]),
  };
}

/** All events, while a start takes at most one tick and fails at most once. */
const usual = modelOf(({ value, context }) =>
  eventsIn(value, ENDINGS).filter(
    ({ type }) =>
      value !== 'starting' ||
      ((type !== 'tick' || context.ticks < 1) && (type !== 'ended' || context.failedStarts < 1)),
  ),
);
/** Starts that never end. */
const slowStarts = modelOf(({ value, context }) => {
  if (value === 'running') return [{ type: 'ownership.ended' }];
  if (value === 'retiring') return [{ type: 'ended', ending: UNKNOWN }];
  const tick = context.ticks <= 241 ? [{ type: 'tick' } as const] : [];
  return context.hasLoaded ? tick : [...tick, { type: 'loaded' }];
});
/** Starts that fail again and again. */
const failing = modelOf(({ value, context }) => {
  if (value === 'running') return [{ type: 'ended', ending: UNKNOWN }];
  if (value === 'backingOff') return [{ type: 'tick' }];
  const fails = context.hasLoaded && context.failedStarts < 7;
  return [fails ? { type: 'ended', ending: UNKNOWN } : { type: 'loaded' }];
});

/** The same as a loop. Every ending of a running executor is recovered from. */
const reference: Reference<Machine> = () => {
  let state = 'starting';
  let ticks = 0;
  let hasLoaded = false;
  let failedStarts = 0;
  let reportsTasks = false;
  return ({ event, after, effects }) => {
    const said: object[] = [];
    const wait = { type: 'wait', ticks: 1 };
    const enter = (next: string, ...all: object[]) => {
      state = next;
      ticks = 0;
      said.push(...all);
    };
    const tick = (limit: number, ...more: object[]) => {
      if (ticks >= limit) return said.push({ type: 'kill' });
      ticks += 1;
      return said.push(wait, ...more);
    };
    const start = () => enter('starting', { type: 'spawn', reportsTasks }, wait);
    if (event.type === 'heartbeat') ticks = 0;
    else if (event.type === 'ownership.ended') enter('retiring', wait, { type: 'finish' });
    else if (event.type === 'loaded') {
      hasLoaded = true;
      failedStarts = 0;
      enter('running', wait, { type: 'resume' });
    } else if (event.type === 'stop') {
      if (state === 'starting') enter('stopped', { type: 'kill' });
      else if (state === 'backingOff') enter('stopped');
      else enter('stopping', wait, { type: 'finish' });
    } else if (event.type === 'tick') {
      if (state === 'backingOff') start();
      else if (state === 'starting') tick(hasLoaded ? 240 : Number.POSITIVE_INFINITY);
      else if (state === 'running') tick(MAX_SILENT_TICKS, { type: 'ping' });
      else tick(4);
    } else if (state === 'stopping') enter('stopped');
    else if (state === 'retiring') start();
    else if (state === 'starting') {
      enter(hasLoaded ? 'backingOff' : 'stopped', { type: 'complain', ending: event.ending });
      if (hasLoaded) said.push({ type: 'wait', ticks: [1, 2, 4, 8, 16][failedStarts] ?? 20 });
      failedStarts += 1;
    } else {
      const { ending } = event;
      said.push({ type: 'recover', ending });
      if (!ending.isCertain) reportsTasks = true;
      start();
    }
    assert.deepEqual(effects, said);
    assert.equal(after.value, state);
    if (state !== 'backingOff' && state !== 'stopped') assert.equal(after.context.ticks, ticks);
  };
};

export const executorTests = chartTests<Machine>({
  machine: executorMachine,
  worlds: [
    { model: usual, states: 56 },
    { model: slowStarts, states: 486 },
  ],
  walks: [{ model: failing, seed: 1, count: 1, steps: 40 }],
  reference,
});
