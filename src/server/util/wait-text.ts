import type { OpenInvocation } from '../../client/snapshots.ts';
import { counted, formatNumber } from '../../core/util/index.ts';

const UNITS = [
  ['day', 86_400_000],
  ['hour', 3_600_000],
  ['minute', 60_000],
  ['second', 1000],
] as const;

/** A period in the largest unit that needs no rounding, such as `1 day` or `90 minutes`. */
function formatPeriod(ms: number): string {
  const [unit, size] = UNITS.find(([, one]) => ms % one === 0) ?? ['millisecond', 1];
  return counted(ms / size, unit);
}

/**
 * Says what an invocation is doing, for the command line and the console.
 * @param until formats the time from now to a time in milliseconds since 1970
 */
export function describeWait(
  { waitsFor, limit, rate, retryAt }: Pick<OpenInvocation, 'waitsFor' | 'limit' | 'rate' | 'retryAt'>,
  until: (ms: number) => string,
): string {
  if (waitsFor === 'retry') return `next attempt in ${until(retryAt!)}`;
  if (waitsFor === 'restart') return 'waiting for its restart';
  if (rate !== undefined) {
    const orSlot = limit ? ` or a slot (concurrency ${formatNumber(limit.value)})` : '';
    return `waiting for its rate (${formatNumber(rate.starts)} in ${formatPeriod(rate.periodMs)})${orSlot}`;
  }
  if (waitsFor !== 'slot') return waitsFor ?? 'running';
  if (!limit) return 'waiting for a slot';
  const option = limit.option === 'concurrency' ? 'concurrency' : 'a share of --max-promises';
  return `waiting for a slot (${option} ${formatNumber(limit.value)})`;
}
