import type { Json } from '../../../machines/json.ts';
import { ERROR, type Once, type Outcome } from '../../../machines/operations.ts';
import { hash } from '../cluster-identity.ts';

/** The first result of a request, and a hash of the request. */
type First = readonly [index: number, outcome: Outcome, request: number];
type Series = {
  /** The index at which a request of this series was last applied. */
  index: number;
  /** The application has an answer for each request with a lower number, and never repeats it. */
  floor: number;
  readonly first: Map<number, First>;
};

/** How many series are remembered, the latest ones. */
const MAX_SERIES = 1_000_000;
/** How many results of one series are remembered, if the application does not say which it needs no more. */
const MAX_NUMBERS = 10_000;
/** A result includes the state of its actor up to this length as JSON, for so many results of a series. */
export const REPEATED_STATE_LENGTH = 2048;
const MAX_STATES = 1000;

/**
 * The results of requests that applications may repeat (`once`). A repetition is not applied again, and gets the first
 * result. This is part of the replicated state, so it holds on every node and after any failure.
 */
export class Repeats {
  /** By the name of the series, in the order of their latest requests. */
  readonly #series = new Map<string, Series>();
  readonly #changed = new Set<string>();

  /** How many series are remembered. */
  get size(): number {
    return this.#series.size;
  }

  /**
   * Applies a request, or returns the result of its first copy.
   * @param request the request without `once`, as JSON. Another request under the same name is an error.
   */
  apply(
    once: Once,
    request: string,
    index: number,
    apply: () => Outcome,
  ): { readonly index: number; readonly outcome: Outcome } {
    const check = hash(0, request);
    const first = this.find(once);
    if (first === 'expired') return { index, outcome: refusal('the request was answered before') };
    if (first !== null)
      return check === first[2]
        ? { index: first[0], outcome: first[1] }
        : { index, outcome: reusedKey(once) };
    const outcome = apply();
    this.record(once, check, index, outcome);
    return { index, outcome };
  }

  /** The first result of a request; `expired` if its client has declared it answered, and null if it is new. */
  find({ series: name, number }: Once): First | 'expired' | null {
    const series = this.#series.get(name);
    return series?.first.get(number) ?? (number < (series?.floor ?? 0) ? 'expired' : null);
  }

  /** Remembers the first result of a request. @param check a hash of the request */
  record({ series: name, number, floor }: Once, check: number, index: number, outcome: Outcome): void {
    const series = this.#series.get(name) ?? { index, floor: 0, first: new Map() };
    series.index = index;
    series.first.set(number, [index, remembered(outcome, series.first.size), check]);
    if (series.first.size > MAX_NUMBERS)
      for (const oldest of series.first.keys()) {
        series.first.delete(oldest);
        series.floor = Math.max(series.floor, oldest + 1);
        break;
      }
    if (floor > series.floor) {
      series.floor = floor;
      for (const earlier of series.first.keys()) if (earlier < floor) series.first.delete(earlier);
    }
    // Moves the series to the end.
    this.#series.delete(name);
    this.#series.set(name, series);
    this.#changed.add(name);
    if (this.#series.size > MAX_SERIES)
      for (const oldest of this.#series.keys()) {
        this.#series.delete(oldest);
        this.#changed.add(oldest);
        break;
      }
  }

  /** Forgets all series without a request after this index. */
  forget(through: number): void {
    for (const [name, { index }] of this.#series) {
      if (index > through) return;
      this.#series.delete(name);
      this.#changed.add(name);
    }
  }

  /** The series that have changed since the last call, as JSON; undefined for a forgotten one. */
  takeChanges(): (readonly [name: string, value: Json | undefined])[] {
    const changes = [...this.#changed].map((name) => [name, jsonOf(this.#series.get(name))] as const);
    this.#changed.clear();
    return changes;
  }

  /** Restores series, as returned by `takeChanges`. */
  restore(items: readonly (readonly [name: string, value: Json])[]): void {
    const all = items.map(([name, value]) => {
      const [index, floor, first] = value as unknown as readonly [number, number, readonly [number, First][]];
      return [name, { index, floor, first: new Map(first) }] as const;
    });
    for (const [name, series] of all.sort(([, a], [, b]) => a.index - b.index))
      this.#series.set(name, series);
  }
}

/** An outcome with an empty view, if its actor is large. A repetition then gets the present state. */
function remembered(outcome: Outcome, open: number): Outcome {
  if (outcome.type !== 'send_ok') return outcome;
  return open < MAX_STATES && outcome.view.length <= REPEATED_STATE_LENGTH
    ? outcome
    : { ...outcome, view: '' };
}

/** The error for a request under the idempotency key of another one. */
export function reusedKey({ series }: Once): Outcome {
  return refusal(`${JSON.stringify(series.split('\n').at(-1))} is the name of an earlier, different request`);
}

function jsonOf(series: Series | undefined): Json | undefined {
  if (series === undefined) return undefined;
  return [series.index, series.floor, [...series.first]] as unknown as Json;
}

function refusal(text: string): Outcome {
  return { type: 'error', code: ERROR.abort, text };
}
