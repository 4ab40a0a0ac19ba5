/**
 * This file serializes Temporal values. A value is stored as a string, and is restored with the implementation that
 * created it: the global `Temporal`, an installed polyfill, or one registered in `meta.classes`.
 */

type TemporalClass = (abstract new () => object) & { from(text: string, options?: object): object };
/** The classes of one Temporal implementation, keyed by their standard names such as `PlainDate`. */
type Implementation = ReadonlyMap<string, TemporalClass>;

/** A serialized Temporal value: its class name, the name of its implementation, and its string form. */
export type StoredTemporal = readonly [name: string, source: string, text: string];

/** The Temporal polyfills that the node loads automatically if the application has installed them. */
export const POLYFILLS = ['temporal-polyfill', '@js-temporal/polyfill'];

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

  /** Registers a Temporal class, or all classes of a `Temporal` namespace. Returns false if `entry` is neither. */
  register(source: string, entry: unknown): boolean {
    const classes = listClasses(entry);
    if (classes.size > 0) this.#registered.set(source, classes);
    return classes.size > 0;
  }

  /** Serializes a Temporal value. Returns null if its implementation is unknown, since it could not be restored. */
  encode(name: string, value: object): StoredTemporal | null {
    const found = this.#findClasses(name).find(([, temporalClass]) => value instanceof temporalClass);
    return found === undefined ? null : [name, found[0], String(value)];
  }

  /** Restores a Temporal value. If its implementation is gone, any other is used, so that polyfills can be swapped. */
  decode([name, source, text]: StoredTemporal): object {
    const candidates = this.#findClasses(name);
    const [, temporalClass] =
      candidates.find(([candidateSource]) => candidateSource === source) ?? candidates[0] ?? [];
    if (temporalClass === undefined)
      throw new Error(`it holds a Temporal.${name}, and this code has no Temporal`);
    // `offset: 'use'` keeps the exact instant if the time zone's rules have changed. By default, `from` would throw.
    return temporalClass.from(text, { offset: 'use' });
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
