import { setup } from 'xstate';
import { chartActions } from '../chart.ts';
import { compareStamps, type LamportStamp, tick } from '../clocks/lamport.ts';
import type { Json } from '../json.ts';
import { type BufferedWrite, buffer, recordRead } from './transaction.machine.ts';

/** The value of a register, with the stamp of the transaction that wrote it. */
export type StampedValue = LamportStamp & { readonly value: Json };

/**
 * One replica of registers with read-committed transactions, which never waits for another node (Bailis et al. 2014,
 * section 5.1.1). All writes of a transaction have one Lamport stamp, and the highest stamp of a key wins everywhere.
 * A stamp is above all that its transaction has read or overwritten, so `ww` and `wr` dependencies form no cycle.
 */
export type ReadCommittedContext = {
  /** The name in the stamps of this replica. Each start of a node has a new one, so no stamp is used twice. */
  readonly self: string;
  /** The Lamport clock: the highest time of any value at this replica. */
  readonly time: number;
  /** The writes of the running transaction, one for each key. Only it sees them until it commits. */
  readonly writes: readonly BufferedWrite[];
  /** The results of its reads so far, in order. */
  readonly reads: readonly Json[];
  /** How many more characters of JSON it may read and write. */
  readonly budget: number;
};

export type ReadCommittedEvent =
  /** A client's transaction begins. It may read and write `budget` characters of JSON. */
  | { readonly type: 'begin'; readonly budget: number }
  /** Reads a key. `stored` is its committed value at this replica; null for none. */
  | { readonly type: 'read'; readonly key: string; readonly stored: Json }
  /** Replaces the value of a key. */
  | { readonly type: 'write'; readonly key: string; readonly value: Json }
  /** The transaction has no further operation. */
  | { readonly type: 'commit' }
  /** Another node has a committed value. `stored` is the stamp of the key at this replica; null for none. */
  | {
      readonly type: 'merge';
      readonly key: string;
      readonly other: StampedValue;
      readonly stored: LamportStamp | null;
    };

export type ReadCommittedEffect =
  /** Store a committed value, and replicate it. */
  | { readonly type: 'store'; readonly key: string; readonly stamped: StampedValue }
  /** The transaction has committed: answer with its reads. */
  | { readonly type: 'answer'; readonly reads: readonly Json[] }
  /** The transaction has no effect: answer with error 14. */
  | { readonly type: 'abort' };

const { update, effects, guard } = chartActions<
  ReadCommittedContext,
  ReadCommittedEvent,
  ReadCommittedEffect
>();

export const readCommittedMachine = setup({
  types: {
    context: {} as ReadCommittedContext,
    events: {} as ReadCommittedEvent,
    emitted: {} as ReadCommittedEffect,
    input: {} as Pick<ReadCommittedContext, 'self' | 'time'>,
  },
  actions: {
    openBuffer: update('begin', (_, { budget }) => ({ writes: [], reads: [], budget })),
    recordRead: update('read', (context, { key, stored }) => recordRead(context, key, stored)),
    bufferWrite: update('write', (context, { key, value }) => buffer(context, key, value)),
    tickClock: update(({ time }) => ({ time: tick(time) })),
    publish: effects(({ self, time, writes, reads }) => [
      ...writes.map(
        ([key, value]) => ({ type: 'store', key, stamped: { time, node: self, value } }) as const,
      ),
      { type: 'answer', reads },
    ]),
    abort: effects(() => [{ type: 'abort' }]),
    advanceClock: update('merge', ({ time }, { other }) => ({ time: Math.max(time, other.time) })),
    storeOther: effects('merge', (_, { key, other }) => [{ type: 'store', key, stamped: other }]),
  },
  guards: {
    /** The reply or a written value might not fit into a message. */
    isTooLarge: guard(({ budget }) => budget < 0),
    /** The last writer wins, by Lamport time and then by name. */
    hasHigherStamp: guard(
      'merge',
      (_, { other, stored }) => stored === null || compareStamps(other, stored) > 0,
    ),
  },
}).createMachine({
  id: 'read-committed',
  description: 'One replica: it commits transactions locally, and merges committed values from other nodes.',
  context: ({ input }) => ({ self: input.self, time: input.time, writes: [], reads: [], budget: 0 }),
  initial: 'idle',
  states: {
    idle: {
      description: 'Holds only committed values. For each key, the value with the highest timestamp wins.',
      on: {
        begin: { target: 'running', actions: 'openBuffer' },
        merge: { guard: 'hasHigherStamp', actions: ['advanceClock', 'storeOther'] },
      },
    },
    running: {
      description:
        'One transaction buffers its writes. It needs no other node, so a partition cannot stop it.',
      always: { guard: 'isTooLarge', target: 'idle', actions: 'abort' },
      on: {
        read: { actions: 'recordRead' },
        write: { actions: 'bufferWrite' },
        commit: { target: 'idle', actions: ['tickClock', 'publish'] },
      },
    },
  },
});
