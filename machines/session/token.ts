/**
 * Identifies one write to the conflict store in a session token. It has the incarnation of the node that took the
 * write, the write's event number there, and that node's signature.
 */
export type SignedEvent = readonly [actor: string, count: number, signature: string];

/**
 * A session token of the conflict store lists the session's latest write at each incarnation of a node, oldest first.
 * Each write has its own signature, so that a client can merge the tokens of concurrent writes.
 */
export type ClockToken = readonly SignedEvent[];

/**
 * A session token is a log index, or a list of the session's writes on the conflict store. A new session has the token
 * 0 on every store.
 */
export type SessionToken = number | ClockToken;

/**
 * The maximum length of a session token as text. It must fit into a cookie, which browsers limit to 4,096 bytes
 * including its name.
 */
export const MAX_TOKEN_LENGTH = 4000;
/**
 * The maximum length of a token that a node issues. The node omits the oldest writes from a longer one. The other half
 * of `MAX_TOKEN_LENGTH` is left for the client, which merges the tokens of concurrent writes.
 */
export const MAX_ISSUED_LENGTH = MAX_TOKEN_LENGTH / 2;

const INDEX_PATTERN = /^\d{1,16}$/;
const CLOCK_PATTERN = /^(?:[\w.-]+@\w+:[1-9]\d{0,15}:[\w.-]+~)+$/;

/**
 * Formats a session token as text, such as `17` or `n1@k3x:5120:SIGNATURE~`. An empty list of writes becomes `0`. The
 * text can go into a cookie without escaping.
 */
export function formatToken(token: SessionToken): string {
  if (typeof token === 'number') return String(token);
  return token.map(([actor, count, signature]) => `${actor}:${count}:${signature}~`).join('') || '0';
}

/**
 * Parses a text that `formatToken` has produced, and returns null for any other. The text may come from an attacker, so
 * the time is linear, and a text longer than `MAX_TOKEN_LENGTH` is rejected at once.
 */
export function parseToken(text: string): SessionToken | null {
  if (INDEX_PATTERN.test(text)) return Number.isSafeInteger(Number(text)) ? Number(text) : null;
  if (text.length > MAX_TOKEN_LENGTH || !CLOCK_PATTERN.test(text)) return null;
  const entries = text.slice(0, -1).split('~');
  const events = entries.map((entry): SignedEvent => {
    const [actor = '', count, signature = ''] = entry.split(':');
    return [actor, Number(count), signature];
  });
  return events.every(([, count]) => Number.isSafeInteger(count)) ? events : null;
}
