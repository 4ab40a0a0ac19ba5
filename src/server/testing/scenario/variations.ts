import { type Readings, type Source, watchingFloor } from '../../../core/platform/virtual-globals.ts';
import {
  type Choice,
  Choices,
  type Choose,
  countItems,
  RANDOM,
  READINGS,
} from '../../../tools/model-check/index.ts';
import { chooseTime, FAR_MS, formatTime, START_DATE_MS, tryTimes } from '../../../tools/paths/index.ts';
import { withVariedReadings } from './environment.ts';
import { listChangingWords, listDeadlines, listWords, maskWords, withoutDigits } from './timestamps.ts';

/**
 * Takes a step of a scenario with different times and random numbers. The times are those that `pathsOf` tries, and the
 * numbers are those that the check of a protocol tries.
 */

/** The result of a step. `text` has all of it, and `state` the part whose digits are no timestamps. */
type Described = { readonly text: string; readonly state: string };

export type Variant<T> = {
  readonly result: T;
  /** The time since the start at which the step has read a clock; undefined if it has not. */
  readonly atMs: number | undefined;
  /** The words of the result that show that time. */
  readonly timestamps: readonly string[];
  /** The words of the result that are random ids or numbers. */
  readonly randomWords: readonly string[];
  /** Which way the step has gone. */
  getCourse(): string;
  /** What the step has read, for the end of its line in a trace. */
  readonly note: string;
};

type Run<T> = {
  readonly result: T;
  readonly hasReadClock: boolean;
  readonly hasDrawnBytes: boolean;
  readonly choices: readonly Choice[];
  getCourse(): string;
};

/** What a run draws differently from the usual one. */
type Change = 'numbers' | 'bytes';

/** A chosen number moves by less than this, so that ids which are made of it differ between steps. */
const MAX_SHIFT = 5e-5;
/** A shorter word that depends on `crypto` may be a decision, and not an id. */
const MIN_ID_LENGTH = 8;

export class Variations {
  readonly #choices = new Choices<ReturnType<typeof toOutcome>>();
  /** The sources that steps have read, by the names under which they have read them. */
  readonly #sources = new Map<string, Source>();

  /** The clocks and random numbers of which the search has not tried all values, as items of "Not checked". */
  listUnvaried(): string[] {
    const isSampled = this.#choices.sampled.has(RANDOM) || this.#choices.overdrawn !== null;
    return [...this.#sources].flatMap(([name, source]) => {
      if (source === 'crypto') return `other values of ${name}: it has one in each step`;
      if (source === RANDOM) return isSampled ? `other values of ${name}: the search has tried samples` : [];
      return `other times of the clock ${name}: the search has tried samples, and both sides of the deadlines that it found`;
    });
  }

  /** Clocks that show a time since the start, for a property. */
  createClocks(nowMs: number): Readings {
    return (source, name = source) => {
      this.#sources.set(name, isClock(source) ? source : 'crypto');
      return isClock(source) ? toReading(source, nowMs) : 0.5;
    };
  }

  /**
   * Returns the different results of a step that happens at `fromMs` or later. The earliest come first.
   * @param stored the text of the actor, whose deadlines are tried even if the samples around them agree
   */
  vary<T extends Described>(take: () => T, fromMs: number, stored: string): Variant<T>[] {
    const first = this.#run(take, fromMs, []);
    if (!first.hasReadClock && first.choices.length === 0)
      return [toVariant(first, undefined, [], this.#findRandomWords(take, fromMs, first))];
    const runs = new Map([[`${fromMs} `, first]]);
    const runAt = (atMs: number, values: readonly number[]) =>
      runs.getOrInsertComputed(`${atMs} ${values}`, () => this.#run(take, atMs, values));
    const drawAt = (atMs: number) =>
      runAt(atMs, []).choices.length === 0 ? [runAt(atMs, [])] : this.#draw(take, atMs);
    const earliest = drawAt(fromMs);
    const deadlines = earliest.some(({ hasReadClock }) => hasReadClock) ? listDeadlines(stored, fromMs) : [];
    const times = new Set(deadlines.flatMap((ms) => [ms, ms + 1]));
    for (const run of earliest.filter(({ hasReadClock }) => hasReadClock)) {
      const runInSpan = () => runAt(chooseTime([fromMs, Number.POSITIVE_INFINITY]), valuesOf(run));
      for (const { atMs } of tryTimes(runInSpan, ({ getCourse }) => getCourse()))
        if (atMs !== fromMs) times.add(atMs!);
    }
    const describe = (run: Run<T>, atMs: number) => {
      const randomWords = this.#findRandomWords(take, atMs, run);
      if (!run.hasReadClock) return toVariant(run, undefined, [], randomWords);
      const timestamps = findTimestamps(run, (offsetMs) => runAt(atMs + offsetMs, valuesOf(run)));
      return toVariant(run, atMs, timestamps, randomWords);
    };
    const later = [...times].sort((a, b) => a - b);
    return [
      ...earliest.map((run) => describe(run, fromMs)),
      ...later.flatMap((atMs) =>
        drawAt(atMs).flatMap((run) => (run.hasReadClock ? describe(run, atMs) : [])),
      ),
    ];
  }

  /** One run for each different outcome of the random numbers. Outcomes that differ only in random ids are the same. */
  #draw<T extends Described>(take: () => T, atMs: number): Run<T>[] {
    const ids = new Map<string, number>();
    const runs = new Map<object, Run<T>>();
    const outcomes = this.#choices.listOutcomes((choose) => {
      const run = this.#run(take, atMs, choose);
      const randomIds = this.#findRandomWords(take, atMs, run).filter((word) => Number.isNaN(Number(word)));
      const key = `${run.hasReadClock} ${maskWords(run.result.text, randomIds)}`;
      const outcome = toOutcome(run.choices, ids.getOrInsert(key, ids.size));
      runs.set(outcome, run);
      return outcome;
    });
    return outcomes.map((outcome) => runs.get(outcome)!);
  }

  /** The words of a result that change with other random bytes, or with a tiny change of the chosen numbers. */
  #findRandomWords<T extends Described>(take: () => T, atMs: number, run: Run<T>): string[] {
    const listChanges = (change: Change) => {
      const texts = [run, this.#run(take, atMs, valuesOf(run), change)].map(({ result }) => result.text);
      return listWords(texts[0]!).length === listWords(texts[1]!).length ? listChangingWords(texts) : [];
    };
    const isId = (word: string) => word.length >= MIN_ID_LENGTH && /\d/.test(word);
    return [
      ...(run.choices.length > 0 ? listChanges('numbers') : []),
      ...(run.hasDrawnBytes ? listChanges('bytes').filter(isId) : []),
    ];
  }

  /** @param given the first random numbers, or a function that chooses them */
  #run<T extends Described>(
    take: () => T,
    atMs: number,
    given: readonly number[] | Choose,
    change?: Change,
  ): Run<T> {
    const choices: Choice[] = [];
    let hasReadClock = false;
    let hasDrawnBytes = false;
    let drawn = 0;
    const read = (source: Source, name: string, seeded: Readings) => {
      this.#sources.set(name, source);
      hasReadClock ||= isClock(source);
      hasDrawnBytes ||= source === 'crypto';
      if (isClock(source)) return toReading(source, atMs);
      const fraction = seeded(source);
      if (source === 'crypto') return change === 'bytes' ? (fraction + Math.SQRT1_2) % 1 : fraction;
      const options = READINGS[RANDOM];
      const value =
        typeof given === 'function'
          ? given(source, options)
          : (given[choices.length] ?? fraction * (1 - MAX_SHIFT));
      choices.push({ source, options, value, items: null });
      drawn = value + MAX_SHIFT * (change === 'numbers' ? fraction / 2 : fraction);
      return drawn;
    };
    const noteItems = (floored: number) => {
      const latest = choices.at(-1);
      if (latest !== undefined) latest.items ??= countItems({ ...latest, value: drawn }, floored);
    };
    const result = withVariedReadings(read, () => watchingFloor(noteItems, take));
    let course: string | undefined;
    // Most steps read nothing, and no caller asks for their course.
    const getCourse = () => (course ??= result.state + withoutDigits(result.text));
    return { result, hasReadClock, hasDrawnBytes, choices, getCourse };
  }
}

function isClock(source: Source): boolean {
  return source === 'Date.now()' || source === 'performance.now()';
}

function toReading(source: Source, sinceStartMs: number): number {
  return source === 'Date.now()' ? START_DATE_MS + sinceStartMs : sinceStartMs;
}

function valuesOf({ choices }: Run<unknown>): number[] {
  return choices.map(({ value }) => value);
}

function toOutcome(choices: readonly Choice[], id: number) {
  return {
    choices,
    after: { id },
    sent: [],
    timers: new Map<string, null>(),
    error: null,
    taken: [] as readonly unknown[],
  };
}

function toVariant<T>(
  run: Run<T>,
  atMs: number | undefined,
  timestamps: readonly string[],
  randomWords: readonly string[],
): Variant<T> {
  const numbers = valuesOf(run).map((value) => Math.min(value, 0.99).toFixed(2));
  const note = formatTime(atMs) + (numbers.length === 0 ? '' : ` with the random ${numbers.join(', ')}`);
  return { result: run.result, atMs, timestamps, randomWords, getCourse: run.getCourse, note };
}

/** The words of a result that change with each other time. A fee that has one value before a deadline and one after does not. */
function findTimestamps<T extends Described>(run: Run<T>, runLater: (offsetMs: number) => Run<T>): string[] {
  for (const offsetMs of [FAR_MS, 1001, -1001, 1, -1]) {
    const runs = [run, runLater(offsetMs)];
    if (runs[1]!.getCourse() === run.getCourse()) runs.push(runLater(2 * offsetMs));
    if (runs[2]?.getCourse() === run.getCourse())
      return listChangingWords(runs.map(({ result }) => result.text));
  }
  return [];
}
