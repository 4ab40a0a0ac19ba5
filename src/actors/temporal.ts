/**
 * This file finds the classes with which stored Temporal values are read. A value is stored as its text, and comes back
 * as an instance of the same implementation: the global one, an installed polyfill, or one in `meta.classes`.
 */

type TemporalClass = (abstract new () => object) & { from(text: string, options?: object): object };
/** The classes of one implementation, by their standard names such as `PlainDate`. */
type Implementation = ReadonlyMap<string, TemporalClass>;

/** A stored value. `source` names its implementation. */
export type StoredTemporal = readonly [name: string, text: string, source: string];

/** The packages that the node loads by itself if the application has them. */
export const POLYFILLS = ['temporal-polyfill', '@js-temporal/polyfill'];

/** The polyfills that this process has loaded, by package name. */
const installed = new Map<string, Implementation>();

export function addPolyfill(source: string, namespace: unknown): void {
  installed.set(source, listClasses(namespace));
}

/** Returns the name of a Temporal value's class, such as `PlainDate`, and null for any other value. */
export function temporalNameOf(value: unknown): string | null {
  const tag = (value as { [Symbol.toStringTag]?: unknown } | null | undefined)?.[Symbol.toStringTag];
  return typeof tag === 'string' && tag.startsWith('Temporal.') ? tag.slice('Temporal.'.length) : null;
}

/** Converts Temporal values to their stored form and back. */
export class TemporalCodec {
  readonly #registered = new Map<string, Implementation>();

  /** Registers a Temporal class, or all those of a `Temporal` object. Returns false for anything else. */
  register(source: string, entry: unknown): boolean {
    const classes = listClasses(entry);
    if (classes.size > 0) this.#registered.set(source, classes);
    return classes.size > 0;
  }

  /** Returns null if the value is from an implementation that this code could not find again. */
  encode(name: string, value: object): StoredTemporal | null {
    const found = this.#find(name).find(([, one]) => value instanceof one);
    return found === undefined ? null : [name, String(value), found[0]];
  }

  /** Falls back to any other implementation, so that an application can change its polyfill. */
  decode([name, text, source]: StoredTemporal): object {
    const all = this.#find(name);
    const [, one] = all.find(([own]) => own === source) ?? all[0] ?? [];
    if (one === undefined) throw new Error(`it holds a Temporal.${name}, and this code has no Temporal`);
    // Keep the instant if the rules of its time zone have changed. By default, `from` would throw.
    return one.from(text, { offset: 'use' });
  }

  #find(name: string): readonly (readonly [source: string, TemporalClass])[] {
    const global = listClasses((globalThis as { Temporal?: unknown }).Temporal);
    return [...this.#registered, ['global', global] as const, ...installed].flatMap(([source, classes]) => {
      const one = classes.get(name);
      return one === undefined ? [] : [[source, one] as const];
    });
  }
}

/** @param given a class or a namespace. An entry of `meta.classes` with its own `encode` is neither */
function listClasses(given: unknown): Implementation {
  const isNamespace = typeof given === 'object' && given !== null && 'PlainDate' in given;
  const parts = isNamespace
    ? Object.getOwnPropertyNames(given).map((name) => Reflect.get(given, name))
    : [given];
  const classes = new Map<string, TemporalClass>();
  for (const one of parts) {
    const name = temporalNameOf(one?.prototype);
    if (name !== null) classes.set(name, one);
  }
  return classes;
}
