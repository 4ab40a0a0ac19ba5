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
  /** The receipt numbers of all pushes that have carried the item since the write. A peer may confirm any of them. */
  readonly receipts: number[];
  confirm(peer: string): void;
};

/**
 * Lets a write wait until other nodes have it on disk, like `dw` in Riak. The push of such an item carries a receipt
 * number, which a peer returns once the item is durable there. The peer then has the write, or one that has replaced
 * it.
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

  /**
   * Pushes an item, and waits until `copies` nodes, including this one, have it on disk.
   * @param done called once with the number of confirmed copies: when there are enough, when the timeout has passed,
   * or, after `stopRetries`, when the current attempt ends
   */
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

  /**
   * Stops pushing items again, for current and future waits. Each wait then ends after its current attempt, which gives
   * a healthy peer enough time to confirm.
   */
  stopRetries(): void {
    this.#mayRetry = false;
  }

  get isWaiting(): boolean {
    return this.#waitersById.size > 0;
  }

  /**
   * Assigns a receipt number to a push of these items, for peers to confirm. Returns null if no write waits for them.
   */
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
