/** An error in the command line. The program prints message and hint as one line, and exits with 2. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
  readonly hint: string;

  constructor(message: string, hint: string) {
    // The URL of a database may have a password, and may be given in any wrong place.
    super(
      message
        .replace(/(postgres(?:ql)?:\/\/).*@/is, '$1…@')
        .replace(/(?<=[?&]\w*password=)[^\s&]*[^\s&"]/gi, '…'),
    );
    this.hint = hint;
  }
}

/** Whether an error is a `UsageError`. Compares names, because the executable has its own copy of the class. */
export function isUsageError(error: unknown): error is UsageError {
  return error instanceof Error && error.name === 'UsageError';
}

/** For a caller other than the CLI, which would not see the hint: makes that of a `UsageError` part of its message. */
export function withHint(error: unknown): unknown {
  if (!isUsageError(error)) return error;
  return new Error(`${error.message}; ${error.hint}`, 'cause' in error ? { cause: error.cause } : {});
}

/** Runs `action`, and passes what it throws through `withHint`. */
export function explainErrors<T>(action: () => T): T {
  try {
    return action();
  } catch (error) {
    throw withHint(error);
  }
}

/** Joins words as in a sentence: `a, b or c`. */
export function inWords(words: readonly string[], last: 'or' | 'and' = 'or'): string {
  // British English has no comma before the last word.
  return new Intl.ListFormat('en-GB', { type: last === 'or' ? 'disjunction' : 'conjunction' }).format(words);
}

/**
 * Refuses an option that cannot have an effect.
 * @throws UsageError unless its value is undefined
 */
export function refuseOption(option: string, value: unknown, reason: string): void {
  if (value !== undefined) throw new UsageError(`${option} is "${value}", but ${reason}`, 'leave it out');
}

/** @throws UsageError if `given` has a name that is not one of `names`. The error calls that name a `noun` */
export function refuseUnknown(owner: string, given: object, names: readonly string[], noun = 'option'): void {
  const unknown = Object.keys(given).find((name) => !names.includes(name));
  if (unknown !== undefined)
    throw new UsageError(`${owner} has no ${noun} "${unknown}"`, `it takes ${inWords(names, 'and')}`);
}

/** @throws UsageError unless `text` is one of `allowed` */
export function oneOf<const T extends string>(option: string, text: string, allowed: readonly T[]): T {
  const found = allowed.find((candidate) => candidate === text);
  if (found !== undefined) return found;
  throw new UsageError(`${option} is "${text}"`, `it takes ${inWords(allowed)}`);
}

/** @throws UsageError unless `text` is a number from `min` to `max`, and whole if `whole` is set */
export function numberOption(
  option: string,
  text: string,
  { min, max, whole = false }: { min: number; max: number; whole?: boolean },
): number {
  const number = text.trim() === '' ? Number.NaN : Number(text);
  const fits = number >= min && number <= max && (!whole || Number.isInteger(number));
  if (fits) return number;
  throw new UsageError(
    `${option} is "${text}"`,
    `it takes a ${whole ? 'whole ' : ''}number from ${min} to ${max}`,
  );
}

/**
 * Reads `--concurrency`: `10`, or `2n` for twice the number of nodes.
 * @throws UsageError unless that makes 1 to `max` clients
 */
export function concurrencyOption(text: string, nodes: number, max: number): number {
  const [, number = '', each = ''] = /^(\d+)(n?)$/.exec(text) ?? [];
  const count = Number(number) * (each === '' ? 1 : nodes);
  if (count >= 1 && count <= max) return count;
  throw new UsageError(
    `--concurrency is "${text}"`,
    `it takes a number of clients from 1 to ${max}, or clients for each node, such as 2n`,
  );
}

const WRITE_FAILURES: { readonly [code: string]: string } = {
  EISDIR: 'it is a directory',
  ENOENT: 'its folder does not exist',
  ENOTDIR: 'part of its path is a file',
  EEXIST: 'part of its path is a file',
  EACCES: 'permission denied',
  EPERM: 'permission denied',
  EROFS: 'its file system is read-only',
  ENOSPC: 'the device is full',
};

/** The error for a file or directory that an option names and that cannot be written. */
export function unwritable(
  option: string,
  path: string,
  error: unknown,
  kind: 'file' | 'directory' = 'file',
): UsageError {
  const { code, message } = error as Error & { readonly code?: string };
  const reason = WRITE_FAILURES[code ?? ''] ?? message;
  return new UsageError(`${option} is "${path}", which cannot be written: ${reason}`, `name another ${kind}`);
}

/** Runs something that writes there. @throws UsageError if it fails: see `unwritable` */
export function writing<T>(option: string, path: string, write: () => T, kind?: 'directory'): T {
  try {
    return write();
  } catch (error) {
    throw isUsageError(error) ? error : unwritable(option, path, error, kind);
  }
}
