import type { AnyActorLogic, AnyStateMachine } from 'xstate';
import { isFields } from '../protocol/values.ts';
import { DueQueue } from '../util/due-queue.ts';
import { inWords, UsageError } from '../util/usage.ts';
import { detectInvocationKind } from './xstate-internals.ts';

/**
 * An entry of `meta.sources`: how a cluster runs the promises of one logic. Stock XState ignores it.
 *
 * @example
 * meta: { sources: { charge: { concurrency: 20, timeoutMs: 10_000, retries: 5 } } } satisfies DurableMeta
 */
export type SourceOptions = {
  /** The most promises of this source that run at once. Default: half of the slots that other sources leave. */
  readonly concurrency?: number;
  /** An attempt that takes longer has its `signal` aborted, and fails with a `TimeoutError`. Default: no limit. */
  readonly timeoutMs?: number;
  /** How often a failed attempt is repeated before the machine gets the error. `Infinity` is allowed. Default: 0. */
  readonly retries?: number;
  /** Whether an error is worth another attempt. Default: every error. */
  retryIf?(error: unknown): boolean;
  /** The longest delay before the first retry. It doubles with each failure. Default: 1000. */
  readonly backoffMs?: number;
  /** The longest delay before any retry. Default: 60,000, or `backoffMs` if that is longer. */
  readonly maxBackoffMs?: number;
};

/** A logic that a machine invokes or spawns. One object stands for all its invocations, in all actors. */
export type Source = SourceOptions & {
  /** `machine/logic`, such as `order/charge`. */
  readonly name: string;
  /** Only promises take slots. Callbacks and observables may last as long as their state. */
  readonly isPromise: boolean;
};

/** The most promises that an owner runs at once, unless its node has another limit. */
export const MAX_PROMISES = 1024;

/** The longest delay of a timer. Node would fire a longer one at once. */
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
 * @param logics what the machine can invoke, by the names that `meta.sources` may use
 * @throws UsageError when `meta.sources` names no promise, or has an unknown option or a wrong value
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
      const advice = `name a fromPromise of setup({ actors }), or the id of an invoke that has one in place; ${known}`;
      throw new UsageError(
        `meta.sources of ${id} has "${name}", which is no promise of that machine`,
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

/** The longest delay before the next retry, given the number of failed attempts: exponential back-off. */
export function computeBackoffMs(
  { backoffMs = 1000, maxBackoffMs }: SourceOptions,
  failures: number,
): number {
  return Math.min(maxBackoffMs ?? Math.max(60_000, backoffMs), backoffMs * 2 ** (failures - 1));
}

/** The invocations of one source that run, and those that wait. */
type Lane<T> = {
  readonly source: Source;
  running: number;
  readonly waiting: Set<T>;
  /** The waiting items, oldest first. Items that were removed from `waiting` stay here until they are skipped. */
  readonly order: DueQueue<T>;
};

/**
 * Shares the slots of an owner between sources (the bulkhead pattern). A source without its own `concurrency` gets a slot
 * only while it holds fewer than are free. So it takes at most half of what the others leave, however slow its service
 * is (Choudhury and Hahne, "Dynamic queue length thresholds for shared-memory packet switches", 1998, with α = 1).
 */
export class Slots<T extends { readonly source: Source }> {
  readonly #lanes = new Map<Source, Lane<T>>();
  /** The lanes with waiting items. The one that was served last comes last. */
  readonly #turns = new Set<Lane<T>>();
  #free: number;

  constructor(total: number) {
    this.#free = total;
  }

  /** All sources that have asked for a slot. */
  get sources(): readonly Source[] {
    return [...this.#lanes.keys()];
  }

  /** Takes a slot, if the source has room and none of its promises waits. */
  take(source: Source): boolean {
    const lane = this.#getLane(source);
    if (source.isPromise && (lane.waiting.size > 0 || !this.#hasRoom(lane))) return false;
    this.#count(lane, 1);
    return true;
  }

  release(source: Source): void {
    this.#count(this.#getLane(source), -1);
  }

  /** Adds an item that waits for a slot. @param sinceMs the item of a source with the earliest time gets the next slot */
  enqueue(item: T, sinceMs: number): void {
    const lane = this.#getLane(item.source);
    lane.waiting.add(item);
    lane.order.add(sinceMs, item);
    this.#turns.add(lane);
  }

  /** Removes an item for good, if it waits. */
  remove(item: T): void {
    const lane = this.#getLane(item.source);
    if (!lane.waiting.delete(item)) return;
    if (lane.waiting.size === 0) this.#turns.delete(lane);
    if (lane.order.size > 2 * lane.waiting.size) lane.order.retain((one) => lane.waiting.has(one));
  }

  /**
   * Takes a slot for the next waiting item; undefined if none can start. Sources take turns. Among sources of promises,
   * the one that holds the fewest slots goes first.
   * @param isReady whether the first item of a source may start now
   */
  next(isReady: (item: T) => boolean): T | undefined {
    let best: Lane<T> | undefined;
    for (const lane of this.#turns) {
      while (!lane.waiting.has(lane.order.first as T)) lane.order.takeFirst();
      if (!this.#hasRoom(lane) || !isReady(lane.order.first as T)) continue;
      const competes = best?.source.isPromise && lane.source.isPromise;
      if (best === undefined || (competes && lane.running < best.running)) best = lane;
    }
    if (best === undefined) return undefined;
    const item = best.order.takeFirst() as T;
    best.waiting.delete(item);
    this.#turns.delete(best);
    if (best.waiting.size > 0) this.#turns.add(best);
    this.#count(best, 1);
    return item;
  }

  #hasRoom({ source, running }: Lane<T>): boolean {
    return !source.isPromise || (this.#free > 0 && running < (source.concurrency ?? this.#free));
  }

  #count(lane: Lane<T>, change: number): void {
    lane.running += change;
    if (lane.source.isPromise) this.#free -= change;
  }

  #getLane(source: Source): Lane<T> {
    const lane = this.#lanes.get(source) ?? { source, running: 0, waiting: new Set(), order: new DueQueue() };
    this.#lanes.set(source, lane);
    return lane;
  }
}
