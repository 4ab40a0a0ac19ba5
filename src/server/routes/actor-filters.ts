import { FILTER_NAMES, FILTERS, type Filter, type FilterTexts } from '../../client/wire/actor-lists.ts';
import type { ActorFilter } from '../actors/actor-service.ts';
import { DURATIONS, durationOf } from '../util/duration.ts';
import { malformed } from '../util/http-error.ts';
import { checkStatus } from './actor-calls.ts';

/** Parses the filters of a request by their entries in `FILTERS`. */

/** Tests the time at which an actor entered its state, in Unix milliseconds. */
export type TimeTest = (sinceMs: number) => boolean;

export type ParsedFilters = {
  /** What the store selects by its indexes. */
  readonly filter: ActorFilter;
  /** The filters on time that no index serves, so that each listed actor must be tested. */
  readonly timeTests: readonly TimeTest[];
  /** The position in the store's order after which the page starts. */
  readonly after: string | null;
  buildCursor(position: string): string;
};

/**
 * @param cursor the `next` of the previous page, or null for the first one
 * @throws HttpError 400 for a value that its filter does not take, or a cursor of another order
 */
export function parseFilters(query: FilterTexts, cursor: string | null, nowMs: number): ParsedFilters {
  const texts: { [name: string]: string } = {};
  const timeTests: TimeTest[] = [];
  let byAge: { name: string; cutoffMs: number } | undefined;
  for (const name of FILTER_NAMES) {
    const entry: Filter = FILTERS[name];
    const text = query[name];
    if (text === undefined) continue;
    if (entry.takes !== 'time') {
      checkText(name, entry.takes, text);
      texts[name] = text;
      continue;
    }
    const cutoffMs = parseCutoff(name, text, nowMs);
    if (entry.matches === 'oldest') byAge = { name, cutoffMs };
    else timeTests.push(entry.matches(cutoffMs));
  }
  if (byAge === undefined) return { filter: texts, timeTests, after: cursor, buildCursor: (id) => id };
  // The cursor carries the cutoff of the first page. If it advanced with each page, a slow bulk update could select
  // actors that it has already changed.
  const [, firstCutoffMs, after = null] = /^(\d+)\/(\d+\/.+)$/s.exec(cursor ?? '') ?? [];
  if (cursor !== null && after === null)
    throw malformed(
      `after is ${JSON.stringify(cursor)}; with ${byAge.name} it takes the "next" of the previous page`,
    );
  const beforeMs = Math.min(byAge.cutoffMs, Number(firstCutoffMs ?? Number.POSITIVE_INFINITY));
  const buildCursor = (position: string) => `${beforeMs}/${position}`;
  return { filter: { ...texts, beforeMs }, timeTests, after, buildCursor };
}

function checkText(name: string, takes: Filter['takes'], text: string): void {
  if (takes === 'status') checkStatus(text);
  if (takes === 'flag' && text !== 'true')
    throw malformed(`${name} is ${JSON.stringify(text)}; it takes only true`);
}

/** Returns the time that lies a duration such as `2h` before `nowMs`. */
function parseCutoff(name: string, text: string, nowMs: number): number {
  const ageMs = durationOf(text);
  if (ageMs === null) throw malformed(`${name} is ${JSON.stringify(text)}; it takes ${DURATIONS}`);
  return Math.max(0, Math.floor(nowMs - ageMs));
}
