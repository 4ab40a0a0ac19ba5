import { monotonicMs } from '../../host/clock.ts';
import { TransientMap } from '../../util/transient-map.ts';
import type { Limits } from './limits.ts';

/** Events wait while this share of the budget is in use. The rest is for responses that cannot wait. */
const EVENT_SHARE = 0.75;

type Unread = { readonly bytes: number; readonly sinceMs: number; disconnect(): void };

/** Limits the memory of the responses that clients have not read yet. All ports of a node share one budget. */
export class UnreadBudget {
  readonly #limits: Limits;
  /** The response whose client has not read for the longest time comes first. */
  readonly #unread = new TransientMap<object, Unread>();
  #bytes = 0;

  constructor(limits: Limits) {
    this.#limits = limits;
  }

  /** Counts further bytes of a response as unread. Frees space for them by disconnecting the slowest clients. */
  hold(response: object, bytes: number, disconnect: () => void): void {
    while (this.#unread.size > 0 && this.#bytes + bytes > this.#limits.unreadBytes) this.#disconnectSlowest();
    const held = this.#unread.get(response) ?? { bytes: 0, sinceMs: monotonicMs() };
    this.#unread.set(response, { bytes: held.bytes + bytes, sinceMs: held.sinceMs, disconnect });
    this.#bytes += bytes;
  }

  /** Records that the client has read some bytes of a response; by default all. */
  release(response: object, bytes = Number.POSITIVE_INFINITY): void {
    const held = this.#unread.get(response);
    if (held === undefined) return;
    this.#bytes -= Math.min(held.bytes, bytes);
    this.#unread.delete(response);
    if (held.bytes > bytes)
      this.#unread.set(response, { ...held, bytes: held.bytes - bytes, sinceMs: monotonicMs() });
  }

  /** Disconnects stalled clients until there is capacity for events. Returns false if they must wait for clients that still read. */
  freeCapacityForEvents(): boolean {
    const { unreadBytes, stalledMs } = this.#limits;
    while (this.#bytes > EVENT_SHARE * unreadBytes) {
      const slowest = this.#unread.values().next().value as Unread;
      if (monotonicMs() < slowest.sinceMs + stalledMs) return false;
      this.#disconnectSlowest();
    }
    return true;
  }

  #disconnectSlowest(): void {
    const [response, { disconnect }] = this.#unread.entries().next().value as [object, Unread];
    this.release(response);
    disconnect();
  }
}
