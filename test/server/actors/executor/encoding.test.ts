import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { ExecutorCodec, NodeCodec } from '../../../../src/server/actors/executor/encoding.ts';
import type {
  AttemptOrder,
  Command,
  ExecutorReport,
  StepReport,
} from '../../../../src/server/actors/executor/protocol.ts';
import { buildRow, viewText } from '../../../../src/server/actors/model/record.ts';
import { writesOf } from '../../../../src/server/actors/step/result.ts';
import type { ActorRow } from '../../../../src/server/wire/actor-changes.ts';
import { diffRows } from '../../../../src/server/wire/delta.ts';

const TIMES = { timeMs: 1, durationMs: 0 };

function createRow(value: string, length: number, fields: ActorRow['fields']): ActorRow {
  const view = viewText(value, 'active', 'x'.repeat(length));
  return buildRow({ view, value, status: 'active', fields }, { stack: 'y'.repeat(600 - length) });
}

/** Both ends of a channel. Each message must arrive as it was sent. */
function openChannel() {
  const node = new NodeCodec();
  const executor = new ExecutorCodec();
  const send = (command: Command) => {
    const encoded = structuredClone(node.encode(command));
    expect(executor.decode(encoded)).toEqual(command);
    return JSON.stringify(encoded);
  };
  return {
    run: (name: string, row: ActorRow | null) =>
      send({
        type: 'run',
        sequences: [{ name, row, epoch: 'e', isInvoking: true, steps: [] }],
        showsEvents: false,
      }),
    start: (name: string, row: ActorRow) => send({ type: 'start', attempt: { name, row } as AttemptOrder }),
    /** Returns a function that delivers the report, and returns the node's copies of its rows. */
    report(before: ActorRow | null, rows: readonly (ActorRow | null)[]) {
      const steps = rows.map((row, at): StepReport => {
        if (row === null) return { kind: 'deleted', ...TIMES };
        const base = at === 0 ? before : rows[at - 1];
        const delta = base ? diffRows(base, row) : undefined;
        return { kind: 'stepped', row, delta, emitted: '[]', sent: [], isIgnored: false, ...TIMES };
      });
      const encoded = structuredClone(executor.encode({ type: 'steps', sequences: [steps] }));
      return () => {
        const { sequences } = node.decode(encoded) as Extract<ExecutorReport, { type: 'steps' }>;
        expect(sequences).toEqual([steps]);
        return sequences.flat().map((step) => writesOf(step).row ?? null);
      };
    },
  };
}

it('node and executor agree on each row, even if their messages cross or the node discards results', async () => {
  const fields = fc.dictionary(fc.constantFrom('a', 'b'), fc.constantFrom(1, '1', null));
  const row = fc.tuple(fc.constantFrom('on', 'off'), fc.nat(600), fields).map((parts) => createRow(...parts));
  const turn = fc.record({
    name: fc.constantFrom('job/a', 'job/b'),
    results: fc.array(fc.option(row), { maxLength: 3 }),
    kept: fc.nat(3),
  });
  await fc.assert(
    fc.property(fc.array(turn), (turns) => {
      const channel = openChannel();
      const rows = new Map<string, ActorRow | null>();
      const startAll = () => {
        for (const [name, row] of rows) if (row !== null) channel.start(name, row);
      };
      for (const { name, results, kept } of turns) {
        const before = rows.get(name) ?? null;
        channel.run(name, before);
        const deliver = channel.report(before, results);
        startAll();
        for (const after of deliver().slice(0, kept)) rows.set(name, after);
        startAll();
      }
    }),
  );
});

it('the node does not send back a row that the executor has just reported', () => {
  const channel = openChannel();
  channel.run('job/a', null);
  const [row] = channel.report(null, [createRow('on', 300, {})])() as [ActorRow];
  expect(channel.start('job/a', row)).not.toContain('xxx');
  expect(channel.run('job/a', row)).not.toContain('xxx');
});
