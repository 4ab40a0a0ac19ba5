import { isDeepStrictEqual } from 'node:util';
import type { HistoryEvent, Json } from '../../../src/tools/histories/index.ts';

type Operation = { begin: HistoryEvent; end: HistoryEvent | undefined };
type Register = { value: Json } | undefined;
const IMPOSSIBLE = Symbol('impossible');

/**
 * Whether the history of one register is linearizable. Follows the definition directly and tries every order
 * of the operations, so it works only for a few of them. It shares no code with the checker.
 */
export function isLinearizableByTrial(events: readonly HistoryEvent[]): boolean {
  return anyOrder(listOperations(events), undefined);
}

/** The end of an order: how many completed operations it has, and the invocations of those that may come next. */
export type OrderEnd = { covered: number; next: number[]; firstCompletion: number };

/** All orders of some operations that respect real time and fit the results. The empty one is among them. */
export function listOrdersByTrial(events: readonly HistoryEvent[]): OrderEnd[] {
  const ends: OrderEnd[] = [];
  const visit = (left: readonly Operation[], register: Register, covered: number): void => {
    const required = left.filter((operation) => !isOptional(operation));
    const firstCompletion = Math.min(...required.map(({ end }) => end!.index));
    const next = left.filter(({ begin }) => begin.index < firstCompletion);
    const indexes = next.filter((operation) => !isOptional(operation)).map(({ begin }) => begin.index);
    ends.push({ covered, next: indexes, firstCompletion });
    for (const operation of next) {
      const after = apply(operation, register);
      const others = left.filter((other) => other !== operation);
      if (after !== IMPOSSIBLE) visit(others, after, covered + (isOptional(operation) ? 0 : 1));
    }
  };
  visit(listOperations(events), undefined, 0);
  return ends;
}

function listOperations(events: readonly HistoryEvent[]): Operation[] {
  const operations: Operation[] = [];
  for (const event of events) {
    if (event.type === 'invoke') operations.push({ begin: event, end: undefined });
    else {
      const open = operations.findLast(
        ({ begin, end }) => begin.process === event.process && end === undefined,
      );
      if (open !== undefined) open.end = event;
    }
  }
  return operations.filter(mattersAtAll);
}

function mattersAtAll({ begin, end }: Operation): boolean {
  if (begin.f === 'read') return end?.type === 'ok' || end?.error === 'key-does-not-exist';
  if (end?.type !== 'fail') return true;
  return begin.f === 'cas' && (end.error === 'key-does-not-exist' || end.error === 'precondition-failed');
}

const isOptional = ({ end }: Operation): boolean => end === undefined || end.type === 'info';

function anyOrder(left: readonly Operation[], register: Register): boolean {
  if (left.every(isOptional)) return true;
  return left.some((operation) => {
    const tooLate = left.some(
      (other) => !isOptional(other) && (other.end?.index ?? 0) < operation.begin.index,
    );
    if (tooLate) return false;
    const after = apply(operation, register);
    return (
      after !== IMPOSSIBLE &&
      anyOrder(
        left.filter((other) => other !== operation),
        after,
      )
    );
  });
}

function apply(operation: Operation, register: Register): Register | typeof IMPOSSIBLE {
  const { begin, end } = operation;
  if (begin.f === 'write') return { value: begin.value as Json };
  if (begin.f === 'read') {
    if (end?.type === 'fail') return register === undefined ? register : IMPOSSIBLE;
    return isDeepStrictEqual(end?.value, register === undefined ? null : register.value)
      ? register
      : IMPOSSIBLE;
  }
  const [from, to] = begin.value as [Json, Json];
  const refusal = refusalOf(register, from, begin.createIfNotExists === true);
  if (isOptional(operation)) return refusal === undefined ? { value: to } : register;
  if (end?.type === 'fail') return refusal === end.error ? register : IMPOSSIBLE;
  return refusal === undefined ? { value: to } : IMPOSSIBLE;
}

function refusalOf(register: Register, from: Json, creates: boolean): string | undefined {
  if (register === undefined) return creates ? undefined : 'key-does-not-exist';
  return isDeepStrictEqual(register.value, from) ? undefined : 'precondition-failed';
}
