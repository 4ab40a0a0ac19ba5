import type { HistoryEvent, Json } from '../history.ts';
import { identity, show } from '../json.ts';
import { invalid } from '../operations.ts';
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

/**
 * Reports an anomaly that is not a cycle.
 * @param elements those that the lists of these transactions must show
 */
export type ReportAnomaly = (
  type: string,
  title: string,
  others: readonly TransactionId[],
  culprit: TransactionId,
  elements?: readonly Json[],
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
  throw invalid(event, 'value', `is ${show(value)}; it must be ${allowed}`);
}

export function isMicroOperation(step: unknown): step is MicroOperation {
  return Array.isArray(step) && step.length === 3 && FUNCTIONS.includes(step[0]);
}

export function isSameValue(a: Json, b: Json): boolean {
  return a === b || identity(a) === identity(b);
}

const SHOWN_ELEMENTS = 6;

/** `[…,4,5,6,…,11,12,13,14,15,16]`: the end of a list, and these elements with their neighbours. */
export function showList(list: readonly Json[], elements: readonly Json[]): string {
  const positions = elements.flatMap((element) => {
    const matches = (one: Json) => isSameValue(one, element);
    return list.some(matches) ? [list.findIndex(matches), list.findLastIndex(matches)] : [];
  });
  const isShown = (at: number) =>
    at >= list.length - SHOWN_ELEMENTS || positions.some((position) => Math.abs(position - at) <= 1);
  const texts = list.flatMap((element, at) => (isShown(at) ? show(element) : isShown(at + 1) ? '…' : []));
  return `[${texts.join(',')}]`;
}

/**
 * `r(5) → [1,2]; append(5, 3)`
 * @param elements those that a long list must show
 */
export function labelOf(
  steps: readonly MicroOperation[],
  hasReads: boolean,
  elements: readonly Json[] = [],
): string {
  const read = (value: Json): string => (Array.isArray(value) ? showList(value, elements) : show(value));
  const texts = steps.map(([f, key, value]) =>
    f === 'r' ? `r(${show(key)}) → ${hasReads ? read(value) : '?'}` : `${f}(${show(key)}, ${show(value)})`,
  );
  return texts.join('; ');
}
