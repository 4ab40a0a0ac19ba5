import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';
import { type Cluster, connect, RequestFailed } from '../../src/client/index.ts';
import type { ledger, order } from './machines.ts';

const EVENTS = ['ADD', 'ADD', 'PAY', 'SHIP'] as const;
/** Customers pause between their events, so that faults meet orders in every state. */
const THINK_MS = 1000;
const DEADLINE_MS = 5 * 60_000;
const SUBSCRIPTIONS = Array.from({ length: 40 }, (_, number) => `s-${number}`);
const REPORTS = 60;

/** The world around the cluster: customers, and a payment service. It notes each violation that they see. */
export class Shop {
  readonly violations: string[] = [];
  readonly counts = { begun: 0, open: 0, shipped: 0, acknowledged: 0, calls: 0 };
  /** The key of the first call for each order, and for each period of a subscription. */
  readonly #keys = new Map<string, string>();
  readonly #openOrders = new Set<string>();
  /** The work that has not been seen running since `expectWork`. */
  #awaited = new Set<string>();
  #reports = 0;
  #client: Cluster | null = null;
  #requests = 0;
  #isFrozen = false;

  readonly #payments = createServer(async (request, response) => {
    if (request.method === 'HEAD') {
      this.#awaited.delete(`the callback of ${request.url?.slice(1)}`);
      return void response.end();
    }
    const call = (await json(request).catch(() => null)) as {
      id: string;
      key: string;
      amount: unknown;
    } | null;
    if (call === null) return;
    const { id, key, amount } = call;
    const [actor, period] = id.split('/');
    if (!this.#keys.has(id)) this.#awaited.delete(`the timer of ${actor}`);
    const first = this.#keys.get(id) ?? key;
    this.#keys.set(id, first);
    if (key !== first) this.violations.push(`${id} is charged under ${first} and under ${key}`);
    if (amount !== 5) this.violations.push(`${id} is charged ${amount}, not 5`);
    const number = ++this.counts.calls;
    await setTimeout((number % 7) * 50);
    // It has charged all the same.
    response.statusCode = (this.#isFrozen && period === undefined) || number % 10 === 0 ? 503 : 200;
    response.end(key);
  });

  /** Resolves with the URL of the payment service. */
  async open(): Promise<string> {
    await once(this.#payments.listen(0, '127.0.0.1').unref(), 'listening');
    return `http://127.0.0.1:${(this.#payments.address() as AddressInfo).port}`;
  }

  get charged(): number {
    return [...this.#keys.keys()].filter((id) => id.startsWith('o-')).length;
  }

  /** Returns the work that is open now. Each item leaves the set when it is seen running, or its order is shipped. */
  expectWork(): ReadonlySet<string> {
    const periodic = SUBSCRIPTIONS.flatMap((id) => [`the callback of ${id}`, `the timer of ${id}`]);
    this.#awaited = new Set([...periodic, ...this.#openOrders]);
    return this.#awaited;
  }

  async subscribe(): Promise<void> {
    await Promise.all(
      SUBSCRIPTIONS.map((id) => this.#ask((client) => client.actor('subscription', id).create())),
    );
  }

  /** Starts more reports at once than the heaps of the executors can hold. */
  async requestReports(): Promise<void> {
    const ids = Array.from({ length: REPORTS }, () => `r-${++this.#reports}`);
    await Promise.all(ids.map((id) => this.#ask((client) => client.actor('report', id).create())));
  }

  async count(...selection: Parameters<Cluster['actors']>): Promise<number> {
    return (await this.#ask((client) => client.actors(...selection).count())).count;
  }

  /** Lets the customers use this cluster, also after `freeze`. */
  use(urls: readonly string[]): void {
    this.#client?.close();
    this.#client = connect(urls, { deadlineMs: DEADLINE_MS, timeoutMs: 3000 });
    this.#isFrozen = false;
  }

  /** Stops the customers between two requests, so that a backup has all their events. Their payments stay open. */
  async freeze(): Promise<void> {
    this.#isFrozen = true;
    while (this.#requests > 0) await setTimeout(20);
  }

  /** One customer, from the first event to the last. */
  async order(): Promise<void> {
    const id = `o-${++this.counts.begun}`;
    const actor = (client: Cluster) => client.actor<typeof order>('order', id);
    this.counts.open += 1;
    this.#openOrders.add(id);
    try {
      for (const [number, type] of EVENTS.entries()) {
        const { context, status } = await this.#ask((client) => actor(client).send({ type, number }));
        this.counts.acknowledged += 1;
        // An outage can outlast the retention, which erases the response. The ledger still checks that order.
        if (type === 'SHIP' && status === 'stopped') break;
        if (context.seen.join() !== [...EVENTS.keys()].slice(0, number + 1).join())
          throw new Error(`it has the events ${context.seen} after the event ${number}`);
        if (type !== 'SHIP') await setTimeout(THINK_MS);
        else if (context.receipt !== this.#keys.get(id))
          throw new Error(`it has the receipt ${context.receipt}`);
      }
      this.counts.shipped += 1;
    } catch (error) {
      this.violations.push(`${id}: ${(error as Error).message}`);
    }
    this.counts.open -= 1;
    this.#openOrders.delete(id);
    this.#awaited.delete(id);
  }

  /** What the cluster has counted. */
  async ledger(): Promise<{ readonly orders: number; readonly events: number }> {
    const snapshot = await this.#ask((client) => client.actor<typeof ledger>('ledger', 'all').getSnapshot());
    return snapshot?.context ?? { orders: 0, events: 0 };
  }

  /** Repeats a request while its order is charging, or waits for the code of its version. */
  async #ask<T>(request: (client: Cluster) => Promise<T>): Promise<T> {
    for (const endMs = Date.now() + DEADLINE_MS; ; await setTimeout(THINK_MS)) {
      if (this.#isFrozen) continue;
      this.#requests += 1;
      try {
        return await request(this.#client!);
      } catch (error) {
        const isRefused = error instanceof RequestFailed && error.status === 409 && Date.now() < endMs;
        if (
          !isRefused ||
          !/ is charging: it accepts no events|cannot be read by this code/.test(error.message)
        )
          throw error;
      } finally {
        this.#requests -= 1;
      }
    }
  }
}
