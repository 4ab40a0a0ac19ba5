import { HistoryError, type HistoryEvent, type Json } from '../history.ts';
import { identity, show } from '../json.ts';
import { placeOf } from '../operations.ts';
import type { Order } from './models.ts';

export const FUNCTIONS = ['r', 'w', 'append'] as const;

/** @inline */
type FunctionName = (typeof FUNCTIONS)[number];
/** One operation in a transaction: a read, a register write or a list append. In a request, a read's value is null. */
export type MicroOperation = readonly [f: FunctionName, key: Json, value: Json];

/** The place of a transaction in the order of invocations. It is also its row in the table, and its vertex. */
export type TransactionId = number;

/** The state of a key after one write, or before all. */
export type KeyVersion = {
  /** The place of its write among all steps. The ids of initial versions follow the last step. */
  readonly id: number;
  readonly key: Json;
  /** The written value or appended element; null before the first write. */
  readonly value: Json;
  /** Negative for the initial version. */
  readonly writer: TransactionId;
  /** The previous write of the same transaction to the key. */
  readonly ownPrevious: KeyVersion | undefined;
  /** The writer did not write the key again. */
  isFinal: boolean;
  /** In the order of their invocations. */
  readonly readers: TransactionId[];
  /** Versions that come later in every model. */
  later: KeyVersion[];
  /** Versions that come later in models with an order of transactions. */
  readonly inferred: Inference[];
};

/** A version is a later one, because `before` used the earlier one and precedes `after`, which used this one. */
export type Inference = {
  readonly version: KeyVersion;
  readonly order: Order;
  readonly before: TransactionId;
  readonly after: TransactionId;
};

/** Reports an anomaly that is not a cycle. */
export type ReportAnomaly = (
  type: string,
  title: string,
  others: readonly TransactionId[],
  culprit: TransactionId,
) => void;

/** Whether a reply has the steps of its request. */
export function repeats(reply: readonly MicroOperation[], request: readonly MicroOperation[]): boolean {
  const isRepeated = ([f, key, value]: MicroOperation, position: number): boolean => {
    const step = reply[position]!;
    return f === step[0] && isSameValue(key, step[1]) && (f === 'r' || isSameValue(value, step[2]));
  };
  return reply.length === request.length && request.every(isRepeated);
}

/** @throws HistoryError if the value is not a list of micro-operations */
export function stepsOf(event: HistoryEvent): readonly MicroOperation[] {
  const { value } = event;
  if (Array.isArray(value) && value.every(isMicroOperation)) return value;
  const allowed = 'a list of ["r", key, value], ["w", key, value] or ["append", key, element]';
  throw new HistoryError(placeOf(event), 'value', `is ${show(value)}; it must be ${allowed}`);
}

export function isMicroOperation(step: unknown): step is MicroOperation {
  return Array.isArray(step) && step.length === 3 && FUNCTIONS.includes(step[0]);
}

export function isSameValue(a: Json, b: Json): boolean {
  return a === b || identity(a) === identity(b);
}

/** Of a longer list, a label shows only the end. */
const SHOWN_ELEMENTS = 6;

/** `r(5) → [1,2]; append(5, 3)` */
export function labelOf(steps: readonly MicroOperation[], hasReads: boolean): string {
  const read = (value: Json): string =>
    Array.isArray(value) && value.length > SHOWN_ELEMENTS
      ? `[…,${show(value.slice(-SHOWN_ELEMENTS)).slice(1)}`
      : show(value);
  const texts = steps.map(([f, key, value]) =>
    f === 'r' ? `r(${show(key)}) → ${hasReads ? read(value) : '?'}` : `${f}(${show(key)}, ${show(value)})`,
  );
  return texts.join('; ');
}
