import { LONGEST_WAIT_MS, START_DATE_MS } from '../../../tools/paths/index.ts';

/**
 * Compares the results of steps apart from their timestamps and random ids. Actors are stored as text, in which such a
 * value may be a number, a date, or a part of a string. So this file works on the words of that text.
 */

const MAX_DEADLINES = 4;
const TIME_OF_DAY = String.raw`\d\d?:\d\d(?::\d\d)?\s[AP]M`;
/**
 * A date as `toString`, `toUTCString` or `toLocaleString` writes it. It is one word, because its names would look like
 * other outcomes of a step, and its small numbers like the counters beside it.
 */
const FORMATTED_DATE = [
  String.raw`[A-Z][a-z]{2},? (?:[A-Z][a-z]{2} \d\d|\d\d [A-Z][a-z]{2}) \d{4}(?: [\d:]{8} GMT(?:[+-]\d{4} \([^)"]*\))?)?`,
  String.raw`\d\d?/\d\d?/\d{4}(?:, ${TIME_OF_DAY})?`,
  TIME_OF_DAY,
].join('|');
const WORD = new RegExp(String.raw`${FORMATTED_DATE}|[\w-][\w.:+-]*`, 'g');

export function listWords(text: string): string[] {
  return text.match(WORD) ?? [];
}

/** A text without the words that contain a digit. It shows which way a step has gone. */
export function withoutDigits(text: string): string {
  return text.replace(WORD, (word) => (/\d/.test(word) ? '#' : word));
}

/** Replaces the given words in a text. */
export function maskWords(text: string, words: readonly string[], mask = (_word: string) => '#'): string {
  if (words.length === 0) return text;
  const masked = new Set(words);
  return text.replace(WORD, (word) => (masked.has(word) ? mask(word) : word));
}

/** The words of the first text at the positions at which each text differs from the next. They must have the same shape. */
export function listChangingWords(texts: readonly string[]): string[] {
  const [first = [], ...others] = texts.map(listWords);
  return first.filter((word, at) =>
    others.every((words, i) => words[at] !== (i === 0 ? word : others[i - 1]![at])),
  );
}

/** The time since the start that a word shows; NaN if it is no date, and no number of seconds or milliseconds since 1970. */
function parseTimestamp(word: string): number {
  const number = /^\d{4}-\d\d-\d\d| GMT/.test(word) ? Date.parse(word) : Number(word);
  const ms = number < START_DATE_MS / 100 ? 1000 * number : number;
  return ms > START_DATE_MS / 2 && ms < 2 * START_DATE_MS ? Math.round(ms) - START_DATE_MS : Number.NaN;
}

/** The nearest times in a text that are after `nowMs`. All are times since the start. */
export function listDeadlines(text: string, nowMs: number): number[] {
  const ahead = new Set(
    listWords(text)
      .map(parseTimestamp)
      .filter((ms) => ms > nowMs),
  );
  return [...ahead].sort((a, b) => a - b).slice(0, MAX_DEADLINES);
}

/**
 * All that the search keeps of a timestamp: whether it lies ahead, or so far back that any deadline has passed.
 * @param nowMs the time since the start
 */
export function classifyTimestamp(word: string, nowMs: number): string {
  const ageMs = nowMs - parseTimestamp(word);
  if (Number.isNaN(ageMs)) return '#';
  return ageMs < 0 ? '#ahead' : ageMs < LONGEST_WAIT_MS ? '#recent' : '#old';
}
