import { always, scenario, sometimes } from 'actorum/testing';
import { assign, setup } from 'xstate';

export type Item = { id: number; text: string; done: boolean };

/** A to-do list that several people edit at once. It runs on the node, as one durable actor for each list. */
export const list = setup({
  types: {
    context: {} as { items: Item[]; nextId: number },
    // MARK has the new value. With a toggle, two people who tick the same item would undo each other.
    events: {} as
      | { type: 'ADD'; text: string }
      | { type: 'MARK'; id: number; done: boolean }
      | { type: 'REMOVE'; id: number },
  },
  guards: {
    hasText: ({ event }) => 'text' in event && typeof event.text === 'string' && event.text.trim() !== '',
    exists: ({ context, event }) => 'id' in event && context.items.some(({ id }) => id === event.id),
    isEmpty: ({ context }) => context.items.length === 0,
    isAllDone: ({ context }) => context.items.every(({ done }) => done),
  },
  actions: { clear: assign({ items: [] }) },
  delays: { timeToKeep: 14 * 24 * 60 * 60 * 1000 },
}).createMachine({
  id: 'list',
  context: { items: [], nextId: 1 },
  initial: 'empty',
  states: {
    empty: {},
    open: {
      always: [
        { guard: 'isEmpty', target: 'empty' },
        { guard: 'isAllDone', target: 'finished' },
      ],
    },
    finished: { after: { timeToKeep: { target: 'empty', actions: 'clear' } } },
  },
  on: {
    ADD: {
      guard: 'hasText',
      target: '.open',
      actions: assign({
        items: ({ context, event }) => [
          ...context.items,
          { id: context.nextId, text: event.text.trim(), done: false },
        ],
        nextId: ({ context }) => context.nextId + 1,
      }),
    },
    MARK: {
      guard: 'exists',
      target: '.open',
      actions: assign({
        items: ({ context, event }) =>
          context.items.map((item) => (item.id === event.id ? { ...item, done: event.done === true } : item)),
      }),
    },
    REMOVE: {
      guard: 'exists',
      target: '.open',
      actions: assign({ items: ({ context, event }) => context.items.filter(({ id }) => id !== event.id) }),
    },
  },
});

/** What `actorum check` and `actorum sim` try, and what must hold. */
export default scenario({
  actors: { list },
  events: {
    list: [
      { type: 'ADD', text: 'milk' },
      { type: 'MARK', id: 2, done: true },
      { type: 'REMOVE', id: 1 },
    ],
  },
  properties: [
    always(
      'no two items have the same id',
      ({ list: { context } }) => new Set(context.items.map(({ id }) => id)).size === context.items.length,
    ),
    always(
      'a finished list has no open item',
      ({ list }) => !list.matches('finished') || list.context.items.every(({ done }) => done),
    ),
    sometimes('a list is finished', ({ list }) => list.matches('finished')),
  ],
});
