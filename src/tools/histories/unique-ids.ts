import type { HistoryEvent } from './history.ts';
import { canonicalJson, show } from './json.ts';
import { operations, type RecordedOperation } from './operations.ts';
import { type CheckResult, contradiction, Problems } from './problems.ts';

export type UniqueIdsResult = CheckResult & {
  /** The number of distinct ids. */
  readonly ids: number;
};

/**
 * Checks that no id was given out twice (`duplicate-id`). An id is the `value` of an `ok` event, and may be any JSON.
 * @throws HistoryError when the events are not a valid history
 */
export function checkUniqueIds(events: readonly HistoryEvent[]): UniqueIdsResult {
  const problems = new Problems();
  const firsts = new Map<string, RecordedOperation>();
  for (const operation of operations(events, false)) {
    if (operation.outcome !== 'ok') continue;
    const id = operation.completion?.value ?? null;
    const first = firsts.getOrInsert(canonicalJson(id), operation);
    if (first === operation) continue;
    problems.add('duplicate-id', () => {
      const label = `${operation.f} → ${show(id)}`;
      return contradiction(`The id ${show(id)} was given out twice`, [[first, label]], [operation, label]);
    });
  }
  return { ...problems.result(firsts.size > 0), ids: firsts.size };
}
