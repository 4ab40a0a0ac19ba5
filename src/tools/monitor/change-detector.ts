import { isActorRef } from '../../core/xstate/actors.ts';

/** The number of values that are compared per call, on average. Fewer values than this are compared in every call. */
const BUDGET = 100;

/**
 * Detects that a function changes values in place, without freezing them. In V8, a spread that has once copied a frozen
 * object can stay many times slower, so a harness that froze contexts could not keep up with its nodes.
 */
export class ChangeDetector {
  /** Whether some call has gone unwatched. */
  hasSkipped = false;
  /** For each kind of call, how many of them go unwatched before the next comparison. */
  readonly #unwatched = new Map<unknown, number>();

  /**
   * Calls a function. Large values are compared only in some calls of each kind, including the first one.
   * @returns whether it was seen to change a part of the values
   */
  detect(kind: unknown, listValues: () => unknown[], run: () => void): boolean {
    const left = this.#unwatched.get(kind) ?? 0;
    const before = left === 0 ? copyParts(listValues()) : null;
    run();
    if (before === null) {
      this.#unwatched.set(kind, left - 1);
      this.hasSkipped = true;
      return false;
    }
    let size = 0;
    for (const [object, parts] of before) {
      if (hasChanged(object, parts)) return true;
      size += parts.length;
    }
    this.#unwatched.set(kind, Math.floor(size / BUDGET));
    return false;
  }
}

function hasChanged(object: object, before: readonly unknown[]): boolean {
  const now = listParts(object);
  // A getter may return a new object each time, so a difference counts only if a second reading confirms it.
  const differs = (part: unknown, index: number) =>
    !Object.is(part, before[index]) && Object.is(part, listParts(object)[index]);
  return now.length !== before.length || now.some(differs);
}

/** The parts of each object that can be reached from this one. */
function copyParts(root: object): Map<object, unknown[]> {
  const copies = new Map([[root, listParts(root)]]);
  // The loop also visits the entries that it adds.
  for (const parts of copies.values())
    for (const part of parts)
      if (typeof part === 'object' && part !== null && !copies.has(part) && !isActorRef(part))
        copies.set(part, listParts(part));
  return copies;
}

function listParts(object: object): unknown[] {
  if (Array.isArray(object) || object instanceof Set) return [...object];
  return object instanceof Map ? [...object.keys(), ...object.values()] : Object.values(object);
}
