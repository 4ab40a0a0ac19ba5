import assert from 'node:assert/strict';
import {
  type CauseType,
  type DurableActorEvent,
  durableActorMachine,
  type Resting,
} from '../../../machines/server/durable-actor.machine.ts';
import type { Model, Reference } from '../../../src/tools/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof durableActorMachine;

const CAUSES: readonly DurableActorEvent[] = [
  ...(
    [
      'create',
      'pause',
      'resume',
      'replace',
      'fire',
      'discard',
      'remove',
      'migrate',
      'timer',
      'invocation',
    ] as const
  ).map((type) => ({
    type,
  })),
  ...[true, false].map((hasInput) => ({ type: 'send', hasInput }) as const),
  ...[true, false].map((hasInput) => ({ type: 'message', hasInput }) as const),
  ...[true, false].map((hasDeadLetters) => ({ type: 'retry', hasDeadLetters }) as const),
  ...[true, false].map((isOutdated) => ({ type: 'recover', isOutdated }) as const),
];
const ENDS: readonly DurableActorEvent[] = [
  ...[true, false].map((isFinal) => ({ type: 'step.taken', isFinal }) as const),
  ...(['step.ignored', 'step.failed', 'step.unreadable'] as const).map((type) => ({ type })),
];

const model: Model<Machine> = {
  machine: durableActorMachine,
  inputs: [{ isExplicit: false }, { isExplicit: true }],
  events({ value, context }) {
    if (value !== 'stepping') return CAUSES;
    return context.step?.cause === 'message' ? [...ENDS, { type: 'step.unknown' }] : ENDS;
  },
  serialize: ({ value, context }) => JSON.stringify([value, context]),
};

/**
 * Every request gets a write, an erasure or a refusal. A message is never lost to a failure, and a failure never writes a
 * state.
 */
const reference: Reference<Machine> = ({ isExplicit }) => {
  let state: Resting = 'absent';
  let running: CauseType | null = null;
  return ({ event, after, effects }) => {
    const { type } = event;
    const cause = running ?? type;
    const isRequest = ['create', 'send', 'retry', 'pause', 'resume', 'replace', 'fire', 'migrate'].includes(
      cause,
    );
    const said: string[] = [];
    if (running === null) {
      const runs = {
        absent:
          type === 'create' ||
          ((event.type === 'send' || event.type === 'message') && (event.hasInput || !isExplicit)),
        active:
          [
            'send',
            'message',
            'timer',
            'invocation',
            'recover',
            'resume',
            'replace',
            'fire',
            'migrate',
          ].includes(type) ||
          (event.type === 'retry' && event.hasDeadLetters),
        paused: ['resume', 'replace', 'migrate'].includes(type),
        suspended:
          ['retry', 'resume', 'replace'].includes(type) || (event.type === 'recover' && event.isOutdated),
        done: ['replace', 'message', 'migrate'].includes(type),
      }[state];
      if (runs) [running, said[0]] = [type as CauseType, 'run'];
      else if (type === 'remove') [state, said[0]] = ['absent', 'erase'];
      else if (type === 'discard') said.push('discard');
      else if (type === 'pause' && (state === 'active' || state === 'paused'))
        [state, said[0]] = ['paused', 'pause'];
      else if (isRequest) said.push('refuse');
      else if (type === 'message') said.push('hold');
    } else {
      running = null;
      const staysPaused = state === 'paused' && (cause === 'replace' || cause === 'migrate');
      if (event.type === 'step.taken' && staysPaused && !event.isFinal) said.push('write', 'pause');
      else if (event.type === 'step.taken') [state, said[0]] = [event.isFinal ? 'done' : 'active', 'write'];
      else if (type === 'step.unknown') said.push('keep');
      else if (isRequest) said.push('refuse');
      else if (type === 'step.failed' && state === 'active') [state, said[0]] = ['suspended', 'suspend'];
      if (cause === 'message' && (type === 'step.failed' || type === 'step.unreadable')) said.push('hold');
    }
    assert.deepEqual(
      effects.map((effect) => effect.type),
      said,
    );
    assert.equal(after.value, running === null ? state : 'stepping');
    assert.deepEqual(after.context, { isExplicit, step: running && { cause: running, from: state } });
  };
};

export const durableActorTests = chartTests<Machine>({
  machine: durableActorMachine,
  // Five resting states for each input. A step begins with ten causes in active, three in paused, four in suspended, three
  // in done, and three in absent.
  worlds: [{ model, states: 2 * (5 + 10 + 3 + 4 + 3 + 3) }],
  walks: [{ model, seed: 1, count: 40, steps: 30 }],
  reference,
  equivalent: {
    '(root) replace: leads to absent': 'only the state absent uses this handler, and it has no entry actions',
    'stepping step.taken #3: leads to unchanged':
      'the step has ended, so unchanged goes on to active at once',
  },
});
