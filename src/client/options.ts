import { inBrief } from './request-failed.ts';

/**
 * The consistency level of a read.
 *
 * - `linearizable`: reflects every write that was acknowledged to any client before the read began.
 * - `session`: reflects at least everything that this client has read or written. Any node can serve it locally, so it
 *   is faster and works without a leader.
 */
export type Consistency = 'linearizable' | 'session';

export type ConnectOptions = {
  /** The bearer token of this client, for `--token-file` or an `authorize` hook. A function is called for each request. */
  readonly token?: string | (() => string | undefined | Promise<string | undefined>) | undefined;
  /** Additional headers to send with each request. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** `include` lets a browser send its cookies to nodes of another origin. */
  readonly credentials?: 'include' | 'same-origin' | 'omit' | undefined;
  /** Whether concurrent calls share HTTP requests; true by default. */
  readonly batch?: boolean | undefined;
  /** The consistency level of reads; `linearizable` by default. */
  readonly consistency?: Consistency | undefined;
  /**
   * The time limit for an operation including retries, in milliseconds; 5000 by default. The maximum is 30 minutes,
   * because the cluster deduplicates retried writes for an hour.
   */
  readonly deadlineMs?: number | undefined;
  /** How long to wait for a node before trying another one, in milliseconds; 1000 by default. */
  readonly timeoutMs?: number | undefined;
  /** The `index` of another client, to continue its session. */
  readonly index?: number | undefined;
  /** Replaces the global `fetch`, for example to use a proxy or a certificate. */
  readonly fetch?: typeof fetch | undefined;
};

/** Options with their defaults. */
export type Settings = {
  readonly [name in keyof Omit<ConnectOptions, 'token' | 'credentials'>]-?: NonNullable<ConnectOptions[name]>;
} & Pick<ConnectOptions, 'token' | 'credentials'>;

/** The names of the options that several operations take. */
export const CALL_OPTIONS = ['signal', 'deadlineMs'] as const;
export const READ_OPTIONS = ['consistency', ...CALL_OPTIONS] as const;
export const PAGE_OPTIONS = ['after', 'limit', ...READ_OPTIONS] as const;
export const CHANGE_OPTIONS = ['idempotencyKey', ...CALL_OPTIONS] as const;
export const WATCH_OPTIONS = ['since', 'signal'] as const;
const CONNECT_OPTIONS = [
  'token',
  'headers',
  'credentials',
  'batch',
  'consistency',
  'deadlineMs',
  'timeoutMs',
  'index',
  'fetch',
] satisfies (keyof ConnectOptions)[];

/**
 * Refuses unknown options. A misspelled condition or idempotency key would otherwise be ignored.
 * @throws TypeError that names the option and the known ones
 */
export function checkOptionNames(operation: string, options: object, known: readonly string[]): void {
  if (typeof options !== 'object' || options === null)
    throw new TypeError(`the options of ${operation} are ${String(options)}: pass an object`);
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (unknown !== undefined)
    throw new TypeError(`there is no option "${unknown}": ${operation} takes ${known.join(', ')}`);
}

/**
 * Refuses a key or an id that would silently become a text such as "undefined", which all such calls would share. A number
 * has an unambiguous text, so it passes.
 * @param what what the error calls the name
 * @throws TypeError
 */
export function checkName(what: string, name: unknown): void {
  if (typeof name === 'string' || typeof name === 'bigint' || Number.isFinite(name)) return;
  const given = name === Object(name) ? 'an object' : String(name);
  throw new TypeError(`the ${what} is ${given}: it must be a string`);
}

/** @throws TypeError or RangeError that names the option, its value and what is allowed */
export function settingsOf(options: ConnectOptions): Settings {
  checkOptionNames('connect', options, CONNECT_OPTIONS);
  const headers = Object.fromEntries(new Headers(options.headers));
  if ('idempotency-key' in headers || 'idempotency-floor' in headers) {
    throw new TypeError(
      'option "headers" has Idempotency-Key or Idempotency-Floor, which all calls would share: give each call the option "idempotencyKey"',
    );
  }
  const { token, consistency = 'linearizable', deadlineMs = 5000, timeoutMs = 1000, index = 0 } = options;
  if (!Number.isSafeInteger(index)) {
    const given = typeof index === 'string' ? `the text ${inBrief(index)}` : index;
    throw new RangeError(`option "index" is ${given}: it must be a whole number`);
  }
  return {
    token,
    credentials: options.credentials,
    headers,
    batch: options.batch ?? true,
    consistency: checkConsistency(consistency),
    deadlineMs: checkDeadline(deadlineMs),
    timeoutMs: inRange('timeoutMs', timeoutMs, 1, LONGEST_DEADLINE_MS),
    index: inRange('index', index, 0, Number.MAX_SAFE_INTEGER),
    // Browsers accept `fetch` only as a function of the window.
    fetch: options.fetch ?? ((...request) => fetch(...request)),
  };
}

/** @throws RangeError */
export function checkConsistency(consistency: Consistency): Consistency {
  if (consistency === 'linearizable' || consistency === 'session') return consistency;
  throw new RangeError(
    `option "consistency" is ${inBrief(consistency)}: it must be "linearizable" or "session"`,
  );
}

/**
 * Refuses an `ifUnchanged` that is no entry or snapshot, such as a bare index or a promise. The write would otherwise
 * have another condition, or none.
 * @throws TypeError
 */
export function checkCondition(ifUnchanged: unknown, expected: 'entry' | 'snapshot'): void {
  if (ifUnchanged === undefined) return;
  const fields = Object(ifUnchanged);
  // An entry whose value is undefined means that the key must not exist, so an entry cannot omit that field.
  if (Number.isSafeInteger(fields.index) && (expected === 'snapshot' || 'value' in fields)) return;
  const given = ifUnchanged instanceof Promise ? 'a promise' : inBrief(ifUnchanged);
  throw new TypeError(
    `option "ifUnchanged" is ${given}: pass the whole ${expected} that a read has returned`,
  );
}

/** The cluster recognises repeated writes for an hour. */
export const LONGEST_DEADLINE_MS = 30 * 60_000;

/** @throws RangeError */
export function checkDeadline(deadlineMs: number): number {
  return inRange('deadlineMs', deadlineMs, 1, LONGEST_DEADLINE_MS);
}

function inRange(name: string, value: number, least: number, most: number): number {
  if (value >= least && value <= most) return value;
  throw new RangeError(`option "${name}" is ${value}: it must be a number from ${least} to ${most}`);
}
