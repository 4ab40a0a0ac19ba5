import type { Order } from './models.ts';
import { NONE, type Table } from './table.ts';
import type { Transaction, Version } from './transaction.ts';

/**
 * Infers the order of a register's versions from the order of transactions, as Elle does with `sequential-keys?` and
 * `linearizable-keys?`. Suppose that T1 reads or writes one version, and precedes T2, which reads or writes another.
 * Then the first version is the earlier one: the opposite order would close a cycle with at most one `rw`.
 *
 * So the inference is sound in models that have the order and forbid `G-single`. In weaker models it is not.
 */

/**
 * A version gets at most this many direct successors from real time, which keeps the graph linear. More need as many
 * concurrent writers of one key.
 */
const MOST_SUCCESSORS = 32;

/** @param versions the written versions of one register, with their readers */
export function inferOrder(versions: Iterable<Version>, order: Order, table: Table): void {
  const installed = [...versions].filter(
    ({ writer, readers, isFinal }) =>
      isFinal && (table.hasCommitted(writer) || (readers.length > 0 && !table.hasFailed(writer))),
  );
  (order === 'process' ? byProcess : byRealTime)(installed, table);
}

function infer(
  earlier: Version,
  version: Version,
  order: Order,
  before: Transaction,
  after: Transaction,
): void {
  if (!earlier.later.includes(version)) earlier.inferred.push({ version, order, before, after });
}

/**
 * Each process passes through the versions in their order. A return to a version that it has left adds nothing here:
 * that read has missed a later write, which is a cycle already.
 */
function byProcess(versions: readonly Version[], table: Table): void {
  const uses = [
    ...versions.flatMap((version) => version.readers.map((by) => ({ by, version }))),
    ...versions.map((version) => ({ by: version.writer, version })),
  ];
  const processes = new Map<number, { by: Transaction; version: Version; readonly seen: Set<Version> }>();
  const pairs = new Set<string>();
  // The sort is stable, so the read of a transaction stays before its write.
  for (const { by, version } of uses.sort((a, b) => a.by - b.by)) {
    const last = processes.get(table.processOf(by));
    if (last === undefined) processes.set(table.processOf(by), { by, version, seen: new Set([version]) });
    else if (!last.seen.has(version)) {
      const pair = `${last.version.id} ${version.id}`;
      if (last.by !== by && !pairs.has(pair)) infer(last.version, version, 'process', last.by, by);
      pairs.add(pair);
      last.seen.add(version);
      last.version = version;
      last.by = by;
    }
  }
}

/** The transactions that wrote or read a version, reduced to two (Gibbons and Korach 1997, section 4.1). */
type Zone = {
  readonly version: Version;
  /** The first of them to end; `NONE` if none has committed. */
  readonly first: Transaction;
  /** The first transaction that began after that end. */
  readonly knownFrom: number;
  /** The last of them to begin. */
  readonly last: Transaction;
  /** The earlier of the two moments. */
  readonly low: number;
};

function zoneOf(version: Version, table: Table): Zone {
  const { writer, readers } = version;
  let first = table.hasCommitted(writer) ? writer : NONE;
  for (const one of readers)
    if (first === NONE || table.firstLater(one) < table.firstLater(first)) first = one;
  const [knownFrom, last] = [table.firstLater(first), Math.max(writer, readers.at(-1) ?? NONE)];
  return { version, first, knownFrom, last, low: Math.min(knownFrom - 0.5, last) };
}

/**
 * A version precedes another if it was known before the last use of the other began. Zones sorted by `low` respect
 * that, unless two versions precede each other. Then one direction is enough: the late read closes the cycle.
 */
function byRealTime(versions: readonly Version[], table: Table): void {
  const zones = versions.map((version) => zoneOf(version, table)).sort((a, b) => a.low - b.low);
  // Of the zones after the current one, the first to be known. A stale read has missed this one if it has missed any.
  let soonest: Zone | undefined;
  for (let place = zones.length - 1; place >= 0; place -= 1) {
    const zone = zones[place] as Zone;
    const precede = ({ version, last }: Zone): void =>
      infer(zone.version, version, 'realtime', zone.first, last);
    let impliedFrom = Number.POSITIVE_INFINITY;
    if (soonest !== undefined && zone.knownFrom <= soonest.last) {
      precede(soonest);
      impliedFrom = soonest.knownFrom;
    }
    for (let next = place + 1; next <= place + MOST_SUCCESSORS; next += 1) {
      const other = zones[next];
      // From here on, all zones follow a successor of this one.
      if (other === undefined || other.low >= impliedFrom) break;
      if (other === soonest || zone.knownFrom > other.last) continue;
      precede(other);
      impliedFrom = Math.min(impliedFrom, other.knownFrom);
    }
    if (soonest === undefined || zone.knownFrom <= soonest.knownFrom) soonest = zone;
  }
}
