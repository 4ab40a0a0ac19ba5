import { always, scenario, sometimes } from 'actorum/check';
import { assign, setup } from 'xstate';

/** A to-do list that several people edit at once. index.html is its page. See README.md. */

type Item = { id: number; text: string; done: boolean };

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
    hasText: ({ event }) => 'text' in event && event.text.trim() !== '',
    exists: ({ context, event }) => 'id' in event && context.items.some(({ id }) => id === event.id),
  },
}).createMachine({
  id: 'list',
  context: { items: [], nextId: 1 },
  on: {
    ADD: {
      guard: 'hasText',
      actions: assign(({ context: { items, nextId }, event: { text } }) => ({
        items: [...items, { id: nextId, text, done: false }],
        nextId: nextId + 1,
      })),
    },
    MARK: {
      guard: 'exists',
      actions: assign({
        items: ({ context, event: { id, done } }) =>
          context.items.map((item) => (item.id === id ? { ...item, done } : item)),
      }),
    },
    REMOVE: {
      guard: 'exists',
      actions: assign({ items: ({ context, event }) => context.items.filter(({ id }) => id !== event.id) }),
    },
  },
});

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
    sometimes('an item is done', ({ list }) => list.context.items.some(({ done }) => done)),
  ],
});
