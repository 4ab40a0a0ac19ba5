import { isPrimitive } from './containers.ts';

/** Names a value that was given in place of a number of milliseconds, and says how to convert it. */
export function describeNonNumber(given: unknown): { readonly value: string; readonly advice: string } {
  if (typeof given === 'string')
    return { value: `the string ${JSON.stringify(given.slice(0, 100))}`, advice: 'convert it to a number' };
  if (typeof given === 'bigint') return { value: `${given}n`, advice: 'convert it with Number(value)' };
  if (isPrimitive(given))
    return { value: String(given), advice: 'check that the values from which it is computed are numbers' };
  const kind = Object.prototype.toString.call(given).slice('[object '.length, -1);
  return {
    value: `${/^[AEIOU]/.test(kind) ? 'an' : 'a'} ${kind}`,
    advice: CONVERSIONS.get(kind) ?? 'convert it to a number',
  };
}

const UNTIL_INSTANT = 'for the time until then, write time.epochMilliseconds - Date.now()';
const CONVERSIONS: ReadonlyMap<string, string> = new Map([
  ['Temporal.Duration', "convert it with duration.total('milliseconds')"],
  ['Temporal.Instant', UNTIL_INSTANT],
  ['Temporal.ZonedDateTime', UNTIL_INSTANT],
  ['Date', 'for the time until then, write date.getTime() - Date.now()'],
  ['Promise', 'compute it without "async"'],
]);
