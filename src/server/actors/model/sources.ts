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
const LONGEST_MS = 2 ** 31 - 1;
const isWhole = (value: unknown, min: number) => Number.isInteger(value) && (value as number) >= min;
const DURATION = [
  (value: unknown) => typeof value === 'number' && value >= 1 && value <= LONGEST_MS,
  `milliseconds from 1 to ${LONGEST_MS}`,
] as const;
const OPTIONS: { readonly [Name in keyof SourceOptions]-?: readonly [(value: unknown) => boolean, string] } =
  {
    concurrency: [(value) => isWhole(value, 1), 'a whole number from 1'],
    timeoutMs: DURATION,
    retries: [(value) => isWhole(value, 0) || value === Infinity, 'a whole number from 0, or Infinity'],
    retryIf: [(value) => typeof value === 'function', 'a function that gets the error'],
    backoffMs: DURATION,
    maxBackoffMs: DURATION,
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
  const wrong = (path: string, value: unknown, allowed: string) => {
    const shown = typeof value === 'string' ? `"${value}"` : Array.isArray(value) ? 'a list' : String(value);
    return new UsageError(`meta.sources${path} of ${id} is ${shown}`, `it takes ${allowed}`);
  };
  if (!isFields(sources)) throw wrong('', sources, 'options by name, such as { charge: { retries: 3 } }');
  for (const [name, options] of Object.entries(sources)) {
    const promises = logics.flatMap(([one, logic]) =>
      logic && detectInvocationKind(logic) === 'promise' ? one : [],
    );
    if (!promises.includes(name)) {
      const known =
        promises.length === 0 ? 'it has none' : `it has ${inWords([...new Set(promises)], 'and')}`;
      const advice = `name a fromPromise of setup({ actors }), or the id of an invoke with an inline promise; ${known}`;
      throw new UsageError(
        `meta.sources of ${id} has "${name}", which is not a promise of that machine`,
        advice,
      );
    }
    if (!isFields(options)) throw wrong(`.${name}`, options, 'options, such as { retries: 3 }');
    for (const [option, value] of Object.entries(options)) {
      if (!Object.hasOwn(OPTIONS, option)) {
        const text = `meta.sources.${name} of ${id} has the unknown option "${option}"`;
        throw new UsageError(text, `the options are ${inWords(Object.keys(OPTIONS), 'and')}`);
      }
      const [fits, allowed] = OPTIONS[option as keyof SourceOptions];
      if (value !== undefined && !fits(value)) throw wrong(`.${name}.${option}`, value, allowed);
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
type Lane<T> = {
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
  readonly #lanes = new Map<Source, Lane<T>>();
  /**
   * The lanes (one queue per actor logic) that have waiting items, in round-robin order: the most recently served lane
   * is last.
   */
  readonly #turns = new Set<Lane<T>>();
  readonly #total: number;
  readonly #limitOf: (source: Source) => number;
  #promises = 0;
  #callbacks = 0;

  /**
   * @param total the number of slots for promises
   * @param limitOf returns a temporary limit on all promises, or on all other invocations, depending on the source
   */
  constructor(total: number, limitOf: (source: Source) => number) {
    this.#total = total;
    this.#limitOf = limitOf;
  }

  /** Whether an item waits while its temporary limit is reached. */
  get isThrottled(): boolean {
    return [...this.#turns].some(({ source }) => this.#isAtLimit(source));
  }

  /** Every source that has ever requested a slot. */
  get sources(): readonly Source[] {
    return [...this.#lanes.keys()];
  }

  /**
   * Tries to acquire a slot immediately. Returns false if the source is at its limit or already has promises waiting.
   */
  take(source: Source): boolean {
    const lane = this.#getLane(source);
    if ((source.isPromise && lane.waiting.size > 0) || !this.#hasCapacity(lane)) return false;
    this.#count(lane, 1);
    return true;
  }

  release(source: Source): void {
    this.#count(this.#getLane(source), -1);
  }

  /**
   * Adds an item to its source's wait queue.
   * @param sinceMs the time at which the item started waiting. Each queue is served oldest first
   */
  enqueue(item: T, sinceMs: number): void {
    const lane = this.#getLane(item.source);
    lane.waiting.add(item);
    lane.order.add(sinceMs, item);
    this.#turns.add(lane);
  }

  /** Removes an item from its wait queue, if present. The item must not be enqueued again. */
  remove(item: T): void {
    const lane = this.#getLane(item.source);
    if (!lane.waiting.delete(item)) return;
    if (lane.waiting.size === 0) this.#turns.delete(lane);
    if (lane.order.size > 2 * lane.waiting.size) lane.order.retain((one) => lane.waiting.has(one));
  }

  /**
   * Acquires a slot for the next waiting item and returns that item, or undefined if none can start. Sources are served
   * round-robin, except that among promise sources, the one holding the fewest slots goes first.
   * @param isReady reports whether the item at the head of a queue may start now
   */
  next(isReady: (item: T) => boolean): T | undefined {
    let best: Lane<T> | undefined;
    for (const lane of this.#turns) {
      while (!lane.waiting.has(lane.order.first!)) lane.order.takeFirst();
      if (!this.#hasCapacity(lane) || !isReady(lane.order.first!)) continue;
      const competes = best?.source.isPromise && lane.source.isPromise;
      if (best === undefined || (competes && lane.running < best.running)) best = lane;
    }
    if (best === undefined) return undefined;
    const item = best.order.takeFirst()!;
    best.waiting.delete(item);
    this.#turns.delete(best);
    if (best.waiting.size > 0) this.#turns.add(best);
    this.#count(best, 1);
    return item;
  }

  #hasCapacity({ source, running }: Lane<T>): boolean {
    if (this.#isAtLimit(source)) return false;
    const free = this.#total - this.#promises;
    return !source.isPromise || (free > 0 && running < (source.concurrency ?? free));
  }

  #isAtLimit(source: Source): boolean {
    return (source.isPromise ? this.#promises : this.#callbacks) >= this.#limitOf(source);
  }

  #count(lane: Lane<T>, change: number): void {
    lane.running += change;
    if (lane.source.isPromise) this.#promises += change;
    else this.#callbacks += change;
  }

  #getLane(source: Source): Lane<T> {
    const lane = this.#lanes.get(source) ?? { source, running: 0, waiting: new Set(), order: new DueQueue() };
    this.#lanes.set(source, lane);
    return lane;
  }
}
