import { setup } from 'xstate';
import { chartActions } from '../chart.ts';
import { ERROR } from '../error-codes.ts';
import type { ErrorOutcome, RegisterOutcome } from '../operations.ts';
import type { Json } from '../util/json.ts';
import type { RywOutcome } from './operations.ts';

/**
 * This chart runs one read-your-writes read. The read has a session token, which is the highest log index that its
 * client has seen, and must not return an older state. A follower that has applied this index responds from its own
 * state. A follower that is behind waits a little, and then forwards the read to the leader. The leader serves it after
 * a majority has confirmed that it leads (ReadIndex, thesis section 6.4), and from a state that has reached the token.
 *
 * Each read has its own chart, which ends with the read.
 */
export type RywReadContext = {
  /** The name of this node. */
  readonly id: string;
  readonly key: Json;
  /** The session token: the read must see the state at this log index or a later one. */
  readonly token: number;
  readonly preferFollower: boolean;
  /** When the request arrived, by this node's monotonic clock. */
  readonly sinceMs: number;
  /** How long a follower waits to apply the log up to the token, before it forwards the read to the leader. */
  readonly waitMs: number;
  /** The index that this node had applied at the latest event. */
  readonly appliedIndex: number;
  /** Whether this node is the leader. A leader serves no read without the confirmation of a majority. */
  readonly leads: boolean;
  /**
   * Whether the token can be trusted to cover all that the client has seen. It is false if this node may have forgotten
   * the client's session, or is recovering from a lost log. The leader then serves the read.
   */
  readonly remembers: boolean;
  /** The outcome; null until the read ends. */
  readonly outcome: RywOutcome | ErrorOutcome | null;
  /** How long the read has waited at this node. */
  readonly waitedMs: number;
};

export type RywReadInput = Omit<RywReadContext, 'outcome' | 'waitedMs' | 'remembers'>;

export type RywReadEvent =
  /** The read has arrived, and the chart now decides which node serves it. */
  | { readonly type: 'read.began' }
  /** This node has applied the log up to `index`. */
  | { readonly type: 'applied'; readonly index: number; readonly nowMs: number }
  /** The wait is over, and this node has not applied the log up to the session token. */
  | { readonly type: 'wait.timeout' }
  /** The leader has changed. `leads` says whether this node is the new one. */
  | { readonly type: 'leader.changed'; readonly leads: boolean }
  /** The outcome of the read at the leader. */
  | {
      readonly type: 'leader.responded';
      readonly outcome: RegisterOutcome | ErrorOutcome;
      readonly index: number | null;
      readonly servedBy: string | null;
      readonly nowMs: number;
    }
  /** The node's standard input has ended. No more messages can arrive, so a waiting read can never be served. */
  | { readonly type: 'input.ended' };

export type RywReadEffect =
  /** Serve the read from this node's applied state. */
  | { readonly type: 'serve'; readonly key: Json; readonly waitedMs: number }
  /** Forward the read to the leader, which must have applied `minIndex`. */
  | { readonly type: 'redirect'; readonly key: Json; readonly minIndex: number; readonly sinceMs: number }
  /** Respond to the client. */
  | { readonly type: 'respond'; readonly outcome: NonNullable<RywReadContext['outcome']> }
  /** Start the timer, whose event comes after `ms` milliseconds. */
  | { readonly type: 'timer.set'; readonly timer: 'wait'; readonly ms: number }
  /** Stop the timer. */
  | { readonly type: 'timer.clear'; readonly timer: 'wait' };

type ResponseEvent = Extract<RywReadEvent, { type: 'leader.responded' }>;

function createContext({ input }: { input: RywReadInput }): RywReadContext {
  return { ...input, remembers: true, outcome: null, waitedMs: 0 };
}

/**
 * Converts the leader's response to the outcome for the client. If another node served the read, the outcome says why.
 */
function toClientOutcome(
  context: RywReadContext,
  event: ResponseEvent,
): NonNullable<RywReadContext['outcome']> {
  const { outcome, index, servedBy, nowMs } = event;
  if (outcome.type === 'error') return outcome;
  if (outcome.type !== 'read_ok' || index === null || servedBy === null) {
    return { type: 'error', code: ERROR.crash, text: `a read returned ${outcome.type}` };
  }
  const servedFields = { ...outcome, type: 'ryw_read_ok', servedBy, index } as const;
  if (servedBy === context.id) return { ...servedFields, waitedMs: elapsedMs(context, nowMs), reason: null };
  const reason = context.preferFollower ? 'follower_behind_redirected_to_leader' : 'leader_preferred';
  return { ...servedFields, waitedMs: null, reason };
}

/** Returns how long the read has waited, rounded to microseconds so that a short wait does not become 0. */
function elapsedMs({ sinceMs }: RywReadContext, nowMs: number): number {
  return Math.max(0, Math.round((nowMs - sinceMs) * 1000) / 1000);
}

const { update, effects, guard } = chartActions<RywReadContext, RywReadEvent, RywReadEffect>();

export const rywReadMachine = setup({
  types: {
    context: {} as RywReadContext,
    events: {} as RywReadEvent,
    emitted: {} as RywReadEffect,
    input: {} as RywReadInput,
  },
  actions: {
    catchUp: update('applied', (context, { index, nowMs }) => ({
      appliedIndex: index,
      waitedMs: elapsedMs(context, nowMs),
    })),
    takeResponse: update('leader.responded', (context, event) => ({
      outcome: toClientOutcome(context, event),
    })),
    serve: effects(({ key, waitedMs }) => [{ type: 'serve', key, waitedMs }]),
    redirect: effects(({ key, token, sinceMs }) => [{ type: 'redirect', key, minIndex: token, sinceMs }]),
    respond: effects(({ outcome }) => (outcome === null ? [] : [{ type: 'respond', outcome }])),
    setWaitTimer: effects(({ waitMs }) => [{ type: 'timer.set', timer: 'wait', ms: waitMs }]),
    clearWaitTimer: effects(() => [{ type: 'timer.clear', timer: 'wait' }]),
  },
  guards: {
    /**
     * Only the leader may serve the read: the client prefers it, this node is the leader, or this node does not know
     * what the client has seen.
     */
    wantsLeader: guard(({ preferFollower, leads, remembers }) => leads || !preferFollower || !remembers),
    /** This node had already applied the log up to the session token when the read arrived. */
    hasApplied: guard(({ appliedIndex, token }) => appliedIndex >= token),
    /** With this event, the node has applied the log up to the session token. */
    reachesToken: guard('applied', ({ token }, { index }) => index >= token),
    /** This node has become the leader. */
    leadsNow: guard('leader.changed', (_context, { leads }) => leads),
    /** The leader could not serve the read. */
    isError: guard('leader.responded', (context, event) => toClientOutcome(context, event).type === 'error'),
  },
}).createMachine({
  id: 'ryw-read',
  description: 'One read that must not return an older state than its client has seen.',
  context: createContext,
  initial: 'checking',
  on: {
    'input.ended': {
      target: '.failed',
      description: 'The read is waiting for a message that can no longer arrive, so it is dropped.',
    },
    'read.began': {},
    applied: {},
    'leader.changed': {},
    'wait.timeout': {},
    'leader.responded': {},
  },
  states: {
    checking: {
      description: 'A transient state that decides whether this node or the leader serves the read.',
      on: {
        'read.began': [
          { guard: 'wantsLeader', target: 'redirecting' },
          { guard: 'hasApplied', target: 'servingLocally' },
          { target: 'waitingForApply' },
        ],
      },
    },
    waitingForApply: {
      description: 'This follower is behind the session token, and waits briefly to catch up.',
      entry: 'setWaitTimer',
      exit: 'clearWaitTimer',
      on: {
        applied: { guard: 'reachesToken', target: 'servingLocally', actions: 'catchUp' },
        'wait.timeout': { target: 'redirecting' },
        'leader.changed': {
          guard: 'leadsNow',
          target: 'redirecting',
          description:
            'This node has become the leader, so it serves reads only after a majority has confirmed its leadership.',
        },
      },
    },
    servingLocally: {
      description: 'This node has caught up with the session token, and responds from its own state.',
      entry: 'serve',
      always: { target: 'done' },
    },
    redirecting: {
      description: 'The leader serves the read: confirmed by a majority, and not older than the token.',
      entry: 'redirect',
      on: {
        'leader.responded': [
          { guard: 'isError', target: 'failed', actions: ['takeResponse', 'respond'] },
          { target: 'done', actions: ['takeResponse', 'respond'] },
        ],
      },
    },
    done: { type: 'final', description: 'Completed with a value.' },
    failed: { type: 'final', description: 'Completed with an error, or dropped at the end of input.' },
  },
});
