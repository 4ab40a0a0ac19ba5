import { isObject } from '../../core/util/containers.ts';
import { isActorRef, lacksId } from '../../core/xstate/actors.ts';
import { listParts } from '../search/parts.ts';

/** Numbers the different values of each context field, in the order of their first occurrence. */
export class FieldValues {
  /** The length of all that was serialized so far. */
  characters = 0;
  /** Most steps leave most fields as they are, so each object is serialized once. */
  readonly #fields = new Map<
    string,
    { readonly byText: Map<string, number>; readonly byIdentity: Map<unknown, number> }
  >();

  numberOf(field: string, value: unknown): number {
    if (!this.#fields.has(field)) this.#fields.set(field, { byText: new Map(), byIdentity: new Map() });
    const { byText, byIdentity } = this.#fields.get(field)!;
    if (!byIdentity.has(value)) {
      const text = serializeExactly(value);
      this.characters += text.length;
      if (!byText.has(text)) byText.set(text, byText.size);
      byIdentity.set(value, byText.get(text)!);
    }
    return byIdentity.get(value)!;
  }

  /** The number of each field's value. Values from the field's bound on have the same number. */
  numbersOf(context: object = {}, bounds: { readonly [field: string]: number | undefined } = {}) {
    const numbers: { [field: string]: number } = {};
    for (const [field, value] of Object.entries(context)) {
      const bound = Object.hasOwn(bounds, field) ? bounds[field]! : Number.POSITIVE_INFINITY;
      if (bound > 0) numbers[field] = Math.min(bound, this.numberOf(field, value));
    }
    return numbers;
  }
}

/** Numbers for the values whose state cannot be read. Two of them are equal only if they are the same object. */
const identities = new WeakMap<object, number>();
let identityCount = 0;

function identifyObject(value: object): number {
  if (!identities.has(value)) identities.set(value, ++identityCount);
  return identities.get(value)!;
}

/**
 * Keeps the differences that JSON loses, and that the model checker sees: classes, sets, maps, errors and `undefined`.
 * @param identify numbers the functions, and the objects whose state cannot be read
 * @param mask replaces each other value that is no object
 */
export function serializeExactly(
  root: unknown,
  identify = identifyObject,
  mask = (leaf: unknown) => leaf,
): string {
  // An object that lies on a cycle keeps its number. Otherwise a graph would take exponential time.
  const numbers = new Map<object, number>();
  let references = 0;
  function serialize(given: unknown): string {
    const value = isObject(given) ? given : mask(given);
    if (typeof value === 'string') return `${value.length}"${value}`;
    if (typeof value === 'function') return `function ${identify(value)}`;
    if (typeof value !== 'object' || value === null) return `${typeof value} ${String(value)}`;
    if (numbers.has(value)) {
      references += 1;
      return `reference ${numbers.get(value)}`;
    }
    const referencesBefore = references;
    numbers.set(value, numbers.size);
    const parts = listState(value, identify).map(serialize);
    if (references === referencesBefore) numbers.delete(value);
    return `${Object.getPrototypeOf(value)?.constructor?.name}(${parts.join()})`;
  }
  return serialize(root);
}

/** The values that make up the state of an object. */
export function listState(value: object, identify = identifyObject): readonly unknown[] {
  if (Array.isArray(value) || value instanceof Set || value instanceof Map) return listParts(value);
  if (value instanceof URLSearchParams) return [...value];
  // A child without an id of its own gets a new one at each spawn.
  if (Object.hasOwn(value, 'sessionId') && isActorRef(value)) return [lacksId(value) ? '' : value.id];
  if ('toJSON' in value && typeof value.toJSON === 'function') return [value.toJSON()];
  const fields = [...Object.keys(value), ...Object.values(value)];
  if (value instanceof Error || value instanceof RegExp) return [String(value), ...fields];
  return hasHiddenState(value) ? [identify(value)] : fields;
}

/** All keys and values inside the roots, and the roots themselves. */
export function collectValues(roots: readonly unknown[]): Set<unknown> {
  const values = new Set(roots);
  for (const value of values)
    if (isObject(value)) for (const inner of listState(value, () => 0)) values.add(inner);
  return values;
}

/** Private fields are visible only in the source of a class. A built-in object may have internal slots. */
function hasHiddenState(value: object): boolean {
  const prototype = Object.getPrototypeOf(value);
  if (prototype === null || prototype === Object.prototype) return false;
  for (let owner = prototype; owner !== null; owner = Object.getPrototypeOf(owner))
    if (/\.#\w/.test(String(owner.constructor))) return true;
  return Object.keys(value).length === 0 && Symbol.toStringTag in value;
}
