import type { Json } from '../../../machines/json.ts';
import { ERROR, type IdempotencyKey, type Outcome } from '../../../machines/operations.ts';
import {
  buildReusedKeyError,
  decodeResult,
  type EncodedResult,
  type EncodedResults,
  encodeResult,
  fitsInline,
  isOverflowed,
  MAX_RESULTS,
  OVERFLOWED,
  overflowName,
  type StoredResult,
  trimOutcome,
} from '../../protocol/idempotency.ts';
import { hash } from '../../util/hash.ts';
import { TransientMap } from '../../util/transient-map.ts';
import type { StateItems } from './state-items.ts';

/** The idempotency records of one client. */
type Client = {
  /** The index at which a request of this client was last applied. */
  index: number;
  /** @see IdempotencyKey.ackedBelow */
  ackedBelow: number;
  /** By request number. They stay encoded, because each checkpoint writes all of them. */
  readonly results: TransientMap<number, EncodedResult>;
  /** The state has no item for this client yet. */
  readonly isNew: boolean;
};
type ClientItem = readonly [index: number, ackedBelow: number, results: EncodedResults];

/** The replicated clock by which records expire. It counts the minutes that leaders have measured. */
type Clock = {
  readonly minute: number;
  /** The index at the end of each recent minute, oldest first. */
  readonly indexes: readonly number[];
  /** The client after which the sweep continues: empty at its start, and null while no sweep is under way. */
  readonly sweepAfter: string | null;
};
type ClockItem = readonly [index: number, clock: readonly [number, readonly number[], string | null]];

/** The prefix of the clients' items, and the name of the clock's item. */
export const REQUESTS = 'once/';
const CLOCK = 'minutes';
/** A record lasts at least this many minutes. A sweep for older records begins every `SWEEP_MINUTES`. */
const KEPT_MINUTES = 60;
const SWEEP_MINUTES = 10;
/** How many clients a sweep checks for each log entry. */
export const SWEPT_CLIENTS = 500;

/**
 * The results of requests that have an idempotency key. A retry is not applied again: it gets the stored result. The
 * records are part of the replicated state, so this holds on every node, after any failure, and at any request rate.
 */
export class IdempotencyRecords {
  readonly #items: StateItems;
  /** The clients that have changed since the last `flush`. This saves rewriting a client's item for each request. */
  readonly #changed = new Map<string, Client>();

  constructor(items: StateItems) {
    this.#items = items;
  }

  get isEmpty(): boolean {
    return this.#changed.size === 0 && this.#items.page(REQUESTS, null, 1).length === 0;
  }

  /** The latest minute of the replicated clock, and whether a sweep is under way. */
  get clock(): { readonly minute: number; readonly isSweeping: boolean } {
    const { minute, sweepAfter } = this.#readClock();
    return { minute, isSweeping: sweepAfter !== null };
  }

  /**
   * Applies a new request, or returns the stored result for a retry.
   * @param request the request without its key, as JSON. A different request with the same key gets an error
   */
  apply(
    key: IdempotencyKey,
    request: string,
    index: number,
    apply: () => Outcome,
  ): { readonly index: number; readonly outcome: Outcome } {
    const requestHash = hash(0, request);
    const stored = this.find(key);
    if (stored === null) {
      const outcome = apply();
      this.record(key, requestHash, index, outcome);
      return { index, outcome };
    }
    if (stored === 'expired')
      return {
        index,
        outcome: { type: 'error', code: ERROR.abort, text: 'the request was answered before' },
      };
    if (stored.hash !== requestHash) return { index, outcome: buildReusedKeyError(key) };
    return { index: stored.index, outcome: stored.outcome };
  }

  /** The stored result of a request; `expired` if its client has acknowledged the answer, and null for a new request. */
  find({ clientId, number }: IdempotencyKey): StoredResult | 'expired' | null {
    const { results, ackedBelow } = this.#readClient(clientId);
    const found = results.get(number);
    if (found === undefined) return number < ackedBelow ? 'expired' : null;
    if (!isOverflowed(found)) return decodeResult(found);
    const overflow = this.#readClient(overflowName(clientId, number)).results.get(number);
    return overflow === undefined ? 'expired' : decodeResult(overflow);
  }

  /** Stores the result of a request, and deletes the results that its client has acknowledged. */
  record(key: IdempotencyKey, requestHash: number, index: number, outcome: Outcome): void {
    const { clientId, number, ackedBelow } = key;
    const client = this.#readClient(clientId);
    const { results } = client;
    client.index = index;
    const result = encodeResult({ index, outcome: trimOutcome(outcome, results.size), hash: requestHash });
    if (fitsInline(outcome, results.size)) results.set(number, result);
    else {
      results.set(number, encodeResult({ index, outcome: OVERFLOWED, hash: requestHash }));
      const name = overflowName(clientId, number);
      const isNew = this.#items.get(REQUESTS + name) === undefined;
      this.#writeClient(name, { index, ackedBelow: 0, results: new TransientMap([[number, result]]), isNew });
    }
    const drop = (earlier: number) => {
      if (isOverflowed(results.get(earlier) as EncodedResult))
        this.#items.set(REQUESTS + overflowName(clientId, earlier), undefined);
      results.delete(earlier);
    };
    if (results.size > MAX_RESULTS) {
      const oldest = results.keys().next().value as number;
      drop(oldest);
      client.ackedBelow = Math.max(client.ackedBelow, oldest + 1);
    }
    if (ackedBelow > client.ackedBelow) {
      client.ackedBelow = ackedBelow;
      for (const earlier of results.keys()) if (earlier < ackedBelow) drop(earlier);
    }
    this.#changed.set(clientId, client);
  }

  /**
   * Advances the clock if `nextMinute` follows its present minute, and continues the sweep. The clock counts only minutes
   * that a leader has measured, so neither a wrong wall clock nor a restart can shorten the life of a record.
   */
  forget(nextMinute: number, index: number): void {
    let { minute, indexes, sweepAfter } = this.#readClock();
    if (nextMinute === minute + 1) {
      minute = nextMinute;
      indexes = [...indexes.slice(-KEPT_MINUTES), index];
      if (indexes.length > KEPT_MINUTES && minute % SWEEP_MINUTES === 1) sweepAfter ??= '';
    }
    if (sweepAfter !== null) {
      this.flush();
      const page = this.#items.page<ClientItem>(REQUESTS, sweepAfter || null, SWEPT_CLIENTS);
      for (const [name, [lastUsed]] of page)
        if (lastUsed < (indexes[0] as number)) this.#items.set(name, undefined);
      sweepAfter = page[SWEPT_CLIENTS - 1]?.[0].slice(REQUESTS.length) ?? null;
    }
    this.#items.set(CLOCK, [index, [minute, indexes, sweepAfter]] satisfies ClockItem);
  }

  /** Writes the changed clients to the items. */
  flush(): void {
    for (const [clientId, client] of this.#changed) this.#writeClient(clientId, client);
    this.#changed.clear();
  }

  #readClient(clientId: string): Client {
    const changed = this.#changed.get(clientId);
    if (changed !== undefined) return changed;
    const item = this.#items.get<ClientItem>(REQUESTS + clientId);
    if (item === undefined) return { index: 0, ackedBelow: 0, results: new TransientMap(), isNew: true };
    const [index, ackedBelow, results] = item;
    return { index, ackedBelow, results: new TransientMap(results), isNew: false };
  }

  #writeClient(clientId: string, { index, ackedBelow, results, isNew }: Client): void {
    const item: ClientItem = [index, ackedBelow, [...results.entries()]];
    this.#items[isNew ? 'add' : 'set'](REQUESTS + clientId, item as unknown as Json);
  }

  #readClock(): Clock {
    const item = this.#items.get<ClockItem>(CLOCK);
    if (item === undefined) return { minute: 0, indexes: [], sweepAfter: null };
    const [, [minute, indexes, sweepAfter]] = item;
    return { minute, indexes, sweepAfter };
  }
}
