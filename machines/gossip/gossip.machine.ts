import { setup } from 'xstate';
import { chartActions } from '../chart.ts';
import type { PackedItem } from '../conflict-store/items.ts';
import { fraction, nextRandom, type RandomState } from '../util/random.ts';
import { type Findings, isNothing } from './messages.ts';

/**
 * The gossip chart keeps one peer of the conflict store up to date. The node pushes each change to the peer at once,
 * and does not wait for an acknowledgement. From time to time the two also compare all their items (anti-entropy),
 * which repairs the effects of lost pushes.
 *
 * A comparison is a round of requests and responses (src/core/replica/gossip/anti-entropy.ts). If a message is lost, the
 * round ends, and the next one starts from the beginning. The responding node keeps no state between the requests of a
 * round.
 *
 * A node sends nothing until it has heard from the other one, or has given it time to start.
 */
export type GossipContext = {
  readonly intervalMs: number;
  readonly startDelayMs: number;
  /** How long a round waits for a response. */
  readonly replyTimeoutMs: number;
  readonly random: RandomState;
  /**
   * The time until the next anti-entropy round. It is `intervalMs` with jitter, so that nodes do not start together.
   */
  readonly waitMs: number;
  /** The number of the latest anti-entropy round. Responses to earlier rounds are ignored. */
  readonly round: number;
  /** The number of the latest request in this round. Requests have even numbers, and responses odd ones. */
  readonly step: number;
  /** True if a message of this round was cut off at the size limit, so that some differences may remain. */
  readonly cut: boolean;
  /** True if this round has transferred at least one item, in either direction. */
  readonly repaired: boolean;
};

export type GossipInput = {
  readonly intervalMs: number;
  readonly startDelayMs: number;
  readonly replyTimeoutMs: number;
  readonly seed: RandomState;
};

export type GossipEvent =
  | { readonly type: 'start.timeout' }
  /** The first message from the peer since its latest start has arrived. */
  | { readonly type: 'peer.met' }
  | { readonly type: 'tick.timeout' }
  | { readonly type: 'reply.timeout' }
  /** Start an anti-entropy round now instead of at the next tick, for example because this node is about to stop. */
  | { readonly type: 'round.requested' }
  | { readonly type: 'items.changed'; readonly items: readonly PackedItem[] }
  /** The peer has sent an anti-entropy request. `response` has the differences that this node has found for it. */
  | {
      readonly type: 'step.asked';
      readonly round: number;
      readonly step: number;
      readonly response: Findings;
    }
  /**
   * The peer has responded to this node's anti-entropy request. `response` has the differences that this node has found
   * in turn, which become its next request.
   */
  | {
      readonly type: 'step.replied';
      readonly round: number;
      readonly step: number;
      readonly response: Findings;
      /** The number of items in the response. */
      readonly received: number;
      /** True if the peer's response was cut off at the size limit. */
      readonly cut: boolean;
    };

export type GossipEffect =
  | { readonly type: 'hello' }
  | { readonly type: 'push'; readonly items: readonly PackedItem[] }
  /** Start a round with the digest of all items, or of the next range of a large comparison. */
  | { readonly type: 'open'; readonly round: number }
  | { readonly type: 'ask'; readonly round: number; readonly step: number; readonly findings: Findings }
  | { readonly type: 'respond'; readonly round: number; readonly step: number; readonly findings: Findings }
  /**
   * The round is over. Unless a message was truncated (`cut`), both nodes now have every item of the range that either
   * had when the round began.
   */
  | { readonly type: 'ended'; readonly cut: boolean }
  /** Send the peer this node's pending statements about which tombstones can be removed (tombstone.machine.ts). */
  | { readonly type: 'tell' }
  | { readonly type: 'timer.set'; readonly timer: GossipTimer; readonly ms: number }
  | { readonly type: 'timer.clear'; readonly timer: GossipTimer };

export type GossipTimer = 'start' | 'tick' | 'reply';

type ResponseEvent = Extract<GossipEvent, { type: 'step.replied' }>;

function createContext({ input }: { input: GossipInput }): GossipContext {
  const { intervalMs, startDelayMs, replyTimeoutMs, seed } = input;
  return {
    intervalMs,
    startDelayMs,
    replyTimeoutMs,
    random: seed,
    waitMs: intervalMs,
    round: 0,
    step: 0,
    cut: false,
    repaired: false,
  };
}

/** Draws the time until the next round, between 0.75 and 1.25 times the interval. */
function drawWait({ intervalMs, random }: GossipContext): Partial<GossipContext> {
  return { waitMs: intervalMs * (0.75 + fraction(random) / 2), random: nextRandom(random) };
}

/**
 * Returns whether the round has had a truncated message, and whether it has transferred items, including this response.
 */
function roundResult(
  { cut, repaired }: GossipContext,
  event: ResponseEvent,
): Pick<GossipContext, 'cut' | 'repaired'> {
  return {
    cut: cut || event.cut || event.response.cut,
    repaired: repaired || event.received > 0 || event.response.items.length > 0,
  };
}

const { update, effects, guard } = chartActions<GossipContext, GossipEvent, GossipEffect>();

export const gossipMachine = setup({
  types: {
    context: {} as GossipContext,
    events: {} as GossipEvent,
    emitted: {} as GossipEffect,
    input: {} as GossipInput,
  },
  actions: {
    drawWait: update(drawWait),
    beginRound: update(({ round }) => ({ round: round + 1, step: 0, cut: false, repaired: false })),
    advance: update('step.replied', (context, event) => ({
      step: context.step + 2,
      ...roundResult(context, event),
    })),
    sendHello: effects(() => [{ type: 'hello' }]),
    push: effects('items.changed', (_context, { items }) => [{ type: 'push', items }]),
    open: effects(({ round }) => [{ type: 'open', round }]),
    ask: effects('step.replied', ({ round, step }, { response }) => [
      { type: 'ask', round, step, findings: response },
    ]),
    respond: effects('step.asked', (_context, { round, step, response }) => [
      { type: 'respond', round, step: step + 1, findings: response },
    ]),
    endRound: effects('step.replied', (context, event) => [
      { type: 'ended', cut: roundResult(context, event).cut },
    ]),
    tell: effects(() => [{ type: 'tell' }]),
    setStartTimer: effects(({ startDelayMs }) => [{ type: 'timer.set', timer: 'start', ms: startDelayMs }]),
    clearStartTimer: effects(() => [{ type: 'timer.clear', timer: 'start' }]),
    setTickTimer: effects(({ waitMs }) => [{ type: 'timer.set', timer: 'tick', ms: waitMs }]),
    clearTickTimer: effects(() => [{ type: 'timer.clear', timer: 'tick' }]),
    setReplyTimer: effects(({ replyTimeoutMs }) => [
      { type: 'timer.set', timer: 'reply', ms: replyTimeoutMs },
    ]),
    clearReplyTimer: effects(() => [{ type: 'timer.clear', timer: 'reply' }]),
  },
  guards: {
    isStale: guard(
      'step.replied',
      (context, { round, step }) => round !== context.round || step !== context.step + 1,
    ),
    isEndOfPart: guard('step.replied', (context, event) => {
      const { cut, repaired } = roundResult(context, event);
      return isNothing(event.response) && cut && repaired;
    }),
    isEnd: guard('step.replied', (_context, { response }) => isNothing(response)),
    isRepair: guard(
      'step.replied',
      (_context, { response }) => response.ranges.length + response.lists.length === 0,
    ),
  },
}).createMachine({
  id: 'gossip',
  description: 'Keeps a peer up to date: sends changes immediately, and periodically compares all items.',
  context: createContext,
  initial: 'waiting',
  on: {
    'start.timeout': {},
    'tick.timeout': {},
    'reply.timeout': {},
    'round.requested': {},
    'items.changed': {
      description: 'The peer may not have started yet. A later comparison will find what it is missing.',
    },
    'step.asked': {},
    'step.replied': {},
    'peer.met': { target: '.acquainted' },
  },
  states: {
    waiting: {
      description: 'The peer may not have started yet, so sending it a message would be an error.',
      entry: 'setStartTimer',
      exit: 'clearStartTimer',
      on: { 'start.timeout': { target: 'handshaking' } },
    },
    handshaking: {
      description: 'Periodically sends a hello to the peer until it responds.',
      entry: ['sendHello', 'setTickTimer'],
      exit: 'clearTickTimer',
      on: { 'tick.timeout': { target: 'handshaking', reenter: true, actions: 'drawWait' } },
    },
    acquainted: {
      description: 'The peer is running. This node sends it changes and responds to its requests.',
      initial: 'idle',
      on: {
        'items.changed': { actions: 'push' },
        'step.asked': { actions: 'respond' },
      },
      states: {
        idle: {
          description: 'Waits for either node to start the next round.',
          entry: ['drawWait', 'setTickTimer'],
          exit: 'clearTickTimer',
          on: {
            'tick.timeout': { target: 'comparing', actions: 'beginRound' },
            'round.requested': { target: 'comparing', actions: 'beginRound' },
            'step.asked': {
              actions: ['drawWait', 'respond', 'setTickTimer'],
              description: 'The peer has started a round, so this node postpones its own.',
            },
          },
        },
        comparing: {
          description: 'Has sent digests or lists, and waits for the differences.',
          entry: ['open', 'setReplyTimer'],
          exit: 'clearReplyTimer',
          on: {
            'step.replied': [
              { guard: 'isStale' },
              {
                guard: 'isEndOfPart',
                target: 'comparing',
                reenter: true,
                actions: ['endRound', 'beginRound', 'tell'],
              },
              { guard: 'isEnd', target: 'idle', actions: ['endRound', 'tell'] },
              { guard: 'isRepair', target: 'repairing', actions: ['advance', 'ask'] },
              { actions: ['advance', 'ask', 'setReplyTimer'] },
            ],
            'reply.timeout': { target: 'idle' },
          },
        },
        repairing: {
          description: 'All differences in this round are known, and the two nodes exchange those items.',
          entry: 'setReplyTimer',
          exit: 'clearReplyTimer',
          on: {
            'step.replied': [
              { guard: 'isStale' },
              { guard: 'isEndOfPart', target: 'comparing', actions: ['endRound', 'beginRound', 'tell'] },
              { guard: 'isEnd', target: 'idle', actions: ['endRound', 'tell'] },
              { actions: ['advance', 'ask', 'setReplyTimer'] },
            ],
            'reply.timeout': { target: 'idle' },
          },
        },
      },
    },
  },
});
