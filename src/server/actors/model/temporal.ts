/**
 * This file serializes Temporal values. A value is stored as the argument of `from`, and is restored with the implementation that
 * created it: the global `Temporal`, an installed polyfill, or one registered in `meta.classes`.
 */

type TemporalValue = { readonly [field: string]: unknown; equals?(other: object): boolean };
type TemporalData = string | { readonly [unit: string]: unknown };
type TemporalClass = (abstract new () => object) & { from(data: TemporalData, options?: object): object };
/** The classes of one Temporal implementation, keyed by their standard names such as `PlainDate`. */
type Implementation = ReadonlyMap<string, TemporalClass>;

/** A serialized Temporal value: its class name, the name of its implementation, and its data. */
export type StoredTemporal = readonly [name: string, source: string, data: TemporalData];

/** The Temporal polyfills that the node loads automatically if the application has installed them. */
export const POLYFILLS = ['temporal-polyfill', '@js-temporal/polyfill'];

const DURATION_UNITS =
  'years months weeks days hours minutes seconds milliseconds microseconds nanoseconds'.split(' ');
/** This keeps the exact instant if the rules of a time zone have changed. By default, `from` would throw. */
const FROM_OPTIONS = { offset: 'use' } as const;

/** The polyfills that this process has loaded, by package name. */
const installedPolyfills = new Map<string, Implementation>();

export function addPolyfill(source: string, namespace: unknown): void {
  installedPolyfills.set(source, listClasses(namespace));
}

/** Returns the name of a Temporal value's class, such as `PlainDate`, and null for any other value. */
export function temporalNameOf(value: unknown): string | null {
  const tag = (value as { [Symbol.toStringTag]?: unknown } | null | undefined)?.[Symbol.toStringTag];
  return typeof tag === 'string' && tag.startsWith('Temporal.') ? tag.slice('Temporal.'.length) : null;
}

/** Converts Temporal values to their stored form and back. */
export class TemporalCodec {
  readonly #registered = new Map<string, Implementation>();
  /** Temporal values never change, so one that was decoded or verified needs no further check. */
  readonly #known = new WeakMap<object, TemporalData>();

  /** Registers a Temporal class, or all classes of a `Temporal` namespace. Returns false if `entry` is neither. */
  register(source: string, entry: unknown): boolean {
    const classes = listClasses(entry);
    if (classes.size > 0) this.#registered.set(source, classes);
    return classes.size > 0;
  }

  /** Serializes a Temporal value. Returns the reason instead if it could not be restored exactly. */
  encode(name: string, value: object): StoredTemporal | string {
    const [source, temporalClass] = this.#findClasses(name).find(([, one]) => value instanceof one) ?? [];
    if (source === undefined || temporalClass === undefined)
      return `it is a Temporal.${name} of a polyfill; write meta: { classes: { Temporal } }`;
    if (Object.getPrototypeOf(value) !== temporalClass.prototype || Object.keys(value).length > 0)
      return `it is a Temporal.${name} with a subclass or fields of its own; keep those beside it`;
    const data =
      this.#known.get(value) ??
      listEncodings(name, value as TemporalValue).find((one) =>
        restores(temporalClass, one, value as TemporalValue),
      );
    if (data === undefined)
      return `Temporal.${name}.from does not restore ${value} exactly; create it with from, or store its fields`;
    this.#known.set(value, data);
    return [name, source, data];
  }

  /** Restores a Temporal value. If its implementation is gone, any other is used, so that polyfills can be swapped. */
  decode([name, source, data]: StoredTemporal): object {
    const candidates = this.#findClasses(name);
    const [, temporalClass] =
      candidates.find(([candidateSource]) => candidateSource === source) ?? candidates[0] ?? [];
    if (temporalClass === undefined)
      throw new Error(`it holds a Temporal.${name}, and this code has no Temporal`);
    const value = temporalClass.from(data, FROM_OPTIONS);
    this.#known.set(value, data);
    return value;
  }

  #findClasses(name: string): readonly (readonly [source: string, TemporalClass])[] {
    const global = listClasses((globalThis as { Temporal?: unknown }).Temporal);
    return [...this.#registered, ['global', global] as const, ...installedPolyfills].flatMap(
      ([source, classes]) => {
        const temporalClass = classes.get(name);
        return temporalClass === undefined ? [] : [[source, temporalClass] as const];
      },
    );
  }
}

/** The standard text of a value, and what that text lacks: it balances fractions of a second, and rounds an offset to minutes. */
function listEncodings(name: string, value: TemporalValue): readonly TemporalData[] {
  const text = String(value);
  if (name === 'ZonedDateTime') return [text.replace(/[+-][\d:]+(?=\[)/, String(value.offset))];
  if (name !== 'Duration') return [text];
  const units = DURATION_UNITS.filter((unit) => value[unit] !== 0);
  return [text, Object.fromEntries(units.map((unit) => [unit, value[unit]]))];
}

function restores(temporalClass: TemporalClass, data: TemporalData, value: TemporalValue): boolean {
  try {
    const copy = temporalClass.from(data, FROM_OPTIONS) as TemporalValue;
    // Only a duration has no `equals`.
    return value.equals?.(copy) ?? DURATION_UNITS.every((unit) => copy[unit] === value[unit]);
  } catch {
    return false;
  }
}

/** Returns the Temporal classes in `entry`, which may be a class or a namespace. Other values yield an empty map. */
function listClasses(entry: unknown): Implementation {
  const isNamespace = typeof entry === 'object' && entry !== null && 'PlainDate' in entry;
  const parts = isNamespace
    ? Object.getOwnPropertyNames(entry).map((name) => Reflect.get(entry, name))
    : [entry];
  const classes = new Map<string, TemporalClass>();
  for (const temporalClass of parts) {
    const name = temporalNameOf(temporalClass?.prototype);
    if (name !== null) classes.set(name, temporalClass);
  }
  return classes;
}
