import { createInbox, type Msg, type NatsConnection } from '@nats-io/transport-node';
import { monotonicMs, NamedTimers } from '../../../host/clock.ts';
import { Joiner } from '../../../transport/parts.ts';
import type { Answer, Introduction } from './subjects.ts';
import { connectTo, HERE, isUndelivered, ownBuild, publish, SEEDS, WHO } from './subjects.ts';

/** A task that was offered to the workers. */
type Offer<T, R> = { readonly order: Order<T, R>; readonly joiner: Joiner; heardMs: number };
/** What a caller of `run` wants to have done. */
type Order<T, R> = {
  readonly number: number;
  readonly task: T;
  readonly resolve: (result: R | null) => void;
  crashes: number;
};

/** A worker that has been silent for so long has lost its task. */
const LOST_MS = 5000;
/** New workers get their first task after this time. */
const OFFER_MS = 250;
/** How many tasks are offered at a time, before it is known how many processes are free. */
const OFFERED_AT_ONCE = 64;
/** After this time without any worker, the user gets a hint. */
const NOTICE_AFTER_MS = 3000;

/**
 * Processes on other machines, which do tasks for this one. The NATS server gives each task to a free process. A task is
 * given to another one if its worker ends, or is not heard for five seconds.
 */
export class RemoteWorkers<T, R> {
  readonly #connection: NatsConnection;
  readonly #build = ownBuild();
  readonly #inbox = createInbox();
  readonly #timers = new NamedTimers();
  readonly #warn: (text: string) => void;
  /** The orders without a worker, the earliest first. */
  #waiting: Order<T, R>[] = [];
  readonly #offers = new Map<string, Offer<T, R>>();
  readonly #ofOtherBuilds = new Set<string>();
  #lastOrder = 0;
  #lastOffer = 0;

  private constructor(connection: NatsConnection, url: string, warn: (text: string) => void) {
    this.#connection = connection;
    this.#warn = warn;
    connection.subscribe(`${this.#inbox}.*`, { callback: (_, message) => this.#receive(message) });
    connection.subscribe(HERE, { callback: (_, message) => this.#checkBuild(message.json<Introduction>()) });
    connection.publish(WHO, this.#build);
    this.#timers.set('notice', NOTICE_AFTER_MS, () =>
      warn(`no worker has answered yet; start one with: npx actorum worker ${url}`),
    );
    this.#tick();
  }

  /** @throws UsageError if there is no such server */
  static async open<T, R>(url: string, warn: (text: string) => void): Promise<RemoteWorkers<T, R>> {
    return new RemoteWorkers(await connectTo(url, 'actorum sim'), url, warn);
  }

  /** Resolves with the result of a task; with null if two processes have ended during it. */
  run(task: T): Promise<R | null> {
    return new Promise((resolve) => {
      this.#lastOrder += 1;
      this.#wait({ number: this.#lastOrder, task, resolve, crashes: 0 });
      this.#offer(1);
    });
  }

  /** The workers notice it, and drop their tasks. */
  async close(): Promise<void> {
    this.#timers.clearAll();
    await this.#connection.close();
  }

  #wait(order: Order<T, R>): void {
    const place = this.#waiting.findLastIndex(({ number }) => number < order.number) + 1;
    this.#waiting.splice(place, 0, order);
  }

  #offer(count: number): void {
    for (const order of this.#waiting.splice(0, count)) {
      this.#lastOffer += 1;
      const reply = `${this.#inbox}.${this.#lastOffer}`;
      this.#offers.set(reply, { order, joiner: new Joiner(), heardMs: monotonicMs() });
      publish(this.#connection, `${SEEDS}.${this.#build}`, order.task, reply);
    }
  }

  #receive(message: Msg): void {
    const offer = this.#offers.get(message.subject);
    // Another worker has got the task in the meantime.
    if (offer === undefined) return;
    if (isUndelivered(message)) return this.#takeBack(message.subject);
    const whole = offer.joiner.take(message.data);
    offer.heardMs = monotonicMs();
    if (whole === null) return;
    const answer = JSON.parse(Buffer.from(whole).toString()) as Answer;
    const { order } = offer;
    if (answer.type === 'returned') return this.#takeBack(message.subject);
    if (answer.type === 'result') {
      this.#offers.delete(message.subject);
      order.resolve(answer.result as R);
    } else if (answer.type === 'crashed') {
      order.crashes += 1;
      // The first time, the machine may be to blame.
      if (order.crashes === 1) return this.#takeBack(message.subject);
      this.#offers.delete(message.subject);
      order.resolve(null);
    }
    this.#timers.clear('notice');
    // Where one process was free, there may be more.
    this.#offer(1);
  }

  #takeBack(reply: string): void {
    const offer = this.#offers.get(reply);
    this.#offers.delete(reply);
    if (offer !== undefined) this.#wait(offer.order);
  }

  #tick(): void {
    const now = monotonicMs();
    for (const [reply, { heardMs }] of this.#offers) if (now - heardMs > LOST_MS) this.#takeBack(reply);
    this.#offer(OFFERED_AT_ONCE);
    this.#timers.set('tick', OFFER_MS, () => this.#tick());
  }

  #checkBuild({ build, machine }: Introduction): void {
    if (build === this.#build) this.#timers.clear('notice');
    if (build === this.#build || this.#ofOtherBuilds.has(machine)) return;
    this.#ofOtherBuilds.add(machine);
    this.#warn(
      `the worker on ${machine} gets no seeds, because it runs ${build} and this is ${this.#build}; install the same version on both`,
    );
  }
}
