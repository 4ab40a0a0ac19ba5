import type { AnyActorLogic, AnyStateMachine } from 'xstate';
import { DueQueue } from '../../../util/due-queue.ts';
import { inWords, UsageError } from '../../../util/usage.ts';
import { isFields } from '../../../wire/values.ts';
import { detectInvocationKind } from './xstate-internals.ts';

/**
 * An entry of `meta.sources`: the concurrency, timeout and retry options for one promise actor (a "source"). Plain
 * XState ignores these options.
 *
 * @example
 * meta: { sources: { charge: { concurrency: 20, timeoutMs: 10_000, retries: 5 } } } satisfies DurableMeta
 */
export type SourceOptions = {
  /**
   * The maximum number of concurrent calls to this promise actor; further calls wait. Default: half of the capacity
   * that other promise actors are not using.
   */
  readonly concurrency?: number;
  /**
   * The time limit per attempt. On timeout, the attempt's `signal` is aborted and it fails with a `TimeoutError`.
   * Default: no limit.
   */
  readonly timeoutMs?: number;
  /** The maximum number of retries before the error is passed to the machine. `Infinity` is allowed. Default: 0. */
  readonly retries?: number;
  /** Decides whether an error should be retried. Default: all errors are retried. */
  retryIf?(error: unknown): boolean;
  /**
   * The delay before the first retry. It doubles after each failure, and jitter shortens it by up to half. Default:
   * 1000.
   */
  readonly backoffMs?: number;
  /** The upper limit on the delay between retries. Default: 60,000, or `backoffMs` if that is larger. */
  readonly maxBackoffMs?: number;
};

/**
 * An actor logic that a machine invokes or spawns, with its options. All invocations of that logic share one `Source`.
 */
export type Source = SourceOptions & {
  /** The source's name in the form `machine/logic`, such as `order/charge`. */
  readonly name: string;
  /**
   * Whether the logic is a promise. Concurrency limits apply only to promises, since callbacks and observables can run
   * indefinitely.
   */
  readonly isPromise: boolean;
};

/** The default limit on the number of invoked promises that a node runs concurrently. Further promises wait. */
export const MAX_PROMISES = 1024;

/** The maximum delay that `setTimeout` supports. Node.js fires a timer with a longer delay immediately. */
const MAX_TIMEOUT_MS = 2 ** 31 - 1;
const isIntegerFrom = (value: unknown, min: number) => Number.isInteger(value) && (value as number) >= min;
const DURATION_CHECK = [
  (value: unknown) => typeof value === 'number' && value >= 1 && value <= MAX_TIMEOUT_MS,
  `milliseconds from 1 to ${MAX_TIMEOUT_MS}`,
] as const;
const OPTION_CHECKS: {
  readonly [Name in keyof SourceOptions]-?: readonly [(value: unknown) => boolean, string];
} = {
  concurrency: [(value) => isIntegerFrom(value, 1), 'a whole number from 1'],
  timeoutMs: DURATION_CHECK,
  retries: [(value) => isIntegerFrom(value, 0) || value === Infinity, 'a whole number from 0, or Infinity'],
  retryIf: [(value) => typeof value === 'function', 'a function that gets the error'],
  backoffMs: DURATION_CHECK,
  maxBackoffMs: DURATION_CHECK,
};

/**
 * Validates a machine's `meta.sources`.
 * @param logics the actor logics that the machine can invoke, each with the name used for it in `meta.sources`
 * @throws UsageError if an entry does not refer to a promise actor, or has an unknown option or an invalid value
 */
export function checkSources(
  { id, config }: AnyStateMachine,
  logics: readonly (readonly [name: string, logic: AnyActorLogic | undefined])[],
): void {
  const { sources = {} } = config.meta ?? {};
  const createError = (path: string, value: unknown, allowed: string) => {
    const shown = typeof value === 'string' ? `"${value}"` : Array.isArray(value) ? 'a list' : String(value);
    return new UsageError(`meta.sources${path} of ${id} is ${shown}`, `it takes ${allowed}`);
  };
  if (!isFields(sources))
    throw createError('', sources, 'options by name, such as { charge: { retries: 3 } }');
  for (const [name, options] of Object.entries(sources)) {
    const promises = logics.flatMap(([logicName, logic]) =>
      logic && detectInvocationKind(logic) === 'promise' ? logicName : [],
    );
    if (!promises.includes(name)) {
      const hint = promises.length === 0 ? 'it has none' : `it has ${inWords([...new Set(promises)], 'and')}`;
      const advice = `name a fromPromise of setup({ actors }), or the id of an invoke with an inline promise; ${hint}`;
      throw new UsageError(
        `meta.sources of ${id} has "${name}", which is not a promise of that machine`,
        advice,
      );
    }
    if (!isFields(options)) throw createError(`.${name}`, options, 'options, such as { retries: 3 }');
    for (const [option, value] of Object.entries(options)) {
      if (!Object.hasOwn(OPTION_CHECKS, option)) {
        const text = `meta.sources.${name} of ${id} has the unknown option "${option}"`;
        throw new UsageError(text, `the options are ${inWords(Object.keys(OPTION_CHECKS), 'and')}`);
      }
      const [isValid, allowed] = OPTION_CHECKS[option as keyof SourceOptions];
      if (value !== undefined && !isValid(value)) throw createError(`.${name}.${option}`, value, allowed);
    }
  }
}

/** Returns the exponential back-off delay, before jitter, after the given number of failed attempts. */
export function computeBackoffMs(
  { backoffMs = 1000, maxBackoffMs }: SourceOptions,
  failures: number,
): number {
  return Math.min(maxBackoffMs ?? Math.max(60_000, backoffMs), backoffMs * 2 ** (failures - 1));
}

/** The running count and the wait queue for the invocations of one actor logic. */
type SourceQueue<T> = {
  readonly source: Source;
  running: number;
  readonly waiting: Set<T>;
  /** The waiting items, oldest first. Deletion is lazy: an item that is no longer in `waiting` is skipped later. */
  readonly order: DueQueue<T>;
};

/**
 * Divides a fixed number of concurrency slots among sources, i.e. invoked actor logics (the bulkhead pattern). A source
 * with no explicit `concurrency` gets another slot only if it holds fewer slots than are still free. Even a very slow
 * source therefore uses at most half of the slots that the other sources are not using. See Choudhury and Hahne,
 * "Dynamic queue length thresholds for shared-memory packet switches", 1998 (with α = 1).
 */
export class Slots<T extends { readonly source: Source }> {
  readonly #queues = new Map<Source, SourceQueue<T>>();
  /** The queues that have waiting items, in round-robin order: the most recently served one is last. */
  readonly #waitingQueues = new Set<SourceQueue<T>>();
  readonly #totalSlots: number;
  readonly #limitOf: (source: Source) => number;
  #runningPromises = 0;
  #runningCallbacks = 0;

  /**
   * @param total the number of slots for promises
   * @param limitOf returns a temporary limit on all promises, or on all other invocations, depending on the source
   */
  constructor(total: number, limitOf: (source: Source) => number) {
    this.#totalSlots = total;
    this.#limitOf = limitOf;
  }

  /** Whether an item waits while its temporary limit is reached. */
  get isThrottled(): boolean {
    return [...this.#waitingQueues].some(({ source }) => this.#isAtLimit(source));
  }

  /** Every source that has ever requested a slot. */
  get sources(): readonly Source[] {
    return [...this.#queues.keys()];
  }

  /**
   * Tries to acquire a slot immediately. Returns false if the source is at its limit or already has promises waiting.
   */
  take(source: Source): boolean {
    const queue = this.#getQueue(source);
    if ((source.isPromise && queue.waiting.size > 0) || !this.#hasCapacity(queue)) return false;
    this.#addRunning(queue, 1);
    return true;
  }

  release(source: Source): void {
    this.#addRunning(this.#getQueue(source), -1);
  }

  /**
   * Adds an item to its source's wait queue.
   * @param sinceMs the time at which the item started waiting. Each queue is served oldest first
   */
  enqueue(item: T, sinceMs: number): void {
    const queue = this.#getQueue(item.source);
    queue.waiting.add(item);
    queue.order.add(sinceMs, item);
    this.#waitingQueues.add(queue);
  }

  /** Removes an item from its wait queue, if present. The item must not be enqueued again. */
  remove(item: T): void {
    const queue = this.#getQueue(item.source);
    if (!queue.waiting.delete(item)) return;
    if (queue.waiting.size === 0) this.#waitingQueues.delete(queue);
    if (queue.order.size > 2 * queue.waiting.size) queue.order.retain((queued) => queue.waiting.has(queued));
  }

  /**
   * Acquires a slot for the next waiting item and returns that item, or undefined if none can start. Sources are served
   * round-robin, except that among promise sources, the one holding the fewest slots goes first.
   * @param isReady reports whether the item at the head of a queue may start now
   */
  next(isReady: (item: T) => boolean): T | undefined {
    let best: SourceQueue<T> | undefined;
    for (const queue of this.#waitingQueues) {
      while (!queue.waiting.has(queue.order.first!)) queue.order.takeFirst();
      if (!this.#hasCapacity(queue) || !isReady(queue.order.first!)) continue;
      const competes = best?.source.isPromise && queue.source.isPromise;
      if (best === undefined || (competes && queue.running < best.running)) best = queue;
    }
    if (best === undefined) return undefined;
    const item = best.order.takeFirst()!;
    best.waiting.delete(item);
    this.#waitingQueues.delete(best);
    if (best.waiting.size > 0) this.#waitingQueues.add(best);
    this.#addRunning(best, 1);
    return item;
  }

  #hasCapacity({ source, running }: SourceQueue<T>): boolean {
    if (this.#isAtLimit(source)) return false;
    const free = this.#totalSlots - this.#runningPromises;
    return !source.isPromise || (free > 0 && running < (source.concurrency ?? free));
  }

  #isAtLimit(source: Source): boolean {
    return (source.isPromise ? this.#runningPromises : this.#runningCallbacks) >= this.#limitOf(source);
  }

  #addRunning(queue: SourceQueue<T>, change: number): void {
    queue.running += change;
    if (queue.source.isPromise) this.#runningPromises += change;
    else this.#runningCallbacks += change;
  }

  #getQueue(source: Source): SourceQueue<T> {
    const queue = this.#queues.get(source) ?? {
      source,
      running: 0,
      waiting: new Set(),
      order: new DueQueue(),
    };
    this.#queues.set(source, queue);
    return queue;
  }
}
