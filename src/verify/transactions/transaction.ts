import { HistoryError, type HistoryEvent, type Json } from '../history.ts';
import { identity, show } from '../json.ts';
import { type Operation, placeOf } from '../operations.ts';

/** A part of a transaction: it reads a key, writes a register, or appends to a list. A requested read has null. */
export type MicroOperation = readonly [f: 'r' | 'w' | 'append', key: Json, value: Json];

export type Transaction = {
  /** The place among the transactions of the history, which is also its vertex in the graph. */
  readonly id: number;
  readonly operation: Operation;
  /** Those of the reply if `hasReads`, otherwise those of the request. */
  readonly steps: readonly MicroOperation[];
  /** The transaction has committed, and the reply says what it read. */
  readonly hasReads: boolean;
};

/** Reports an anomaly that is not a cycle. */
export type Report = (
  type: string,
  title: string,
  others: readonly Transaction[],
  culprit: Transaction,
) => void;

/** @throws HistoryError if a value is not a list of micro-operations */
export function transactionOf(operation: Operation, id: number, report: Report): Transaction {
  const requested = { id, operation, steps: stepsOf(operation.invocation), hasReads: false };
  if (operation.outcome !== 'ok') return requested;
  const steps = stepsOf(operation.completion as HistoryEvent);
  const answered = { id, operation, steps, hasReads: true };
  const isRepeated = ([f, key, value]: MicroOperation, place: number): boolean => {
    const step = steps[place] as MicroOperation;
    return f === step[0] && isSame(key, step[1]) && (f === 'r' || isSame(value, step[2]));
  };
  if (steps.length === requested.steps.length && requested.steps.every(isRepeated)) return answered;
  report('changed-transaction', `The reply to ${show(requested.steps)} has other operations`, [], answered);
  return requested;
}

function stepsOf(event: HistoryEvent): readonly MicroOperation[] {
  const { value } = event;
  if (Array.isArray(value) && value.every(isMicroOperation)) return value;
  const allowed = 'a list of ["r", key, value], ["w", key, value] or ["append", key, element]';
  throw new HistoryError(placeOf(event), 'value', `is ${show(value)}; it must be ${allowed}`);
}

export function isMicroOperation(step: unknown): step is MicroOperation {
  return Array.isArray(step) && step.length === 3 && ['r', 'w', 'append'].includes(step[0]);
}

export function isSame(a: Json, b: Json): boolean {
  return a === b || identity(a) === identity(b);
}

/** Of a longer list, a label shows only the end. */
const SHOWN_ELEMENTS = 6;

/** `r(5) → [1,2]; append(5, 3)` */
export function labelOf({ steps, hasReads }: Transaction): string {
  const read = (value: Json): string =>
    Array.isArray(value) && value.length > SHOWN_ELEMENTS
      ? `[…,${show(value.slice(-SHOWN_ELEMENTS)).slice(1)}`
      : show(value);
  const texts = steps.map(([f, key, value]) =>
    f === 'r' ? `r(${show(key)}) → ${hasReads ? read(value) : '?'}` : `${f}(${show(key)}, ${show(value)})`,
  );
  return texts.join('; ');
}
