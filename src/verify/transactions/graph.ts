import type { Order } from './models.ts';
import type { Transaction } from './transaction.ts';
import type { Version } from './versions.ts';

/**
 * Why one transaction precedes another (Adya 1999, section 3.1). The later one overwrote (`ww`) or read (`wr`) a write
 * of the earlier one, overwrote what the earlier one read (`rw`), or began after it had ended.
 */
export type Dependency = 'ww' | 'wr' | 'rw' | Order;

export type Edge = {
  readonly to: number;
  /** Null for an edge that leaves a junction: it continues the dependency that led there. */
  readonly kind: Dependency | null;
  /** The version that the earlier transaction wrote or read. */
  readonly version: Version | null;
  /** Another edge from the same vertex. */
  readonly next: Edge | undefined;
};

/**
 * The dependencies between transactions. The first vertices are the transactions. The others are junctions, through
 * which many transactions precede many others. So the graph stays linear in the size of the history.
 */
export class Graph {
  readonly transactions: readonly Transaction[];
  /** The first edge from each vertex. */
  readonly edges: (Edge | undefined)[];

  constructor(transactions: readonly Transaction[]) {
    this.transactions = transactions;
    this.edges = transactions.map(() => undefined);
  }

  /** Adds the dependencies between the writer of a version, its readers, and the writers of later ones. */
  addVersion(version: Version): void {
    const { writer, readers, later } = version;
    const overwriters = [...new Set(later.map((one) => one.writer))].filter(mayHaveCommitted);
    if (mayHaveCommitted(writer)) {
      for (const { id } of readers) this.#link(writer.id, id, 'wr', version);
      for (const { id } of overwriters) this.#link(writer.id, id, 'ww', version);
    }
    if (readers.length < 2 || overwriters.length < 2) {
      for (const reader of readers)
        for (const { id } of overwriters) this.#link(reader.id, id, 'rw', version);
      return;
    }
    // A reader precedes all overwriters but itself: those after it in the list, and those before it.
    const places = new Map(overwriters.map((one, place) => [one, place]));
    const [from, upTo] = [this.#chain(overwriters), this.#chain(overwriters.toReversed()).reverse()];
    for (const reader of readers) {
      const place = places.get(reader) ?? -1;
      this.#link(reader.id, from[place + 1], 'rw', version);
      this.#link(reader.id, upTo[place - 1], 'rw', version);
    }
  }

  /** Lets each committed transaction precede those that began after its end: all, or those of its process. */
  addOrder(order: Order): void {
    const groups = new Map<number, Transaction[]>();
    for (const one of this.transactions.filter(mayHaveCommitted)) {
      const group = order === 'process' ? one.operation.process : 0;
      if (!groups.has(group)) groups.set(group, []);
      groups.get(group)?.push(one);
    }
    const endOf = ({ operation }: Transaction): number => operation.completion?.index as number;
    for (const group of groups.values()) {
      const from = this.#chain(group);
      const committed = group.filter(({ operation }) => operation.outcome === 'ok');
      let place = 0;
      for (const one of committed.sort((a, b) => endOf(a) - endOf(b))) {
        while ((group[place]?.operation.invocation.index ?? Number.POSITIVE_INFINITY) < endOf(one))
          place += 1;
        this.#link(one.id, from[place], order, null);
      }
    }
  }

  /** @returns for each place in the list, a junction that leads to the transactions from there on */
  #chain(some: readonly Transaction[]): number[] {
    return some.map(({ id }, place) => {
      const junction = this.edges.push(undefined) - 1;
      this.#link(junction, id, null, null);
      if (place > 0) this.#link(junction - 1, junction, null, null);
      return junction;
    });
  }

  #link(from: number, to: number | undefined, kind: Edge['kind'], version: Version | null): void {
    if (to !== undefined && to !== from) this.edges[from] = { to, kind, version, next: this.edges[from] };
  }
}

/** A transaction of unknown outcome precedes others only if its writes were read. Then it has committed. */
function mayHaveCommitted(transaction: Transaction | null): transaction is Transaction {
  return transaction !== null && transaction.operation.outcome !== 'fail';
}
