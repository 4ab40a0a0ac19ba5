/** An error in the command line. The program prints message and hint as one line, and exits with 2. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
  readonly hint: string;

  constructor(message: string, hint: string) {
    super(message);
    this.hint = hint;
  }
}

/** Whether an error is a `UsageError`. Compares names, because each bundle has its own copy of the class. */
export function isUsageError(error: unknown): error is UsageError {
  return error instanceof Error && error.name === 'UsageError';
}

/** A list for a sentence: `a, b or c`. */
export function inWords(words: readonly string[], last: 'or' | 'and' = 'or'): string {
  return words.length < 2 ? words.join() : `${words.slice(0, -1).join(', ')} ${last} ${words.at(-1)}`;
}

/**
 * @param listed what the hint lists as allowed, when the caller accepts more than `allowed`
 * @throws UsageError unless `text` is one of `allowed`
 */
export function oneOf<const T extends string>(
  option: string,
  text: string,
  allowed: readonly T[],
  listed: readonly string[] = allowed,
): T {
  const found = allowed.find((candidate) => candidate === text);
  if (found !== undefined) return found;
  throw new UsageError(`${option} is "${text}"`, `it takes ${inWords(listed)}`);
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
