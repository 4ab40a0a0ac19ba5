import { isObject } from '../../core/util/containers.ts';
import { isActorRef } from '../../core/xstate/actors.ts';

/** The values inside an object. An actor has none, because its fields lead to its whole system. */
export function listParts(object: object): readonly unknown[] {
  if (Array.isArray(object) || object instanceof Set) return [...object];
  if (object instanceof Map) return [...object.keys(), ...object.values()];
  return isActorRef(object) ? [] : Object.values(object);
}

/**
 * Records each object that can be reached from a root, to detect changes in place.
 * @returns the number of recorded parts, and a function that compares the objects with the record
 */
export function recordParts(root: object, list = listParts) {
  const recorded = new Map([[root, list(root)]]);
  let size = 0;
  // The loop also visits the entries that it adds.
  for (const parts of recorded.values()) {
    size += parts.length;
    for (const part of parts) if (isObject(part) && !recorded.has(part)) recorded.set(part, list(part));
  }
  const hasChanged = () => {
    for (const [object, before] of recorded) {
      const now = list(object);
      // A getter may return a new object each time, so a difference counts only if a second reading confirms it.
      const differs = (part: unknown, index: number) =>
        !Object.is(part, before[index]) && Object.is(part, list(object)[index]);
      if (now.length !== before.length || now.some(differs)) return true;
    }
    return false;
  };
  return { size, hasChanged };
}
