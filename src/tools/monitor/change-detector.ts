import { recordParts } from '../search/parts.ts';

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
    const before = left === 0 ? recordParts(listValues()) : null;
    run();
    if (before === null) {
      this.#unwatched.set(kind, left - 1);
      this.hasSkipped = true;
      return false;
    }
    if (before.hasChanged()) return true;
    this.#unwatched.set(kind, Math.floor(before.size / BUDGET));
    return false;
  }
}
