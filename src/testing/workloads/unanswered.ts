import { group, pairs } from 'd3-array';
import type { FaultBand } from '../faults/fault.ts';
import { type HistoryEvent, hasDefiniteResult } from '../histories/history.ts';
import { canonicalJson } from '../histories/json.ts';
import { operations } from '../histories/operations.ts';
import type { RequestedOperation } from './workload.ts';

/** The end of a history, in which neither a fault nor a timeout that changes the leader can have cost a reply. */
export type QuietPeriod = {
  readonly events: readonly HistoryEvent[];
  /** Whether the nodes need no time to start. Otherwise each may ignore requests until it has served one. */
  readonly servesAtOnce: boolean;
};

/** The invocations without a reply, at nodes that had begun to serve. */
export function listUnanswered(period: QuietPeriod | null): HistoryEvent[] {
  if (period === null) return [];
  const serving = new Set<HistoryEvent['node']>();
  const open = new Map<HistoryEvent['process'], HistoryEvent>();
  const unanswered = new Set<HistoryEvent>();
  for (const event of period.events) {
    const invocation = open.get(event.process);
    if (event.type === 'invoke') {
      open.set(event.process, event);
      if (period.servesAtOnce || serving.has(event.node)) unanswered.add(event);
    } else if (invocation !== undefined && event.error !== 'no reply') {
      unanswered.delete(invocation);
      if (hasDefiniteResult(event)) serving.add(event.node);
    }
  }
  return [...unanswered];
}

/**
 * The indexes of the invocations that a fault may have delayed until their clients sent the next request. A node may
 * keep only the latest request of each client, as a session table does.
 */
export function listSuperseded(history: readonly HistoryEvent[], faults: readonly FaultBand[]): number[] {
  const mayDelay = (request: HistoryEvent, next: HistoryEvent) =>
    faults.some(({ fault, fromMs, toMs }) => {
      if (fault === 'clock-skew' || fromMs > next.timeMs) return false;
      // Late messages outlast their fault.
      return fault === 'late' || toMs === null || toMs >= request.timeMs;
    });
  return [...group(operations(history, false), ({ invocation }) => invocation.client).values()]
    .flatMap((own) => pairs(own))
    .filter(
      ([one, next]) => one.completion?.error === 'no reply' && mayDelay(one.invocation, next.invocation),
    )
    .map(([{ invocation }]) => invocation.index);
}

/** Whether the same node is responsible for both operations. Without a key, any argument may select a shard. */
export function isSameTarget(a: RequestedOperation, b: RequestedOperation): boolean {
  const targetOf = ({ f, key, value = null }: RequestedOperation) => canonicalJson([f, key ?? value]);
  return targetOf(a) === targetOf(b);
}
