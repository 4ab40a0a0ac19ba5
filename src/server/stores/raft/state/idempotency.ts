import { ERROR } from '../../../../../machines/error-codes.ts';
import type { Json } from '../../../../../machines/util/index.ts';
import { MAX_RESULTS } from '../../../../client/wire/idempotency.ts';
import {
  type FrozenItems,
  hasItem,
  type StateItems,
  walkItems,
} from '../../../../core/replica/raft/index.ts';
import { hash, type Sliced, TransientMap } from '../../../../core/util/index.ts';
import type { BackupRecord } from '../../../wire/backup.ts';
import {
  buildReusedKeyError,
  decodeResult,
  type EncodedResult,
  type EncodedResults,
  ERASED,
  encodeResult,
  fitsInline,
  isOverflowed,
  OVERFLOWED,
  overflowName,
  RETENTION_MS,
  type StoredResult,
  trimOutcome,
} from '../../../wire/idempotency.ts';
import { type IdempotencyKey, isPlainKey, type Outcome } from '../../../wire/operations.ts';
import { isDeletedSince } from './actor-items.ts';
import { hasKeyedMessage } from './outbox-tables.ts';

/** The idempotency records of one client. */
type ClientRecords = {
  /** The log index of this client's most recently applied request. */
  index: number;
  /** The client has acknowledged the responses to all requests numbered below this, so their results are dropped. */
  ackedBelow: number;
  /** Maps request numbers to results. The results are kept encoded, because a checkpoint rewrites all of them. */
  readonly results: TransientMap<number, EncodedResult>;
  /** The last minute, on the replicated expiry clock, for which this client's records are kept. */
  lastMinute: number;
  /** True if this client has not been written to the replicated state yet. */
  readonly isNew: boolean;
};
export type ClientItem = readonly [
  index: number,
  ackedBelow: number,
  results: EncodedResults,
  lastMinute: number,
];
type ClientBackupRecord = Extract<BackupRecord, { requests: string }>;
type RecordOptions = {
  readonly retentionMs?: number | undefined;
  /** True if the caller knows that the key has no record, which saves a disk read. */
  readonly isNewKey?: boolean | undefined;
};

/** The replicated clock used to expire idempotency records. The leader advances it once a minute through the log. */
type ClockItem = readonly [index: number, minute: number];
type ExpiryItem = readonly [index: number, clientIds: readonly string[]];

/** The key prefix under which each client's idempotency records are stored. */
export const REQUESTS_PREFIX = 'once/';
/**
 * The key prefix of the expiry index: `expiry/MINUTE/GROUP` lists the clients whose records expire after that minute. A
 * sweep reads only the entries that are due. A client that has been active since then moves to its new expiry minute.
 */
export const EXPIRY_PREFIX = 'expiry/';
/** The new clients of this many log entries share one entry of the expiry index, because each item costs a disk write. */
const ENTRIES_PER_EXPIRY_GROUP = 32;
const MINUTE_DIGITS = 9;
const EXPIRY_CLOCK_ITEM = 'minutes';
export const MINUTE_MS = 60_000;
/** The approximate limit for the clients that one `expire_keys` log entry deletes. Later entries delete the rest. */
export const MAX_SWEPT_CLIENTS = 500;

/**
 * The results of requests that have an idempotency key. A retry is not applied again: it gets the stored result. The
 * records are part of the replicated state, so this holds on every node, after any failure, and at any request rate.
 */
export class IdempotencyRecords {
  readonly #items: StateItems;
  /** The clients changed since the last `flush`, by client id. Buffering avoids rewriting a client on every request. */
  readonly #changedClients = new Map<string, ClientRecords>();

  constructor(items: StateItems) {
    this.#items = items;
  }

  *isEmpty(): Sliced<boolean> {
    return this.#changedClients.size === 0 && !(yield* hasItem(this.#items, REQUESTS_PREFIX));
  }

  /** The current minute of the expiry clock. */
  get minute(): number {
    return readMinute(this.#items);
  }

  /** Whether expired records are left for `expireRecords` to delete. */
  *isSweeping(): Sliced<boolean> {
    return (yield* this.#listDueEntries(this.minute, 1)).length > 0;
  }

  /**
   * Applies a new request, or returns the stored result if the request is a retry. An error is not stored under a key
   * that the caller chose, so the key can be reused; `Origins` still blocks forwarded duplicates.
   * @param request the request as JSON, without its idempotency key. Reusing a key for a different request is an error.
   * @param describeFormerly returns the text that an earlier format has hashed for the same request
   */
  *apply(
    key: IdempotencyKey,
    request: string,
    index: number,
    work: Sliced<Outcome>,
    describeFormerly = () => request,
  ): Sliced<{ readonly index: number; readonly outcome: Outcome }> {
    const requestHash = hash(0, request);
    const stored = this.find(key);
    if (stored === null) {
      const outcome = yield* work;
      // The client retries this refusal under the same key.
      if (outcome.type === 'error' && outcome.reason === 'noRoomToDelete') return { index, outcome };
      const result = { index, outcome, hash: requestHash };
      if (!isPlainKey(key)) this.record(key, result);
      else if (outcome.type !== 'error')
        this.record(key, result, { retentionMs: key.retentionMs ?? RETENTION_MS.unstated });
      return { index, outcome };
    }
    if (stored === 'expired')
      return {
        index,
        outcome: { type: 'error', code: ERROR.abort, text: 'the request has already had its response' },
      };
    if (stored.hash !== requestHash && stored.hash !== hash(0, describeFormerly()))
      return { index, outcome: buildReusedKeyError(key) };
    return { index: stored.index, outcome: stored.outcome };
  }

  /** Reports whether a client, or a key that its caller chose, has a record. */
  has(clientId: string): boolean {
    return this.#changedClients.has(clientId) || this.#items.get(REQUESTS_PREFIX + clientId) !== undefined;
  }

  /**
   * Returns the stored result of a request, `expired` if the result has been dropped (normally because the client
   * acknowledged it), or null if the request is new.
   */
  find({ clientId, number }: IdempotencyKey): StoredResult | 'expired' | null {
    if (!this.has(clientId)) return null;
    const { encodedResult, ackedBelow } = this.#lookUp(clientId, number);
    if (encodedResult === undefined) return number < ackedBelow ? 'expired' : null;
    if (!isOverflowed(encodedResult)) return readResult(this.#items, encodedResult);
    const overflow = this.#lookUp(overflowName(clientId, number), number).encodedResult;
    return overflow === undefined ? 'expired' : readResult(this.#items, overflow);
  }

  /** Returns the number and the hash of each result of a client. */
  listHashes(clientId: string): (readonly [number: number, hash: number])[] {
    return Array.from(this.#readClient(clientId).results.entries(), ([number, [, , hash]]) => [number, hash]);
  }

  /** Stores the result of a request, and deletes the results that its client has acknowledged. */
  record(
    key: IdempotencyKey,
    stored: StoredResult,
    { retentionMs = RETENTION_MS.internal, isNewKey = false }: RecordOptions = {},
  ): void {
    const { clientId, number, ackedBelow } = key;
    const { index, outcome, hash: requestHash, actor } = stored;
    const client = isNewKey ? createClient() : this.#readClient(clientId);
    const { results } = client;
    client.index = index;
    client.lastMinute = computeLastMinute(this.#items, retentionMs);
    if (client.isNew && !this.#changedClients.has(clientId))
      addExpiry(
        this.#items,
        expiryName(client.lastMinute, Math.floor(index / ENTRIES_PER_EXPIRY_GROUP)),
        index,
        clientId,
      );
    const result = encodeResult({
      index,
      outcome: trimOutcome(outcome, results.size),
      hash: requestHash,
      actor,
    });
    if (fitsInline(stored, results.size)) results.set(number, result);
    else {
      results.set(number, encodeResult({ index, outcome: OVERFLOWED, hash: requestHash }));
      const name = overflowName(clientId, number);
      const isNew = this.#items.get(REQUESTS_PREFIX + name) === undefined;
      this.#writeClient(name, {
        ...client,
        ackedBelow: 0,
        results: new TransientMap([[number, result]]),
        isNew,
      });
    }
    const dropResult = (earlierNumber: number) => {
      if (isOverflowed(results.get(earlierNumber)!))
        this.#items.set(REQUESTS_PREFIX + overflowName(clientId, earlierNumber), undefined);
      results.delete(earlierNumber);
    };
    if (results.size > MAX_RESULTS) {
      const oldestNumber = results.keys().next().value!;
      dropResult(oldestNumber);
      client.ackedBelow = Math.max(client.ackedBelow, oldestNumber + 1);
    }
    if (ackedBelow > client.ackedBelow) {
      client.ackedBelow = ackedBelow;
      for (const earlierNumber of results.keys()) if (earlierNumber < ackedBelow) dropResult(earlierNumber);
    }
    // Write a caller-chosen key at once. It has only one result, and flushing thousands of them would stall the node.
    if (isPlainKey(key)) this.#writeClient(clientId, client);
    else this.#changedClients.set(clientId, client);
  }

  /**
   * Advances the expiry clock to `nextMinute`, unless it is there already, and deletes the next batch of expired
   * records. The leader measures each minute with a timer instead of reading the wall clock, so a wrong wall clock or a
   * restart cannot expire a record early.
   */
  *expireRecords(nextMinute: number, index: number): Sliced {
    this.flush();
    yield* this.#items.isolate(this.#sweep(nextMinute, index));
  }

  *#sweep(nextMinute: number, index: number): Sliced {
    const items = this.#items;
    const minute = Math.max(nextMinute, readMinute(items));
    items.set(EXPIRY_CLOCK_ITEM, [index, minute] satisfies ClockItem);
    const hasKeyedMessages = yield* hasKeyedMessage(items);
    for (const [name, [sinceIndex, clientIds]] of yield* this.#listDueEntries(minute, MAX_SWEPT_CLIENTS)) {
      const group = name.slice(name.lastIndexOf('/') + 1);
      items.set(name, undefined);
      for (const clientId of clientIds) {
        const item = items.peek<ClientItem>(REQUESTS_PREFIX + clientId);
        // A shorter retention may have removed the record already.
        if (item === undefined) continue;
        const [, , , lastMinute] = item;
        // A key is kept while a duplicate of its event is in the outbox.
        if (lastMinute >= minute || (hasKeyedMessages && (yield* hasKeyedMessage(items, clientId)))) {
          addExpiry(items, expiryName(Math.max(lastMinute, minute), group), sinceIndex, clientId);
          continue;
        }
        removeClient(items, clientId, item);
      }
    }
  }

  /** Writes the buffered client records to the replicated state. */
  flush(): void {
    for (const [clientId, client] of this.#changedClients) this.#writeClient(clientId, client);
    this.#changedClients.clear();
  }

  /** It builds no map of the stored results, which would cost milliseconds for each retry of a busy client. */
  #lookUp(
    clientId: string,
    number: number,
  ): { encodedResult: EncodedResult | undefined; ackedBelow: number } {
    const client = this.#changedClients.get(clientId);
    if (client !== undefined)
      return { encodedResult: client.results.get(number), ackedBelow: client.ackedBelow };
    const [, ackedBelow = 0, results = []] = this.#items.peek<ClientItem>(REQUESTS_PREFIX + clientId) ?? [];
    return { encodedResult: results.findLast((result) => result[0] === number)?.[1], ackedBelow };
  }

  #readClient(clientId: string): ClientRecords {
    const bufferedClient = this.#changedClients.get(clientId);
    if (bufferedClient !== undefined) return bufferedClient;
    const item = this.#items.peek<ClientItem>(REQUESTS_PREFIX + clientId);
    if (item === undefined) return createClient();
    const [index, ackedBelow, results, lastMinute] = item;
    return { index, ackedBelow, results: new TransientMap(results), lastMinute, isNew: false };
  }

  #writeClient(clientId: string, { index, ackedBelow, results, lastMinute, isNew }: ClientRecords): void {
    const item: ClientItem = [index, ackedBelow, [...results.entries()], lastMinute];
    this.#items[isNew ? 'add' : 'set'](REQUESTS_PREFIX + clientId, item as unknown as Json, {
      asText: results.size === 1,
    });
  }

  /** Lists the due entries of the expiry index, until they contain `maxClients` clients in total. */
  *#listDueEntries(
    minute: number,
    maxClients: number,
  ): Sliced<(readonly [name: string, entry: ExpiryItem])[]> {
    const endName = expiryName(minute, '');
    const dueEntries: (readonly [string, ExpiryItem])[] = [];
    let remainingClients = maxClients;
    for (const [name, entry] of walkItems<ExpiryItem>(this.#items, EXPIRY_PREFIX)) {
      if (name >= endName || remainingClients <= 0) break;
      yield 1;
      if (entry === undefined) continue;
      dueEntries.push([name, entry]);
      remainingClients -= entry[1].length;
    }
    return dueEntries;
  }
}

/** Returns a function that converts a client's stored idempotency records to a backup record. */
export function createRecordEncoder(items: FrozenItems): (name: string, item: Json) => ClientBackupRecord {
  const clock = items.get(EXPIRY_CLOCK_ITEM);
  const [, minute = 0] = (clock ?? []) as Partial<ClockItem>;
  return (name, item) => {
    const [, floor, stored, lastMinute] = item as unknown as ClientItem;
    const results = stored.map(
      ([number, result]) => [number, encodeResult(readResult(items, result))] as Json,
    );
    const retentionMs = Math.max(0, lastMinute - minute) * MINUTE_MS;
    return { requests: name.slice(REQUESTS_PREFIX.length), floor, results, retentionMs };
  };
}

/**
 * Restores one client's idempotency records from a backup.
 * @param position the record's position within the log entry `index`. It makes the expiry index entry unique
 */
export function loadClientRecord(
  items: StateItems,
  { requests: clientId, floor, results, retentionMs = RETENTION_MS.internal }: ClientBackupRecord,
  index: number,
  position: number,
): void {
  const lastMinute = computeLastMinute(items, retentionMs);
  items.set(REQUESTS_PREFIX + clientId, [index, floor, results, lastMinute]);
  items.set(expiryName(lastMinute, `${index}.${position}`), [index, [clientId]] satisfies ExpiryItem);
}

/** Removes a client's records, including those that have overflowed. */
export function removeClient(items: StateItems, clientId: string, [, , results]: ClientItem): void {
  items.set(REQUESTS_PREFIX + clientId, undefined);
  for (const [number, result] of results)
    if (isOverflowed(result)) items.set(REQUESTS_PREFIX + overflowName(clientId, number), undefined);
}

/** Decodes a result, without the data of an actor that was deleted since. The record keeps that data until a trim. */
export function readResult(items: Pick<FrozenItems, 'get'>, encoded: EncodedResult): StoredResult {
  const result = decodeResult(encoded);
  const { index, outcome, actor } = result;
  if (actor === undefined || !isDeletedSince(items, actor, index)) return result;
  return { index, outcome: outcome.type === 'error' ? ERASED.refusal : ERASED.step, hash: result.hash };
}

function createClient(): ClientRecords {
  return { index: 0, ackedBelow: 0, results: new TransientMap(), lastMinute: 0, isNew: true };
}

export function readMinute(items: StateItems): number {
  return items.get<ClockItem>(EXPIRY_CLOCK_ITEM)?.[1] ?? 0;
}

function computeLastMinute(items: StateItems, retentionMs: number): number {
  return readMinute(items) + Math.ceil(Math.min(retentionMs, RETENTION_MS.most) / MINUTE_MS);
}

function addExpiry(items: StateItems, name: string, index: number, clientId: string): void {
  const entry = items.peek<ExpiryItem>(name);
  if (entry === undefined) items.add(name, [index, [clientId]] satisfies ExpiryItem);
  else items.set(name, [entry[0], [...entry[1], clientId]] satisfies ExpiryItem);
}

function expiryName(minute: number, group: number | string): string {
  return `${EXPIRY_PREFIX}${String(minute).padStart(MINUTE_DIGITS, '0')}/${group}`;
}
