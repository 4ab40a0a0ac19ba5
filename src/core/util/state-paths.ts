/**
 * A state path names a state by the keys from the root to it, separated by dots: `shipping.packed`. As in XState's
 * targets, a backslash escapes a dot or a backslash within a key: `open.Loading\.\.\.`.
 */

/** Formats keys as a state path. The root has the empty path. */
export function formatStatePath(keys: readonly string[]): string {
  return keys.map((key) => key.replace(/[.\\]/g, '\\$&')).join('.');
}

/** Returns the keys of a state path. There is at least one. */
export function parseStatePath(path: string): string[] {
  const keys = [''];
  for (let at = 0; at < path.length; at += 1) {
    if (path[at] === '.') keys.push('');
    else keys[keys.length - 1] += path[at] === '\\' ? (path[++at] ?? '\\') : path[at]!;
  }
  return keys;
}

type NestedKeys = string | { readonly [key: string]: NestedKeys };

/** Converts a state path to a state value: `shipping.packed` to `{ shipping: 'packed' }`. */
export function toStateValue(path: string): NestedKeys {
  return (parseStatePath(path) as NestedKeys[]).reduceRight((inner, key) => ({ [key as string]: inner }));
}

/** Returns the path of the innermost state in each region of a state value. */
export function listLeafPaths(value: unknown): string[] {
  if (typeof value === 'string') return [formatStatePath([value])];
  return Object.entries(value ?? {}).flatMap(([key, inner]) => {
    const [outer, paths] = [formatStatePath([key]), listLeafPaths(inner)];
    return paths.length === 0 ? outer : paths.map((path) => `${outer}.${path}`);
  });
}

/** Reports whether the state with these keys is active in a state value. */
export function isActiveIn(value: unknown, keys: readonly string[]): boolean {
  const [first, ...rest] = keys;
  if (first === undefined) return true;
  if (typeof value !== 'object' || value === null) return rest.length === 0 && value === first;
  return (
    Object.hasOwn(value, first) && isActiveIn((value as { readonly [key: string]: unknown })[first], rest)
  );
}
