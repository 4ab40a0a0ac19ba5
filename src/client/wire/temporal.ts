/// <reference lib="esnext.temporal" preserve="true" />
import { fromJson } from '../../../machines/util/parse-json.ts';

/**
 * Temporal values as JSON: their standard text, and a kind such as `Temporal.Instant`. The text balances fractions of a
 * second in a duration, and rounds the offset of a zone to minutes. Where that changes a value, its kind continues with
 * a space and the exact argument of `from`, as JSON.
 */

const NAMES = [
  'Instant',
  'ZonedDateTime',
  'PlainDate',
  'PlainTime',
  'PlainDateTime',
  'PlainYearMonth',
  'PlainMonthDay',
  'Duration',
] as const;

export type TemporalName = (typeof NAMES)[number];
export type TemporalValue = InstanceType<(typeof Temporal)[TemporalName]>;
/** An argument of `from`. */
export type TemporalData = string | { readonly [unit: string]: unknown };
/** `isExact` is false if `from` cannot restore the value, such as a year and month with an unusual reference day. */
export type TemporalText = { readonly kind: string; readonly text: string; readonly isExact: boolean };

type Instance = { readonly [field: string]: unknown; toJSON(): string; equals?(other: object): boolean };
export type TemporalClass = { readonly prototype: object; from(data: TemporalData, options: object): object };

const PREFIX = 'Temporal.';
const NAMES_BY_TAG: ReadonlyMap<unknown, TemporalName> = new Map(NAMES.map((name) => [PREFIX + name, name]));
const DURATION_UNITS =
  'years months weeks days hours minutes seconds milliseconds microseconds nanoseconds'.split(' ');
/** This keeps the exact instant if the rules of a time zone have changed. By default, `from` would throw. */
export const FROM_OPTIONS = { offset: 'use' } as const;

/** Returns the name of a Temporal value's class, such as `PlainDate`, and undefined for any other value. */
export function temporalNameOf(value: unknown): TemporalName | undefined {
  return NAMES_BY_TAG.get((value as Partial<TemporalValue> | null | undefined)?.[Symbol.toStringTag]);
}

/** Returns the class that a kind names, and its exact data if it has any. Undefined for any other kind. */
export function splitTemporalKind(kind: unknown): readonly [TemporalName, exactJson?: string] | undefined {
  const name = NAMES_BY_TAG.get(kind);
  if (name !== undefined) return [name];
  if (typeof kind !== 'string' || !kind.startsWith(PREFIX)) return undefined;
  const space = kind.indexOf(' ');
  const exactName = space === -1 ? undefined : NAMES_BY_TAG.get(kind.slice(0, space));
  return exactName && [exactName, kind.slice(space + 1)];
}

export function temporalKindOf(name: string, exact?: unknown): string {
  return exact === undefined ? PREFIX + name : `${PREFIX}${name} ${JSON.stringify(exact)}`;
}

/** Returns the kind and the text of a Temporal value of any implementation. */
export function describeTemporal(value: object, name: TemporalName): TemporalText {
  const instance = value as Instance;
  const text = instance.toJSON();
  let data: TemporalData = text;
  if (name === 'ZonedDateTime') data = text.replace(/[+-][\d:]+(?=\[)/, String(instance.offset));
  let isExact = restores(instance, data);
  if (name === 'Duration' && !isExact) {
    data = Object.fromEntries(
      DURATION_UNITS.flatMap((unit) => (instance[unit] ? [[unit, instance[unit]]] : [])),
    );
    isExact = restores(instance, data);
  }
  return { kind: temporalKindOf(name, data === text ? undefined : data), text, isExact };
}

function restores(value: Instance, data: TemporalData): boolean {
  try {
    const copy = (value.constructor as unknown as TemporalClass).from(data, FROM_OPTIONS) as Instance;
    // Only a duration has no `equals`.
    return value.equals?.(copy) ?? DURATION_UNITS.every((unit) => copy[unit] === value[unit]);
  } catch {
    return false;
  }
}

/**
 * The reverse of `describeTemporal`. In a browser without Temporal, it returns the text.
 * @throws RangeError if the text is not valid for its class
 */
export function reviveTemporal(name: TemporalName, exactJson: string | undefined, text: string): unknown {
  const temporalClass = (globalThis.Temporal as typeof Temporal | undefined)?.[name] as
    | TemporalClass
    | undefined;
  if (temporalClass === undefined) return text;
  if (name === 'ZonedDateTime' && exactJson === undefined) return parseZoned(text);
  const exact =
    exactJson && (temporalClass.from(fromJson(exactJson) as TemporalData, FROM_OPTIONS) as Instance);
  // Somebody may have edited the text, and left the kind as it was.
  return exact && exact.toJSON() === text ? exact : temporalClass.from(text, FROM_OPTIONS);
}

/** Recently parsed zoned times. The next snapshot has most of them again, and a copy needs no lookup of its zone. */
const zonedTimes = new Map<string, Temporal.ZonedDateTime>();
const MAX_ZONED_TIMES = 10_000;
const MAX_ZONED_LENGTH = 100;

function parseZoned(text: string): Temporal.ZonedDateTime {
  const known = zonedTimes.get(text) ?? Temporal.ZonedDateTime.from(text, FROM_OPTIONS);
  if (zonedTimes.size >= MAX_ZONED_TIMES) zonedTimes.clear();
  if (text.length <= MAX_ZONED_LENGTH) zonedTimes.set(text, known);
  return Temporal.ZonedDateTime.from(known);
}

/** A year of a duration is as long as in the text `1y`. */
const DAYS_PER_YEAR = 365.25;

/** Returns the length of a duration whose days have 24 hours. NaN if it has months, whose length varies. */
export function millisecondsOf(duration: Temporal.Duration): number {
  const { years, months, weeks, days } = duration;
  if (months !== 0) return Number.NaN;
  const time = duration.with({ years: 0, weeks: 0, days: 0 }).total('milliseconds');
  return (years * DAYS_PER_YEAR + weeks * 7 + days) * 86_400_000 + time;
}

export function isDuration(value: unknown): value is Temporal.Duration {
  return temporalNameOf(value) === 'Duration';
}
