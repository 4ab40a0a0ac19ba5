import type { AnyStateMachine } from 'xstate';
import type { Path } from '../../../src/tools/paths/index.ts';

/** The paths and all their beginnings, each once. A beginning has at least one event, unless its path has none. */
export function listPrefixes<M extends AnyStateMachine>(paths: readonly Path<M>[]): Path<M>[] {
  const prefixes = paths.flatMap(({ input, events }) =>
    Array.from({ length: Math.max(1, events.length) }, (_, last) => ({
      input,
      events: events.slice(0, last + 1),
    })),
  );
  return [...new Map(prefixes.map((path) => [JSON.stringify(path), path])).values()];
}
