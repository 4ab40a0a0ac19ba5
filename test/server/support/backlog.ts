import { type AnyEventObject, assign, createMachine, enqueueActions } from 'xstate';

/** Machines of test/server/end-to-end/backlog-limits.test.ts. */

/** Sends `count` numbered events to `receiver/a`, each with `length` characters of text. */
export const sender = createMachine({
  id: 'sender',
  types: {} as { events: { type: 'SEND'; count: number; length: number } },
  context: { sent: 0 },
  on: {
    SEND: {
      actions: enqueueActions(({ context: { sent }, event: { count, length }, enqueue, system }) => {
        const text = 'x'.repeat(length);
        for (let number = sent; number < sent + count; number += 1)
          enqueue.sendTo(system.get('receiver/a'), { type: 'TAKE', number, text } as AnyEventObject);
        enqueue.assign({ sent: sent + count });
      }),
    },
  },
});

export const receiver = createMachine({
  id: 'receiver',
  meta: { history: 100_000 },
  context: { taken: 0, misplaced: 0, characters: 0 },
  on: {
    TAKE: {
      actions: assign(({ context, event }) => ({
        taken: context.taken + 1,
        misplaced: context.misplaced + (event.number === context.taken ? 0 : 1),
        characters: context.characters + event.text.length,
      })),
    },
  },
});
