import sortedBtree from 'sorted-btree';

/** The package is CommonJS. Node gives its whole `exports` as the default, and other loaders give the class. */
type DefaultExport<T> = T extends { default: infer Class } ? Class : T;
const BTree: DefaultExport<typeof sortedBtree> = sortedBtree.default ?? sortedBtree;

/** A map in the order of the code units of its keys. `clone` takes constant time. */
export type SortedMap<V> = InstanceType<typeof BTree<string, V>>;

export function sortedMap<V>(): SortedMap<V> {
  return new BTree<string, V>(undefined, (a, b) => (a < b ? -1 : a === b ? 0 : 1));
}

/** Merges ascending sequences into one. For equal keys, the pair of the first sequence counts. */
export function* merged<T>(
  sequences: readonly Iterable<readonly [string, T]>[],
): Iterable<readonly [string, T]> {
  const sources = sequences.map((sequence) => sequence[Symbol.iterator]());
  try {
    const heads = sources.map((source) => source.next());
    for (;;) {
      let least: readonly [string, T] | null = null;
      for (const head of heads) {
        if (!head.done && (least === null || head.value[0] < least[0])) least = head.value;
      }
      if (least === null) return;
      yield least;
      for (let i = 0; i < heads.length; i += 1) {
        const head = heads[i]!;
        if (!head.done && head.value[0] === least[0]) heads[i] = sources[i]!.next();
      }
    }
  } finally {
    for (const source of sources) source.return?.();
  }
}
