import { asObject } from '../../core/util/containers.ts';

/** What comparing, copying and printing need to know about the kinds of objects. */

/** The built-in kind of an object, such as `Array`, `Map` or `Temporal.PlainDate`. Most instances have the kind `Object`. */
export function kindOf(value: object): string {
  if (Error.isError(value) || value instanceof Error) return 'Error';
  return Object.prototype.toString.call(value).slice(8, -1);
}

/** Whether an object has no class. It may come from another realm, as in Jest. */
export function isPlain(value: object): boolean {
  const prototype = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** Whether an object belongs to the class that has the name of its kind, and not to a subclass. */
export function isBuiltIn(value: object): boolean {
  return Object.getPrototypeOf(value)?.constructor?.name === kindOf(value).replace('Temporal.', '');
}

/** The enumerable fields, including those whose key is a symbol. */
export function listFields(value: object): PropertyKey[] {
  const isEnumerable = (key: symbol) => Object.prototype.propertyIsEnumerable.call(value, key);
  return [...Object.keys(value), ...Object.getOwnPropertySymbols(value).filter(isEnumerable)];
}

/** The plain value from which a built-in class recreates an object that has no fields; undefined for other objects. */
export function contentOf(value: object): unknown {
  const kind = kindOf(value);
  if (kind === 'URL' || kind.startsWith('Temporal.')) return String(value);
  if (kind === 'Date') return value.valueOf();
  return ['URLSearchParams', 'Headers', 'FormData'].includes(kind) ? [...(value as Headers)] : undefined;
}

/** The declaration of a `#field`, or the WeakMap that a compiler or an older library puts in its place. */
const PRIVATE_FIELD =
  /[;{}\n]\s*#[\p{ID_Continue}$]+\s*[=;}\n]|(?:\.set|__privateAdd|PrivateFieldInitSpec)\(this,/u;

/** Here `this` is the class. With `keepNames`, as under tsx, esbuild adds such a block to every class. */
const STATIC_BLOCK = /\bstatic\s*\{[^{}]*\}/g;

/** Whether an instance may have state that its own properties do not show. */
export function hasHiddenState(value: object): boolean {
  const kind = kindOf(value);
  if (isPlain(value) || kind === 'Array' || value instanceof DOMException) return false;
  if (kind !== 'Object' && kind !== 'Error' && kind in globalThis) return true;
  const { hasPrivateField, isStateless } = inspectClass(Object.getPrototypeOf(value));
  return hasPrivateField || (Reflect.ownKeys(value).length === 0 && !isStateless);
}

type ClassTraits = { readonly hasPrivateField: boolean; readonly isStateless: boolean };

const traits = new WeakMap<object, ClassTraits>();

/** Reads the source of a class and of those that it extends. */
function inspectClass(prototype: object): ClassTraits {
  const parent: object | null = Object.getPrototypeOf(prototype);
  if (parent === null) return { hasPrivateField: false, isStateless: true };
  return traits.getOrInsertComputed(prototype, () => {
    const type: unknown = asObject(prototype).constructor;
    const text = typeof type === 'function' ? Function.prototype.toString.call(type) : '';
    const source = text.replaceAll(STATIC_BLOCK, '');
    const { hasPrivateField, isStateless } = inspectClass(parent);
    // A function without any method is a mere marker, as the owner of a node is in Immutable.js.
    const hasNoMethod = Reflect.ownKeys(prototype).length === 1 && !source.includes('[native code]');
    return {
      hasPrivateField: hasPrivateField || PRIVATE_FIELD.test(source),
      isStateless: isStateless && (source.startsWith('class') || hasNoMethod) && !/\bthis\b/.test(source),
    };
  });
}
