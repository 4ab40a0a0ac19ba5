import { asObject } from '../../core/util/containers.ts';
import type { FaultBand } from '../faults/fault.ts';
import type { HistoryEvent, Period } from '../histories/history.ts';
import { show } from '../histories/json.ts';
import { invalid } from '../histories/operations.ts';
import { excuseStopped } from './user-protocol.ts';
import { type CheckContext, type HistoryVerdict, toBasic, type Workload } from './workload.ts';

/**
 * A history of `actorum test` ends with an event that has what its operations do not show: whether the run requires less
 * than the checker of its workload does, and the periods of its load and its faults. `actorum verify` follows it.
 */

const CHECKER = 'checker';

/** Times are milliseconds since the run began. */
export type RunPeriods = {
  /** Null if the run ended before its load did. */
  readonly load: Period | null;
  readonly faults: readonly FaultBand[];
};

/**
 * The event for the end of a history; none for an empty one.
 * @param stopped the nodes that have crashed for good, as their protocol allows
 */
export function describeChecker(
  workload: Workload,
  history: readonly HistoryEvent[],
  stopped: readonly string[],
  { load, faults }: RunPeriods,
): HistoryEvent[] {
  const last = history.at(-1);
  if (last === undefined) return [];
  const value = { basic: workload.check === workload.basic?.check, stopped: [...stopped], load, faults };
  return [
    { index: history.length, timeMs: last.timeMs, process: 'nemesis', type: 'info', f: CHECKER, value },
  ];
}

export function isCheckerEvent({ process, f }: HistoryEvent): boolean {
  return process === 'nemesis' && f === CHECKER;
}

/**
 * The periods in a checker event; null if it has none.
 * @throws HistoryError if they are malformed
 */
export function readPeriods(event: HistoryEvent): RunPeriods | null {
  const { load, faults } = asObject<RunPeriods>(event.value);
  if (load === undefined) return null;
  const isLoad = load === null || (Number.isFinite(load.fromMs) && Number.isFinite(load.toMs));
  if (isLoad && Array.isArray(faults) && faults.every(isFaultBand)) return { load, faults };
  const problem = `is ${show(event.value)}; its "load" and "faults" must be as actorum test wrote them. Remove this event to check the history without them`;
  throw invalid(event, 'value', problem);
}

function isFaultBand(value: unknown): value is FaultBand {
  const { fault, nodes, text, fromMs, toMs } = asObject(value);
  const areTexts = Array.isArray(nodes) && [fault, text, ...nodes].every((one) => typeof one === 'string');
  return areTexts && Number.isFinite(fromMs) && (toMs === null || Number.isFinite(toMs));
}

/** Checks a history as the run that has recorded it did. */
export function checkAsRecorded(
  workload: Workload,
  history: readonly HistoryEvent[],
  context: CheckContext,
): HistoryVerdict {
  const last = history.at(-1);
  if (last === undefined || !isCheckerEvent(last)) return workload.check(history, context);
  const { basic, stopped } = asObject(last.value);
  const events = excuseStopped(workload, history.slice(0, -1), Array.isArray(stopped) ? stopped : []);
  return (basic === true ? toBasic(workload) : workload).check(events, context);
}
