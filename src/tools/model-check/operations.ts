import type { HistoryEvent } from '../histories/history.ts';
import { checkLinearizability } from '../histories/linearizability.ts';

/**
 * The operations of clients on one register, with what linearizability needs to know of their order: `since` is the
 * number of operations that had completed when one began, and `until` is its own position among the completions. Real
 * times would make equivalent runs look like different states.
 */
export type ModelOperation = {
  readonly kind: 'write' | 'read';
  /** Numbers the operations of a kind from 1. A write writes its number. */
  readonly number: number;
  /** What a read has returned; null for an absent key. */
  readonly value: number | null;
  readonly since: number;
  /** Null while the operation is open. */
  readonly until: number | null;
};
export type ModelOperations = readonly ModelOperation[];

/** Begins an operation. */
export function invoke(
  operations: ModelOperations,
  kind: ModelOperation['kind'],
  number: number,
): ModelOperations {
  return [...operations, { kind, number, value: null, since: countCompleted(operations), until: null }];
}

/** Completes an operation, if it is still open. */
export function complete(
  operations: ModelOperations,
  kind: ModelOperation['kind'],
  number: number,
  value: number | null,
): ModelOperations {
  const until = countCompleted(operations) + 1;
  return operations.map((operation) =>
    operation.kind === kind && operation.number === number && operation.until === null
      ? { ...operation, value, until }
      : operation,
  );
}

function countCompleted(operations: ModelOperations): number {
  return operations.filter(({ until }) => until !== null).length;
}

/** Whether each operation took effect at one moment between its beginning and its end, or at any later one if it is open. */
export function isLinearizable(operations: ModelOperations): boolean {
  const moments = operations.flatMap((operation, process) => {
    const { kind: f, number, value, since, until } = operation;
    const shared = { process, f, key: 'x', node: '' };
    const begins = {
      at: 2 * since + 1,
      event: { ...shared, type: 'invoke' as const, value: f === 'write' ? number : null },
    };
    const end = { ...shared, type: 'ok' as const, value: f === 'write' ? number : value };
    return until === null ? [begins] : [begins, { at: 2 * until, event: end }];
  });
  const events: HistoryEvent[] = moments
    .sort((operation, other) => operation.at - other.at)
    .map(({ at, event }, index) => ({ ...event, index, timeMs: at }));
  return checkLinearizability(events).verdict !== 'illegal';
}
