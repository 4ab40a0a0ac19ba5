/** A write to the conflict store: an incarnation of a node, its event number, and that node's signature. */
export type SignedEvent = readonly [actor: string, count: number, signature: string];

/**
 * A token of the conflict store: the session's latest write at each incarnation, oldest first. Each event has its own
 * signature, so that a client can join the tokens of concurrent writes.
 */
export type ClockToken = readonly SignedEvent[];

/** A log index, or the session's writes to the conflict store. A new session has the index 0 on every store. */
export type SessionToken = number | ClockToken;

/** Browsers limit a cookie to 4,096 bytes, including its name. */
export const MAX_TOKEN_LENGTH = 4000;
/** A node omits the oldest events of a longer token. That leaves room for the events of concurrent writes. */
export const MAX_ISSUED_LENGTH = MAX_TOKEN_LENGTH / 2;

const INDEX_PATTERN = /^\d{1,16}$/;
const CLOCK_PATTERN = /^(?:[\w.-]+@\w+:[1-9]\d{0,15}:[\w.-]+~)+$/;

/** Returns a text such as `17` or `n1@k3x:5120:SIGNATURE~`, and `0` for no events. A cookie needs no escapes for it. */
export function formatToken(token: SessionToken): string {
  if (typeof token === 'number') return String(token);
  return token.map(([actor, count, signature]) => `${actor}:${count}:${signature}~`).join('') || '0';
}

/** The inverse of `formatToken`. Returns null for any other text, in time linear in at most `MAX_TOKEN_LENGTH`. */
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
