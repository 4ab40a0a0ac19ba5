import { monotonicMs } from '../../core/platform/index.ts';
import { TransientMap } from '../../core/util/index.ts';
import type { Limits } from './limits.ts';

/**
 * Whose bytes these are: a client with credentials, a request that neither a token nor the hook has authorized yet, or
 * a connection that is waiting for such a request.
 */
export type Share = 'authorized' | 'anonymous' | 'idle';

/** The part of the budget that each share may use. At least half is always left for authorized clients. */
const SHARES = { authorized: 1, anonymous: 0.25, idle: 0.25 } as const;
/** Events wait while this part of the budget is in use. The rest is for responses that cannot wait. */
const EVENT_SHARE = 0.75;
/** Requests above this size leave a quarter of the anonymous share to smaller ones. */
const LARGE_BYTES = 64 * 1024;

type Held = { readonly bytes: number; readonly sinceMs: number; evict(): void };
/** The holder that has been waiting for its client for the longest time comes first. */
type Pool = { readonly holders: TransientMap<object, Held>; bytes: number };

const createPool = (): Pool => ({ holders: new TransientMap(), bytes: 0 });

/**
 * Limits the memory of arriving requests and unread responses. The HTTP port and the etcd port share one budget. It
 * makes space by evicting the slowest clients, because refusing new ones would let slow clients lock out all others.
 */
export class ByteBudget {
  readonly #limits: Pick<Limits, 'inFlightBytes' | 'stalledMs'>;
  readonly #pools = { authorized: createPool(), anonymous: createPool(), idle: createPool() };
  /** The part of the anonymous share that no eviction can free. */
  #pinnedBytes = 0;

  constructor({ inFlightBytes, stalledMs }: Limits) {
    this.#limits = { inFlightBytes, stalledMs };
  }

  /** Counts further bytes of a holder. Beyond the budget, that evicts the slowest holders, unless only this one is left. */
  hold(holder: object, bytes: number, evict: () => void, share: Share = 'authorized'): void {
    const pool = this.#pools[share];
    const held = pool.holders.get(holder) ?? { bytes: 0, sinceMs: monotonicMs() };
    pool.holders.set(holder, { bytes: held.bytes + bytes, sinceMs: held.sinceMs, evict });
    pool.bytes += bytes;
    const { inFlightBytes } = this.#limits;
    while (pool.bytes > SHARES[share] * inFlightBytes && pool.holders.size > 1) this.#evictSlowest(share);
    const { authorized } = this.#pools;
    while (
      this.#totalBytes > inFlightBytes &&
      authorized.bytes > inFlightBytes / 2 &&
      authorized.holders.size > 1
    )
      this.#evictSlowest('authorized');
  }

  /** Stops counting some bytes of a holder, by default all. Its client has made progress, so it is evicted last. */
  release(holder: object, share: Share = 'authorized', bytes = Number.POSITIVE_INFINITY): void {
    const pool = this.#pools[share];
    const held = pool.holders.get(holder);
    if (held === undefined) return;
    pool.bytes -= Math.min(held.bytes, bytes);
    pool.holders.delete(holder);
    if (held.bytes > bytes)
      pool.holders.set(holder, { ...held, bytes: held.bytes - bytes, sinceMs: monotonicMs() });
  }

  /**
   * Counts an anonymous request while its handler runs. Closing its connection would not free that memory.
   * @returns a function that ends this; null if the share is used up
   */
  pin(bytes: number): (() => void) | null {
    const limit = SHARES.anonymous * this.#limits.inFlightBytes * (bytes > LARGE_BYTES ? 0.75 : 1);
    // The largest body must be able to pass, too, if it is the only large one.
    const pinned = Math.min(bytes, 0.75 * limit);
    if (this.#pinnedBytes + pinned > limit) return null;
    this.#addPinned(pinned);
    return () => this.#addPinned(-pinned);
  }

  /** Evicts stalled clients until there is capacity for events. Returns false if they must wait for clients that still read. */
  freeCapacityForEvents(): boolean {
    const { inFlightBytes, stalledMs } = this.#limits;
    const { authorized, anonymous, idle } = this.#pools;
    while (
      authorized.bytes >
      EVENT_SHARE * Math.max(inFlightBytes / 2, inFlightBytes - anonymous.bytes - idle.bytes)
    ) {
      const slowest = authorized.holders.values().next().value!;
      if (monotonicMs() < slowest.sinceMs + stalledMs) return false;
      this.#evictSlowest('authorized');
    }
    return true;
  }

  get #totalBytes(): number {
    const { authorized, anonymous, idle } = this.#pools;
    return authorized.bytes + anonymous.bytes + idle.bytes;
  }

  #addPinned(bytes: number): void {
    this.#pinnedBytes += bytes;
    this.#pools.anonymous.bytes += bytes;
  }

  #evictSlowest(share: Share): void {
    const [holder, { evict }] = this.#pools[share].holders.entries().next().value!;
    this.release(holder, share);
    evict();
  }
}
