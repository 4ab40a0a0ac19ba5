import assert from 'node:assert/strict';
import { type TokenWaitEvent, tokenWaitMachine } from '../../../machines/session/token-wait.machine.ts';
import type { Model, Reference } from '../../../src/tools/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof tokenWaitMachine;

const BOTH = [true, false];

const model: Model<Machine> = {
  machine: tokenWaitMachine,
  inputs: BOTH.map((mayWait) => ({ mayWait })),
  events({ value, status }): TokenWaitEvent[] {
    if (status !== 'active') return [];
    if (value === 'checking') return BOTH.map((isLost) => ({ type: 'wait.began', isLost }));
    return [{ type: 'token.covered' }, ...BOTH.map((isLost) => ({ type: 'wait.timeout', isLost }) as const)];
  },
  serialize: ({ value, context }) => JSON.stringify([value, context]),
};

const FOR_PUSH = [{ type: 'timer.set', timer: 'wait', ms: 100 }];
const FOR_SYNC = [{ type: 'timer.set', timer: 'wait', ms: 250 }, { type: 'sync' }];

/** A request is served only when its token is covered, and refused only after all waits that could help. */
const reference: Reference<Machine> = ({ mayWait }) => {
  const waits = mayWait ? [FOR_PUSH, FOR_SYNC] : [];
  return ({ event, after, effects }) => {
    const wait = event.type === 'token.covered' ? undefined : waits.shift();
    const verdict = event.type === 'token.covered' ? 'covered' : event.isLost ? 'lost' : 'behind';
    assert.deepEqual(effects, wait ?? [{ type: 'finish', verdict }]);
    assert.equal(after.status, wait === undefined ? 'done' : 'active');
  };
};

export const tokenWaitTests = chartTests<Machine>({
  machine: tokenWaitMachine,
  worlds: [{ model, states: 9 }],
  walks: [{ model, seed: 5, count: 10, steps: 4 }],
  reference,
});
