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
  /** The log index of this client's most recently applied request. */
  index: number;
  /** The client has acknowledged the responses to all requests numbered below this, so their results are dropped. */
  ackedBelow: number;
  /** Maps request numbers to results. The results are kept encoded, because a checkpoint rewrites all of them. */
  readonly results: TransientMap<number, EncodedResult>;
  /** True if this client has not been written to the replicated state yet. */
  readonly isNew: boolean;
};
type ClientItem = readonly [index: number, ackedBelow: number, results: EncodedResults];

/** The replicated clock used to expire idempotency records. The leader advances it once a minute through the log. */
type Clock = {
  readonly minute: number;
  /** The log index at the end of each recent minute, oldest first. */
  readonly indexes: readonly number[];
  /**
   * The cursor of the sweep that deletes expired records: the last client id checked, '' when the sweep has just
   * started, or null if no sweep is running.
   */
  readonly sweepAfter: string | null;
};
type ClockItem = readonly [index: number, clock: readonly [number, readonly number[], string | null]];

/** The key prefix under which each client's idempotency records are stored. */
export const REQUESTS = 'once/';
const CLOCK = 'minutes';
/** Records are kept for at least `KEPT_MINUTES`. A sweep that deletes older ones starts every `SWEEP_MINUTES`. */
const KEPT_MINUTES = 60;
const SWEEP_MINUTES = 10;
/** The maximum number of clients that one `forget` log entry checks for expiry. Later entries check the rest. */
export const SWEPT_CLIENTS = 500;

/**
 * The results of requests that have an idempotency key. A retry is not applied again: it gets the stored result. The
 * records are part of the replicated state, so this holds on every node, after any failure, and at any request rate.
 */
export class IdempotencyRecords {
  readonly #items: StateItems;
  /** The clients changed since the last `flush`, by client id. Buffering avoids rewriting a client on every request. */
  readonly #changed = new Map<string, Client>();

  constructor(items: StateItems) {
    this.#items = items;
  }

  get isEmpty(): boolean {
    return this.#changed.size === 0 && this.#items.page(REQUESTS, null, 1).length === 0;
  }

  /** The current minute of the expiry clock, and whether a sweep of expired records is in progress. */
  get clock(): { readonly minute: number; readonly isSweeping: boolean } {
    const { minute, sweepAfter } = this.#readClock();
    return { minute, isSweeping: sweepAfter !== null };
  }

  /**
   * Applies a new request, or returns the stored result if the request is a retry.
   * @param request the request as JSON, without its idempotency key. Reusing a key for a different request is an error.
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

  /**
   * Returns the stored result of a request, `expired` if the result has been dropped (normally because the client
   * acknowledged it), or null if the request is new.
   */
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
   * Advances the expiry clock by one minute if `nextMinute` directly follows the current minute, and deletes the next
   * batch of expired records. The leader measures each minute with a timer instead of reading the wall clock, so a
   * wrong wall clock or a restart cannot expire a record early.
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

  /** Writes the buffered client records to the replicated state. */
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
