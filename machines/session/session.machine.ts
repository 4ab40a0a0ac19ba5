import { setup } from 'xstate';
import { chartActions } from '../chart.ts';

/**
 * The highest log index that one client has seen: the `last_write_index` of its next read. That read must not return an
 * older state. So the client reads its own writes, and never an older state than before (Terry et al., "Session
 * Guarantees for Weakly Consistent Replicated Data", 1994).
 *
 * `actorum/client` runs this chart for its own session. A node runs it as a virtual actor for each client that sends no
 * token.
 */
export type SessionContext = {
  /** The `last_write_index` of the next read; 0 in `fresh`. It never decreases. */
  readonly lastSeenIndex: number;
};

/** A reply with this index is sent to the client. */
export type SessionEvent = { readonly type: 'index.shown'; readonly index: number };

/** Later reads of the client must see at least this index. */
export type SessionEffect = { readonly type: 'token.advanced'; readonly index: number };

const { update, effects, guard } = chartActions<SessionContext, SessionEvent, SessionEffect>();

export const sessionMachine = setup({
  types: { context: {} as SessionContext, events: {} as SessionEvent, emitted: {} as SessionEffect },
  actions: {
    advance: update('index.shown', (_context, { index }) => ({ lastSeenIndex: index })),
    announceToken: effects(({ lastSeenIndex }) => [{ type: 'token.advanced', index: lastSeenIndex }]),
  },
  guards: {
    /** The reply has a higher index than all before it. */
    isNewer: guard('index.shown', ({ lastSeenIndex }, { index }) => index > lastSeenIndex),
  },
}).createMachine({
  id: 'session',
  description: 'The latest state that one client has seen.',
  context: { lastSeenIndex: 0 },
  initial: 'fresh',
  states: {
    fresh: {
      description: 'The client has seen nothing yet, so it may see any state.',
      on: { 'index.shown': { guard: 'isNewer', target: 'tracking', actions: ['advance', 'announceToken'] } },
    },
    tracking: {
      description: 'The client has seen the state at an index, and must not see an older one.',
      on: { 'index.shown': { guard: 'isNewer', actions: ['advance', 'announceToken'] } },
    },
  },
});
