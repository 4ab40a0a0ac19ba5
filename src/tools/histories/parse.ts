import { EVENT_TYPES, HistoryError, type HistoryEvent } from './history.ts';
import { jepsenReader } from './jepsen.ts';
import { show } from './json.ts';
import { type HistoryRecord, recordsOf } from './records.ts';

/** What a field may be, in words and as a test. */
type Rule = readonly [allowed: string, accepts: (value: unknown) => boolean];

const isCount = (value: unknown): boolean => Number.isSafeInteger(value) && (value as number) >= 0;

const TEXT: Rule = ['a string', (value) => typeof value === 'string'];
const COUNT: Rule = ['an integer from 0', isCount];
const NUMBER: Rule = ['a finite number', Number.isFinite];
const ANYTHING: Rule = ['any JSON value', () => true];

const REQUIRED: readonly string[] = ['index', 'timeMs', 'process', 'type', 'f'];
const FIELDS: { readonly [field in keyof HistoryEvent]-?: Rule } = {
  index: COUNT,
  timeMs: NUMBER,
  process: ['an integer from 0, or "nemesis"', (value) => value === 'nemesis' || isCount(value)],
  type: [
    EVENT_TYPES.map((type) => `"${type}"`).join(', '),
    (value) => EVENT_TYPES.some((type) => type === value),
  ],
  f: TEXT,
  key: ANYTHING,
  value: ANYTHING,
  createIfNotExists: ['true, or nothing', (value) => value === true],
  node: TEXT,
  error: TEXT,
  client: TEXT,
  session: TEXT,
  token: COUNT,
  shownIndex: COUNT,
  servedBy: TEXT,
  waitedMs: ['a number from 0', (value) => Number.isFinite(value) && (value as number) >= 0],
  saw: ['a list of values', Array.isArray],
  ts: NUMBER,
};

const RULES = Object.entries(FIELDS);

/**
 * Parses a history: our `history.jsonl`, Jepsen's `history.edn`, or Jepsen's operations as JSON. The events may stand
 * one after the other, or in one list. A history is ours if its first event has `timeMs`. Then unknown fields are
 * refused, because a misspelt one would silently change the verdict. `operations` checks how the events fit together.
 *
 * ```js
 * checkLinearizability(parseHistory(readFileSync('history.edn', 'utf8'), 'history.edn', 'lin-kv'));
 * ```
 *
 * @param name the name of the text in errors, such as its file name
 * @param workload Jepsen's histories of `lin-kv`, `kafka` and `echo` need it, because their values are translated
 * @throws HistoryError with the line number (from 1), the field, its value and what is allowed
 */
export function parseHistory(text: string, name = 'history', workload?: string): HistoryEvent[] {
  return Array.from(readHistory([text], name, workload), ({ event }) => event);
}

/** An event, its line in the text, and whether it was one of Jepsen's operations. */
export type ReadEvent = { readonly event: HistoryEvent; readonly line: number; readonly isJepsen: boolean };

/** As {@link parseHistory}, for a text that arrives in chunks. It keeps only the current chunk in memory. */
export function* readHistory(
  chunks: Iterable<string>,
  name = 'history',
  workload?: string,
): Iterable<ReadEvent> {
  const translate = jepsenReader(workload);
  let isJepsen: boolean | undefined;
  for (const { fields, line } of recordsOf(chunks, name)) {
    isJepsen ??= !Object.hasOwn(fields, 'timeMs');
    const event = (isJepsen ? translate : checked)(fields, () => `${name} line ${line}`);
    if (event !== undefined) yield { event, line, isJepsen };
  }
}

function checked(given: HistoryRecord['fields'], place: () => string): HistoryEvent {
  for (const name of Object.keys(given)) {
    if (Object.hasOwn(FIELDS, name)) continue;
    throw new HistoryError(place(), name, `is not known; the fields are ${Object.keys(FIELDS).join(', ')}`);
  }
  for (const [name, [allowed, accepts]] of RULES) {
    if (!Object.hasOwn(given, name)) {
      if (REQUIRED.includes(name)) throw new HistoryError(place(), name, `is missing; it must be ${allowed}`);
    } else if (!accepts(given[name])) {
      throw new HistoryError(place(), name, `is ${show(given[name])}; it must be ${allowed}`);
    }
  }
  return given as HistoryEvent;
}
