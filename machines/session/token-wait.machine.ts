import { setup } from 'xstate';
import { chartActions } from '../chart.ts';

/**
 * How long a request waits for a peer to push the session's missing writes. A push normally takes one network delay.
 */
export const PUSH_WAIT_MS = 100;
/** How long a request waits for anti-entropy with the peers, after no push has brought the session's missing writes. */
export const SYNC_WAIT_MS = 250;

/**
 * This chart runs one request at a node of the conflict store that lacks some writes of the client's session token
 * (Terry et al. 1994, section 5). There is no leader to ask. So the node waits briefly for those writes, and then tells
 * the client to try another node.
 */
export type TokenWaitContext = {
  /**
   * Whether it is worth waiting for the missing writes. It is false if the client has little time left, or if one of
   * them comes from an unreachable node.
   */
  readonly mayWait: boolean;
};

export type TokenWaitEvent =
  /** The request has arrived. `isLost` is true if even a sync with every member has not brought the missing writes. */
  | { readonly type: 'wait.began'; readonly isLost: boolean }
  /** The node now has all writes that the session token names. */
  | { readonly type: 'token.covered' }
  /** The timer has expired. */
  | { readonly type: 'wait.timeout'; readonly isLost: boolean };

/**
 * How a wait for a session's writes ends. `covered`: the node has them, and serves the request. `behind`: it still
 * lacks some, and the client should try another node. `lost`: no member has them, and the session must start again.
 */
export type TokenVerdict = 'covered' | 'behind' | 'lost';

export type TokenWaitEffect =
  /** Start a sync with every peer. */
  | { readonly type: 'sync' }
  /** Serve or refuse the request. */
  | { readonly type: 'finish'; readonly verdict: TokenVerdict }
  /** Start the timer, whose event comes after `ms` milliseconds. */
  | { readonly type: 'timer.set'; readonly timer: 'wait'; readonly ms: number };

const { effects, guard } = chartActions<TokenWaitContext, TokenWaitEvent, TokenWaitEffect>();

export const tokenWaitMachine = setup({
  types: {
    context: {} as TokenWaitContext,
    events: {} as TokenWaitEvent,
    emitted: {} as TokenWaitEffect,
    input: {} as TokenWaitContext,
  },
  actions: {
    setPushTimer: effects(() => [{ type: 'timer.set', timer: 'wait', ms: PUSH_WAIT_MS }]),
    setSyncTimer: effects(() => [{ type: 'timer.set', timer: 'wait', ms: SYNC_WAIT_MS }]),
    requestSync: effects(() => [{ type: 'sync' }]),
    serve: effects(() => [{ type: 'finish', verdict: 'covered' }]),
    refuseRequest: effects(() => [{ type: 'finish', verdict: 'behind' }]),
    refuseToken: effects(() => [{ type: 'finish', verdict: 'lost' }]),
  },
  guards: {
    /** The session's missing writes may still arrive before the client's deadline. */
    mayWait: guard(({ mayWait }) => mayWait),
    /** No member of the cluster has the session's missing writes. */
    isLost: guard('wait.began', 'wait.timeout', (_context, { isLost }) => isLost),
  },
}).createMachine({
  id: 'token-wait',
  description: 'One request that waits until a node of the conflict store has the writes of its session.',
  context: ({ input }) => input,
  initial: 'checking',
  states: {
    checking: {
      description: 'A transient state that decides whether waiting can help.',
      on: {
        'wait.began': [
          { guard: 'mayWait', target: 'waitingForPush' },
          { guard: 'isLost', target: 'lost' },
          { target: 'behind' },
        ],
      },
    },
    waitingForPush: {
      description: 'The missing writes are probably on their way.',
      entry: 'setPushTimer',
      on: { 'token.covered': { target: 'covered' }, 'wait.timeout': { target: 'syncing' } },
    },
    syncing: {
      description: 'The node compares its items with its peers, which repairs a lost push.',
      entry: ['setSyncTimer', 'requestSync'],
      on: {
        'token.covered': { target: 'covered' },
        'wait.timeout': [{ guard: 'isLost', target: 'lost' }, { target: 'behind' }],
      },
    },
    covered: { type: 'final', description: 'The node serves the request.', entry: 'serve' },
    behind: { type: 'final', description: 'The client should ask another node.', entry: 'refuseRequest' },
    lost: {
      type: 'final',
      description: 'The events were lost with a disk. The session must start again.',
      entry: 'refuseToken',
    },
  },
});
