/**
 * The most results that the Raft store keeps for one series of numbered idempotency keys. Beyond that, it forgets the
 * oldest result, and refuses all lower numbers.
 */
export const MAX_RESULTS = 10_000;
