import type { AnyActorRef, AnyMachineSnapshot } from 'xstate';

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

/**
 * The active states, the history and the children of a snapshot.
 * @param isBounded whether context fields are bounded. The ids of children often grow with them, so only their logic counts
 */
export function serializeControlState(snapshot: AnyMachineSnapshot, isBounded: boolean): string {
  const { _nodes: nodes, historyValue, children, status } = snapshot;
  const describe = isBounded ? ({ src }: AnyActorRef) => (typeof src === 'string' ? src : '') : nameOf;
  const idsOf = (states: typeof nodes) => states.map(({ id }) => id).sort();
  const history = Object.entries(historyValue).map(([id, states]) => [id, idsOf(states)]);
  const running = new Set(
    Object.values<AnyActorRef | undefined>(children).flatMap((child) => (child ? describe(child) : [])),
  );
  return JSON.stringify([status, idsOf(nodes), history.sort(), [...running].sort()]);
}

/** A child without an id of its own gets a new one at each spawn. */
function nameOf({ id, sessionId }: AnyActorRef): string {
  return id === sessionId ? '' : id;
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
 */
export function serializeExactly(root: unknown, identify = identifyObject): string {
  // An object that lies on a cycle keeps its number. Otherwise a graph would take exponential time.
  const numbers = new Map<object, number>();
  let references = 0;
  function serialize(value: unknown): string {
    if (typeof value === 'string') return `${value.length}"${value}`;
    if (typeof value === 'function') return `function ${identify(value)}`;
    if (typeof value !== 'object' || value === null) return `${typeof value} ${String(value)}`;
    if (numbers.has(value)) {
      references += 1;
      return `reference ${numbers.get(value)}`;
    }
    const referencesBefore = references;
    numbers.set(value, numbers.size);
    const parts = listParts(value, identify).map(serialize);
    if (references === referencesBefore) numbers.delete(value);
    return `${Object.getPrototypeOf(value)?.constructor?.name}(${parts.join()})`;
  }
  return serialize(root);
}

export function isActor(value: object): value is AnyActorRef {
  return Object.hasOwn(value, 'sessionId') && 'getSnapshot' in value;
}

/** The values that make up the state of an object. */
export function listParts(value: object, identify = identifyObject): readonly unknown[] {
  if (Array.isArray(value) || value instanceof Set) return [...value];
  if (value instanceof Map) return [...value.keys(), ...value.values()];
  if (value instanceof URLSearchParams) return [...value];
  // The fields of an actor lead to its whole system.
  if (isActor(value)) return [nameOf(value)];
  if ('toJSON' in value && typeof value.toJSON === 'function') return [value.toJSON()];
  const fields = [...Object.keys(value), ...Object.values(value)];
  if (value instanceof Error || value instanceof RegExp) return [String(value), ...fields];
  return hasHiddenState(value) ? [identify(value)] : fields;
}

/** Private fields are visible only in the source of a class. A built-in object may have internal slots. */
function hasHiddenState(value: object): boolean {
  const prototype = Object.getPrototypeOf(value);
  if (prototype === null || prototype === Object.prototype) return false;
  for (let owner = prototype; owner !== null; owner = Object.getPrototypeOf(owner))
    if (/\.#\w/.test(String(owner.constructor))) return true;
  return Object.keys(value).length === 0 && Symbol.toStringTag in value;
}
