import { setup } from 'xstate';
import { chartActions } from '../chart.ts';

/** The ids of one start of one node. They share a prefix, so the node needs neither other nodes nor its disk. */
export type UniqueIdsContext = {
  /** Differs from the prefix of every other node, and of every other start of this node. */
  readonly prefix: string;
  /** How many ids this chart has issued. */
  readonly issued: number;
};

/** A client asks for an id. */
export type UniqueIdsEvent = { readonly type: 'generate' };
/** Answer the client with this id. */
export type UniqueIdsEffect = { readonly type: 'issue'; readonly id: string };

const { update, effects } = chartActions<UniqueIdsContext, UniqueIdsEvent, UniqueIdsEffect>();

export const uniqueIdsMachine = setup({
  types: {
    context: {} as UniqueIdsContext,
    events: {} as UniqueIdsEvent,
    emitted: {} as UniqueIdsEffect,
    input: {} as Pick<UniqueIdsContext, 'prefix'>,
  },
  actions: {
    count: update(({ issued }) => ({ issued: issued + 1 })),
    issue: effects(({ prefix, issued }) => [{ type: 'issue', id: `${prefix}-${issued}` }]),
  },
}).createMachine({
  id: 'unique-ids',
  description: 'Issues ids that consist of a unique prefix and a count.',
  context: ({ input }) => ({ prefix: input.prefix, issued: 0 }),
  initial: 'issuing',
  states: {
    issuing: {
      description: 'Responds immediately. This is the only state, because the node never waits.',
      on: { generate: { actions: ['count', 'issue'] } },
    },
  },
});
