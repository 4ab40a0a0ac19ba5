import type { AnyActorLogic, AnyEventObject, AnyStateMachine } from 'xstate';
import { isDuration } from '../../../client/wire/temporal.ts';
import type { Rate } from '../../../client/wire/waits.ts';
import { describeNonNumber, inWords, isPrimitive, UsageError } from '../../../core/util/index.ts';
import { isFields } from '../../../core/wire/index.ts';
import { detectInvocationKind } from './xstate.ts';

/**
 * An entry of `meta.sources`: the concurrency, rate, timeout and retry options for one promise actor (a "source"). Plain
 * XState ignores these options. Sources with the same promise logic and the same limits count together, in any machine.
 *
 * @example
 * meta: { sources: { charge: { concurrency: 20, timeoutMs: 10_000, retries: 5 } } } satisfies DurableMeta
 */
export type SourceOptions = {
  /**
   * The maximum number of concurrent calls to this promise actor in the whole cluster. Further calls wait, and start
   * oldest first. Default: half of the capacity that other promise actors are not using.
   */
  readonly concurrency?: number;
  /**
   * The most attempts that start in any period of `periodMs` milliseconds, in the whole cluster. A retry is a start.
   * Further calls wait, and start oldest first. Default: no limit.
   *
   * @example
   * { rate: { starts: 25, periodMs: 1000 } }
   */
  readonly rate?: Rate;
  /**
   * Lets different promises share a `rate` and a `concurrency`, in any machine. All sources with this name must have the
   * same limits, or the node does not start. Different names keep the limits of one promise logic apart.
   *
   * @example
   * { limitName: 'mail provider', rate: { starts: 25, periodMs: 1000 } }
   */
  readonly limitName?: string;
  /**
   * Returns the group of an invocation, such as its tenant. `concurrency` and `rate` then count for each key, and the keys
   * take turns for the source's slots. The function must be pure. If it throws, the invocation fails with that error.
   *
   * @example
   * { concurrency: 2, concurrencyKey: (input) => input.tenant }
   */
  readonly concurrencyKey?: (input: AnyEventObject['input']) => string;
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
   *
   * A function gets the error and the number of the failed attempt, from 1. Its result is the delay, without doubling,
   * jitter or `maxBackoffMs`. With `undefined`, the default applies. A delay of another type, such as a `Duration`,
   * fails the invocation with a `TypeError`.
   *
   * @example
   * { retries: 5, backoffMs: (error) => error.retryAfterMs }
   */
  readonly backoffMs?: number | ((error: AnyEventObject['error'], attempt: number) => number | undefined);
  /** The upper limit on a delay that doubles. Default: 60,000, or `backoffMs` if that is larger. */
  readonly maxBackoffMs?: number;
};

/** One count of starts or of running attempts. See shared-limits.ts. */
export type Counter = {
  /** The only name, or else `#` and a number that is derived from all names. */
  readonly id: string;
  /** The names of its sources, and its `limitName`. */
  readonly names: readonly string[];
  /** What its sources may have been called before a deploy. Unrelated sources can have the same former name. */
  readonly formerNames: readonly string[];
};

/** Sources with the same `concurrency` counter wait in one queue. Several queues can share a `rate` counter. */
export type Counters = { readonly concurrency: Counter; readonly rate: Counter };

/** An actor logic that a machine invokes or spawns, with its options. Only the executor has it. */
export type DefinedSource = SourceOptions & {
  /** The source's name in the form `machine/logic`, such as `order/charge`. See `nameMachines`. */
  readonly name: string;
  /** Set if it has a `rate` or a `concurrency`. */
  readonly counters?: Counters;
  /**
   * Whether the logic is a promise. Concurrency limits apply only to promises, since callbacks and observables can run
   * indefinitely.
   */
  readonly isPromise: boolean;
};

/** A `DefinedSource` as the node has it, without the user's functions. All invocations of a logic share one `Source`. */
export type Source = Omit<DefinedSource, 'retryIf' | 'concurrencyKey' | 'backoffMs'> & {
  readonly backoffMs?: number | undefined;
  /** Set if the source has a `concurrencyKey`. */
  readonly isKeyed?: true;
  /** Set if its `backoffMs` is a function. */
  readonly namesDelays?: true;
};

/** What the node needs to know to give an invocation a slot. It is not stored: each owner asks its executor. */
export type SlotRequest = {
  readonly source: Source;
  readonly concurrencyKey?: string | undefined;
  /** The error of `concurrencyKey`, as text. The invocation's attempt then fails, and its logic does not start. */
  readonly keyProblem?: string | undefined;
};

/** The default limit on the number of invoked promises that a node runs concurrently. Further promises wait. */
export const MAX_PROMISES = 1024;

/** The maximum delay that `setTimeout` supports. Node.js fires a timer with a longer delay immediately. */
const MAX_TIMEOUT_MS = 2 ** 31 - 1;
/** The longest delay that a `backoffMs` function may name: ten years. */
const MAX_NAMED_DELAY_MS = 3650 * 86_400_000;
const isIntegerFrom = (value: unknown, min: number) => Number.isInteger(value) && (value as number) >= min;
const DURATION_CHECK = [
  (value: unknown) => typeof value === 'number' && value >= 1 && value <= MAX_TIMEOUT_MS,
  `a number of milliseconds from 1 to ${MAX_TIMEOUT_MS}`,
] as const;
const MAX_RATE: Rate = { starts: 100_000, periodMs: 7 * 86_400_000 };
const OPTION_CHECKS: {
  readonly [Name in keyof SourceOptions]-?: readonly [(value: unknown) => boolean, string];
} = {
  concurrency: [(value) => isIntegerFrom(value, 1), 'a whole number from 1'],
  rate: [
    isRate,
    `{ starts, periodMs }, with whole numbers from 1 to ${MAX_RATE.starts} and from 1 to ${MAX_RATE.periodMs} (seven days)`,
  ],
  limitName: [(value) => typeof value === 'string' && value !== '', 'a name, such as "mail provider"'],
  concurrencyKey: [(value) => typeof value === 'function', 'a function that gets the input'],
  timeoutMs: DURATION_CHECK,
  retries: [(value) => isIntegerFrom(value, 0) || value === Infinity, 'a whole number from 0, or Infinity'],
  retryIf: [(value) => typeof value === 'function', 'a function that gets the error'],
  backoffMs: [
    (value) => typeof value === 'function' || DURATION_CHECK[0](value),
    `${DURATION_CHECK[1]}, or a function that gets the error`,
  ],
  maxBackoffMs: DURATION_CHECK,
};

function isRate(value: unknown): boolean {
  if (!isFields(value) || Object.keys(value).length !== 2) return false;
  return Object.entries(MAX_RATE).every(
    ([name, max]) => isIntegerFrom(value[name], 1) && (value[name] as number) <= max,
  );
}

/** Shows the invalid value of an option, and the fields of an object. */
function showOption(value: unknown, isField = false): string {
  if (typeof value === 'string') return `"${value}"`;
  if (Array.isArray(value)) return 'a list';
  if (isDuration(value)) return 'a Temporal.Duration';
  if (!isFields(value)) return String(value);
  if (isField) return 'an object';
  return `{ ${Object.entries(value)
    .map(([name, field]) => `${name}: ${showOption(field, true)}`)
    .join(', ')} }`;
}

/**
 * Validates a machine's `meta.sources`.
 * @param logics the actor logics that the machine can invoke, each with the name used for it in `meta.sources`
 * @throws UsageError if an entry does not refer to a promise actor, or has an unknown option or an invalid value
 */
export function checkSources(
  { id, config }: AnyStateMachine,
  logics: readonly (readonly [name: string, logic: AnyActorLogic | undefined, src: string])[],
): void {
  const { sources = {} } = config.meta ?? {};
  const createError = (path: string, value: unknown, allowed: string) =>
    new UsageError(`meta.sources${path} of ${id} is ${showOption(value)}`, `it takes ${allowed}`);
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

/** Returns the usual, exponential back-off delay, before jitter, after the given number of failed attempts. */
export function computeBackoffMs({ backoffMs = 1000, maxBackoffMs }: Source, failures: number): number {
  return Math.min(maxBackoffMs ?? Math.max(60_000, backoffMs), backoffMs * 2 ** (failures - 1));
}

/** Converts a source's options to plain data for the node. Flags take the place of the user's functions. */
export function describeSource(defined: DefinedSource): Source {
  const { retryIf: _, concurrencyKey, backoffMs, ...plain } = defined;
  const source: Source = concurrencyKey === undefined ? plain : { ...plain, isKeyed: true };
  return typeof backoffMs === 'function' ? { ...source, namesDelays: true } : { ...source, backoffMs };
}

/**
 * Calls a source's `concurrencyKey`. A number is accepted as well, because it has an unambiguous text.
 * @throws what the function throws, or a TypeError if it returns no key
 */
export function computeConcurrencyKey(source: DefinedSource, input: unknown): string {
  const key: unknown = source.concurrencyKey!(input);
  if (typeof key === 'string' || typeof key === 'bigint' || Number.isFinite(key)) return String(key);
  throw new TypeError(
    `concurrencyKey of ${source.name} returned ${describeResult(key)}; it must return a string`,
  );
}

/**
 * Calls a source's `backoffMs`, if that is a function.
 * @returns the delay that it names, or undefined for the usual back-off
 * @throws what the function throws, a RangeError for an invalid number or a falsy result, or a `WrongDelayType`
 */
export function computeNamedDelayMs(
  { name, backoffMs }: DefinedSource,
  error: unknown,
  attempt: number,
): number | undefined {
  const ms: unknown = typeof backoffMs === 'function' ? backoffMs(error, attempt) : undefined;
  if (ms === undefined || (typeof ms === 'number' && ms >= 0 && ms <= MAX_NAMED_DELAY_MS)) return ms;
  const allowed = `a number of milliseconds from 0 to ${MAX_NAMED_DELAY_MS}, or undefined`;
  // A result such as the `false` of `error.isThrottled && error.waitMs` names no delay, so no retry can be too early.
  if (typeof ms === 'number' || !ms)
    throw new RangeError(`it returned ${describeResult(ms)}; it must return ${allowed}`);
  ignoreRejection(ms);
  const { value, advice } = describeNonNumber(ms);
  const text = `backoffMs of ${name} returned ${value}, but it must return ${allowed}; ${advice}`;
  throw new WrongDelayType(text, { cause: error });
}

/** A `backoffMs` function has named a delay that cannot be used. The usual back-off might retry too early. */
export class WrongDelayType extends TypeError {}

/** Names the invalid result of a user's function for an error. */
function describeResult(result: unknown): string {
  if (typeof result === 'string') return JSON.stringify(result.slice(0, 100));
  if (isPrimitive(result)) return String(result);
  if (!(result instanceof Promise)) return typeof result === 'function' ? 'a function' : 'an object';
  ignoreRejection(result);
  return 'a promise';
}

/** No caller awaits such a promise, so its rejection would end a process that runs the machines itself. */
function ignoreRejection(result: unknown): void {
  if (result instanceof Promise) result.catch(() => {});
}
