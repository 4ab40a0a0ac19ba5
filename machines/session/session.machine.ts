import { setup } from 'xstate';
import { chartActions } from '../chart.ts';
import type { ClockToken, SignedEvent } from './token.ts';

/**
 * A session remembers the highest log index that one client has seen. That index is the token (`last_write_index`) of
 * the client's next read, which must not return an older state. So the client reads its own writes, and its reads are
 * monotonic (Terry et al., "Session Guarantees for Weakly Consistent Replicated Data", 1994).
 *
 * The conflict store has no log. There, a session keeps a version vector of its own writes, which reads do not change.
 *
 * `actorum/client` runs this chart for each of its sessions. A node runs it for each client that sends no token.
 */
export type SessionContext = {
  /**
   * The highest log index that the client has seen, and so the token (`last_write_index`) of its next read; 0 unless in
   * state `tracking`.
   */
  readonly lastSeenIndex: number;
  /**
   * The session's writes to the conflict store. A node must have them before it serves the session. Null unless in
   * state `trackingClock`.
   */
  readonly clock: ClockToken | null;
};

export type SessionEvent =
  /** The client has been given a response that reflects the log up to this index. */
  | { readonly type: 'index.shown'; readonly index: number }
  /**
   * The conflict store has responded to a write with the token `clock`. It supersedes `replaced`, the token that the
   * client sent with that write.
   */
  | { readonly type: 'clock.shown'; readonly clock: ClockToken; readonly replaced: ClockToken }
  /** A node has refused the session's token, because the cluster never issued it, or has lost its writes. */
  | { readonly type: 'token.refused' };

/** Reports that the session token has advanced: later reads of the client must see at least this log index. */
export type SessionEffect = { readonly type: 'token.advanced'; readonly index: number };

/** Whether a token has this event, or a later one of its actor. */
function hasEvent(token: ClockToken, [actor, count]: SignedEvent): boolean {
  return token.some((event) => event[0] === actor && event[1] >= count);
}

/**
 * Merges the token of a response (`shown`) into the session's token (`known`). It drops the events of the token that
 * was sent with the request (`replaced`), but keeps those that concurrent writes have added since.
 */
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
