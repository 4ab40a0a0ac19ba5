import { fromJson, parseJson } from '../../../machines/util/parse-json.ts';
import { truncated } from '../../core/util/format.ts';
import { isFields } from '../../core/wire/values.ts';

/** A message, as it stands on a line: sender, receiver and body. */
export type MaelstromMessage = { readonly src: string; readonly dest: string; readonly body: Body };

export type Body = {
  readonly type: string;
  readonly msg_id?: number;
  readonly in_reply_to?: number;
  readonly [field: string]: unknown;
};

/** The maximum nesting depth. Deeper values would overflow the checkers' stack. */
const MAX_DEPTH = 1000;

/** A string, or a bracket outside of strings. */
const TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\]]/gs;

/** A message with its text as JSON. `oddity` says how the line differed from that text. */
export type ParsedLine = {
  readonly message: MaelstromMessage;
  readonly text: string;
  readonly oddity?: string | undefined;
};

/**
 * Reads a line that a node wrote, as strictly as Maelstrom. It checks the envelope; only clients check bodies.
 * @returns the message, or a sentence that says what is wrong with it
 */
export function readMessage(line: string): ParsedLine | { readonly problem: string } {
  const { value, text, oddity } = parseLeniently(line);
  if (value === undefined)
    return { problem: `wrote a line that is not JSON: ${truncated(line)} (write logs to stderr)` };
  const problem =
    line.length > 2 * MAX_DEPTH && isDeeper(value, MAX_DEPTH)
      ? `wrote JSON that is nested deeper than ${MAX_DEPTH} levels`
      : findEnvelopeProblem(value);
  if (problem !== undefined) return { problem: `${problem}: ${truncated(line)}` };
  const message = value as MaelstromMessage;
  if (typeof message.body.type === 'string') return { message, text, oddity };
  // Counts and traces need a type. The receiver gets the text as it was written.
  return { message: { ...message, body: { ...message.body, type: 'untyped' } }, text, oddity };
}

/** Maelstrom's parser, Cheshire, takes raw control characters in strings, and stops after the first value. */
function parseLeniently(line: string): Omit<ParsedLine, 'message'> & { readonly value: unknown } {
  const value = parseJson(line);
  if (value !== undefined || !line.trimStart().startsWith('{')) return { value, text: line };
  const end = listOuterTokens(line).find(({ 0: token }) => token === '}')?.index ?? line.length;
  const text = line
    .slice(0, end + 1)
    .replace(TOKENS, (token) => token.replace(/[^ -\uffff]/g, (raw) => JSON.stringify(raw).slice(1, -1)));
  const oddity =
    line.slice(end + 1).trim() === ''
      ? 'wrote a control character in a string without an escape; Maelstrom allows it'
      : 'wrote more text after a message on the same line; that text was ignored, as in Maelstrom';
  return { value: parseJson(text), text, oddity: `${oddity}: ${truncated(line)}` };
}

/** The strings directly within the outermost object of a text, and the bracket that closes this object. */
function listOuterTokens(text: string): RegExpExecArray[] {
  let depth = 0;
  return [...text.matchAll(TOKENS)].filter(({ 0: token }) => {
    if (token.startsWith('"')) return depth === 1;
    depth += token === '{' || token === '[' ? 1 : -1;
    return depth === 0;
  });
}

/**
 * The text of a message with the `id` that Maelstrom puts beside `src`, `dest` and `body`. All else keeps its text, so
 * that no number is rounded.
 * @param hasId whether the sender wrote an `id`, which is replaced
 */
export function withId(text: string, id: number, hasId: boolean): string {
  for (const { 0: token, index } of hasId ? listOuterTokens(text) : []) {
    const rest = text.slice(index + token.length);
    if (/^\s*:/.test(rest) && fromJson(token) === 'id')
      return `${text.slice(0, index)}"id":${id}${rest.replace(/^[^,}]*/, '')}`;
  }
  return `{"id":${id},${text.slice(text.indexOf('{') + 1)}`;
}

function isDeeper(value: unknown, levels: number): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return levels === 0 || Object.values(value).some((part) => isDeeper(part, levels - 1));
}

function findEnvelopeProblem(message: unknown): string | undefined {
  if (!isFields(message)) return 'wrote a line that is JSON but not a message';
  for (const field in message) {
    if (field === 'src' || field === 'dest' || field === 'body' || field === 'id') continue;
    return `wrote a message with the unknown field ${JSON.stringify(field)} beside src, dest and body`;
  }
  if (typeof message.dest !== 'string') return 'wrote a message whose "dest" is not a string';
  if (typeof message.src !== 'string') return 'wrote a message whose "src" is not a string';
  if ('id' in message && !Number.isInteger(message.id)) return 'wrote a message whose "id" is not an integer';
  return isFields(message.body) ? undefined : 'wrote a message whose "body" is not an object';
}

/**
 * The body of a message with its integers beyond 2^53 as `{"$integer": "digits"}`. As numbers they would be rounded,
 * and different ids of 64 bits would seem equal.
 * @param line the text of the message
 */
export function exactBody({ body }: MaelstromMessage, line: string): Body {
  if (!hasHugeNumber(body)) return body;
  const wrapped = line.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g, (token) =>
    /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `{"$integer":"${token}"}` : token,
  );
  return { ...(fromJson(wrapped) as MaelstromMessage).body, type: body.type };
}

/** Looks at the values, because searching the text of a long string would take longer than parsing it. */
function hasHugeNumber(value: unknown): boolean {
  if (typeof value === 'number') return Math.abs(value) > Number.MAX_SAFE_INTEGER;
  return typeof value === 'object' && value !== null && Object.values(value).some(hasHugeNumber);
}

/** The text of a message that may have parts of an {@link exactBody}. */
export function exactLine(message: MaelstromMessage): string {
  return JSON.stringify(message).replace(/\{"\$integer":"(-?\d+)"\}/g, '$1');
}
