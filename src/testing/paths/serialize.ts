import type { AnyMachineSnapshot } from 'xstate';

/** The active states, the history and the context of a snapshot. */
export function serializeSnapshot({
  _nodes: nodes,
  historyValue,
  context,
  status,
}: AnyMachineSnapshot): string {
  const idsOf = (states: typeof nodes) => states.map(({ id }) => id).sort();
  const history = Object.entries(historyValue).map(([id, states]) => [id, idsOf(states)]);
  return JSON.stringify([status, idsOf(nodes), history.sort()]) + serializeExactly(context);
}

/** Keeps the differences that JSON loses, and that the model checker sees: classes, sets, maps, errors and `undefined`. */
export function serializeExactly(value: unknown, parents: readonly unknown[] = []): string {
  if (typeof value !== 'object' || value === null) return typeof value + JSON.stringify(String(value));
  if (parents.includes(value)) return `parent ${parents.indexOf(value)}`;
  const path = [...parents, value];
  const parts = listParts(value).map((part) => serializeExactly(part, path));
  return `${Object.getPrototypeOf(value)?.constructor?.name}(${parts.join()})`;
}

function listParts(value: object): readonly unknown[] {
  if (Array.isArray(value) || value instanceof Set || value instanceof Map) return [...value];
  // The fields of an actor lead to its whole system. Without an id of its own, it gets a new one at each spawn.
  if ('sessionId' in value && 'getSnapshot' in value && 'id' in value)
    return value.id === value.sessionId ? [] : [value.id];
  if ('toJSON' in value && typeof value.toJSON === 'function') return [value.toJSON()];
  const fields = Object.entries(value).flat();
  return value instanceof Error || value instanceof RegExp ? [String(value), ...fields] : fields;
}
