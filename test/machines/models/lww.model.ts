import assert from 'node:assert/strict';
import { lwwRegisterMachine } from '../../../machines/register/lww.machine.ts';
import { compareEntries, type LwwEntry } from '../../../machines/register/lww-entry.ts';
import type { Model, Reference } from '../../../src/testing/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof lwwRegisterMachine;

const FEW: readonly LwwEntry[] = [
  { ts: 1, deleted: false, value: 'a' },
  { ts: 1, deleted: false, value: 'b' },
  { ts: 1, deleted: true, value: null },
  { ts: 2, deleted: false, value: null },
];
const MANY: readonly LwwEntry[] = [
  ...FEW,
  { ts: 0, deleted: false, value: '' },
  { ts: 3, deleted: false, value: { a: [1] } },
  { ts: 8.64e12, deleted: true, value: null },
];

function model(entries: readonly LwwEntry[]): Model<Machine> {
  return {
    machine: lwwRegisterMachine,
    inputs: [undefined],
    *events() {
      yield { type: 'entry.read' };
      for (const entry of entries) {
        yield { type: 'entry.put', entry };
        yield { type: 'entry.merged', entry };
      }
    },
    serialize: ({ value, context }) => JSON.stringify([value, context.entry]),
  };
}

/** The register has to hold the last of all received entries in the order of `compareEntries`. */
const reference: Reference<Machine> = () => {
  const heard: LwwEntry[] = [];
  const strongest = () => [...heard].sort(compareEntries).at(-1) ?? null;
  return ({ event, after, effects }) => {
    const before = strongest();
    if (event.type !== 'entry.read') heard.push(event.entry);
    const entry = strongest();
    const isLive = entry !== null && !entry.deleted;
    const state = entry === null ? 'absent' : isLive ? 'live' : 'deleted';
    assert.deepEqual([after.value, after.context.entry], [state, entry]);
    // A put or a read has exactly one answer. A change of the entry is reported once.
    const found = isLive ? { type: 'entry', value: entry.value, ts: entry.ts } : { type: 'missing' };
    const outcome = event.type === 'entry.put' ? { type: 'stamped', ts: event.entry.ts } : found;
    const isChanged = JSON.stringify(entry) !== JSON.stringify(before);
    assert.deepEqual(effects, [
      ...(event.type === 'entry.merged' ? [] : [{ type: 'respond', outcome }]),
      ...(isChanged ? [{ type: 'entry.changed', entry }] : []),
    ]);
  };
};

const BACK = 'the entry decides the state, and it has not changed, so the chart returns to the same state';

export const lwwTests = chartTests<Machine>({
  machine: lwwRegisterMachine,
  // The register is empty or holds one of the entries.
  worlds: [{ model: model(FEW), states: 1 + FEW.length }],
  walks: [{ model: model(MANY), seed: 1, count: 20, steps: 30 }],
  reference,
  equivalent: {
    '(root) entry.put #2: leads to weighing': BACK,
    'live entry.read: leads to weighing': BACK,
    'deleted entry.read: leads to weighing': BACK,
  },
});
