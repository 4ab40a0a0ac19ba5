import type { Timers } from '../../runtime/ports.ts';

/** The number of nodes, including this one, that must have an item on disk, and how long to wait for them. */
export type CopyRequest = { readonly copies: number; readonly timeoutMs: number };

type ReceiptsDependencies = {
  readonly timers: Timers;
  /** The interval at which an item is pushed again, because a push or its receipt may be lost. */
  readonly retryMs: number;
  /** Queues an item for the next push. Returns false for a tombstone that all members have confirmed already. */
  push(id: string): boolean;
  endTurn(): void;
};

type Waiter = {
  /** The receipts of the pushes that have carried the item since the write. */
  readonly receipts: number[];
  confirm(peer: string): void;
};

/**
 * Lets a write wait until other nodes have it on disk, like `dw` in Riak. The push of such an item asks for a receipt,
 * which a peer sends after its next sync. The peer then has the write, or one that has replaced it.
 */
export class Receipts {
  readonly #deps: ReceiptsDependencies;
  readonly #waitersById = new Map<string, Set<Waiter>>();
  readonly #waitersByReceipt = new Map<number, Set<Waiter>>();
  #lastNumber = 0;
  #mayRetry = true;

  constructor(deps: ReceiptsDependencies) {
    this.#deps = deps;
  }

  /** @param done called once with the number of known copies, when there are enough or the time is over */
  wait(id: string, { copies, timeoutMs }: CopyRequest, done: (copies: number) => void): void {
    const { timers, retryMs, push, endTurn } = this.#deps;
    this.#lastNumber += 1;
    const timer = `copies ${this.#lastNumber}`;
    const peers = new Set<string>();
    const waiter: Waiter = {
      receipts: [],
      confirm(peer) {
        if (1 + peers.add(peer).size === copies) finish(copies);
      },
    };
    const finish = (count: number) => {
      timers.clear(timer);
      removeFrom(this.#waitersById, id, waiter);
      for (const receipt of waiter.receipts) removeFrom(this.#waitersByReceipt, receipt, waiter);
      done(count);
    };
    const attempt = (leftMs: number) => {
      if (!push(id)) return finish(copies);
      timers.set(timer, Math.min(leftMs, retryMs), () => {
        if (leftMs <= retryMs || !this.#mayRetry) return finish(1 + peers.size);
        attempt(leftMs - retryMs);
        endTurn();
      });
    };
    this.#waitersById.set(id, (this.#waitersById.get(id) ?? new Set<Waiter>()).add(waiter));
    attempt(timeoutMs);
  }

  /** Ends each present and future wait after its current attempt, which a healthy peer can still confirm. */
  stopRetries(): void {
    this.#mayRetry = false;
  }

  get isWaiting(): boolean {
    return this.#waitersById.size > 0;
  }

  /** Returns the receipt that a push of these items asks for; null if no write waits for them. */
  request(ids: readonly string[]): number | null {
    const waiters = new Set(ids.flatMap((id) => [...(this.#waitersById.get(id) ?? [])]));
    if (waiters.size === 0) return null;
    this.#lastNumber += 1;
    this.#waitersByReceipt.set(this.#lastNumber, waiters);
    for (const { receipts } of waiters) receipts.push(this.#lastNumber);
    return this.#lastNumber;
  }

  receive(peer: string, receipt: number): void {
    for (const waiter of this.#waitersByReceipt.get(receipt) ?? []) waiter.confirm(peer);
  }
}

function removeFrom<K>(sets: Map<K, Set<Waiter>>, key: K, waiter: Waiter): void {
  const waiters = sets.get(key)!;
  waiters.delete(waiter);
  if (waiters.size === 0) sets.delete(key);
}
