import { fromJson } from '../../../machines/util/parse-json.ts';
import { formatStatePath } from '../util/state-paths.ts';

/** Formats an XState state value as text: `paid`, or `shipping.packed` for a nested state. Commas separate regions. */
export function stateText(value: unknown): string {
  if (typeof value !== 'object' || value === null) return formatStatePath([String(value)]);
  return Object.entries(value)
    .map(([name, inner]) => {
      const [outer, text] = [formatStatePath([name]), stateText(inner)];
      return text === '' ? outer : `${outer}.${text}`;
    })
    .join(', ');
}

/** A deep copy of JSON data. */
export function copyOf<const T>(value: T): T {
  return fromJson(JSON.stringify(value)) as T;
}
