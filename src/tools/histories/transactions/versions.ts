import type { HistoryError, Json } from '../history.ts';
import { identity, show } from '../json.ts';
import { invalid } from '../operations.ts';
import type { Order } from './models.ts';
import { NONE, type TransactionTable, type Use } from './table.ts';
import {
  isSameValue,
  type KeyVersion,
  type ReportAnomaly,
  showList,
  type TransactionId,
} from './transaction.ts';

/**
 * Recovers the versions of each key and their order from what transactions read (Kingsbury and Alvaro, VLDB 2020,
 * sections 4 and 5), and reports the anomalies that need no cycle.
 */

type Read = {
  readonly reader: TransactionId;
  readonly value: Json;
  /** The read is the first use of the key in its transaction. */
  readonly isExternal: boolean;
  /** The previous read of the key in the transaction. */
  readonly previous: Read | undefined;
  /** All writes of the transaction to the key, and how many of them precede the read. */
  readonly writes: readonly KeyVersion[];
  readonly written: number;
};

type Key = {
  readonly table: TransactionTable;
  readonly name: string;
  readonly initial: KeyVersion;
  readonly versions: Map<unknown, KeyVersion>;
  readonly reads: Read[];
  /** How the key is written; undefined if it never is. */
  f?: 'w' | 'append';
};

/**
 * The versions of one key, the initial one first. The objects of a key need memory only while it is processed.
 * @param orders the orders of transactions from which the order of a register's versions follows
 * @throws HistoryError if a value is written to the key twice
 */
export function versionsOf(
  table: TransactionTable,
  keyId: number,
  orders: readonly Order[],
  report: ReportAnomaly,
): KeyVersion[] {
  const key = keyOf(table, keyId);
  const isList =
    key.f === undefined ? key.reads.some(({ value }) => Array.isArray(value)) : key.f === 'append';
  (isList ? orderList : orderRegister)(key, report);
  if (!isList) for (const order of orders) inferOrder(key.versions.values(), order, table);
  return [key.initial, ...key.versions.values()];
}

function keyOf(table: TransactionTable, keyId: number): Key {
  const name = table.keyName(keyId);
  const key: Key = {
    table,
    name: `key ${show(name)}`,
    initial: newVersion(table.stepCount + keyId, name, null, NONE),
    versions: new Map(),
    reads: [],
  };
  let writes: KeyVersion[] = [];
  let previous: Read | undefined;
  let latest = NONE;
  for (const use of table.usesOf(keyId)) {
    const { f, value, by } = use;
    const isExternal = by !== latest;
    latest = by;
    if (isExternal) [writes, previous] = [[], undefined];
    if (f !== 'r') {
      key.f = f;
      writes.push(addVersion(key, use, writes.at(-1)));
    } else if (table.hasReads(by)) {
      previous = { reader: by, value, isExternal, previous, writes, written: writes.length };
      key.reads.push(previous);
    }
  }
  return key;
}

function newVersion(
  id: number,
  key: Json,
  value: Json,
  writer: TransactionId,
  ownPrevious?: KeyVersion,
): KeyVersion {
  return { id, key, value, writer, ownPrevious, isFinal: true, readers: [], later: [], inferred: [] };
}

function invalidValue({ table }: Key, id: TransactionId, problem: string): HistoryError {
  const [{ invocation }] = table.evidenceOf(id);
  return invalid(invocation, 'value', problem);
}

function addVersion(key: Key, { step, by, value }: Use, ownPrevious: KeyVersion | undefined): KeyVersion {
  if (key.versions.has(identity(value)))
    throw invalidValue(
      key,
      by,
      `writes ${show(value)} to ${key.name} again; each value must be unique for its key`,
    );
  if (ownPrevious !== undefined) ownPrevious.isFinal = false;
  const version = newVersion(step, key.initial.key, value, by, ownPrevious);
  key.versions.set(identity(value), version);
  return version;
}

/**
 * A register shows little of its past. Two facts hold in every model: the initial state precedes all others, and the
 * write of a transaction follows the version that it read.
 */
function orderRegister(key: Key, report: ReportAnomaly): void {
  const { name, initial, versions } = key;
  const updaters = new Map<KeyVersion, TransactionId>();
  for (const version of versions.values()) if (version.isFinal) initial.later.push(version);
  for (const read of key.reads) {
    const { reader, value, previous, writes, written, isExternal } = read;
    const expected = written > (previous?.written ?? 0) ? writes[written - 1] : previous;
    if (expected !== undefined && !isSameValue(expected.value, value))
      report('internal', describeInternal(key, show(value), show(expected.value)), [], reader);
    // Many nodes return 0 for a key without a value, and Maelstrom accepts that.
    const version = versions.get(identity(value)) ?? (value === null || value === 0 ? initial : undefined);
    if (version === undefined) {
      report('garbage-read', `A transaction read ${show(value)} from ${name}, which none wrote`, [], reader);
      continue;
    }
    checkSource(key, read, version, true, report);
    if (!isExternal || !version.isFinal) continue;
    addReader(key, read, version, updaters, report);
    const update = writes.at(-1);
    if (update === version)
      report('cyclic-versions', `The value ${show(value)} of ${name} follows itself`, [], reader);
    else if (update !== undefined && version !== initial) version.later.push(update);
  }
}

/** The longest read of a list shows the order of its appends. All other appends come later. */
function orderList(key: Key, report: ReportAnomaly): void {
  const odd = key.reads.find(({ value }) => value !== null && !Array.isArray(value));
  if (odd !== undefined)
    throw invalidValue(
      key,
      odd.reader,
      `has the read ${show(odd.value)}; a key with appends must be a list or null`,
    );
  const longest = key.reads.reduce((a, b) => (listOf(b).length > listOf(a).length ? b : a), key.reads[0]!);
  if (longest === undefined) return;
  const order = listOf(longest);
  const updaters = new Map<KeyVersion, TransactionId>();
  for (const read of key.reads) {
    const list = listOf(read);
    checkOwnAppends(key, read, report);
    const position = list.findIndex((element, i) => !isSameValue(element, order[i] as Json));
    const last = checkElements(key, read, report);
    if (position >= 0) {
      const title = `Two reads of ${key.name} disagree: one list has ${show(order[position])} where the other has ${show(list[position])}, at position ${position + 1}`;
      report('incompatible-order', title, [longest.reader], read.reader, [order[position]!, list[position]!]);
    } else if (last !== undefined) addReader(key, read, last, updaters, report);
  }
  const unread = new Set(key.versions.values());
  let last = key.initial;
  for (const element of order) {
    const version = key.versions.get(identity(element));
    if (version === undefined || !unread.delete(version)) continue;
    const { ownPrevious, writer } = version;
    if (ownPrevious !== undefined && unread.has(ownPrevious)) {
      const title = `A read of ${key.name} has ${show(element)} without ${show(ownPrevious.value)} before it, which one transaction appended first`;
      report('internal', title, [writer], longest.reader, [element, ownPrevious.value]);
    }
    last.later = [version];
    last = version;
  }
  last.later = [...unread];
}

function listOf({ value }: Read): readonly Json[] {
  return (value ?? []) as readonly Json[];
}

/** Checks where the elements of a read came from. @returns the version of the last one, if it has one */
function checkElements(key: Key, read: Read, report: ReportAnomaly): KeyVersion | undefined {
  const list = listOf(read);
  const seen = new Set<KeyVersion | undefined>();
  let version: KeyVersion | undefined = key.initial;
  for (const [position, element] of list.entries()) {
    version = key.versions.get(identity(element));
    if (version === undefined) {
      const title = `A read of ${key.name} has ${show(element)}, which no transaction appended`;
      report('garbage-element', title, [], read.reader, [element]);
    } else if (seen.has(version)) {
      const title = `A read of ${key.name} has ${show(element)} twice`;
      report('duplicate-elements', title, [version.writer], read.reader, [element]);
    } else checkSource(key, read, version, position === list.length - 1, report);
    seen.add(version);
  }
  return version;
}

/** A read must be the previous read of its transaction, if there is one, and then its appends since. */
function checkOwnAppends(key: Key, read: Read, report: ReportAnomaly): void {
  const { previous, writes, written, isExternal } = read;
  if (isExternal) return;
  const appended = writes.slice(previous?.written ?? 0, written).map(({ value }) => value);
  const expected = previous === undefined ? appended : [...listOf(previous), ...appended];
  const found = previous === undefined ? listOf(read).slice(-written) : listOf(read);
  if (isSameValue(found, expected)) return;
  const position = found.findIndex((element, i) => !isSameValue(element, expected[i] as Json));
  const first = position < 0 ? found.length : position;
  const differing = [found, expected].flatMap((list) => list.slice(first, first + 1));
  const required = `${previous === undefined ? 'a list that ends with ' : ''}${showList(expected, differing)}`;
  const seen = read.value === null ? 'null' : showList(listOf(read), differing);
  report('internal', describeInternal(key, seen, required), [], read.reader, differing);
}

function describeInternal({ name }: Key, found: string, expected: string): string {
  return `A transaction read ${found} from ${name}, but its own earlier steps require ${expected}`;
}

/** Checks that a read may see a write. @param isLatest the read shows no later write */
function checkSource(
  { name, table }: Key,
  read: Read,
  version: KeyVersion,
  isLatest: boolean,
  report: ReportAnomaly,
): void {
  const { reader, writes, written } = read;
  const { writer, value, isFinal } = version;
  if (writer === NONE) return;
  let anomaly: readonly [type: string, why: string];
  if (table.hasFailed(writer)) anomaly = ['G1a', 'although its writer aborted'];
  else if (writer === reader && writes.includes(version, written))
    anomaly = ['future-read', 'and wrote it only afterwards'];
  else if (writer !== reader && isLatest && !isFinal)
    anomaly = ['G1b', 'although its writer changed the key again before it committed'];
  else return;
  report(anomaly[0], `A transaction read ${show(value)} from ${name}, ${anomaly[1]}`, [writer], reader, [
    value,
  ]);
}

/** @param updaters for each version, a transaction that read it and then wrote the key */
function addReader(
  key: Key,
  read: Read,
  version: KeyVersion,
  updaters: Map<KeyVersion, TransactionId>,
  report: ReportAnomaly,
): void {
  const { reader, value, isExternal, writes } = read;
  version.readers.push(reader);
  if (!isExternal || writes.length === 0) return;
  const rival = updaters.get(version);
  if (rival === undefined) updaters.set(version, reader);
  else
    report(
      'lost-update',
      `Two transactions read ${show(value)} from ${key.name}, and both changed it`,
      [rival],
      reader,
    );
}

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
const MAX_SUCCESSORS = 32;

/** @param versions the written versions of one register, with their readers */
function inferOrder(versions: Iterable<KeyVersion>, order: Order, table: TransactionTable): void {
  const installed = [...versions].filter(
    ({ writer, readers, isFinal }) =>
      isFinal && (table.hasCommitted(writer) || (readers.length > 0 && !table.hasFailed(writer))),
  );
  (order === 'process' ? byProcess : byRealTime)(installed, table);
}

function infer(
  earlier: KeyVersion,
  version: KeyVersion,
  order: Order,
  before: TransactionId,
  after: TransactionId,
): void {
  if (!earlier.later.includes(version)) earlier.inferred.push({ version, order, before, after });
}

/**
 * Each process passes through the versions in their order. A return to a version that it has left adds nothing here:
 * that read has missed a later write, which is a cycle already.
 */
function byProcess(versions: readonly KeyVersion[], table: TransactionTable): void {
  const uses = [
    ...versions.flatMap((version) => version.readers.map((by) => ({ by, version }))),
    ...versions.map((version) => ({ by: version.writer, version })),
  ];
  const processes = new Map<
    number,
    { by: TransactionId; version: KeyVersion; readonly seen: Set<KeyVersion> }
  >();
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
  readonly version: KeyVersion;
  /** The first of them to end; `NONE` if none has committed. */
  readonly first: TransactionId;
  /** The first transaction that began after that end. */
  readonly knownFrom: number;
  /** The last of them to begin. */
  readonly last: TransactionId;
  /** The earlier of the two moments. */
  readonly low: number;
};

function zoneOf(version: KeyVersion, table: TransactionTable): Zone {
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
function byRealTime(versions: readonly KeyVersion[], table: TransactionTable): void {
  const zones = versions.map((version) => zoneOf(version, table)).sort((a, b) => a.low - b.low);
  // Of the zones after the current one, the first to be known. A stale read has missed this one if it has missed any.
  let soonest: Zone | undefined;
  for (let position = zones.length - 1; position >= 0; position -= 1) {
    const zone = zones[position]!;
    const precede = ({ version, last }: Zone): void =>
      infer(zone.version, version, 'realtime', zone.first, last);
    let impliedFrom = Number.POSITIVE_INFINITY;
    if (soonest !== undefined && zone.knownFrom <= soonest.last) {
      precede(soonest);
      impliedFrom = soonest.knownFrom;
    }
    for (let next = position + 1; next <= position + MAX_SUCCESSORS; next += 1) {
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
