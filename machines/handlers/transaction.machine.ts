import { setup } from 'xstate';
import { chartActions } from '../chart.ts';
import type { Json } from '../json.ts';

/** A key, as its canonical text, and its new value. */
export type BufferedWrite = readonly [key: string, value: Json];

/**
 * One transaction. It is one entry of the Raft log, and runs alone when that entry is applied. So transactions are
 * strict-serializable, and never conflict.
 */
export type TransactionContext = {
  /** The writes so far, one for each key. Only this transaction sees them until it commits. */
  readonly writes: readonly BufferedWrite[];
  /** The results of the reads so far, in order. */
  readonly reads: readonly Json[];
  /** How many more characters of JSON the transaction may read and write. */
  readonly budget: number;
};

export type TransactionEvent =
  /** Reads a key. `stored` is its value before this transaction; null for none. */
  | { readonly type: 'read'; readonly key: string; readonly stored: Json }
  /** Replaces the value of a key. */
  | { readonly type: 'write'; readonly key: string; readonly value: Json }
  /** Appends to the list of a key. `stored` is the list before this transaction; null for none. */
  | { readonly type: 'append'; readonly key: string; readonly value: Json; readonly stored: Json }
  /** The transaction has no further operation. */
  | { readonly type: 'commit' };

/** Store all writes, and answer with the reads. An aborted transaction emits nothing. */
export type TransactionEffect = { readonly type: 'publish' } & Omit<TransactionContext, 'budget'>;

/** A transaction sees its own writes. */
function visible({ writes }: TransactionContext, key: string, stored: Json): Json {
  const own = writes.find(([written]) => written === key);
  return own === undefined ? stored : own[1];
}

/** Adds the result of a read. */
export function recordRead(
  context: TransactionContext,
  key: string,
  stored: Json,
): Partial<TransactionContext> {
  const value = visible(context, key, stored);
  return { reads: [...context.reads, value], budget: context.budget - JSON.stringify(value).length };
}

/** Keeps only the last write of each key, so no other transaction can read an intermediate value. */
export function buffer(
  { writes, budget }: TransactionContext,
  key: string,
  value: Json,
): Partial<TransactionContext> {
  const others = writes.filter(([written]) => written !== key);
  return { writes: [...others, [key, value]], budget: budget - JSON.stringify(value).length };
}

const { update, effects, guard } = chartActions<TransactionContext, TransactionEvent, TransactionEffect>();

export const transactionMachine = setup({
  types: {
    context: {} as TransactionContext,
    events: {} as TransactionEvent,
    emitted: {} as TransactionEffect,
    input: {} as Pick<TransactionContext, 'budget'>,
  },
  actions: {
    recordRead: update('read', (context, { key, stored }) => recordRead(context, key, stored)),
    bufferWrite: update('write', (context, { key, value }) => buffer(context, key, value)),
    bufferAppend: update('append', (context, { key, value, stored }) => {
      const list = visible(context, key, stored) as readonly Json[] | null;
      return buffer(context, key, [...(list ?? []), value]);
    }),
    publish: effects(({ writes, reads }) => [{ type: 'publish', writes, reads }]),
  },
  guards: {
    /** The reply or a written value might not fit into a message between nodes. */
    isTooLarge: guard(({ budget }) => budget < 0),
  },
}).createMachine({
  id: 'transaction',
  description: 'One transaction: it buffers its writes, and then publishes all of them or none.',
  context: ({ input }) => ({ writes: [], reads: [], budget: input.budget }),
  initial: 'running',
  states: {
    running: {
      description: 'Executes its operations in order. No other transaction runs at the same time.',
      always: { guard: 'isTooLarge', target: 'aborted' },
      on: {
        read: { actions: 'recordRead' },
        write: { actions: 'bufferWrite' },
        append: { actions: 'bufferAppend' },
        commit: { target: 'committed', actions: 'publish' },
      },
    },
    committed: { type: 'final', description: 'Every later transaction sees all of its writes.' },
    aborted: { type: 'final', description: 'None of its writes were applied. The client gets error 14.' },
  },
});
