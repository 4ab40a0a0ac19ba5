import { expect, it } from 'vitest';
import { fromPromise, setup } from 'xstate';
import { explainActor } from '../../../../src/server/actors/model/record.ts';
import { MemoryOwner } from '../memory-owner.ts';

/** The order in which a source with a `concurrency` starts its invocations, and what an operator sees of it. */

function createJobs() {
  const started: number[] = [];
  const gate = { isOpen: false, failing: -1 };
  const run = fromPromise<void, { n: number }>(async ({ input: { n } }) => {
    started.push(n);
    if (n === gate.failing) throw new Error('down');
    if (!gate.isOpen) await new Promise(() => {});
  });
  const machine = setup({
    types: { context: {} as { n: number }, input: {} as { n: number } },
    actors: { run },
  }).createMachine({
    id: 'job',
    meta: {
      sources: { run: { concurrency: 1, concurrencyKey: () => 'acme', retries: 1, backoffMs: 60_000 } },
    },
    context: ({ input }) => input,
    initial: 'running',
    states: {
      running: { invoke: { src: 'run', input: ({ context }) => context, onDone: 'done' } },
      done: {},
    },
  });
  return { owner: new MemoryOwner([machine]), started, gate };
}

it.each(['restart', 'failover'] as const)(
  'starts the oldest invocation of a key first after a %s',
  async (change) => {
    const { owner, started, gate } = createJobs();
    const numbers = Array.from({ length: 150 }, (_, n) => n);
    for (const n of numbers) {
      owner.begin(`job/${n}`, { type: 'create', input: JSON.stringify({ n }) });
      await owner.run(5);
    }
    // The store lists the youngest first, and one round of recovery does not load them all.
    for (const [name, row] of [...owner.rows].reverse())
      if (owner.rows.delete(name)) owner.rows.set(name, row);
    gate.isOpen = true;
    await owner[change]();
    expect(started).toEqual([0, ...numbers]);
  },
);

it('shows the key of a waiting invocation, and whether it waits for a slot or for its retry', async () => {
  const { owner, gate } = createJobs();
  gate.failing = 0;
  for (const n of [0, 1, 2]) await owner.create(`job/${n}`, { n });
  const read = (n: number, laterMs = 0) =>
    JSON.parse(explainActor(owner.rows.get(`job/${n}`)![1], 0, owner.wallMs + laterMs)).invocations[0];
  expect([read(0), read(1), read(2), read(0, 60_000)]).toMatchObject([
    { waitsFor: 'retry', concurrencyKey: 'acme' },
    { waitsFor: null, concurrencyKey: null },
    { waitsFor: 'slot', concurrencyKey: 'acme' },
    { waitsFor: 'slot', concurrencyKey: 'acme' },
  ]);
});
