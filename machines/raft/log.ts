import { invariant } from '../util/assert.ts';
import { bisect } from '../util/bisect.ts';
import type { Entry } from './events.ts';

/** The base of a log is the last entry that compaction has removed. The log begins after it (paper section 7). */
export type LogBase = { readonly index: number; readonly term: number };

/** The base of a complete log. Index 0 has term 0, as in the paper. */
export const NO_BASE: LogBase = { index: 0, term: 0 };

/**
 * The log, as an immutable value. Indices start at 1 and never change: after the beginning was truncated, the log
 * starts after its base.
 *
 * Many logs share one array, to which entries are only added. So appending costs no copy, truncating the end costs
 * nothing, and earlier values stay valid:
 *
 *     array    1  1  2  3  3
 *     a log    1  1  2  3  3    length 5
 *     another  1  1  2          length 3
 *
 * If entries are appended to the second log, it gets an array of its own.
 */
export type Log = {
  readonly base: LogBase;
  /**
   * The shared array of entries. Its first one has the log index `base.index + 1`. Entries with a log index above
   * `length` belong to other logs that share the array.
   */
  readonly entries: Entry[];
  /** The index of the last entry; that of the base if there is none. */
  readonly length: number;
};

export function emptyLog(base: LogBase = NO_BASE): Log {
  return { base, entries: [], length: base.index };
}

/** A log with these entries after `base`. */
export function logOf(entries: readonly Entry[], base: LogBase = NO_BASE): Log {
  return { base, entries: entries.slice(), length: base.index + entries.length };
}

/**
 * Truncates the beginning of the log, up to and including `through`, which becomes the base.
 * @throws InvariantViolation when `through` is not in the log
 */
export function compact(log: Log, through: number): Log {
  if (through === log.base.index) return log;
  const base = { index: through, term: entryAt(log, through).term };
  return {
    base,
    entries: log.entries.slice(through - log.base.index, log.length - log.base.index),
    length: log.length,
  };
}

/**
 * This request number marks a placeholder for an entry that was evicted from memory and is only on disk. Nodes reject
 * messages with this number, so a placeholder can never be replicated by mistake.
 */
const EVICTED = -1;

/** Whether this is only a placeholder, with the term and the size of an entry that must be read from the disk. */
export function isEvicted(entry: Entry): boolean {
  return entry.number === EVICTED;
}

/** Returns a function that gives the placeholder of an entry. Entries of the same term and size share one. */
export function createEvictor(): (entry: Entry) => Entry {
  const bySize = new Map<number, Entry>();
  return ({ term, bytes }) => {
    if (bySize.get(bytes)?.term !== term)
      bySize.set(bytes, { term, op: null, origin: null, number: EVICTED, bytes });
    return bySize.get(bytes)!;
  };
}

/**
 * Frees memory by replacing the entries up to and including `through` with placeholders. The entries stay on disk, for
 * lagging followers. A durable checkpoint must cover them.
 */
export function evict(log: Log, through: number): Log {
  const count = through - log.base.index;
  if (count <= 0) return log;
  const toPlaceholder = createEvictor();
  return { ...log, entries: log.entries.map((entry, i) => (i < count ? toPlaceholder(entry) : entry)) };
}

/** The index of the last entry; that of the base if there is none. */
export function lastIndex(log: Log): number {
  return log.length;
}

/** The term of the last entry; that of the base if there is none. */
export function lastTerm(log: Log): number {
  return termAt(log, log.length);
}

/**
 * The term of the entry at `index`, which may be the base; 0 for index 0.
 * @throws InvariantViolation when `index` is before the base or after the end
 */
export function termAt(log: Log, index: number): number {
  if (index === log.base.index) return log.base.term;
  return index === 0 ? 0 : entryAt(log, index).term;
}

/**
 * Returns the entry at `index`.
 * @throws InvariantViolation when the log has no entry at `index`
 */
export function entryAt(log: Log, index: number): Entry {
  const entry = index <= log.length ? log.entries[index - log.base.index - 1] : undefined;
  invariant(entry !== undefined, 'an index lies within the log', () => describeRange(log, { index }));
  return entry;
}

/** The log with `entries` at its end. */
export function append(log: Log, entries: readonly Entry[]): Log {
  if (entries.length === 0) return log;
  const { base } = log;
  const entryCount = log.length - base.index;
  const array = log.entries.length === entryCount ? log.entries : log.entries.slice(0, entryCount);
  for (let i = 0; i < entries.length; i += 1) array.push(entries[i]!);
  return { base, entries: array, length: base.index + array.length };
}

/**
 * Truncates the end of the log, after `index`.
 * @throws InvariantViolation when `index` is before the base
 */
export function keepThrough(log: Log, index: number): Log {
  invariant(index >= log.base.index, 'the log is not truncated before its base', () =>
    describeRange(log, { index }),
  );
  return index >= log.length ? log : { base: log.base, entries: log.entries, length: index };
}

/** The entries from `from` to `to`, both included; empty if `from` is after `to`. */
export function slice(log: Log, from: number, to: number): readonly Entry[] {
  const { index } = log.base;
  if (from > to) return NO_ENTRIES;
  invariant(from > index && to <= log.length, 'a slice lies within the log', () =>
    describeRange(log, { from, to }),
  );
  return log.entries.slice(from - index - 1, to - index);
}

const NO_ENTRIES: readonly Entry[] = [];

function describeRange({ base, length }: Log, details: object): object {
  return { ...details, base: base.index, lastIndex: length };
}

/** The approximate size of the entries from `from` to `to` in a message, both included. */
export function bytesOf(log: Log, from: number, to: number): number {
  let bytes = 0;
  for (let index = from; index <= to; index += 1) bytes += entryAt(log, index).bytes;
  return bytes;
}

/**
 * Returns the last index of a batch of entries that starts at `from`, ends at `through` or earlier, and fits into
 * `maxBytes`. The batch always has at least one entry, even if that is larger.
 */
export function chunkEnd(log: Log, from: number, through: number, maxBytes: number): number {
  let bytes = entryAt(log, from).bytes;
  let end = from;
  while (end < through) {
    bytes += entryAt(log, end + 1).bytes;
    if (bytes > maxBytes) break;
    end += 1;
  }
  return end;
}

/**
 * The first index after the base with this term or a later one; `lastIndex + 1` if there is none. Terms never
 * decrease along a log.
 */
export function firstIndexOfTerm(log: Log, term: number): number {
  return bisect(log.base.index + 1, log.length + 1, (index) => termAt(log, index) < term);
}

/** The last index with exactly this term, which may be the base; 0 if there is none. */
export function lastIndexOfTerm(log: Log, term: number): number {
  const index = firstIndexOfTerm(log, term + 1) - 1;
  return termAt(log, index) === term ? index : 0;
}

/**
 * Whether a log that ends with (`term`, `index`) is at least as up to date as this one: the later last term wins,
 * then the longer log (paper section 5.4.1).
 */
export function isUpToDate(log: Log, term: number, index: number): boolean {
  const ownLastTerm = lastTerm(log);
  return term > ownLastTerm || (term === ownLastTerm && index >= log.length);
}
