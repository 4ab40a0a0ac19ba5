import assert from 'node:assert/strict';
import {
  type CauseType,
  type DurableActorEvent,
  durableActorMachine,
  type Resting,
} from '../../../machines/durable/durable-actor.machine.ts';
import type { Model, Reference } from '../../../src/testing/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof durableActorMachine;

const CAUSES: readonly DurableActorEvent[] = [
  ...(['create', 'send', 'retry', 'remove', 'message', 'timer', 'invocation'] as const).map((type) => ({
    type,
  })),
  ...[true, false].map((isOutdated) => ({ type: 'recover', isOutdated }) as const),
];
const ENDS: readonly DurableActorEvent[] = [
  ...[true, false].map((isFinal) => ({ type: 'step.taken', isFinal }) as const),
  ...(['step.ignored', 'step.failed', 'step.unreadable'] as const).map((type) => ({ type })),
];

const model: Model<Machine> = {
  machine: durableActorMachine,
  inputs: [{ isExplicit: false }, { isExplicit: true }],
  events: ({ value }) => (value === 'stepping' ? ENDS : CAUSES),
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
    const isRequest = cause === 'create' || cause === 'send' || cause === 'retry';
    const said: string[] = [];
    if (running === null) {
      const runs = {
        absent: type === 'create' || (!isExplicit && (type === 'send' || type === 'message')),
        active: ['send', 'message', 'timer', 'invocation', 'recover'].includes(type),
        suspended: type === 'retry' || (event.type === 'recover' && event.isOutdated),
        done: false,
      }[state];
      if (runs) [running, said[0]] = [type as CauseType, 'run'];
      else if (type === 'remove') [state, said[0]] = ['absent', 'erase'];
      else if (isRequest) said.push('refuse');
      else if (type === 'message' && state !== 'done') said.push('hold');
    } else {
      running = null;
      if (event.type === 'step.taken') [state, said[0]] = [event.isFinal ? 'done' : 'active', 'write'];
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
  // Four resting states for each input. A step begins with five causes in active, two in suspended, and three or one in absent.
  worlds: [{ model, states: 2 * (4 + 5 + 2) + 3 + 1 }],
  walks: [{ model, seed: 1, count: 40, steps: 30 }],
  reference,
});
