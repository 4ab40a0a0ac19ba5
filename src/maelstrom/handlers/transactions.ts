import * as v from 'valibot';
import {
  type ReadCommittedEvent,
  readCommittedMachine,
  type StampedValue,
} from '../../../machines/handlers/read-committed.machine.ts';
import { transactionMachine } from '../../../machines/handlers/transaction.machine.ts';
import { canonical, type Json } from '../../../machines/json.ts';
import { ERROR } from '../../../machines/operations.ts';
import { KEY } from '../../protocol/calls.ts';
import { ANY_JSON } from '../../protocol/messages.ts';
import { isCount, isFields, isStorable, MAX_LEVELS } from '../../protocol/values.ts';
import { reply } from '../../replica/handler.ts';
import { defineHandler } from './define.ts';

/** A node handles no heartbeats while it runs a transaction, so their length is limited. */
const MAX_OPERATIONS = 1000;
/** In characters of JSON. Each takes at most three bytes, so replies and lists fit into a line of 16 MiB. */
const BUDGET = 4 * 1024 * 1024;

const TOO_LARGE = {
  type: 'error',
  code: ERROR.abort,
  text: `the transaction reads and writes more than ${BUDGET} characters of JSON; use fewer or shorter values`,
} as const;

/** The list around an element, or the stamp around a value, takes one level. */
const ELEMENT = v.custom<Json>(
  (value) => value !== undefined && isStorable([value]),
  `any JSON value of at most ${MAX_LEVELS - 1} levels and finite numbers`,
);

type Steps = readonly (readonly [f: string, key: Json, value: Json])[];

/**
 * @param write the name of the operation that changes a key
 * @param written the schema of its value
 */
function requests(write: 'append' | 'w', written: v.GenericSchema<unknown, Json>) {
  const shape = `["r", key, null] or ["${write}", key, value]`;
  const rule = `a list of at most ${MAX_OPERATIONS} operations, each ${shape}`;
  const other =
    write === 'w' ? '"append" needs --workload txn-list-append' : '"w" needs --workload txn-rw-register';
  const operation = v.strictTuple(
    [v.picklist(['r', write], `"r" or "${write}" (${other})`), KEY, written],
    shape,
  );
  return { txn: { txn: v.pipe(v.array(operation, rule), v.maxLength(MAX_OPERATIONS, rule)) } };
}

/** The reply repeats the request, with the values that were read. */
function committed(txn: Steps, reads: readonly Json[]) {
  const values = reads.values();
  const completed = txn.map(([f, key, value]) => [f, key, f === 'r' ? (values.next().value as Json) : value]);
  return reply({ type: 'txn_ok', txn: completed });
}

/** Transactions that every node executes in the order of the log (Thomson et al. 2012, Calvin, section 3). */
function transactions(write: 'append' | 'w', written: v.GenericSchema<unknown, Json>) {
  return defineHandler(requests(write, written), {
    replication: 'log',
    apply({ txn }, state, charts) {
      // The reply repeats the request.
      const chart = charts.start(transactionMachine, { budget: BUDGET - JSON.stringify(txn).length });
      for (const [f, name, value] of txn) {
        if (chart.snapshot.matches('aborted')) return TOO_LARGE;
        const key = canonical(name);
        const stored = state.get(key) ?? null;
        if (f === 'r') chart.send({ type: 'read', key, stored });
        else if (f === 'w') chart.send({ type: 'write', key, value });
        else chart.send({ type: 'append', key, value, stored });
      }
      const [published] = chart.send({ type: 'commit' });
      if (published === undefined) return TOO_LARGE;
      for (const [key, value] of published.writes) state.set(key, value);
      return committed(txn, published.reads);
    },
  });
}

export const txnListAppend = transactions('append', ELEMENT);
export const txnRwRegister = transactions('w', ANY_JSON);

function isStamped(item: unknown): item is StampedValue {
  return isFields(item) && isCount(item.time) && typeof item.node === 'string' && item.value !== undefined;
}

/** Totally available transactions over registers: each node commits alone, and gossip merges the registers. */
export const txnReadCommitted = defineHandler(requests('w', ELEMENT), {
  replication: 'gossip',
  start({ charts, state, incarnation }) {
    const time = state.entries().reduce((most, [, item]) => Math.max(most, (item as StampedValue).time), 0);
    const chart = charts.start(readCommittedMachine, { self: incarnation, time });
    const stored = (key: string) => state.get(key) as StampedValue | undefined;

    /** @returns the end of the transaction, if the event ends it */
    function step(event: ReadCommittedEvent) {
      const effects = chart.send(event);
      for (const effect of effects) if (effect.type === 'store') state.set(effect.key, effect.stamped);
      return effects.find((effect) => effect.type !== 'store');
    }

    return {
      answer({ txn }) {
        let end = step({ type: 'begin', budget: BUDGET - JSON.stringify(txn).length });
        for (const [f, name, value] of txn) {
          const key = canonical(name);
          end ??= step(
            f === 'r'
              ? { type: 'read', key, stored: stored(key)?.value ?? null }
              : { type: 'write', key, value },
          );
        }
        end ??= step({ type: 'commit' });
        return end?.type === 'answer' ? committed(txn, end.reads) : TOO_LARGE;
      },
      merge(key, other) {
        if (isStamped(other)) step({ type: 'merge', key, other, stored: stored(key) ?? null });
      },
    };
  },
});
