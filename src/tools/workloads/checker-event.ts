import type { HistoryEvent } from '../histories/history.ts';
import { excuseStopped } from './user-protocol.ts';
import { type CheckContext, type HistoryVerdict, toBasic, type Workload } from './workload.ts';

/**
 * `actorum test` requires less of some runs than the checker of their workload does. Their histories then end with an
 * event that says so, and `actorum verify` follows it.
 */

const CHECKER = 'checker';

/**
 * The event for the end of a history; none if the usual checker applies.
 * @param stopped the nodes that have crashed for good, as their protocol allows
 */
export function describeChecker(
  workload: Workload,
  history: readonly HistoryEvent[],
  stopped: readonly string[],
): HistoryEvent[] {
  const basic = workload.check === workload.basic?.check;
  if (!basic && excuseStopped(workload, history, stopped) === history) return [];
  const timeMs = history.at(-1)?.timeMs ?? 0;
  const value = { basic, stopped: [...stopped] };
  return [{ index: history.length, timeMs, process: 'nemesis', type: 'info', f: CHECKER, value }];
}

export function isCheckerEvent({ process, f }: HistoryEvent): boolean {
  return process === 'nemesis' && f === CHECKER;
}

/** Checks a history as the run that has recorded it did. */
export function checkAsRecorded(
  workload: Workload,
  history: readonly HistoryEvent[],
  context: CheckContext,
): HistoryVerdict {
  const last = history.at(-1);
  if (last === undefined || !isCheckerEvent(last)) return workload.check(history, context);
  const { basic, stopped } = Object(last.value);
  const events = excuseStopped(workload, history.slice(0, -1), Array.isArray(stopped) ? stopped : []);
  return (basic === true ? toBasic(workload) : workload).check(events, context);
}
