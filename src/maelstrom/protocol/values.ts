/** Compares and freezes the contexts of a user's chart. Both functions skip what a step has left unchanged. */

/** Whether two values have the same classes and contents. A field that is undefined counts as absent. */
export function isDeepEqual(a: unknown, b: unknown): boolean {
  if (a === b || Object.is(a, b)) return true;
  if (typeof a === 'function') return typeof b === 'function';
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  if (classOf(a) !== classOf(b)) return false;
  if (a instanceof Map || a instanceof Set) return isDeepEqual([...a], [...(b as typeof a)]);
  if (Array.isArray(a) && Array.isArray(b))
    return a.length === b.length && a.every((item, index) => isDeepEqual(item, b[index]));
  return Object.keys({ ...a, ...b }).every((name) => isDeepEqual(Reflect.get(a, name), Reflect.get(b, name)));
}

function classOf(value: object): object {
  return Object.getPrototypeOf(value) ?? Object.prototype;
}

/** `Object.isFrozen` would also accept a value of which the chart has frozen only the top level. */
const deeplyFrozen = new WeakSet<object>();

/**
 * Makes every change to a value throw. The model checker shares one snapshot among many runs.
 * @param refuse gets the description of a part that can be neither frozen nor compared
 */
export function deepFreeze(value: unknown, refuse: (kind: string) => never): void {
  if (typeof value === 'function') refuse('a function');
  if (typeof value !== 'object' || value === null || deeplyFrozen.has(value)) return;
  if (hasHiddenState(value)) refuse(`an instance of ${value.constructor.name}`);
  const isCollection = value instanceof Map || value instanceof Set;
  if (isCollection && Object.isExtensible(value)) {
    for (const method of ['add', 'set', 'delete', 'clear'])
      Object.defineProperty(value, method, { value: refuseChange });
  }
  Object.freeze(value);
  for (const inner of isCollection ? value.values() : Object.values(value)) deepFreeze(inner, refuse);
  deeplyFrozen.add(value);
}

function hasHiddenState(value: object): boolean {
  if (Array.isArray(value) || classOf(value) === Object.prototype) return false;
  if (ArrayBuffer.isView(value) || value instanceof Promise) return true;
  // Private fields are visible only in the source of a class.
  return String(value.constructor).includes('this.#');
}

function refuseChange(): never {
  throw new TypeError('Cannot change a read only collection');
}
