/** Consistency models, and the anomalies that each forbids (Adya 1999, chapters 3 and 4). Both are as in Elle. */

/** Classes of cycles. Each includes those before it; `G-nonadjacent` includes `G-single`. */
export const CYCLES = ['G0', 'G1c', 'G-nonadjacent', 'G2'] as const;
export type CycleClass = (typeof CYCLES)[number];
/** An order that transactions must respect besides their data: that of each client, or that of real time. */
export type Order = 'process' | 'realtime';

export type ConsistencyRules = {
  /** The widest class of cycles that is forbidden. */
  readonly cycles: CycleClass;
  readonly order?: Order;
  /** The forbidden anomalies that are not cycles. */
  readonly forbids: readonly string[];
};

function stronger(model: ConsistencyRules, cycles: CycleClass, ...more: string[]): ConsistencyRules {
  return { cycles, forbids: [...model.forbids, ...more] };
}

const UNCOMMITTED: ConsistencyRules = {
  cycles: 'G0',
  forbids: ['changed-transaction', 'duplicate-elements', 'garbage-element', 'cyclic-versions'],
};
const COMMITTED = stronger(UNCOMMITTED, 'G1c', 'G1a', 'G1b', 'incompatible-order', 'future-read');
const ATOMIC = stronger(COMMITTED, 'G1c', 'internal', 'garbage-read');
const SNAPSHOT = stronger(ATOMIC, 'G-nonadjacent', 'lost-update');
const SERIALIZABLE = stronger(SNAPSHOT, 'G2');

export const MODELS = {
  'read-uncommitted': UNCOMMITTED,
  'read-committed': COMMITTED,
  'monotonic-atomic-view': COMMITTED,
  'read-atomic': ATOMIC,
  'cursor-stability': stronger(COMMITTED, 'G1c', 'lost-update'),
  'repeatable-read': stronger(COMMITTED, 'G2', 'lost-update'),
  'snapshot-isolation': SNAPSHOT,
  serializable: SERIALIZABLE,
  'strong-session-read-uncommitted': { ...UNCOMMITTED, order: 'process' },
  'strong-session-read-committed': { ...COMMITTED, order: 'process' },
  'strong-session-snapshot-isolation': { ...SNAPSHOT, order: 'process' },
  'strong-session-serializable': { ...SERIALIZABLE, order: 'process' },
  'strong-read-uncommitted': { ...UNCOMMITTED, order: 'realtime' },
  'strong-read-committed': { ...COMMITTED, order: 'realtime' },
  'strong-snapshot-isolation': { ...SNAPSHOT, order: 'realtime' },
  'strong-serializable': { ...SERIALIZABLE, order: 'realtime' },
  'strict-serializable': { ...SERIALIZABLE, order: 'realtime' },
} as const satisfies { readonly [name: string]: ConsistencyRules };

/** @useDeclaredType */
export type ConsistencyModel = keyof typeof MODELS;
/** The models that `checkTransactions` knows. */
export const CONSISTENCY_MODELS = Object.keys(MODELS) as readonly ConsistencyModel[];
