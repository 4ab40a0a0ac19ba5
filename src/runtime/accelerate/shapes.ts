/** The source text of a function, and the values that it uses. */
export class Source {
  readonly #names = new Map<unknown, string>();
  readonly #lines: string[] = [];

  /** Returns the name of a value in the source text. */
  readonly constant = (value: unknown): string => {
    const found = this.#names.get(value);
    if (found !== undefined) return found;
    const name = `k${this.#names.size}`;
    this.#names.set(value, name);
    return name;
  };

  readonly add = (line: string): void => {
    this.#lines.push(line);
  };

  /** Compiles the function. */
  compile<F>(parameters: readonly string[]): F {
    // The values are constants of a closure, so that V8 can inline calls to them.
    const text = `'use strict'; const { hasOwnProperty: hasOwn } = Object.prototype; const [${[...this.#names.values()].join(', ')}] = constants;
return function (${parameters.join(', ')}) { ${this.#lines.join('\n')} };`;
    return new Function('constants', text)([...this.#names.keys()]) as F;
  }
}

/** Whether `new Function` is allowed. A strict content security policy forbids it. */
export const canCompile: boolean = (() => {
  try {
    return new Function('return true')() === true;
  } catch {
    return false;
  }
})();

/**
 * Generates code that copies objects whose shape is known. A shape is the list of an object's keys, in order.
 *
 * `Object.assign({}, context, patch)` takes V8 a quarter of a microsecond for fifteen fields. An object literal with
 * the same keys takes a tenth of that, but is only correct for these keys. So the code compares the keys first, which
 * takes about 20 ns.
 */

/** The most shapes of patches for one update. Most updates return one or two. */
const MAX_SHAPES = 3;
const MAX_KEYS = 100;

/**
 * Adds the shape of a patch.
 * @returns whether it is new
 */
export function noteShape(shapes: (readonly string[])[], patch: unknown): boolean {
  if (shapes.length >= MAX_SHAPES || typeof patch !== 'object' || patch === null) return false;
  const keys = Object.keys(patch);
  if (!isOrdinary(keys) || shapes.some((shape) => isEqual(shape, keys))) return false;
  shapes.push(keys);
  return true;
}

type From = { readonly context: string; readonly keys: readonly string[] };
type Into = {
  readonly patch: string;
  readonly shapes: readonly (readonly string[])[];
  readonly into: string;
};

/**
 * Generates code that assigns the patched context to a variable if the shapes of context and patch are known.
 * Otherwise the variable stays undefined.
 *
 * @returns the code, and the usual keys of the new context
 */
export function copying(
  { context, keys }: From,
  { patch, shapes, into }: Into,
): { readonly text: string; readonly keys: readonly string[] } {
  const [first = []] = shapes;
  if (!isOrdinary(keys) || shapes.length === 0) return { text: '', keys };
  const copies = shapes.map((shape) => {
    const fields = union(keys, shape).map((key) => {
      const name = JSON.stringify(key);
      return `${name}: ${shape.includes(key) ? patch : context}[${name}]`;
    });
    return `${looking(patch, shape)} if (n === ${shape.length}) ${into} = { ${fields.join(', ')} };`;
  });
  const nested = copies.reduceRight((rest, copy) => (rest === '' ? copy : `${copy} else { ${rest} }`), '');
  const text = `${looking(context, keys)} if (n === ${keys.length}) { ${nested} }`;
  return { text, keys: union(keys, first) };
}

/**
 * Generates code that counts the keys of an object, while they are equal to these keys in this order. Inherited keys
 * come after the object's own: if the last one is its own, all are. Comparing with literals is twice as fast as
 * comparing with a list.
 */
function looking(record: string, keys: readonly string[]): string {
  const last = keys.length - 1;
  const cases = keys.map((key, i) => {
    const isOwn = i === last ? ` && hasOwn.call(${record}, name)` : '';
    return `case ${i}: if (name === ${JSON.stringify(key)}${isOwn}) continue; break;`;
  });
  return `n = -1; for (const name in ${record}) { n++; switch (n) { ${cases.join(' ')} } n = -2; break; } n++;`;
}

function union(keys: readonly string[], more: readonly string[]): readonly string[] {
  return [...keys, ...more.filter((key) => !keys.includes(key))];
}

/**
 * Whether the keys can be used in a literal. Numeric keys have an order of their own, and `__proto__` sets the
 * prototype.
 */
function isOrdinary(keys: readonly string[]): boolean {
  return keys.length <= MAX_KEYS && keys.every((key) => key !== '__proto__' && !/^\d/.test(key));
}

function isEqual(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((key, i) => key === b[i]);
}
