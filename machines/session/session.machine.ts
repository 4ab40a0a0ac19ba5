import { setup } from 'xstate';
import { chartActions } from '../chart.ts';
import type { ClockToken, SignedEvent } from './token.ts';

/**
 * The highest log index that one client has seen: the `last_write_index` of its next read. That read must not return an
 * older state. So the client reads its own writes, and never an older state than before (Terry et al., "Session
 * Guarantees for Weakly Consistent Replicated Data", 1994).
 *
 * The conflict store has no log, so there the session is a version vector of its own writes, and reads do not change it.
 *
 * `actorum/client` runs this chart for each of its sessions. A node runs it as a virtual actor for each client that
 * sends no token.
 */
export type SessionContext = {
  /** The `last_write_index` of the next read; 0 outside of `tracking`. */
  readonly lastSeenIndex: number;
  /** The session's writes, which a node of the conflict store needs before it serves the session; null outside of `trackingClock`. */
  readonly clock: ClockToken | null;
};

export type SessionEvent =
  /** A reply with this index is sent to the client. */
  | { readonly type: 'index.shown'; readonly index: number }
  /** The conflict store has responded to a write with `clock`, which takes the place of the events that the node has checked. */
  | { readonly type: 'clock.shown'; readonly clock: ClockToken; readonly replaced: ClockToken }
  /** The cluster has never issued the token, or has lost its writes. */
  | { readonly type: 'token.refused' };

/** Later reads of the client must see at least this index. */
export type SessionEffect = { readonly type: 'token.advanced'; readonly index: number };

/** Whether a token has this event, or a later one of its actor. */
function hasEvent(token: ClockToken, [actor, count]: SignedEvent): boolean {
  return token.some((event) => event[0] === actor && event[1] >= count);
}

/** Adds the token of a response. Concurrent writes may have added events that its node has not seen. */
function mergeClocks(known: ClockToken, shown: ClockToken, replaced: ClockToken): ClockToken {
  const kept = known.filter((event) => !hasEvent(replaced, event) && !hasEvent(shown, event));
  return [...kept, ...shown.filter((event) => !hasEvent(kept, event))];
}

const { update, effects, guard } = chartActions<SessionContext, SessionEvent, SessionEffect>();

export const sessionMachine = setup({
  types: { context: {} as SessionContext, events: {} as SessionEvent, emitted: {} as SessionEffect },
  actions: {
    advance: update('index.shown', (_context, { index }) => ({ lastSeenIndex: index })),
    mergeClock: update('clock.shown', (context, { clock, replaced }) => ({
      clock: mergeClocks(context.clock ?? [], clock, replaced),
    })),
    forget: update(() => ({ lastSeenIndex: 0, clock: null })),
    announceToken: effects(({ lastSeenIndex }) => [{ type: 'token.advanced', index: lastSeenIndex }]),
  },
  guards: {
    /** The reply has a higher index than all before it. */
    isNewer: guard('index.shown', ({ lastSeenIndex }, { index }) => index > lastSeenIndex),
  },
}).createMachine({
  id: 'session',
  description: 'The latest state that one client has seen.',
  context: { lastSeenIndex: 0, clock: null },
  initial: 'fresh',
  states: {
    fresh: {
      description: 'The client has seen nothing yet, so it may see any state.',
      on: {
        'index.shown': { guard: 'isNewer', target: 'tracking', actions: ['advance', 'announceToken'] },
        'clock.shown': { target: 'trackingClock', actions: 'mergeClock' },
      },
    },
    tracking: {
      description: 'The client has seen the state at an index, and must not see an older one.',
      on: {
        'index.shown': { guard: 'isNewer', actions: ['advance', 'announceToken'] },
        'token.refused': { target: 'fresh', actions: 'forget' },
      },
    },
    trackingClock: {
      description: 'The client has written to the conflict store, and needs a node that has these writes.',
      on: {
        'clock.shown': { actions: 'mergeClock' },
        'token.refused': { target: 'fresh', actions: 'forget' },
      },
    },
  },
});
