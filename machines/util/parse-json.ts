import type { Json } from './json.ts';

/**
 * Parses JSON like `JSON.parse`, which no other code may call because of a bug in Node 26.10. There,
 * `JSON.parse` can replace a field name that contains an escape with a name from an earlier text, which may be another
 * user's. This function works around that.
 * @throws SyntaxError
 */
export function fromJson(text: string): unknown {
  const value = JSON.parse(text);
  return CONFUSES_NAMES && hasEscapedName(text) ? parseWithAliases(text) : value;
}

const CONFUSES_NAMES = confusesNames();

/**
 * Tests whether this version of Node has the `JSON.parse` bug that `fromJson` works around. The bug appears only if V8
 * knows exactly one successor of an object's shape. So the probe uses a number of fields that other objects rarely
 * have.
 */
function confusesNames(): boolean {
  const fields = Array.from({ length: 47 }, (_, number) => `"probe${number}":0`).join();
  const [earlier, later] = ['\\', '\n'].map((name) => JSON.parse(`{${fields},${JSON.stringify(name)}:0}`));
  return Object.keys(earlier).at(-1) === Object.keys(later).at(-1);
}

/** Matches the colon that follows a field name, at a given position of a JSON text. */
const COLON = /\s*:/y;

/** A fast filter that matches at the end of each field name that contains an escape, and seldom elsewhere. */
const MAYBE_ESCAPED_NAME = /"[ \t\n\r:](?<=\\.[^"\\]*".)/s;

/** Whether a valid JSON text has a field name that contains a backslash escape. */
function hasEscapedName(text: string): boolean {
  const first = text.indexOf('\\');
  // Stored records often have JSON inside strings, with many escaped quotes. Visiting each of those would add 40 % to
  // the time of parsing, so a regular expression rules out most such texts first.
  if (first < 0 || (text[first + 1] === '"' && !MAYBE_ESCAPED_NAME.test(text))) return false;
  for (let at = first; at >= 0; at = text.indexOf('\\', at)) {
    at = findStringEnd(text, at);
    if (isBeforeColon(text, at)) return true;
  }
  return false;
}

/** Returns the position after the closing quote of the string that contains `from`. */
function findStringEnd(text: string, from: number): number {
  for (let quote = text.indexOf('"', from); ; quote = text.indexOf('"', quote + 1)) {
    let backslashes = 0;
    while (text[quote - 1 - backslashes] === '\\') backslashes += 1;
    if (backslashes % 2 === 0) return quote + 1;
  }
}

function isBeforeColon(text: string, at: number): boolean {
  COLON.lastIndex = at;
  return COLON.test(text);
}

/**
 * Parses valid JSON without letting `JSON.parse` see an escaped field name, which it could confuse with another. It
 * replaces each name by a plain alias, parses that text, and then restores the names.
 */
function parseWithAliases(text: string): unknown {
  const aliases = new Map<string, string>();
  const pieces: string[] = [];
  let copied = 0;
  for (let start = text.indexOf('"'), end = 0; start >= 0; start = text.indexOf('"', end)) {
    end = findStringEnd(text, start + 1);
    if (!isBeforeColon(text, end)) continue;
    const name: string = JSON.parse(text.slice(start, end));
    if (!aliases.has(name)) aliases.set(name, `"#${aliases.size}"`);
    pieces.push(text.slice(copied, start), aliases.get(name)!);
    copied = end;
  }
  const names = [...aliases.keys()];
  const root = [JSON.parse(pieces.join('') + text.slice(copied))];
  // A reviver would overflow the stack on texts that `JSON.parse` accepts.
  const holders: object[] = [root];
  for (const holder of holders as { [name: string]: unknown }[]) {
    for (const [place, part] of Object.entries(holder)) {
      if (typeof part !== 'object' || part === null) continue;
      const restored = Array.isArray(part)
        ? part
        : Object.fromEntries(
            Object.entries(part).map(([alias, field]) => [names[Number(alias.slice(1))], field]),
          );
      holder[place] = restored;
      holders.push(restored);
    }
  }
  return root[0];
}

/** The value of a JSON text; undefined if the text is not JSON. */
export function parseJson(text: string): Json | undefined {
  try {
    return fromJson(text) as Json;
  } catch {
    return undefined;
  }
}
