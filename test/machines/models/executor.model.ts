import assert from 'node:assert/strict';
import {
  type Ending,
  type ExecutorEvent,
  executorMachine,
} from '../../../machines/durable/executor.machine.ts';
import type { Model, Reference } from '../../../src/testing/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof executorMachine;

const MAX_SILENT_TICKS = 2;
const endingOf = (suspect: Ending['suspect'], isCertain = false): Ending => ({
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
/** More suspects than the chart remembers. Some differ only in their actor, or only in their id. */
const MANY = ['', 't/a', 't/b', 't/c', 't/d', 't/e', 't/f', 't/g', 't/h'].flatMap((actor) =>
  [1, 2].map((id) => endingOf({ actor, id })),
);

/** All steps of an actor are one suspect. Each call is a suspect of its own. */
function nameOf(suspect: Ending['suspect']): string {
  if (suspect === null || suspect === 'module') return String(suspect);
  return suspect.actor || `call ${suspect.id}`;
}

function eventsIn(state: unknown, endings: readonly Ending[]): readonly ExecutorEvent[] {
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
/** Starts that fail again and again, and many suspects. */
const failing = modelOf(({ value, context }) => {
  if (value === 'running') return MANY.map((ending) => ({ type: 'ended', ending }));
  if (value === 'backingOff') return [{ type: 'tick' }];
  const fails = context.suspects.length === 1 && context.failedStarts < 7;
  return [fails ? { type: 'ended', ending: UNKNOWN } : { type: 'loaded' }];
});

/** The same as a loop. An uncertain suspect is blamed the second time, and every ending of a running executor is recovered from. */
const reference: Reference<Machine> = () => {
  let state = 'starting';
  let ticks = 0;
  let hasLoaded = false;
  let failedStarts = 0;
  let reportsTasks = false;
  let suspects: string[] = [];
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
      const name = nameOf(ending.suspect);
      const isBlamed = ending.isCertain || suspects.includes(name);
      said.push({ type: 'recover', ending, culprit: isBlamed ? ending.suspect : null });
      if (!ending.isCertain) {
        reportsTasks = true;
        if (isBlamed) suspects = suspects.filter((one) => one !== name);
        else if (ending.suspect !== null) suspects = [...suspects, name].slice(-8);
      }
      start();
    }
    assert.deepEqual(effects, said);
    assert.equal(after.value, state);
    if (state !== 'backingOff' && state !== 'stopped') assert.equal(after.context.ticks, ticks);
    assert.deepEqual(after.context.suspects.map(nameOf), suspects);
  };
};

export const executorTests = chartTests<Machine>({
  machine: executorMachine,
  worlds: [
    { model: usual, states: 160 },
    { model: slowStarts, states: 486 },
  ],
  walks: [{ model: failing, seed: 1, count: 10, steps: 120 }],
  reference,
});
