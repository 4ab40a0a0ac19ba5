import assert from 'node:assert/strict';
import { lwwRegisterMachine } from '../../../machines/register/lww.machine.ts';
import type { LwwEntry } from '../../../machines/register/lww-entry.ts';
import type { Model, Reference } from '../../../src/tools/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof lwwRegisterMachine;

const FEW: readonly LwwEntry[] = [
  { ts: 1, deleted: false, value: 'a' },
  { ts: 1, deleted: false, value: 'b' },
  { ts: 1, deleted: true, value: null },
  // Less than a second later, and with a value that loses every tie.
  { ts: 1.001, deleted: false, value: '' },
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

/** The rule of docs/protocol.md: the latest timestamp wins, then a deletion, then the value whose JSON sorts last. */
function findWinner(entries: readonly LwwEntry[]): LwwEntry | null {
  const latestTs = Math.max(...entries.map(({ ts }) => ts));
  const latest = entries.filter(({ ts }) => ts === latestTs);
  const lastText = latest
    .map(({ value }) => JSON.stringify(value))
    .sort()
    .at(-1);
  return (
    latest.find(({ deleted }) => deleted) ??
    latest.find(({ value }) => JSON.stringify(value) === lastText) ??
    null
  );
}

/** The register has to hold the winner of all entries that it has received. */
const reference: Reference<Machine> = () => {
  const heard: LwwEntry[] = [];
  return ({ event, after, effects }) => {
    const before = findWinner(heard);
    if (event.type !== 'entry.read') heard.push(event.entry);
    const entry = findWinner(heard);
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
