import { fromJson } from '../../machines/json.ts';

/** The active states of a machine: `paid`, or `shipping.packed` for a state within another. */
export function stateText(value: unknown): string {
  if (typeof value !== 'object' || value === null) return String(value);
  return Object.entries(value)
    .map(([name, inner]) => {
      const text = stateText(inner);
      return text === '' ? name : `${name}.${text}`;
    })
    .join(', ');
}

/** A deep copy of JSON data. */
export function copyOf<const T>(value: T): T {
  return fromJson(JSON.stringify(value)) as T;
}
