import type { Json } from '../../../../../machines/util/index.ts';
import { estimateSize, type StateItems, walkItems } from '../../../../core/replica/raft/index.ts';
import { costOf, type Sliced } from '../../../../core/util/index.ts';
import { encodeResult } from '../../../wire/idempotency.ts';
import type { RetainKeysOperation, TrimKeysOperation } from '../../../wire/operations.ts';
import { type ClientItem, REQUESTS_PREFIX, readMinute, readResult, removeClient } from './idempotency.ts';
import { hasKeyedMessage } from './outbox-tables.ts';

/**
 * Frees the space of idempotency records before they expire: the responses of deleted actors, and the keys that a
 * shorter retention has outdated. A search finds such records, and a log entry names them. `KeyTrimmer` runs both.
 */

/** `retention/TYPE/` holds the latest `meta.idempotencyRetention` of an actor type that has had another one. */
const RETENTION_PREFIX = 'retention/';
/**
 * The keys up to `revision` are outdated after `lastMinute`, which is null once they are removed. A record does not say
 * when it was written, so the retention counts from its change.
 */
export type RetentionItem = readonly [
  revision: number,
  readonly [minutes: number, lastMinute: number | null],
];

/** A checkpoint writes the new version of a record before it frees the old one, which may split a page of the database. */
const PAGE_BYTES = 4096;
/** The limits of one search: the records that it reads, and those that it returns. */
const MAX_RECORDS = { read: 20_000, found: 500 } as const;

/** The records that a part of a search has found, and the disk space that their trim needs until a checkpoint. */
export type FoundRecords = Pick<TrimKeysOperation, 'clients' | 'bytes'> & {
  /** The size of all records that it has read. */
  readonly readBytes: number;
  /** The client id at which the search continues; null at its end. */
  readonly next: string | null;
};

/** @param prefix the beginning of the names of a type's actors, and so of their keys */
export function readRetention(items: StateItems, prefix: string): RetentionItem | undefined {
  return items.get<RetentionItem>(RETENTION_PREFIX + prefix);
}

/** Whether a type's retention has passed since it was changed, and the earlier keys are not removed yet. */
export function hasOutdatedKeys(items: StateItems, prefix: string): boolean {
  return (readRetention(items, prefix)?.[1][1] ?? Number.POSITIVE_INFINITY) < readMinute(items);
}

export function applyRetention(
  items: StateItems,
  { prefix, minutes }: RetainKeysOperation,
  revision: number,
): void {
  items.set(RETENTION_PREFIX + prefix, [
    revision,
    [minutes, readMinute(items) + minutes],
  ] satisfies RetentionItem);
}

/** Searches the clients with this prefix, from the id `from` on, until a trim needs `maxBytes`. */
export function* findTrimmable(
  items: StateItems,
  prefix: string,
  from: string,
  maxBytes: number,
): Sliced<FoundRecords> {
  const clients: string[] = [];
  let [bytes, readBytes, readCount, isNeighbour] = [0, 0, 0, false];
  for (const [name, item] of walkItems<ClientItem>(items, REQUESTS_PREFIX + prefix, REQUESTS_PREFIX + from)) {
    const itemBytes = name.length + estimateSize(item as Json | undefined);
    yield costOf(itemBytes);
    if (item === undefined) continue;
    const clientId = name.slice(REQUESTS_PREFIX.length);
    if (bytes >= maxBytes || clients.length >= MAX_RECORDS.found || readCount >= MAX_RECORDS.read)
      return { clients, bytes, readBytes, next: clientId };
    readCount += 1;
    readBytes += itemBytes;
    const trimmed = yield* trim(items, clientId, item);
    if (trimmed !== item) {
      clients.push(clientId);
      const pageBytes = isNeighbour ? Math.min(PAGE_BYTES, itemBytes) : PAGE_BYTES;
      bytes += pageBytes + 2 * (name.length + estimateSize(trimmed as Json | undefined));
    }
    isNeighbour = trimmed !== item;
  }
  return { clients, bytes, readBytes, next: null };
}

/** Trims the named records as far as they allow it now. They may have changed since the search. */
export function* applyTrim(items: StateItems, { clients, finishes }: TrimKeysOperation): Sliced {
  for (const clientId of clients) {
    yield 1;
    const item = items.peek<ClientItem>(REQUESTS_PREFIX + clientId);
    if (item === undefined) continue;
    const trimmed = yield* trim(items, clientId, item);
    if (trimmed === undefined) removeClient(items, clientId, item);
    else if (trimmed !== item)
      items.set(REQUESTS_PREFIX + clientId, trimmed as Json, { asText: true, isCached: false });
  }
  if (finishes === undefined || !hasOutdatedKeys(items, finishes)) return;
  const [revision, [minutes]] = readRetention(items, finishes)!;
  items.set(RETENTION_PREFIX + finishes, [revision, [minutes, null]] satisfies RetentionItem);
}

/** Returns what a client's records still need: the same item, a smaller one, or undefined for nothing. */
function* trim(items: StateItems, clientId: string, item: ClientItem): Sliced<ClientItem | undefined> {
  // A key is kept while a duplicate of its event is in the outbox.
  if (isOutdated(items, clientId, item) && !(yield* hasKeyedMessage(items, clientId))) return undefined;
  const [index, ackedBelow, results, lastMinute] = item;
  const erased = results.map(
    ([number, result]) => [number, encodeResult(readResult(items, result))] as const,
  );
  const isSame = erased.every(([, [, outcome]], position) => outcome === results[position]![1][1]);
  return isSame ? item : [index, ackedBelow, erased, lastMinute];
}

/** The retention is that of the keys that callers have chosen. Numbered keys and counts of attempts have their own. */
function isOutdated(items: StateItems, clientId: string, [index, ackedBelow, [first]]: ClientItem): boolean {
  if (ackedBelow !== 0 || first?.[0] !== 0 || first[1][1].type === 'step_attempt') return false;
  const prefix = clientId.slice(0, clientId.indexOf('/') + 1);
  return hasOutdatedKeys(items, prefix) && index <= readRetention(items, prefix)![0];
}
