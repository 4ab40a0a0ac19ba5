import { parseEDNString } from 'edn-data';
import { HistoryError, type Json } from './history.ts';
import { isMap, show } from './json.ts';

/**
 * Cuts the text of a history into its records: maps of EDN or objects of JSON, bare or in one list. Libraries parse
 * each record. The scanner adds what they lack: streaming, line numbers, exact large integers, and errors for EDN.
 *
 * edn-data accepts wrong brackets, joins a character such as `\(` with the token that touches it, and rounds large
 * integers (test/project/library-workarounds.test.ts). So it sees only checked and rewritten text.
 */

export type HistoryRecord = { readonly fields: { readonly [name: string]: Json }; readonly line: number };

/** A record that is longer has lost a closing bracket. */
const MAX_CHARACTERS = 2 ** 27;
const MAX_LEVELS = 1000;
const CLOSERS: { readonly [opener: string]: string } = { '(': ')', '[': ']', '{': '}' };

/** An operation as Jepsen prints it for people: `3  :invoke  :read  nil`. A log has other lines before the first one. */
const TEXT_FORM = /(?:\d|:nemesis)[ \t]+:(?:invoke|ok|fail|info)[ \t]+:/;
const SEARCHED_CHARACTERS = 65_536;
const EXAMPLE = '{:process 0, :type :invoke, :f :read, :value nil}';

const GAP = /(?:[\s,]+|;[^\n]*)*/y;
const JSON_START = /\{\s*"/y;
/** The rest of a token after its first character. */
const EDN_TOKEN = /[^\s,;"()[\]{}]*/y;
const JSON_TOKEN = /[^\s,:"[\]{}]*/y;
const LONG_INTEGER = /^[-+]?\d{16,}$|^[-+]?\d+N$/;

/**
 * The records of a text, in order. Keywords become strings, lists and sets arrays, and tags are dropped. An integer
 * beyond 2^53 becomes `{"$integer": "digits"}`.
 *
 * @param chunks the text, cut anywhere
 * @throws HistoryError with the line number if the text is malformed
 */
export function* recordsOf(chunks: Iterable<string>, name: string): Iterable<HistoryRecord> {
  const scanner = new Scanner(name);
  // Doubling the wait keeps the time linear when a record spans many chunks.
  let wanted = 0;
  for (const chunk of chunks) {
    if (scanner.add(chunk) < wanted) continue;
    yield* scanner.records(false);
    wanted = 2 * scanner.add('');
  }
  yield* scanner.records(true);
}

/** A bracket that is not closed yet, the number of values after it, and of `#_` that wait for their value. */
type Level = { readonly at: number; readonly isMap: boolean; count: number; discards: number };
/** One value of the outermost level: its text for the library, and where it ends. */
type Form = { readonly text: string; readonly end: number; readonly isJson: boolean };

class Scanner {
  readonly #name: string;
  #text = '';
  #position = 0;
  /** The line of `#position`, and the first line break that it does not count yet. */
  #line = 1;
  #break = -1;
  /** The list around all records. */
  #list: { readonly opener: string; readonly line: number } | 'possible' | 'absent' | 'closed' = 'possible';

  constructor(name: string) {
    this.#name = name;
  }

  /** @returns the number of characters that wait */
  add(chunk: string): number {
    this.#text = this.#text.slice(this.#position) + chunk;
    this.#position = 0;
    return this.#text.length;
  }

  *records(isLast: boolean): Iterable<HistoryRecord> {
    const text = this.#text;
    this.#break = text.indexOf('\n');
    for (let start = endOf(GAP, text, 0); start < text.length; start = endOf(GAP, text, this.#position)) {
      this.#advance(start);
      const [first, list, line] = [text[start]!, this.#list, this.#line];
      if (list === 'closed') throw this.#error(start, 'has text after the end of the list of operations');
      if (list === 'possible' && '[('.includes(first)) this.#list = { opener: first, line };
      else if (typeof list === 'object' && first === CLOSERS[list.opener]) this.#list = 'closed';
      if (this.#list !== list) {
        this.#advance(start + 1);
        continue;
      }
      const form = this.#form(start, isLast);
      if (form === undefined) return;
      const fields = this.#parsed(form, start);
      this.#advance(form.end);
      if (fields === undefined) continue;
      if (list === 'possible') this.#list = 'absent';
      yield { fields, line };
    }
    if (!isLast || typeof this.#list !== 'object') return;
    const problem = `has a "${this.#list.opener}" that is never closed; the file may be cut off`;
    throw new HistoryError(`${this.#name} line ${this.#list.line}`, undefined, problem);
  }

  /** @returns undefined if the rest of the form has not arrived yet */
  #form(start: number, isLast: boolean): Form | undefined {
    const text = this.#text;
    const isJson = endOf(JSON_START, text, start) > start;
    const outer: Level = { at: start, isMap: false, count: 0, discards: 0 };
    const levels = [outer];
    let [rewritten, copied, level] = ['', start, outer];
    for (let at = start, end = start; at < text.length; at = end) {
      const first = text[at]!;
      end = at + 1;
      if (first <= ' ' || first === ',' || (isJson && first === ':')) continue;
      if (first === '{' || first === '[' || first === '(') {
        level = { at, isMap: first === '{' && !isJson && text[at - 1] !== '#', count: 0, discards: 0 };
        if (levels.push(level) > MAX_LEVELS)
          throw this.#error(at, `is nested more than ${MAX_LEVELS} levels deep`);
        continue;
      }
      let token: string | undefined;
      if (first === '}' || first === ']' || first === ')') {
        this.#close(level === outer ? undefined : level, at);
        levels.pop();
        level = levels.at(-1)!;
      } else if (first === '"') end = endOfString(text, at);
      else {
        end = endOfToken(text, at, isJson);
        if (end >= text.length && !isLast) break;
        token = replacement(text, at, end, isJson);
      }
      if (end > text.length) break;
      if (token !== undefined) [rewritten, copied] = [rewritten + text.slice(copied, at) + token, end];
      if (first === '#' && text[at + 1] === '_') level.discards += 1;
      // A comment or a tag is no value.
      if (first === ';' || (first === '#' && text[at + 1] !== '#')) continue;
      if (level.discards > 0) level.discards -= 1;
      else level.count += 1;
      if (level === outer && level.discards === 0)
        return { text: rewritten + text.slice(copied, end), end, isJson };
    }
    if (!isLast && text.length - start < MAX_CHARACTERS) return undefined;
    const problem = 'the operation that begins here never ends; a closing bracket or quote is missing';
    throw this.#error(start, `is not ${isJson ? 'JSON' : 'EDN'}: ${problem}`);
  }

  #close(level: Level | undefined, at: number): void {
    const closer = this.#text[at];
    if (level === undefined) throw this.#error(at, `has a "${closer}" that closes nothing`);
    const expected = CLOSERS[this.#text[level.at]!];
    if (closer !== expected) {
      const opened = `"${this.#text[level.at]}" of line ${this.#lineOf(level.at)}`;
      throw this.#error(at, `has a "${closer}", but the ${opened} needs a "${expected}"`);
    }
    if (level.discards > 0) throw this.#error(at, 'has a "#_" without a value after it');
    if (level.isMap && level.count % 2 !== 0)
      throw this.#error(level.at, 'has a map in which a key has no value');
  }

  /** @returns undefined for a form that `#_` has removed */
  #parsed({ text, isJson }: Form, start: number): HistoryRecord['fields'] | undefined {
    let value: Json | undefined;
    try {
      value = isJson ? JSON.parse(text) : (jsonOf(parseEDNString(`[${text} ]`, EDN_OPTIONS)) as Json[])[0];
    } catch (error) {
      throw this.#error(start, `is not ${isJson ? 'JSON' : 'EDN'}: ${(error as Error).message}`);
    }
    if (value === undefined || isMap(value)) return value;
    const problem = `is ${show(value)}; an event is a JSON object or an EDN map`;
    const advice = TEXT_FORM.test(this.#text.slice(start, start + SEARCHED_CHARACTERS))
      ? `This is Jepsen's text form (history.txt, or a log), which cannot be read. Use the history.edn of the same run, with events such as ${EXAMPLE}`
      : `A history is EDN, JSON or JSON lines, with events such as ${EXAMPLE}`;
    throw this.#error(start, `${problem}. ${advice}`);
  }

  #advance(to: number): void {
    for (; this.#break >= 0 && this.#break < to; this.#line += 1)
      this.#break = this.#text.indexOf('\n', this.#break + 1);
    this.#position = to;
  }

  #lineOf(at: number): number {
    return this.#line + this.#text.slice(this.#position, at).split('\n').length - 1;
  }

  #error(at: number, problem: string): HistoryError {
    return new HistoryError(`${this.#name} line ${this.#lineOf(at)}`, undefined, problem);
  }
}

function endOf(pattern: RegExp, text: string, at: number): number {
  pattern.lastIndex = at;
  return pattern.test(text) ? pattern.lastIndex : at;
}

/** @returns a place beyond the end of the text if the string is not closed */
function endOfString(text: string, start: number): number {
  let at = start + 1;
  while (at < text.length && text[at] !== '"') at += text[at] === '\\' ? 2 : 1;
  return at + 1;
}

/** A comment counts as a token. */
function endOfToken(text: string, at: number, isJson: boolean): number {
  if (isJson) return endOf(JSON_TOKEN, text, at + 1);
  if (text[at] === ';') return text.indexOf('\n', at) + 1 || text.length;
  if (text[at] === '#' && text[at + 1] === '_') return at + 2;
  if (text[at] === '\\' && !/\w/.test(text[at + 1] ?? '')) return at + 2;
  // The `#` of a set may touch the tag before it.
  const end = endOf(EDN_TOKEN, text, at + 1);
  return Math.max(at + 1, text[end - 1] === '#' && text[end] === '{' ? end - 1 : end);
}

/** The text that the library gets for a token; undefined if it gets the token itself. */
function replacement(text: string, at: number, end: number, isJson: boolean): string | undefined {
  const first = text[at];
  if (!isJson && (first === ';' || first === '#' || first === '\\')) {
    if (first === '\\') return end - at === 2 ? ` ${JSON.stringify(text[at + 1])} ` : undefined;
    // `##Inf` and `##NaN` have no JSON value.
    if (text.startsWith('##', at)) return JSON.stringify(text.slice(at, end));
    return text.startsWith('#_', at) ? ' #_ ' : text.startsWith('#{', at) ? ' #' : ' ';
  }
  if ((end - at < 16 && text[end - 1] !== 'N') || !LONG_INTEGER.test(text.slice(at, end))) return undefined;
  const digits = String(BigInt(text.slice(at, end).replace('N', '')));
  return Number.isSafeInteger(Number(digits)) ? digits : `{"$integer"${isJson ? ':' : ' '}"${digits}"}`;
}

const EDN_OPTIONS = {
  keywordAs: 'string',
  symbolAs: 'string',
  charAs: 'string',
  listAs: 'array',
  setAs: 'array',
} as const;

/** The library gives a map as a list of pairs, because its own conversion to objects takes quadratic time. */
function jsonOf(value: unknown): Json {
  if (typeof value !== 'object' || value === null) return value as Json;
  if (Array.isArray(value)) return value.map(jsonOf);
  const pairs = (value as { readonly map: readonly (readonly [unknown, unknown])[] }).map;
  const fields: { [name: string]: Json } = {};
  for (const [key, member] of pairs) {
    const name = typeof key === 'string' ? key : JSON.stringify(jsonOf(key));
    if (name === '__proto__')
      Object.defineProperty(fields, name, { value: jsonOf(member), enumerable: true });
    else fields[name] = jsonOf(member);
  }
  return fields;
}
