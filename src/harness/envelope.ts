import { excerpt, isObject } from '../workloads/replies.ts';

/** A message, as it stands on a line: sender, receiver and body. */
export type Message = { readonly src: string; readonly dest: string; readonly body: Body };

export type Body = {
  readonly type: string;
  readonly msg_id?: number;
  readonly in_reply_to?: number;
  readonly [field: string]: unknown;
};

/** Checkers and reports walk values recursively. */
const MOST_LEVELS = 1000;

/**
 * Reads a line that a node wrote, as strictly as Maelstrom.
 *
 * @param takesAnyBody whether a receiver is a node or a service. Maelstrom does not check the bodies that these get
 * @returns the message, or a sentence that says what is wrong with it
 */
export function readMessage(
  text: string,
  takesAnyBody = (_dest: string) => false,
): Message | { readonly problem: string } {
  let message: unknown;
  try {
    message = JSON.parse(text);
  } catch {
    return { problem: `wrote a line that is not JSON: ${excerpt(text)} (write logs to stderr)` };
  }
  const problem =
    text.length > 2 * MOST_LEVELS && isDeeper(message, MOST_LEVELS)
      ? `wrote JSON that is nested deeper than ${MOST_LEVELS} levels`
      : problemOf(message, takesAnyBody);
  if (problem !== undefined) return { problem: `${problem}: ${excerpt(text)}` };
  const valid = message as Message;
  // Counts and traces need a type. The receiver gets the line as it was written.
  return typeof valid.body.type === 'string' ? valid : { ...valid, body: { ...valid.body, type: 'untyped' } };
}

function isDeeper(value: unknown, levels: number): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return levels === 0 || Object.values(value).some((part) => isDeeper(part, levels - 1));
}

function problemOf(message: unknown, takesAnyBody: (dest: string) => boolean): string | undefined {
  if (!isObject(message)) return 'wrote a line that is JSON but not a message';
  for (const field in message) {
    if (field === 'src' || field === 'dest' || field === 'body' || field === 'id') continue;
    return `wrote a message with the unknown field ${JSON.stringify(field)} beside src, dest and body`;
  }
  if (typeof message.dest !== 'string') return 'wrote a message whose "dest" is not a string';
  if (typeof message.src !== 'string') return 'wrote a message whose "src" is not a string';
  const { body } = message;
  if (!isObject(body)) return 'wrote a message whose "body" is not an object';
  if (takesAnyBody(message.dest)) return undefined;
  if (typeof body.type !== 'string') return 'wrote a message whose "body.type" is not a string';
  // Some libraries write null for an absent id. Maelstrom delivers such messages.
  if (!Number.isInteger(body.msg_id ?? 0)) return 'wrote a message whose "msg_id" is not an integer';
  if (!Number.isInteger(body.in_reply_to ?? 0)) {
    return 'wrote a message whose "in_reply_to" is not an integer';
  }
  return undefined;
}

/**
 * The body of a message with its integers beyond 2^53 as `{"$integer": "digits"}`. As numbers they would be rounded,
 * and different ids of 64 bits would seem equal.
 * @param line the text of the message
 */
export function exactBody({ body }: Message, line: string): Body {
  if (!hasHugeNumber(body)) return body;
  const wrapped = line.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g, (token) =>
    /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `{"$integer":"${token}"}` : token,
  );
  return { ...(JSON.parse(wrapped) as Message).body, type: body.type };
}

/** Looks at the values, because searching the text of a long string would take longer than parsing it. */
function hasHugeNumber(value: unknown): boolean {
  if (typeof value === 'number') return Math.abs(value) > Number.MAX_SAFE_INTEGER;
  return typeof value === 'object' && value !== null && Object.values(value).some(hasHugeNumber);
}

/** The text of a message that may have parts of an {@link exactBody}. */
export function exactLine(message: Message): string {
  return JSON.stringify(message).replace(/\{"\$integer":"(-?\d+)"\}/g, '$1');
}
