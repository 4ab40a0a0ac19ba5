import type { HistoryEvent, Json } from './history.ts';
import { canonicalJson, show } from './json.ts';
import { invalid, operations } from './operations.ts';

/** Histories of registers that do not start empty, as many of Jepsen's tests have them. */

/** A value that an operation has found in a register, or has written to it. */
type Access = { readonly key: Json; readonly value: Json };

/**
 * The first value that a register had before any client had written that value, or had completed a write to it.
 * @param events the beginning of a history of `read`, `write` and `cas`, or of transactions on registers
 */
export function findInitialValue(events: readonly HistoryEvent[]): Access | undefined {
  /** The index of the first completed write of each key, and of the first invocation that writes each value. */
  const firstWriteEnd = new Map<string, number>();
  const firstWriteStart = new Map<string, number>();
  const all = operations(events, false);
  for (const { invocation, completion, outcome } of all) {
    if (outcome === 'fail') continue;
    const end = outcome === 'ok' && completion !== undefined ? completion.index : Infinity;
    for (const access of listWrites(invocation)) {
      const [key, write] = [canonicalJson(access.key), canonicalJson(access)];
      firstWriteEnd.set(key, Math.min(end, firstWriteEnd.get(key) ?? Infinity));
      if (!firstWriteStart.has(write)) firstWriteStart.set(write, invocation.index);
    }
  }
  for (const { invocation, completion, outcome } of all) {
    if (outcome !== 'ok' || completion === undefined) continue;
    const found = listReads(invocation, completion).find(
      (access) =>
        access.value !== null &&
        (firstWriteEnd.get(canonicalJson(access.key)) ?? Infinity) > invocation.index &&
        (firstWriteStart.get(canonicalJson(access)) ?? Infinity) > completion.index,
    );
    if (found !== undefined) return found;
  }
  return undefined;
}

/**
 * Rewrites transactions on registers for a checker that expects empty registers. A read of the initial value becomes a
 * read of null. The checker takes null and an unwritten 0 for an empty register, so reads of those become texts.
 *
 * @throws HistoryError when a transaction writes the initial value
 */
export function* withEmptyRegisters(events: Iterable<HistoryEvent>, initial: Json): Iterable<HistoryEvent> {
  const isInitial = (value: Json) => canonicalJson(value) === canonicalJson(initial);
  const keysWithZero = new Set<string>();
  for (const event of events) {
    for (const { key, value } of event.type === 'invoke' ? listWrites(event) : []) {
      if (value === 0) keysWithZero.add(canonicalJson(key));
      if (!isInitial(value)) continue;
      const problem = `writes ${show(initial)}, the initial value; each value of a register must be new`;
      throw invalid(event, 'value', problem);
    }
    if (event.type !== 'ok' || !Array.isArray(event.value)) {
      yield event;
      continue;
    }
    const value = event.value.map((step: Json) => {
      if (!isStep(step, 'r')) return step;
      const [f, key, read] = step;
      if (isInitial(read)) return [f, key, null];
      const meansEmpty = read === null || (read === 0 && !keysWithZero.has(canonicalJson(key)));
      return meansEmpty ? [f, key, String(read)] : step;
    });
    yield { ...event, value };
  }
}

function listWrites({ f, key = null, value = null }: HistoryEvent): Access[] {
  if (f === 'write') return [{ key, value }];
  if (f === 'cas' && Array.isArray(value)) {
    const [from = null, to = null] = value;
    return canonicalJson(from) === canonicalJson(to) ? [] : [{ key, value: to }];
  }
  return listSteps(value, 'w');
}

function listReads({ f, key = null, value }: HistoryEvent, completion: HistoryEvent): Access[] {
  if (f === 'read') return [{ key, value: completion.value ?? null }];
  if (f === 'cas' && Array.isArray(value)) return [{ key, value: value[0] }];
  return f === 'txn' ? listSteps(completion.value ?? null, 'r') : [];
}

function listSteps(transaction: Json, f: 'r' | 'w'): Access[] {
  const steps: readonly Json[] = Array.isArray(transaction) ? transaction : [];
  return steps.filter((step) => isStep(step, f)).map(([, key, value]) => ({ key, value }));
}

function isStep(step: Json, f: 'r' | 'w'): step is readonly [f: string, key: Json, value: Json] {
  return Array.isArray(step) && step.length === 3 && step[0] === f;
}
