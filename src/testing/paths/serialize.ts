import type { AnyActorRef, AnyMachineSnapshot } from 'xstate';

/** The active states, the history, the children and the context of a snapshot. */
export function serializeSnapshot({
  _nodes: nodes,
  historyValue,
  context,
  children,
  status,
}: AnyMachineSnapshot): string {
  const idsOf = (states: typeof nodes) => states.map(({ id }) => id).sort();
  const history = Object.entries(historyValue).map(([id, states]) => [id, idsOf(states)]);
  const running = new Set(
    Object.values<AnyActorRef | undefined>(children).flatMap((child) => (child ? nameOf(child) : [])),
  );
  return (
    JSON.stringify([status, idsOf(nodes), history.sort(), [...running].sort()]) + serializeExactly(context)
  );
}

/** A child without an id of its own gets a new one at each spawn. */
function nameOf({ id, sessionId }: AnyActorRef): string {
  return id === sessionId ? '' : id;
}

/** Numbers for the values whose state cannot be read. Two of them are equal only if they are the same object. */
const identities = new WeakMap<object, number>();
let identityCount = 0;

function identify(value: object): number {
  if (!identities.has(value)) identities.set(value, ++identityCount);
  return identities.get(value)!;
}

/** Keeps the differences that JSON loses, and that the model checker sees: classes, sets, maps, errors and `undefined`. */
export function serializeExactly(value: unknown, parents: readonly unknown[] = []): string {
  if (typeof value === 'function') return `function ${identify(value)}`;
  if (typeof value !== 'object' || value === null) return typeof value + JSON.stringify(String(value));
  if (parents.includes(value)) return `parent ${parents.indexOf(value)}`;
  const path = [...parents, value];
  const parts = listParts(value).map((part) => serializeExactly(part, path));
  return `${Object.getPrototypeOf(value)?.constructor?.name}(${parts.join()})`;
}

function listParts(value: object): readonly unknown[] {
  if (Array.isArray(value) || value instanceof Set || value instanceof Map) return [...value];
  if (value instanceof URLSearchParams) return [...value];
  // The fields of an actor lead to its whole system.
  if ('sessionId' in value && 'getSnapshot' in value) return [nameOf(value as AnyActorRef)];
  if ('toJSON' in value && typeof value.toJSON === 'function') return [value.toJSON()];
  const fields = Object.entries(value).flat();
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
