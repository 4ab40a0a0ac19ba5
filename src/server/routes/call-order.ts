import type { Executor } from '../actors/executor/executor.ts';
import { nameOf } from '../actors/model/record.ts';
import type { Caller } from '../http/disclosure.ts';

/** For each node, the latest unfinished validation of the application's own calls to each actor. */
const latestByNode = new WeakMap<Executor, Map<string, Promise<unknown>>>();

/**
 * Ends a validation of the application's own call only after its earlier ones for that actor. Schemas take different
 * times, so an event could otherwise overtake the call that creates its actor. HTTP requests have no order.
 */
export function keepCallOrder<T>(
  { actors, headers }: Caller,
  { actor, id }: { readonly actor: string; readonly id: string },
  validation: Promise<T>,
): Promise<T> {
  if (headers !== null) return validation;
  const latest = latestByNode.get(actors.executor) ?? new Map<string, Promise<unknown>>();
  const name = nameOf(actor, id);
  const ordered = Promise.allSettled([latest.get(name), validation]).then(() => {
    if (latest.get(name) === ordered) latest.delete(name);
    return validation;
  });
  latestByNode.set(actors.executor, latest.set(name, ordered));
  return ordered;
}
