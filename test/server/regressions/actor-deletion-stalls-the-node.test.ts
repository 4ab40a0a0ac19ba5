/** The deletion of an actor removed its whole history and all its dead letters in one turn. */

import { expect, it } from 'vitest';
import { toJson } from '../../../machines/util/json-text.ts';
import { advance, runToEnd } from '../../../src/core/util/sliced.ts';
import type { ActorChange, ActorRow } from '../../../src/server/wire/actor-changes.ts';
import { encodeChange } from '../../../src/server/wire/actor-encoding.ts';
import { createServerState } from '../support/served-state.ts';

const name = 't/a';
const summary = { value: '"a"', status: 'active', version: '', stamp: '', isRetrying: false };
const row = { view: '{}', details: '', dueMs: null, needsRecovery: false, summary, fields: {} } as ActorRow;

it.for<[string, (id: string) => Partial<ActorChange>]>([
  ['a long history', () => ({ step: { cause: toJson('x'.repeat(5000)), limit: 1000 } })],
  [
    'many dead letters',
    (id) => ({ sent: [{ id, from: name, to: name, sentMs: 0, event: '{}', isDeadLetter: true }] }),
  ],
])('an actor with %s is deleted in slices, and stays intact until the last one', ([, grow]) => {
  const state = createServerState();
  const apply = (change: Partial<ActorChange>) => {
    const op = encodeChange({ name, timeMs: 0, ...change });
    return state.applyEntry(state.appliedIndex + 1, { op, term: 1, origin: null, number: 0, bytes: 0 });
  };
  const observe = () => ({
    revision: state.stateMachine.revision,
    names: Array.from(state.items.scan(''), ([key]) => key),
  });
  for (let id = 0; id < 200; id += 1) runToEnd(apply({ row, ...grow(`${id}`) }));
  const before = observe();

  const deletion = apply({ row: null, discarded: 'deadLetters' });
  let slices = 0;
  for (; !advance(deletion, 20).done; slices += 1) expect(observe()).toEqual(before);

  expect(slices).toBeGreaterThanOrEqual(10);
  expect(observe()).toEqual({ revision: 201, names: [expect.stringMatching(/^delet/)] });
});
