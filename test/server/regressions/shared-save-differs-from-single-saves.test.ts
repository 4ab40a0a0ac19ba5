import { expect, it } from 'vitest';
import { type AnyStateMachine, enqueueActions, fromCallback, fromPromise, setup } from 'xstate';
import { MemoryOwner } from '../actors/memory-owner.ts';

/**
 * Results that share a save run on one in-memory actor, so a later step could affect an earlier one. It stopped that
 * step's promises before they were stored, changed its result before a repetition, and inherited its counters.
 */

// biome-ignore lint/suspicious/noExplicitAny: the machines of these tests have no types.
type Args = any;
type Options = { readonly padding?: number; readonly count?: number; readonly extra?: unknown };

const range = (length: number) => [...Array(length).keys()];

/** Resolves promises at once for a large actor. Each output is `{ item, list: [item], extra }`. */
async function collect(
  onResult: (args: Args) => void,
  { padding = 50_000, count = 10, extra }: Options = {},
) {
  const notified: unknown[] = [];
  const actors = {
    call: fromPromise(async ({ input }) => ({ item: input, list: [input], extra })),
    listen: fromCallback(({ receive }) => receive(({ list }: Args) => notified.push(...list))),
    notify: fromPromise(({ input }) => new Promise(() => notified.push(input))),
  };
  const machine = setup({ actors }).createMachine({
    id: 't',
    context: { padding: 'x'.repeat(padding), loops: 0 },
    entry: enqueueActions(({ enqueue }: Args) => {
      for (const input of range(count)) enqueue.spawnChild('call', { id: `c${input}`, input });
    }),
    always: {
      guard: ({ context }: Args) => context.loops > 0,
      actions: enqueueActions(({ context, enqueue }: Args) => enqueue.assign({ loops: context.loops - 1 })),
    },
    on: {
      'xstate.done.actor.*': {
        actions: enqueueActions((args: Args) => onResult({ ...args, ...args.event.output })),
      },
    },
  } as never) as unknown as AnyStateMachine;
  const traced: Args[] = [];
  const owner = new MemoryOwner([machine], {}, { observer: () => (step) => traced.push(step) });
  await owner.create('t/a');
  return { owner, notified, traced, actor: owner.readActor('t/a') as Args };
}

it('delivers an event to a callback before the next result can change its payload', async () => {
  const { owner, notified } = await collect(({ item, list, context, enqueue }) => {
    if (item === 0) enqueue.spawnChild('listen', { id: 'listen' });
    if (item === 4) {
      enqueue.assign({ list });
      enqueue.sendTo('listen', { type: 'SEEN', list });
    }
    if (item === 5) context.list.push(item);
  });
  expect(notified).toEqual([4]);
  // The creation, and the steps that end with the results 0, 4 and 9.
  expect(owner.committed).toHaveLength(4);
});

it('starts a promise that the next result cancels', async () => {
  const { notified } = await collect(({ item, enqueue }) => {
    enqueue.stopChild('notify');
    enqueue.spawnChild('notify', { id: 'notify', input: item });
  });
  expect(notified).toEqual(range(10));
});

it.each([
  ['can be stored', new Date(0)],
  ['cannot be stored', () => {}],
])('repeats steps without their changes to an output that %s', async (_, extra) => {
  const { actor } = await collect(
    ({ item, list, context, enqueue }) => {
      if (item === 0) enqueue.assign({ list });
      else context.list.push(item);
      if (item === 5) throw new Error('a planted bug');
    },
    { extra },
  );
  expect([actor.status, actor.context.list]).toEqual(['error', range(5)]);
});

it('does not repeat steps because of an earlier lookup or their total of microsteps', async () => {
  const seen: number[] = [];
  await collect(({ item, system, self, enqueue }) => {
    seen.push(item);
    if (item === 0) system.get('missing/a');
    if (item === 1) enqueue.sendTo(self, { type: 'OWN' });
    if (item >= 8) enqueue.assign({ loops: 50_001 });
  });
  expect(seen).toEqual(range(10));
});

it('commits the results as one step, and shows each of them to a trace', async () => {
  const { owner, traced } = await collect(() => {});
  expect(owner.committed).toHaveLength(2);
  expect(traced.slice(1).map(({ event }) => event.data.item)).toEqual(range(10));
});

it('limits the size of the events in one entry of the history', async () => {
  const { owner } = await collect(() => {}, { extra: 'x'.repeat(300_000) });
  const counts = owner.committed.map(({ step }) => JSON.parse(step?.cause ?? '{}').earlierEvents?.length);
  expect(counts).toEqual([undefined, 4, 4]);
});
