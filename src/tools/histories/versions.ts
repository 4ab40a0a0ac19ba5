import { bisector, group } from 'd3-array';
import type { RecordedOperation } from './operations.ts';
import { isEnabled, type RegisterStep } from './register.ts';

/**
 * The value that a write left in the log. Its index is known if the reply to the write contained it. For a write of
 * unknown outcome there are only bounds, and it may not be in the log at all.
 */
export type LoggedVersion = {
  /** The write; undefined for the absence of the key before any write. */
  readonly operation: RecordedOperation | undefined;
  /** The canonical text of the value; undefined for an absent key. */
  readonly value: string | undefined;
  /** History index of the write's invocation. */
  readonly calledAt: number;
  readonly placeKnown: boolean;
  /** The lowest and the highest possible log index; equal when the index is known. */
  low: number;
  high: number;
};

export const ABSENCE: LoggedVersion = {
  operation: undefined,
  value: undefined,
  calledAt: Number.NEGATIVE_INFINITY,
  placeKnown: true,
  low: 0,
  high: 0,
};

export type Bounds = { readonly low: number; readonly high: number };

const BY_INDEX = bisector(({ low }: LoggedVersion) => low);

/** The versions of one key. */
export class KeyVersions {
  /** The versions whose index is known, in the order of their indices. */
  readonly #placed: readonly LoggedVersion[];
  /** The versions with the same value, in the order of their invocations. */
  readonly #byValue: ReadonlyMap<string | undefined, LoggedVersion[]>;

  /** @param versions in the order of their invocations */
  constructor(versions: readonly LoggedVersion[]) {
    this.#placed = versions.filter(({ placeKnown }) => placeKnown).sort((a, b) => a.low - b.low);
    this.#byValue = group(versions, ({ value }) => value);
  }

  /** The latest version that is known to have an index up to `index`; ABSENCE if there is none. */
  lastAt(index: number): LoggedVersion {
    return this.#placed[BY_INDEX.right(this.#placed, index) - 1] ?? ABSENCE;
  }

  /** The versions that the step can have seen in the state after the log's first `index` entries. */
  candidates(step: RegisterStep, index: number): LoggedVersion[] {
    const last = this.lastAt(index);
    // A write that is certainly older than the last one was overwritten by it.
    const fits = ({ placeKnown, operation, low, high }: LoggedVersion): boolean =>
      !placeKnown && operation !== step.operation && low <= index && high > last.low;
    return [...(isEnabled(step, last.value) ? [last] : []), ...this.sourcesOf(step).filter(fits)];
  }

  /**
   * The bounds of all versions that the step can have seen, at any index; undefined if there is none. Call this only
   * when the bounds of the versions no longer change.
   */
  boundsOf(step: RegisterStep): Bounds | undefined {
    const sources = this.sourcesOf(step);
    const seen = isEnabled(step, undefined) ? [ABSENCE, ...sources] : sources;
    if (seen.length === 0) return undefined;
    return seen.reduce<Bounds>(
      (bounds, { low, high }) => ({ low: Math.min(bounds.low, low), high: Math.max(bounds.high, high) }),
      seen[0]!,
    );
  }

  /** All versions that the step can have seen, at any index, except for an absent key: their writes had begun. */
  sourcesOf({ needed, need, returnedAt }: RegisterStep): readonly LoggedVersion[] {
    // A read of null has no `needed` value. It sees an absent key, or a written null.
    const versions = this.#byValue.get(isEnabled({ need, needed }, 'null') ? 'null' : needed) ?? [];
    return versions.filter(({ calledAt }) => calledAt < returnedAt);
  }
}
