/** The header that carries a session token to and from the conflict store. */
export const SESSION = 'actorum-session';

/**
 * The header that carries the signed timestamp of a write in mode `lww`, as `SECONDS:SIGNATURE`. A write that sends one
 * back gets a higher timestamp.
 */
export const STAMP = 'actorum-stamp';

/** A request with a lower `Actorum-Timeout-Ms` does not wait until its node has seen the token. */
export const LEAST_TIME_TO_WAIT_MS = 1000;

/** The text of the error for a token that no node will ever accept. */
export function describeRefusedToken(problem: string): string {
  return `the session token ${problem}. Discard it, also from a cookie, and repeat the request with a new session`;
}
