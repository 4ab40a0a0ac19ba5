import { group } from 'd3-array';
import { canonicalJson } from './json.ts';
import type { RecordedOperation } from './operations.ts';
import { NEED, type RegisterStep, stepOf } from './register.ts';
import { ABSENCE, type Bounds, KeyVersions, type LoggedVersion } from './versions.ts';

/**
 * Finds out which write each operation saw, from values and log indices. Nothing is guessed: if several writes have
 * the same value, or the index of a write is unknown, the bounds cover all possibilities.
 */

/** The version that an operation saw: it was written between these two log indices, both included. */
export type ObservedVersion = Bounds & {
  /** The index of the state that the operation read, according to its reply; undefined if the reply has none. */
  readonly claim: number | undefined;
  /** Whether the key can have had this value at that index; true without a claim. */
  readonly agrees: boolean;
};

const ANYWHERE: Bounds = { low: 1, high: Number.POSITIVE_INFINITY };

export class ObservedVersions {
  readonly #keys = new Map<string, KeyVersions>();
  readonly #versions = new Map<RecordedOperation, LoggedVersion>();
  readonly #observations = new Map<RecordedOperation, RegisterStep>();

  /**
   * @param all the operations of a history, in the order of their invocations
   * @throws HistoryError when an operation is not a read, ryw_read, write or cas, or its value is missing
   */
  constructor(all: readonly RecordedOperation[]) {
    const shown = highestShownBefore(all);

    for (const operation of all) {
      const step = stepOf(operation.f === 'ryw_read' ? { ...operation, f: 'read' } : operation);
      if (step === undefined) continue;
      if (step.need !== NEED.nothing && operation.outcome !== 'info') {
        this.#observations.set(operation, { ...step, operation });
      }
      const version = versionOf(step, shown.get(operation));
      if (version !== undefined) this.#versions.set(operation, version);
    }
    const byKey = group(this.#versions.values(), ({ operation }) => canonicalJson(operation!.key));
    for (const [name, versions] of byKey) this.#keys.set(name, new KeyVersions(versions));
    for (const step of this.#observations.values()) this.#learnFrom(step);
  }

  /** The version that a write created; undefined for other operations, and for writes that did not happen. */
  versionOf(operation: RecordedOperation): LoggedVersion | undefined {
    return this.#versions.get(operation);
  }

  /** Whether the operation observed the value of its key. */
  isObservation(operation: RecordedOperation): boolean {
    return this.#observations.has(operation);
  }

  /** The latest version of the operation's key that is known to have an index up to `index`. */
  lastAt(operation: RecordedOperation, index: number): LoggedVersion {
    return this.#keys.get(canonicalJson(operation.key))?.lastAt(index) ?? ABSENCE;
  }

  /** The versions with the value that the operation saw, as far as their writes had begun when it ended. */
  sourcesOf(operation: RecordedOperation): readonly LoggedVersion[] {
    const step = this.#observations.get(operation);
    return (step && this.#keys.get(canonicalJson(operation.key))?.sourcesOf(step)) ?? [];
  }

  /** The version that the operation saw. Undefined if it observed nothing, or no write can explain what it saw. */
  of(operation: RecordedOperation): ObservedVersion | undefined {
    const step = this.#observations.get(operation);
    if (step === undefined) return undefined;
    const claim = claimOf(operation);
    // The key was present, with any value.
    if (step.need === NEED.presentButNot) return { ...ANYWHERE, claim, agrees: true };
    const key = this.#keys.get(canonicalJson(operation.key)) ?? new KeyVersions([]);
    const candidates = claim === undefined ? [] : key.candidates(step, claim);
    if (claim === undefined || candidates.length === 0) {
      const bounds = key.boundsOf(step);
      return bounds && { ...bounds, claim, agrees: claim === undefined };
    }
    const low = Math.max(key.lastAt(claim).low, Math.min(...candidates.map((version) => version.low)));
    const high = Math.min(claim, Math.max(...candidates.map((version) => version.high)));
    return { low, high, claim, agrees: true };
  }

  /** If only one write of unknown index can explain an observation, this narrows the bounds of its index. */
  #learnFrom(step: RegisterStep): void {
    const claim = claimOf(step.operation);
    const key = this.#keys.get(canonicalJson(step.operation.key));
    if (claim === undefined || key === undefined || step.need === NEED.presentButNot) return;
    const [only, ...others] = key.candidates(step, claim);
    if (only === undefined || others.length > 0 || only.placeKnown) return;
    // `candidates` returns only versions whose bounds allow this, so `low` stays at most `high`.
    only.high = Math.min(only.high, claim);
    only.low = Math.max(only.low, key.lastAt(claim).low + 1);
  }
}

/** The index in the reply to an operation. */
export function shownBy(operation: RecordedOperation): number | undefined {
  return operation.outcome === 'ok' ? operation.completion?.shownIndex : undefined;
}

/**
 * The index of the state that an operation has read, according to its reply. A cas reads the state before its own
 * entry.
 */
export function claimOf(operation: RecordedOperation): number | undefined {
  const shown = shownBy(operation);
  return shown !== undefined && operation.f === 'cas' ? shown - 1 : shown;
}

function versionOf(
  step: RegisterStep,
  shownBefore: RecordedOperation | undefined,
): LoggedVersion | undefined {
  const { operation, calledAt, needed, need } = step;
  // A cas from a value to itself still writes an entry, with the same value.
  const value = step.written ?? (operation.f === 'cas' && need === NEED.value ? needed : undefined);
  if (value === undefined) return undefined;
  const index = shownBy(operation);
  if (index !== undefined) return { operation, value, calledAt, placeKnown: true, low: index, high: index };
  // Everything up to the highest index in earlier replies was committed before, so the write must come after it.
  const low = (shownBefore?.completion?.shownIndex ?? 0) + 1;
  return { operation, value, calledAt, placeKnown: false, low, high: ANYWHERE.high };
}

/**
 * For each operation, the one with the highest log index among all replies before its invocation.
 *
 * @param all in the order of their invocations
 */
export function highestShownBefore(
  all: readonly RecordedOperation[],
): ReadonlyMap<RecordedOperation, RecordedOperation | undefined> {
  const before = new Map<RecordedOperation, RecordedOperation | undefined>();
  const shown = all
    .filter((operation) => shownBy(operation) !== undefined)
    .sort((a, b) => (a.completion?.index ?? 0) - (b.completion?.index ?? 0));
  let next = 0;
  let highest: RecordedOperation | undefined;
  for (const operation of all) {
    for (; next < shown.length; next += 1) {
      const candidate = shown[next]!;
      if ((candidate.completion?.index ?? 0) > operation.invocation.index) break;
      if ((candidate.completion?.shownIndex ?? 0) > (highest?.completion?.shownIndex ?? -1))
        highest = candidate;
    }
    before.set(operation, highest);
  }
  return before;
}
