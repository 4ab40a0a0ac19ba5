import { assign, createMachine, fromCallback, fromPromise, sendParent, setup } from 'xstate';
import type { DurableMeta } from '../../../src/server/actors/model/actor-types.ts';

/** A machine with a promise, a callback, timers and a child, and with a bug that a test can switch on. */
export function parcelFixture() {
  const world = { isBroken: false, isDown: false, calls: 0 };
  const courier = setup({
    actors: { radio: fromCallback(({ sendBack }) => sendBack({ type: 'READY' })) },
  }).createMachine({
    id: 'courier',
    context: { hired: new Date(0) },
    initial: 'asked',
    states: {
      asked: { invoke: { src: 'radio' }, on: { READY: 'driving' } },
      driving: { after: { 86400000: { target: 'back', actions: sendParent({ type: 'LOST' }) } } },
      back: {},
    },
  });
  const label = fromPromise(async () => {
    if (world.isDown) throw new Error('503 from the printer');
    return new Date(++world.calls);
  });
  const parcel = createMachine(
    {
      id: 'parcel',
      meta: {
        secret: 'hunter2',
        indexes: { note: ({ context }) => context.notes[0]?.toString() },
        sources: {
          label: { retries: 1000, maxBackoffMs: 1000, retryIf: (error) => String(error).includes('503') },
        },
      } satisfies DurableMeta & { secret: string },
      context: { notes: [] as string[], code: '', password: 'hunter2' },
      initial: 'new',
      on: { NOTE: { actions: assign({ notes: ({ context, event }) => [...context.notes, event.text] }) } },
      states: {
        new: { on: { BOOK: 'labelling' } },
        labelling: {
          invoke: {
            src: 'label',
            input: { key: 'hunter2' },
            onDone: {
              target: 'underway',
              actions: assign(({ event }) => {
                if (world.isBroken) throw new Error('<img src=x onerror=alert(1)> a planted bug');
                return { code: `code-${event.output.getTime()}` };
              }),
            },
          },
        },
        underway: {
          invoke: { id: 'courier', src: 'courier' },
          on: { LOST: 'lost' },
          after: { 1209600000: 'closed' },
        },
        lost: { after: { 60000: 'closed' } },
        closed: { type: 'final' },
      },
    },
    { actors: { label, courier } },
  );
  return { world, parcel };
}
