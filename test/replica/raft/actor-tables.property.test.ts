import fc from 'fast-check';
import { expect, it } from 'vitest';
import type { BackupRecord } from '../../../machines/backup.ts';
import type { ActorRow } from '../../../machines/durable/changes.ts';
import { encodeRow } from '../../../machines/durable/encoding.ts';
import { isStateItem } from '../../../src/protocol/state-items.ts';
import type { HistoryEntry } from '../../../src/protocol/stored-actors.ts';
import { ActorTables } from '../../../src/replica/raft/actor-tables.ts';
import { backupPages } from '../../../src/replica/raft/backup.ts';
import { StateItems } from '../../../src/replica/raft/state-items.ts';

/** One name begins with another one, and one sorts differently by bytes and by code units. */
const NAMES = ['t/a', 't/a/8', 't/😀'];
const actor = fc.constantFrom(...NAMES);
const command = fc.oneof(
  {
    weight: 8,
    arbitrary: fc.record({
      actor,
      steps: fc.array(fc.constantFrom('short', 'short', 'long'), { minLength: 1, maxLength: 20 }),
      limit: fc.constantFrom(0, 1, 7, 8, 9, 20, 100),
    }),
  },
  fc.record({ actor }),
  fc.constant('restore'),
);

const rowOf = (context: string): ActorRow => ({
  view: `{"value":"a","status":"active","context":"${context}"}`,
  details: '',
  dueMs: null,
  needsRecovery: false,
});

function backupOf(items: StateItems): BackupRecord[] {
  return [...backupPages(items.freeze(null))].flat().map((line) => JSON.parse(line));
}

it('histories of short and long steps are lists with a limit, also after a restore, and leave nothing behind', () => {
  fc.assert(
    fc.property(fc.array(command, { maxLength: 15 }), fc.nat(), (commands, cursor) => {
      let items = new StateItems();
      let tables = new ActorTables(items);
      const model = new Map<string, HistoryEntry[]>();
      let index = 0;
      for (const one of commands) {
        if (one === 'restore') {
          const records = backupOf(items);
          items = new StateItems();
          tables = new ActorTables(items);
          for (const record of records) tables.load(record as never);
        } else if (!('steps' in one)) {
          tables.apply({ name: one.actor, timeMs: 0, row: null }, ++index);
          model.delete(one.actor);
        } else {
          for (const size of one.steps) {
            const row = rowOf(`${++index}`.padEnd(size === 'long' ? 500 : 0));
            tables.apply(
              { name: one.actor, timeMs: 0, row, emitted: '[]', step: { cause: 'c', limit: one.limit } },
              index,
            );
            const all = [
              ...(model.get(one.actor) ?? []),
              { index, step: { cause: 'c', view: row.view, emitted: '[]' } },
            ];
            model.set(one.actor, all.slice(Math.max(0, all.length - one.limit)));
          }
        }
      }
      const records = backupOf(items);
      for (const name of NAMES) {
        const steps = model.get(name) ?? [];
        for (const after of [0, cursor % (index + 1)])
          expect([...tables.history(name, after).steps()]).toEqual(steps.filter((one) => one.index > after));
        const saved = records.flatMap((one) => ('history' in one && one.history === name ? one.index : []));
        expect(saved.sort((a, b) => a - b)).toEqual(steps.map((one) => one.index));
      }
      expect([...items.scan('')].filter((item) => !isStateItem(item))).toEqual([]);
      for (const name of NAMES) tables.apply({ name, timeMs: 0, row: null }, ++index);
      expect([...items.scan('')].filter(([name]) => !name.startsWith('deleted/'))).toEqual([]);
    }),
  );
});

it('a restored history goes on in blocks, and eight short steps make one item', () => {
  const items = new StateItems();
  const tables = new ActorTables(items);
  tables.load({ actor: 't/a', index: 2, since: 0, steps: [0, 2], row: encodeRow(rowOf('')) });
  for (const number of [0, 1])
    tables.load({
      history: 't/a',
      number,
      index: number + 1,
      before: number,
      step: ['c', rowOf('').view, '[]'],
    });
  for (let index = 3; index <= 17; index += 1)
    tables.apply(
      { name: 't/a', timeMs: 0, row: rowOf(''), emitted: '[]', step: { cause: 'c', limit: 16 } },
      index,
    );
  expect(Array.from(tables.history('t/a', 0).steps(), ({ index }) => index)).toEqual(
    Array.from({ length: 16 }, (_, i) => i + 2),
  );
  expect(
    Array.from(items.scan(''), ([name]) => name).filter((name) => /^(blocks|history)/.test(name)),
  ).toEqual(['blocks/t/a/0', 'blocks/t/a/8', 'history/t/a/1']);
});
