import ms, { type StringValue } from 'ms';

/** What `durationOf` takes, for errors. */
export const DURATIONS = 'milliseconds, or a time such as "90s", "2h" or "30 days"';

/** A duration in milliseconds, from a number of them or a text such as `2h`; null if it is none, or negative. */
export function durationOf(given: unknown): number | null {
  const number = typeof given === 'string' && given !== '' ? ms(given as StringValue) : given;
  return typeof number === 'number' && number >= 0 && Number.isFinite(number) ? number : null;
}
