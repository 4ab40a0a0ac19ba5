import { HistoryError, type Json } from '../history.ts';
import { identity, show } from '../json.ts';
import { placeOf } from '../operations.ts';
import { isSame, type MicroOperation, type Report, type Transaction } from './transaction.ts';

/**
 * Recovers the versions of each key and their order from what transactions read (Kingsbury and Alvaro, VLDB 2020,
 * sections 4 and 5), and reports the anomalies that need no cycle.
 */

/** The state of a key after one write, or before all. */
export type Version = {
  readonly key: Json;
  /** The written value or appended element; null before the first write. */
  readonly value: Json;
  readonly writer: Transaction | null;
  /** The previous write of the same transaction to the key. */
  readonly ownPrevious: Version | undefined;
  /** The writer did not write the key again. */
  isFinal: boolean;
  readonly readers: Transaction[];
  /** Versions that are known to come later. */
  later: Version[];
};

type Read = {
  readonly reader: Transaction;
  readonly value: Json;
  /** The read is the first use of the key in its transaction. */
  readonly isExternal: boolean;
  /** The previous read of the key in the transaction. */
  readonly previous: Read | undefined;
  /** All writes of the transaction to the key, and how many of them precede the read. */
  readonly writes: readonly Version[];
  readonly written: number;
};

type Key = {
  readonly name: string;
  readonly initial: Version;
  readonly versions: Map<unknown, Version>;
  readonly reads: Read[];
  /** How the key is written; undefined if it never is. */
  f?: 'w' | 'append';
};

/** The steps that concern one key, in order, and the transaction of each. */
type Uses = { readonly steps: MicroOperation[]; readonly by: Transaction[] };

/** @throws HistoryError if a value is written to a key twice */
export function* versionsOf(transactions: readonly Transaction[], report: Report): Iterable<Version> {
  for (const uses of usesOf(transactions)) {
    // One key at a time, so that its reads need memory only briefly.
    const key = keyOf(uses);
    const isList =
      key.f === undefined ? key.reads.some(({ value }) => Array.isArray(value)) : key.f === 'append';
    (isList ? orderList : orderRegister)(key, report);
    yield key.initial;
    yield* key.versions.values();
  }
}

function usesOf(transactions: readonly Transaction[]): Iterable<Uses> {
  const keys = new Map<unknown, Uses>();
  for (const transaction of transactions) {
    for (const step of transaction.steps) {
      const uses = keys.get(identity(step[1]));
      if (uses === undefined) keys.set(identity(step[1]), { steps: [step], by: [transaction] });
      uses?.steps.push(step);
      uses?.by.push(transaction);
    }
  }
  return keys.values();
}

function keyOf({ steps, by }: Uses): Key {
  const [, name] = steps[0] as MicroOperation;
  const key: Key = {
    name: `key ${show(name)}`,
    initial: newVersion(name, null, null),
    versions: new Map(),
    reads: [],
  };
  let writes: Version[] = [];
  let previous: Read | undefined;
  for (const [place, [f, , value]] of steps.entries()) {
    const transaction = by[place] as Transaction;
    const isExternal = place === 0 || transaction !== by[place - 1];
    if (isExternal) [writes, previous] = [[], undefined];
    if (f !== 'r') {
      key.f = f;
      writes.push(addVersion(key, value, transaction, writes.at(-1)));
    } else if (transaction.hasReads) {
      previous = { reader: transaction, value, isExternal, previous, writes, written: writes.length };
      key.reads.push(previous);
    }
  }
  return key;
}

function newVersion(key: Json, value: Json, writer: Transaction | null, ownPrevious?: Version): Version {
  return { key, value, writer, ownPrevious, isFinal: true, readers: [], later: [] };
}

function addVersion(key: Key, value: Json, writer: Transaction, ownPrevious: Version | undefined): Version {
  if (key.versions.has(identity(value))) {
    const problem = `writes ${show(value)} to ${key.name} again; each value must be unique for its key`;
    throw new HistoryError(placeOf(writer.operation.invocation), 'value', problem);
  }
  if (ownPrevious !== undefined) ownPrevious.isFinal = false;
  const version = newVersion(key.initial.key, value, writer, ownPrevious);
  key.versions.set(identity(value), version);
  return version;
}

/**
 * A register shows little of its past. As in Maelstrom, two facts are used: the initial state precedes all others, and
 * the write of a transaction follows the version that it read.
 */
function orderRegister(key: Key, report: Report): void {
  const { name, initial, versions } = key;
  const updaters = new Map<Version, Transaction>();
  for (const version of versions.values()) if (version.isFinal) initial.later.push(version);
  for (const read of key.reads) {
    const { reader, value, previous, writes, written, isExternal } = read;
    const expected = written > (previous?.written ?? 0) ? writes[written - 1] : previous;
    if (expected !== undefined && !isSame(expected.value, value))
      reportInternal(key, read, show(expected.value), report);
    // Many nodes answer 0 for a key without a value, and Maelstrom accepts that.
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
function orderList(key: Key, report: Report): void {
  const longest = key.reads.reduce(
    (a, b) => (listOf(b).length > listOf(a).length ? b : a),
    key.reads[0] as Read,
  );
  if (longest === undefined) return;
  const order = listOf(longest);
  const updaters = new Map<Version, Transaction>();
  for (const read of key.reads) {
    const list = listOf(read);
    checkOwnAppends(key, read, report);
    const place = list.findIndex((element, i) => !isSame(element, order[i] as Json));
    const last = checkElements(key, read, report);
    if (place >= 0) {
      const title = `Two reads of ${key.name} disagree: one list has ${show(order[place])} where the other has ${show(list[place])}, at position ${place + 1}`;
      report('incompatible-order', title, [longest.reader], read.reader);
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
      report('internal', title, [writer as Transaction], longest.reader);
    }
    last.later = [version];
    last = version;
  }
  last.later = [...unread];
}

function listOf({ value, reader }: Read): readonly Json[] {
  if (value === null || Array.isArray(value)) return value ?? [];
  const problem = `has the read ${show(value)}; a key with appends must be a list or null`;
  throw new HistoryError(placeOf(reader.operation.invocation), 'value', problem);
}

/** Checks where the elements of a read came from. @returns the version of the last one, if it has one */
function checkElements(key: Key, read: Read, report: Report): Version | undefined {
  const list = listOf(read);
  const seen = new Set<Version | undefined>();
  let version: Version | undefined = key.initial;
  for (const [place, element] of list.entries()) {
    version = key.versions.get(identity(element));
    if (version === undefined) {
      const title = `A read of ${key.name} has ${show(element)}, which no transaction appended`;
      report('garbage-element', title, [], read.reader);
    } else if (seen.has(version)) {
      const title = `A read of ${key.name} has ${show(element)} twice`;
      report('duplicate-elements', title, [version.writer as Transaction], read.reader);
    } else checkSource(key, read, version, place === list.length - 1, report);
    seen.add(version);
  }
  return version;
}

/** A read must be the previous read of its transaction, if there is one, and then its appends since. */
function checkOwnAppends(key: Key, read: Read, report: Report): void {
  const { previous, writes, written, isExternal } = read;
  if (isExternal) return;
  const appended = writes.slice(previous?.written ?? 0, written).map(({ value }) => value);
  const expected = previous === undefined ? appended : [...listOf(previous), ...appended];
  const found = previous === undefined ? listOf(read).slice(-written) : listOf(read);
  if (isSame(found, expected)) return;
  reportInternal(
    key,
    read,
    `${previous === undefined ? 'a list that ends with ' : ''}${show(expected)}`,
    report,
  );
}

function reportInternal({ name }: Key, { reader, value }: Read, expected: string, report: Report): void {
  const title = `A transaction read ${show(value)} from ${name}, but its own earlier steps require ${expected}`;
  report('internal', title, [], reader);
}

/** Checks that a read may see a write. @param isLatest the read shows no later write */
function checkSource({ name }: Key, read: Read, version: Version, isLatest: boolean, report: Report): void {
  const { reader, writes, written } = read;
  const { writer, value, isFinal } = version;
  if (writer === null) return;
  let anomaly: readonly [type: string, why: string];
  if (writer.operation.outcome === 'fail') anomaly = ['G1a', 'although its writer aborted'];
  else if (writer === reader && writes.includes(version, written))
    anomaly = ['future-read', 'and wrote it only afterwards'];
  else if (writer !== reader && isLatest && !isFinal)
    anomaly = ['G1b', 'although its writer changed the key again before it committed'];
  else return;
  report(anomaly[0], `A transaction read ${show(value)} from ${name}, ${anomaly[1]}`, [writer], reader);
}

/** @param updaters for each version, a transaction that read it and then wrote the key */
function addReader(
  key: Key,
  read: Read,
  version: Version,
  updaters: Map<Version, Transaction>,
  report: Report,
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
