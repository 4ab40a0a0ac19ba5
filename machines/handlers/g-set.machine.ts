import { setup } from 'xstate';
import { chartActions } from '../chart.ts';
import type { Json } from '../json.ts';

/** One element of a grow-only set. No transition leaves `present`, so order and repetition of events do not matter. */
export type GSetContext = {
  /** Any JSON value. */
  readonly element: Json;
};

export type GSetEvent =
  /** A client adds the element at this node. */
  | { readonly type: 'add' }
  /** Another node has the element. */
  | { readonly type: 'merge' };

/** The element is new at this node: store it, and replicate it. */
export type GSetEffect = { readonly type: 'store'; readonly element: Json };

const { effects } = chartActions<GSetContext, GSetEvent, GSetEffect>();

export const gSetMachine = setup({
  types: { context: {} as GSetContext, events: {} as GSetEvent, emitted: {} as GSetEffect },
  actions: { store: effects(({ element }) => [{ type: 'store', element }]) },
}).createMachine({
  id: 'g-set',
  description: 'One element of a grow-only set: absent until a client or another node adds it.',
  context: { element: null },
  initial: 'absent',
  states: {
    absent: {
      description: 'Reads at this node do not return the element.',
      on: { add: { target: 'present' }, merge: { target: 'present' } },
    },
    present: {
      description: 'Every read at this node returns the element. Duplicates change nothing.',
      entry: 'store',
      on: { add: {}, merge: {} },
    },
  },
});
