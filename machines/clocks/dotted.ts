import { type VersionVector, vectorOf } from './version-vector.ts';

/**
 * Dotted version vector sets (Preguiça, Baquero, Almeida, Fonte, Gonçalves, "Dotted Version Vectors", 2010 and 2012;
 * in this compact form: Almeida, Baquero, Gonçalves, Preguiça, Fonte, "Scalable and Accurate Causality Tracking for
 * Eventually Consistent Stores", 2014). A set has the siblings of one key, with one entry for each replica that has
 * coordinated a write, however many clients there are.
 *
 * The values are exactly those that no known write has replaced, under two conditions. Each replica numbers its
 * events without gaps, and never uses a number twice. And clients return the context of the whole set (`contextOf`),
 * because single siblings have none.
 *
 * The conflict store cannot meet these conditions: a replica may lose its memory, and a client may have read only one
 * sibling. So it does not use this type, but machines/register/versions.ts
 * (docs/design/conflict-store.md#why-each-node-has-several-writers).
 */
export type DottedSet<V> = readonly DottedEntry<V>[];

/** The entry of one replica. Entries are in the order of the replicas' names (in code units). */
export type DottedEntry<V> = {
  readonly replica: string;
  /** The set contains, or has replaced, the events 1 to `count` of the replica. */
  readonly count: number;
  /** The values of the latest events, latest first: of event `count`, `count - 1`, and so on. */
  readonly values: readonly V[];
};

/**
 * Returns the causal context of the set (`join` in the paper): a version vector of all writes that the set contains or
 * has replaced. A client sends it with its next write.
 */
export function contextOf<V>(set: DottedSet<V>): VersionVector {
  return vectorOf(set.map(({ replica, count }) => [replica, count]));
}

/** Returns the concurrent values (siblings), ordered by replica, and latest first within each replica. */
export function valuesOf<V>(set: DottedSet<V>): readonly V[] {
  return set.flatMap(({ values }) => values);
}

/**
 * Merges two sets (`sync` in the paper). A value stays if neither set has replaced it. The merge is commutative,
 * associative and idempotent.
 */
export function sync<V>(a: DottedSet<V>, b: DottedSet<V>): DottedSet<V> {
  const entries = new Map(a.map((entry) => [entry.replica, entry]));
  for (const entry of b) {
    const existing = entries.get(entry.replica);
    entries.set(entry.replica, existing === undefined ? entry : mergeEntries(existing, entry));
  }
  return sortByReplica(entries.values());
}

/**
 * Applies a client's write at a replica (`discard` and `event` in the paper). It removes the siblings that the context
 * covers, and adds the new value with the replica's next event number.
 *
 * @param context what the client has seen, which may include events that this replica does not know
 */
export function update<V>(
  set: DottedSet<V>,
  context: VersionVector,
  replica: string,
  value: V,
): DottedSet<V> {
  const contextEntries = context.map(
    ([name, count]): DottedEntry<V> => ({ replica: name, count, values: [] }),
  );
  const kept = sync(set, contextEntries);
  const ownEntry = kept.find((entry) => entry.replica === replica) ?? { replica, count: 0, values: [] };
  const others = kept.filter((entry) => entry !== ownEntry);
  return sortByReplica([
    ...others,
    { replica, count: ownEntry.count + 1, values: [value, ...ownEntry.values] },
  ]);
}

/**
 * Whether `b` knows everything that `a` knows, so that merging `a` into it changes nothing. This is the paper's order.
 */
export function isKnownTo<V>(a: DottedSet<V>, b: DottedSet<V>): boolean {
  return sync(a, b).every(({ replica, count, values }) => {
    const entry = b.find((other) => other.replica === replica);
    return entry?.count === count && entry.values.length === values.length;
  });
}

function mergeEntries<V>(a: DottedEntry<V>, b: DottedEntry<V>): DottedEntry<V> {
  const longer = a.count >= b.count ? a : b;
  const replacedCount = Math.max(a.count - a.values.length, b.count - b.values.length);
  return { ...longer, values: longer.values.slice(0, Math.max(longer.count - replacedCount, 0)) };
}

function sortByReplica<V>(entries: Iterable<DottedEntry<V>>): DottedSet<V> {
  return [...entries].sort((a, b) => (a.replica < b.replica ? -1 : 1));
}
