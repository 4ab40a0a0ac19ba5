import type { BackupRecord } from '../../../machines/backup.ts';
import { type Json, lengthOf } from '../../../machines/json.ts';
import { ERROR, type Once, type Outcome } from '../../../machines/operations.ts';
import { hash } from '../../util/hash.ts';
import { TransientMap } from '../../util/transient-map.ts';
import type { StateItems } from './state-items.ts';

/** The first result of a request, and a hash of the request. */
export type First = readonly [index: number, outcome: Outcome, request: number];
type Series = {
  /** The index at which a request of this series was last applied. */
  index: number;
  /** The application has an answer for each request with a lower number, and never repeats it. */
  floor: number;
  readonly first: TransientMap<number, First>;
  /** The state has no item for it yet. */
  readonly isNew: boolean;
};
type SeriesItem = readonly [index: number, floor: number, first: readonly (readonly [number, First])[]];
/** The replicated clock: the latest minute, the index at the end of each recent one, and where the sweep continues. */
type Clock = readonly [minute: number, indexes: readonly number[], after: string | null];

/** The prefix of a series in the state, and the name of the clock. */
export const ONCE = 'once/';
const CLOCK = 'minutes';
/** A record lasts at least so many minutes. A sweep for older ones begins every `SWEEP_MINUTES`. */
const KEPT_MINUTES = 60;
const SWEEP_MINUTES = 10;
/** How many series one entry of the log looks at. */
export const SWEPT_SERIES = 500;
/** How many results of one series are remembered, if the application does not say which it needs no more. */
const MAX_NUMBERS = 10_000;
/** A result includes the state of its actor up to this length as JSON, for so many results of a series. */
export const REPEATED_STATE_LENGTH = 2048;
const MAX_STATES = 1000;
/**
 * A series is one item, which must fit into a message between nodes and into a part of a restore. So a result that is
 * longer than this, apart from its state, gets an item of its own, and the series has `APART` in its place.
 */
const SHARED_LENGTH = { first: 100_000, later: 160 } as const;
const APART = { type: 'send_ok', view: '', emitted: '' } as const;

/**
 * The results of requests that applications may repeat (`once`). A repetition is not applied again, and gets the first
 * result. This is part of the replicated state, so it holds on every node, after any failure, and at any rate of requests.
 */
export class IdempotencyRecords {
  readonly #items: StateItems;
  /** The series that have changed since the last `flush`. A client's series changes with each of its requests. */
  readonly #changed = new Map<string, Series>();

  constructor(items: StateItems) {
    this.#items = items;
  }

  get isEmpty(): boolean {
    return this.#changed.size === 0 && this.#items.page(ONCE, null, 1).length === 0;
  }

  /** The latest minute of the replicated clock, and whether a sweep is under way. */
  get clock(): { readonly minute: number; readonly isSweeping: boolean } {
    const [minute, , after] = this.#clock();
    return { minute, isSweeping: after !== null };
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
    const { first, floor } = this.#series(name);
    const found = first.get(number);
    if (found === undefined) return number < floor ? 'expired' : null;
    if (!isApart(found)) return found;
    return this.#items.get<SeriesItem>(apartName(name, number))?.[2][0]?.[1] ?? 'expired';
  }

  /** Remembers the first result of a request. @param check a hash of the request */
  record({ series: name, number, floor }: Once, check: number, index: number, outcome: Outcome): void {
    const series = this.#series(name);
    series.index = index;
    const first: First = [index, remembered(outcome, series.first.size), check];
    const isShared = lengthBesideState(outcome) <= SHARED_LENGTH[series.first.size === 0 ? 'first' : 'later'];
    series.first.set(number, isShared ? first : [index, APART, check]);
    if (!isShared) {
      const own = apartName(name, number);
      const item = [index, 0, [[number, first]]] as unknown as Json;
      this.#items[this.#items.get(own) === undefined ? 'add' : 'set'](own, item);
    }
    const drop = (earlier: number) => {
      if (isApart(series.first.get(earlier) as First)) this.#items.set(apartName(name, earlier), undefined);
      series.first.delete(earlier);
    };
    if (series.first.size > MAX_NUMBERS)
      for (const oldest of series.first.keys()) {
        drop(oldest);
        series.floor = Math.max(series.floor, oldest + 1);
        break;
      }
    if (floor > series.floor) {
      series.floor = floor;
      for (const earlier of series.first.keys()) if (earlier < floor) drop(earlier);
    }
    this.#changed.set(name, series);
  }

  /**
   * Advances the clock if `minute` is its next one, and continues the sweep. The clock counts only minutes that a leader
   * has measured, so neither a wrong wall clock nor a restart can shorten the life of a record.
   */
  forget(minute: number, index: number): void {
    let [latest, indexes, after] = this.#clock();
    if (minute === latest + 1) {
      [latest, indexes] = [minute, [...indexes.slice(-KEPT_MINUTES), index]];
      if (indexes.length > KEPT_MINUTES && minute % SWEEP_MINUTES === 1) after ??= '';
    }
    if (after !== null) {
      this.flush();
      const page = this.#items.page<SeriesItem>(ONCE, after || null, SWEPT_SERIES);
      for (const [name, [used]] of page) if (used < (indexes[0] as number)) this.#items.set(name, undefined);
      after = page[SWEPT_SERIES - 1]?.[0].slice(ONCE.length) ?? null;
    }
    this.#items.set(CLOCK, [index, [latest, indexes, after]]);
  }

  /** Writes the changed series to the items. */
  flush(): void {
    for (const [name, { index, floor, first, isNew }] of this.#changed)
      this.#items[isNew ? 'add' : 'set'](ONCE + name, [
        index,
        floor,
        [...first.entries()],
      ] as unknown as Json);
    this.#changed.clear();
  }

  #series(name: string): Series {
    const changed = this.#changed.get(name);
    if (changed !== undefined) return changed;
    const item = this.#items.get<SeriesItem>(ONCE + name);
    return { index: item?.[0] ?? 0, floor: item?.[1] ?? 0, first: new TransientMap(item?.[2]), isNew: !item };
  }

  #clock(): Clock {
    return this.#items.get<readonly [number, Clock]>(CLOCK)?.[1] ?? [0, [], null];
  }
}

/**
 * The idempotency key of a request, as the records know it. A client numbers its requests across all actors and keys. Any
 * other key belongs to the actor or the key that it was sent to.
 */
export function scoped(once: Once, target: string): Once {
  return once.number === 0 && once.floor === 0 ? { ...once, series: `${target}\n${once.series}` } : once;
}

/** An outcome with an empty view, if its actor is large. A repetition then gets the state from the history. */
export function remembered(outcome: Outcome, open: number): Outcome {
  if (outcome.type !== 'send_ok') return outcome;
  return open < MAX_STATES && outcome.view.length <= REPEATED_STATE_LENGTH
    ? outcome
    : { ...outcome, view: '' };
}

function lengthBesideState(outcome: Outcome): number {
  if (outcome.type === 'send_ok') return outcome.emitted.length;
  return outcome.type === 'error' ? lengthOf(outcome as Json) : 0;
}

function isApart([, outcome]: First): boolean {
  return outcome.type === 'send_ok' && outcome.emitted === '';
}

/** The item of a long result. It has the form of a series, so sweeps and backups treat it alike. */
function apartName(series: string, number: number): string {
  return `${ONCE}\n${number}\n${series}`;
}

type SeriesRecord = Extract<BackupRecord, { requests: string }>;
type Results = readonly (readonly [number: number, first: First])[];

/** The records of a backup for a series of another store. They keep to the limits of this one. */
export function seriesRecords(name: string, floor: number, results: Results): readonly SeriesRecord[] {
  const records: { requests: string; floor: number; results: Results }[] = [];
  const dropped = results.at(-MAX_NUMBERS - 1)?.[0] ?? -1;
  const shared = results.slice(-MAX_NUMBERS).map(([number, [index, outcome, check]], position) => {
    const first: First = [index, remembered(outcome, position), check];
    if (lengthBesideState(outcome) <= SHARED_LENGTH[position === 0 ? 'first' : 'later'])
      return [number, first] as const;
    records.push({
      requests: apartName(name, number).slice(ONCE.length),
      floor: 0,
      results: [[number, first]],
    });
    return [number, [index, APART, check]] as const;
  });
  records.push({ requests: name, floor: Math.max(floor, dropped + 1), results: shared });
  return records as unknown as SeriesRecord[];
}

/** The series that a record of a backup belongs to, and the results that it has itself. */
export function resultsIn({ requests, results }: SeriesRecord): {
  readonly series: string;
  readonly results: Results;
} {
  return {
    series: requests.replace(/^\n\d+\n/, ''),
    results: (results as unknown as Results).filter(([, first]) => !isApart(first)),
  };
}

/** The error for a request under the idempotency key of another one. */
export function reusedKey({ series }: Once): Outcome {
  return refusal(`${JSON.stringify(series.split('\n').at(-1))} is the name of an earlier, different request`);
}

function refusal(text: string): Outcome {
  return { type: 'error', code: ERROR.abort, text };
}
