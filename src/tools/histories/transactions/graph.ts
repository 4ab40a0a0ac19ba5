import { Column } from '../column.ts';
import type { Order } from './models.ts';
import { NONE, type TransactionTable } from './table.ts';
import type { KeyVersion, TransactionId } from './transaction.ts';

/**
 * Why one transaction precedes another (Adya 1999, section 3.1). The later one overwrote (`ww`) or read (`wr`) a write
 * of the earlier one, overwrote what the earlier one read (`rw`), or began after it had ended.
 */
export type Dependency = 'ww' | 'wr' | 'rw' | Order;

export type EdgeLabel = {
  /** Null for an edge that leaves a junction: it continues the dependency that led there. */
  readonly kind: Dependency | null;
  /** The edge holds only in models with this order. */
  readonly order: Order | undefined;
};

const ORDERS = [undefined, 'process', 'realtime'] as const;
const KINDS = [null, 'ww', 'wr', 'rw', 'process', 'realtime'] as const;
const LABELS: readonly EdgeLabel[] = ORDERS.flatMap((order) => KINDS.map((kind) => ({ kind, order })));

/**
 * The dependencies between transactions. The first vertices are the transactions. The others are junctions, through
 * which many transactions precede many others. So the graph stays linear in the size of the history.
 *
 * An edge is a place in the columns, and takes 13 bytes.
 */
export class Graph {
  readonly table: TransactionTable;
  /** For each vertex, its first edge. */
  readonly first = new Column();
  /** For each edge, another one from the same vertex. */
  readonly next = new Column();
  readonly to = new Column();
  /** For each edge, the id of the version that the earlier transaction wrote or read. */
  readonly version = new Column();
  readonly #labels = new Column(Uint8Array);

  constructor(table: TransactionTable) {
    this.table = table;
    while (this.first.length < table.length) this.first.push(NONE);
  }

  labelOf(edge: number): EdgeLabel {
    return LABELS[this.#labels.get(edge)]!;
  }

  /**
   * Adds the dependencies between the writer of a version, its readers, and the writers of later ones. A transaction of
   * unknown outcome precedes others only if its writes were read. Then it has committed.
   */
  addVersion({ id, writer, readers, later, inferred }: KeyVersion): void {
    const source = writer === NONE || this.table.hasFailed(writer) ? NONE : writer;
    // Searches follow the newest edge of a vertex first, so they prefer a dependency that needs no inference.
    for (const { version, order } of inferred) {
      this.#link(source, version.writer, 'ww', id, order);
      for (const reader of readers) this.#link(reader, version.writer, 'rw', id, order);
    }
    const writers = later.map((one) => one.writer).filter((one) => !this.table.hasFailed(one));
    const overwriters = writers.length < 2 ? writers : [...new Set(writers)];
    for (const reader of readers) this.#link(source, reader, 'wr', id);
    for (const overwriter of overwriters) this.#link(source, overwriter, 'ww', id);
    if (readers.length < 2 || overwriters.length < 2) {
      for (const reader of readers) for (const one of overwriters) this.#link(reader, one, 'rw', id);
      return;
    }
    // A reader precedes all overwriters but itself: those after it in the list, and those before it.
    const places = new Map(overwriters.map((one, position) => [one, position]));
    const [from, upTo] = [this.#chain(overwriters), this.#chain(overwriters.toReversed()).reverse()];
    for (const reader of readers) {
      const position = places.get(reader) ?? -1;
      this.#link(reader, from[position + 1] ?? NONE, 'rw', id);
      this.#link(reader, upTo[position - 1] ?? NONE, 'rw', id);
    }
  }

  /** Lets each committed transaction precede those that began after its end: all, or those of its process. */
  addOrder(order: Order): void {
    const { table } = this;
    // The junction `start + id` leads to that transaction, and to those that follow it.
    const start = this.first.length;
    const latest = new Map<number, TransactionId>();
    for (let id = 0; id < table.length; id += 1) {
      const junction = this.first.push(NONE);
      if (!table.hasFailed(id)) this.#link(junction, id, null);
      const previous = order === 'process' ? latest.get(table.processOf(id)) : id > 0 ? id - 1 : undefined;
      if (order === 'process') latest.set(table.processOf(id), id);
      if (previous === undefined) continue;
      this.#link(start + previous, junction, null);
      if (order === 'process' && table.hasCommitted(previous))
        this.#link(previous, junction, order, NONE, order);
    }
    for (let id = 0; order === 'realtime' && id < table.length; id += 1) {
      if (table.hasCommitted(id) && table.firstLater(id) < table.length)
        this.#link(id, start + table.firstLater(id), order, NONE, order);
    }
  }

  /** @returns for each place in the list, a junction that leads to the transactions from there on */
  #chain(some: readonly TransactionId[]): number[] {
    return some.map((id, position) => {
      const junction = this.first.push(NONE);
      this.#link(junction, id, null);
      if (position > 0) this.#link(junction - 1, junction, null);
      return junction;
    });
  }

  #link(from: number, to: number, kind: EdgeLabel['kind'], version = NONE, order?: Order): void {
    if (from === NONE || to === NONE || to === from) return;
    this.to.push(to);
    this.version.push(version);
    this.#labels.push(ORDERS.indexOf(order) * KINDS.length + KINDS.indexOf(kind));
    this.first.set(from, this.next.push(this.first.get(from)));
  }
}
