import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { Json } from '../../../../../machines/util/json.ts';
import type { JsonText } from '../../../../../machines/util/json-text.ts';
import { StateItems } from '../../../../../src/core/replica/raft/state-items.ts';
import { readChangedValue, type SnapshotReader } from '../../../../../src/core/runtime/ports.ts';
import { runToEnd } from '../../../../../src/core/util/sliced.ts';
import { isStateItem } from '../../../../../src/core/wire/state-items.ts';
import { ActorTables } from '../../../../../src/server/stores/raft/state/actor-tables.ts';
import { backupPages } from '../../../../../src/server/stores/raft/state/backup.ts';
import type { ActorChange, ActorRow } from '../../../../../src/server/wire/actor-changes.ts';
import { decodeChange, encodeChange, encodeRow } from '../../../../../src/server/wire/actor-encoding.ts';
import type { BackupRecord } from '../../../../../src/server/wire/backup.ts';
import { diffRows } from '../../../../../src/server/wire/delta.ts';
import { SERVED_ITEMS } from '../../../../../src/server/wire/state-items.ts';
import type { HistoryEntry } from '../../../../../src/server/wire/stored-actors.ts';
import { MORE, SOAK } from '../../../../support/more.ts';
import { editText, textEdit } from '../../../../support/text-edits.ts';

/** One name begins with another one, and one sorts differently by bytes and by code units. */
const NAMES = ['t/a', 't/a/8', 't/😀'];
const actor = fc.constantFrom(...NAMES);
/** A write without an event is no step, and changes only the details. */
const write = fc.record({
  view: textEdit,
  details: textEdit,
  event: fc.constantFrom('c', 'c', 'c'.repeat(500), null),
});
const command = fc.oneof(
  {
    weight: 8,
    arbitrary: fc.record({
      actor,
      writes: fc.array(write, { minLength: 1, maxLength: 30, size: 'max' }),
      limit: fc.constantFrom(0, 1, 7, 8, 9, 20, 100),
    }),
  },
  fc.record({ actor }),
  { weight: 4, arbitrary: fc.constantFrom('restore', 'checkpoint', 'restart', 'snapshot') },
);

const HEAD = '{"value":"a","status":"active","context":"';
const rowOf = (context: string, details = '', n?: number): ActorRow => ({
  view: `${HEAD}${context}"}` as JsonText,
  details,
  dueMs: null,
  needsRecovery: false,
  summary: {
    value: '"a"',
    status: 'active',
    version: '',
    stamp: n === undefined ? '' : 's',
    isRetrying: false,
  },
  fields: n === undefined ? {} : { n },
});
const copy = <T>(value: T): T => JSON.parse(JSON.stringify(value));

/** The tables of one node, above a disk that has its latest checkpoint. */
class Node {
  items = new StateItems();
  tables = new ActorTables(this.items);
  index = 0;
  #disk = new Map<string, Json>();

  /** Commits a change as the leader does: with its deltas, and through the log. Returns the row that was applied. */
  commit(name: string, before: ActorRow | undefined, row: ActorRow, step?: ActorChange['step']) {
    const delta = before && diffRows(before, row);
    const change = {
      name,
      timeMs: 0,
      row,
      ...(delta && { delta }),
      ...(step && { step, emitted: '[]' as const }),
    };
    const logged = copy(encodeChange(this.tables.dropHeavyDeltas(change)));
    return runToEnd(this.tables.apply(decodeChange(logged), ++this.index)).row;
  }

  checkpoint(): void {
    this.#disk = new Map(this.#disk);
    for (const change of this.items.takeChanges()) {
      const { name, isNew } = change;
      const value = readChangedValue(change);
      expect(isNew && this.#disk.has(name)).toBe(false);
      if (value === undefined) this.#disk.delete(name);
      else this.#disk.set(name, copy(value));
    }
    this.items.switchToCheckpoint(this.#openDisk());
  }

  restart(): void {
    this.checkpoint();
    this.#start();
  }

  /** Continues as a follower that has received the state as a snapshot. */
  snapshot(): void {
    const items = copy([...this.items.scan('')]);
    expect(items.filter((item) => !isStateItem(item, SERVED_ITEMS))).toEqual([]);
    this.#disk = new Map(items);
    this.#start();
  }

  restore(): void {
    const records = this.backUp();
    this.#disk = new Map();
    this.#start();
    for (const record of records) this.tables.importRecord(record as never);
  }

  backUp(): BackupRecord[] {
    return [...backupPages(this.items.freeze())].flat().map((line) => JSON.parse(line));
  }

  namesIn(prefix: string): string[] {
    return Array.from(this.items.scan(prefix), ([name]) => name);
  }

  #start(): void {
    this.items = new StateItems();
    this.items.reset(this.#openDisk());
    this.tables = new ActorTables(this.items);
  }

  #openDisk(): SnapshotReader {
    const disk = this.#disk;
    const sorted = [...disk].sort(([a], [b]) => (a < b ? -1 : 1));
    const reader: Pick<SnapshotReader, 'get' | 'scan' | 'readAll' | 'close'> = {
      get: (name) => disk.get(name),
      scan: (prefix, from) => sorted.filter(([name]) => name.startsWith(prefix) && name >= from),
      readAll: () => [sorted],
      close() {},
    };
    return reader as SnapshotReader;
  }
}

it("actor rows and histories match the owner's writes after restarts, snapshots and restores, and leak no items", async () => {
  await fc.assert(
    fc.property(fc.array(command, { maxLength: 15 }), fc.nat(), (commands, cursor) => {
      const node = new Node();
      const rows = new Map<string, ActorRow>();
      const histories = new Map<string, HistoryEntry[]>();
      for (const one of commands) {
        if (typeof one === 'string') node[one]();
        else if (!('writes' in one)) {
          runToEnd(node.tables.apply({ name: one.actor, timeMs: 0, row: null }, ++node.index));
          rows.delete(one.actor);
          histories.delete(one.actor);
        } else {
          const { actor: name, limit } = one;
          for (const { view, details, event } of one.writes) {
            const cause = event as JsonText | null;
            const before = rows.get(name);
            const context = before?.view.slice(HEAD.length, -2) ?? '';
            const row = rowOf(
              cause === null ? context : editText(context, view),
              editText(before?.details ?? '', details),
              // One actor has an indexed field.
              name === 't/a' ? details.seed % 3 : undefined,
            );
            expect(node.commit(name, before, row, cause === null ? undefined : { cause, limit })).toEqual(
              row,
            );
            rows.set(name, row);
            if (cause === null) continue;
            const all = [
              ...(histories.get(name) ?? []),
              { index: node.index, step: { cause, view: row.view, emitted: '[]' as const } },
            ];
            histories.set(name, all.slice(Math.max(0, all.length - limit)));
          }
        }
      }
      const records = node.backUp();
      for (const name of NAMES) {
        const steps = histories.get(name) ?? [];
        expect(node.tables.get(name)?.row).toEqual(rows.get(name));
        for (const after of [0, cursor % (node.index + 1)])
          expect([...node.tables.history(name, after).steps()]).toEqual(
            steps.filter((one) => one.index > after),
          );
        const saved = records.flatMap((one) => ('history' in one && one.history === name ? one : []));
        expect(saved.sort((a, b) => a.index - b.index).map(({ step }) => step[1])).toEqual(
          steps.map(({ step }) => step.view),
        );
      }
      node.snapshot();
      for (const name of NAMES) runToEnd(node.tables.apply({ name, timeMs: 0, row: null }, ++node.index));
      expect(node.namesIn('').filter((name) => !name.startsWith('deleted/'))).toEqual([]);
    }),
    { numRuns: SOAK ? 100 * MORE : 15 },
  );
});

/** Runs an actor with 20 kB whose steps each add a line of 50 characters at the front. */
function growOrder(node: Node, steps: number, limit: number): void {
  let before: ActorRow | undefined;
  let context = editText('', { kind: 'replace', at: 0, length: 20_000, seed: 1 });
  for (let seed = 0; seed < steps; seed += 1) {
    context = editText(context, { kind: 'insert', at: 0, length: 50, seed });
    node.commit('t/a', before, rowOf(context), { cause: '{}', limit });
    before = rowOf(context);
  }
}

it('a delta-encoded history is much smaller than its states, and keeps no unused base texts', () => {
  const [long, short] = [new Node(), new Node()];
  growOrder(long, 100, 100);
  expect(JSON.stringify([...long.items.scan('')]).length).toBeLessThan((100 * 20_000) / 10);
  expect(long.namesIn('bases/')).toEqual([0, 1, 2, 3].map((base) => `bases/t/a/${base}`));
  growOrder(short, 110, 10);
  expect(short.namesIn('bases/')).toEqual(['bases/t/a/3']);
});

it('a state that is rebuilt from a wrong base is reported as corruption', () => {
  const node = new Node();
  const reported: string[] = [];
  node.items.onCorruption = ({ text }) => reported.push(text);
  growOrder(node, 2, 100);
  const [revision, base] = node.items.get<[number, string]>('bases/t/a/0')!;
  node.items.set('bases/t/a/0', [revision, base.replace('active', 'paused')]);
  expect(() => node.tables.get('t/a')).toThrow('wrong checksum');
  expect(() => [...node.tables.history('t/a', 1).steps()]).toThrow('wrong checksum');
  expect(() => node.backUp()).toThrow('wrong checksum');
  expect(reported[0]).toMatch(/^the text rebuilt from "bases\/t\/a\/0" has a wrong checksum/);
});

it('after a restore, new short steps are stored in blocks of eight', () => {
  const items = new StateItems();
  const tables = new ActorTables(items);
  tables.importRecord({ actor: 't/a', index: 2, since: 0, steps: [0, 2], row: encodeRow(rowOf('')) });
  for (const number of [0, 1])
    tables.importRecord({
      history: 't/a',
      number,
      index: number + 1,
      before: number,
      step: ['{}', rowOf('').view, '[]'],
    });
  for (let index = 3; index <= 17; index += 1)
    runToEnd(
      tables.apply(
        { name: 't/a', timeMs: 0, row: rowOf(''), emitted: '[]', step: { cause: '{}', limit: 16 } },
        index,
      ),
    );
  expect(Array.from(tables.history('t/a', 0).steps(), ({ index }) => index)).toEqual(
    Array.from({ length: 16 }, (_, i) => i + 2),
  );
  expect(
    Array.from(items.scan(''), ([name]) => name).filter((name) => /^(blocks|history)/.test(name)),
  ).toEqual(['blocks/t/a/0', 'blocks/t/a/8', 'history/t/a/1']);
});
