/**
 * The most results that the Raft store keeps for one series of numbered idempotency keys. Beyond that, it forgets the
 * oldest result, and refuses all lower numbers.
 */
export const MAX_RESULTS = 10_000;

/** Escapes the characters of an idempotency key that an HTTP header cannot carry. A second call changes nothing. */
export function escapeKey(text: string): string {
  return text.replace(/[^ -~]|^ | $/g, (unit) => `%${unit.charCodeAt(0).toString(16).padStart(4, '0')}`);
}
