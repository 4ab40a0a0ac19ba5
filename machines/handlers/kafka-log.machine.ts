import { setup } from 'xstate';
import { chartActions } from '../chart.ts';

/**
 * The offsets of one key. Raft decides the order of the events, so every node assigns the same offsets. The messages
 * are stored beside the chart, each under its offset.
 */
export type KafkaLogContext = {
  /** The offset of the next message. Offsets start at 0 and have no gaps. */
  readonly end: number;
  /** The highest offset that a consumer has committed; null in state `uncommitted`. */
  readonly committed: number | null;
};

export type KafkaLogEvent =
  /** A producer appends a message. */
  | { readonly type: 'send' }
  /** A consumer asks for at most `limit` messages, beginning at `offset`. */
  | { readonly type: 'poll'; readonly offset: number; readonly limit: number }
  /** A consumer has processed all messages up to and including `offset`. */
  | { readonly type: 'commit'; readonly offset: number }
  /** A consumer asks for the committed offset. */
  | { readonly type: 'list' };

export type KafkaLogEffect =
  /** Store the message under this offset. */
  | { readonly type: 'append'; readonly offset: number }
  /** Answer with the messages from the offset `from` to before `until`. */
  | { readonly type: 'deliver'; readonly from: number; readonly until: number }
  /** Answer with this committed offset. */
  | { readonly type: 'report'; readonly offset: number };

const { update, effects, guard } = chartActions<KafkaLogContext, KafkaLogEvent, KafkaLogEffect>();

export const kafkaLogMachine = setup({
  types: { context: {} as KafkaLogContext, events: {} as KafkaLogEvent, emitted: {} as KafkaLogEffect },
  actions: {
    append: effects(({ end }) => [{ type: 'append', offset: end }]),
    advanceEnd: update(({ end }) => ({ end: end + 1 })),
    deliver: effects('poll', ({ end }, { offset, limit }) => [
      { type: 'deliver', from: offset, until: Math.min(end, offset + limit) },
    ]),
    recordCommit: update('commit', (_context, { offset }) => ({ committed: offset })),
    report: effects(({ committed }) => [{ type: 'report', offset: committed as number }]),
  },
  guards: {
    /** The log has a message at the requested offset. */
    hasMessages: guard('poll', ({ end }, { offset }) => offset < end),
    /** The offset is above the committed one. A late or repeated commit changes nothing. */
    isHigher: guard('commit', ({ committed }, { offset }) => offset > (committed as number)),
  },
}).createMachine({
  id: 'kafka-log',
  description: 'One append-only log: it assigns offsets, and remembers how far consumers have read.',
  context: { end: 0, committed: null },
  initial: 'uncommitted',
  on: {
    send: { actions: ['append', 'advanceEnd'] },
    poll: { guard: 'hasMessages', actions: 'deliver' },
  },
  states: {
    uncommitted: {
      description: 'No consumer has committed an offset, so offset listings omit this key.',
      on: { commit: { target: 'committed', actions: 'recordCommit' }, list: {} },
    },
    committed: {
      description: 'Has a committed offset, which never decreases.',
      on: { commit: { guard: 'isHigher', actions: 'recordCommit' }, list: { actions: 'report' } },
    },
  },
});
