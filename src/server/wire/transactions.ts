import type { Bytes, KeyContent, KeyRange, KeyValue } from '../../../machines/register/index.ts';

/** Runs `success` if all comparisons hold, and otherwise `failure`. All its writes get the same revision. */
export type KeyTransaction = {
  readonly type: 'txn';
  readonly compare: readonly Comparison[];
  readonly success: readonly TransactionStep[];
  readonly failure: readonly TransactionStep[];
};

export const OPERATORS = ['=', '!=', '<', '>'] as const;
export const COUNTERS = ['written', 'created', 'version'] as const;

/** @useDeclaredType */
export type ComparisonOperator = (typeof OPERATORS)[number];
/** @useDeclaredType */
export type KeyCounter = (typeof COUNTERS)[number];

/** A condition on every key of a range, before the transaction. An empty range counts as one missing key. */
export type Comparison = { readonly range: KeyRange; readonly operator: ComparisonOperator } & (
  | { readonly field: KeyCounter; readonly operand: number }
  | { readonly field: 'lease'; readonly operand: string | null }
  /**
   * A comparison of the value never holds for a missing key. An operand with an encoding is compared as bytes, and any
   * other as JSON.
   */
  | { readonly field: 'value'; readonly operand: KeyContent }
);

export type TransactionStep = ReadStep | PutStep | DeleteStep | KeyTransaction;

/** The lowest and the highest revision, both included. */
export type RevisionBounds = readonly [min: number, max: number];

/** Reads keys. It sees the earlier writes of its transaction, unless it names a revision. */
export type ReadStep = {
  readonly type: 'get';
  readonly range: KeyRange;
  readonly returns: 'values' | 'keys' | 'count';
  readonly revision?: number;
  readonly limit?: number;
  /** Default: by key, ascending. */
  readonly sort?: {
    readonly field: 'key' | 'value' | KeyCounter;
    readonly isDescending: boolean;
  };
  readonly written?: RevisionBounds;
  readonly created?: RevisionBounds;
  /** Returns only the contenders for a lock: the keys named `range.from` plus their lease id in hexadecimal. */
  readonly contenders?: boolean;
};

/** Writes a key. With `keep`, the key must exist. */
export type PutStep = {
  readonly type: 'put';
  readonly key: Bytes;
  readonly content: KeyContent | 'keep';
  /** The id of a lease, null for none, or `keep`. */
  readonly lease: string | null;
  readonly returnsPrevious: boolean;
};

export type DeleteStep = {
  readonly type: 'delete';
  readonly range: KeyRange;
  readonly returnsPrevious: boolean;
};

/** `revision` is that of the latest change to any key, after the step. */
export type StepResult = { readonly revision: number } & (
  | {
      readonly type: 'get';
      readonly items: readonly KeyValue[];
      /** The number of keys in the range, whatever the limit and the bounds. */
      readonly count: number;
      readonly hasMore: boolean;
    }
  | { readonly type: 'put'; readonly previous: KeyValue | null }
  | { readonly type: 'delete'; readonly count: number; readonly previous: readonly KeyValue[] }
  | { readonly type: 'txn'; readonly succeeded: boolean; readonly results: readonly StepResult[] }
);

export type TransactionResult = Extract<StepResult, { type: 'txn' }>;

/** Why the store has refused an operation on keys or leases. Nothing has changed. */
export type RefusalReason =
  | 'compacted'
  | 'diskFull'
  | 'noRoomToDelete'
  | 'futureRevision'
  | 'keyNotFound'
  | 'leaseExists'
  | 'leaseNotFound'
  | 'tooLarge';

/** The maximum number of comparisons in a transaction, and of steps in each branch. */
export const MAX_STEPS = 128;

/** Returns the transaction that always runs these steps. */
export function transactionOf(...steps: readonly TransactionStep[]): KeyTransaction {
  return { type: 'txn', compare: [], success: steps, failure: [] };
}

/** Lists the reads, puts and deletes of all branches, nested ones included. */
export function listSteps(step: TransactionStep): Exclude<TransactionStep, KeyTransaction>[] {
  if (step.type !== 'txn') return [step];
  const steps = [...step.success, ...step.failure];
  // `flatMap` is slow, and few transactions are nested.
  return steps.every((inner) => inner.type !== 'txn') ? steps : steps.flatMap(listSteps);
}

export function isReadOnly(transaction: KeyTransaction): boolean {
  return listSteps(transaction).every(({ type }) => type === 'get');
}
