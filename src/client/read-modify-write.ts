import type { Lifetime } from './lifetime.ts';
import { DEFAULT_DEADLINE_MS } from './options.ts';
import { after, randomBits } from './platform.ts';

/** The waits of `update` and `merge` between their requests. They count for the deadline, and take no place in the window. */

type Operation = { readonly type: string; readonly key: string; readonly attempts: number };

/** The longest pause after a conflict, in lost rounds and as a share of the remaining time. */
const MAX_PAUSE = { rounds: 16, share: 0.2 } as const;

/**
 * Waits for the result of the caller's function.
 * @throws RequestFailed if the operation ends first
 */
export async function awaitResult<T>(
  lifetime: Lifetime,
  operation: Operation,
  result: T | Promise<T>,
): Promise<T> {
  const promise = Promise.resolve(result);
  const settled = Promise.allSettled([promise]);
  // The function may be waiting for an update that is queued behind this one.
  const patienceMs = Math.min(lifetime.leftMs, DEFAULT_DEADLINE_MS) / 2;
  const stopTimer = after(patienceMs, () => lifetime.ticket?.leaveSeries());
  await lifetime.wait(Number.POSITIVE_INFINITY, (done) => void settled.then(done));
  stopTimer();
  if (!lifetime.isOver && lifetime.leftMs > 0) return await promise;
  throw giveUp(lifetime, operation, undefined, 'its function has not returned in time');
}

/**
 * Pauses for a random time after a conflict with another client.
 * @param roundMs how long the function and the refused write took
 * @throws RequestFailed with status 412 if the deadline could interrupt the next write, whose outcome would be unknown
 */
export async function yieldToRivals(
  lifetime: Lifetime,
  operation: Operation,
  roundMs: number,
): Promise<void> {
  lifetime.renew();
  const rounds = Math.min(MAX_PAUSE.rounds, 2 ** operation.attempts);
  const mostMs = Math.min(MAX_PAUSE.share * Math.min(lifetime.leftMs, DEFAULT_DEADLINE_MS), rounds * roundMs);
  await lifetime.wait(Math.ceil((mostMs * randomBits()) / 2 ** 32));
  if (lifetime.isOver || lifetime.usableMs < 0)
    throw giveUp(lifetime, operation, 412, 'other writes keep changing the key');
}

function giveUp(lifetime: Lifetime, operation: Operation, status: number | undefined, reason: string): Error {
  return lifetime.createError(
    { ...operation, applied: false, status, isTransient: true, node: undefined },
    reason,
  );
}
