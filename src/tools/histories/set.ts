import type { Contradiction } from './contradictions.ts';
import type { HistoryEvent, Json } from './history.ts';
import { identity, show } from './json.ts';
import { invalid, nodeOf, operations, type RecordedOperation } from './operations.ts';
import { type CheckResult, contradiction, type Evidence, Problems } from './problems.ts';

export type SetResult = CheckResult & {
  /** The number of elements that clients tried to add. */
  readonly attempted: number;
  /** The elements that were acknowledged or read, and are missing at the end. */
  readonly lost: readonly Json[];
  /** The number of elements that arrived in the end, but were missing from a read after they were known. */
  readonly stale: number;
  /** For each element that arrived: the time from when it was known until the last read without it began. */
  readonly stableLatenciesMs: readonly number[];
};

type Element = {
  readonly add: RecordedOperation;
  /** The first operation to end that shows that the element exists: its add, or a read. */
  known: RecordedOperation | undefined;
  /** The last reads to begin with and without the element. */
  lastPresent?: RecordedOperation;
  lastAbsent?: RecordedOperation;
};

/**
 * Checks an eventually consistent set, such as the messages of a broadcast, after Jepsen's `set-full`. A `read` or
 * `final_read` returns a list; any other operation adds its `value`. An element that was acknowledged or read must be in
 * every `final_read`; without one, the verdict is unknown. The time is linear in the size of the history.
 *
 * @param noun what an element is called in texts, and in the type of the anomaly: `lost-element`
 * @throws HistoryError when the events are not a valid history, or a read has no list
 */
export function checkSet(events: readonly HistoryEvent[], noun = 'element'): SetResult {
  const elements = new Map<unknown, Element>();
  const reads: RecordedOperation[] = [];
  for (const one of operations(events, false)) {
    const known = one.outcome === 'ok' ? one : undefined;
    if (!one.f.endsWith('read')) elements.set(identity(one.invocation.value ?? null), { add: one, known });
    else if (known) reads.push(one);
  }
  const problems = new Problems();
  let neverAbsent = [...elements.values()];
  for (const read of reads.toReversed()) {
    const present = takeRead(read, elements, problems);
    for (const element of neverAbsent) if (!present.has(element)) element.lastAbsent = read;
    neverAbsent = neverAbsent.filter((element) => present.has(element));
  }
  const lost: Json[] = [];
  const stableLatenciesMs: number[] = [];
  for (const element of elements.values()) {
    const { add, known, lastPresent, lastAbsent } = element;
    if (known === undefined) continue;
    const wasMissed = lastAbsent !== undefined && lastAbsent.invocation.index > endOf(known).index;
    if (wasMissed && lastAbsent.f === 'final_read') {
      lost.push(add.invocation.value ?? null);
      problems.add(`lost-${noun}`, () => lossOf(element, lastAbsent, noun));
    } else if (lastPresent !== undefined) {
      stableLatenciesMs.push(wasMissed ? lastAbsent.invocation.timeMs - endOf(known).timeMs : 0);
    }
  }
  const stale = stableLatenciesMs.filter((ms) => ms > 0).length;
  const result = problems.result(stableLatenciesMs.length > 0 && reads.at(-1)?.f === 'final_read');
  return { ...result, attempted: elements.size, lost, stale, stableLatenciesMs };
}

/** Records a read, which began before all that were recorded so far. @returns its elements */
function takeRead(
  read: RecordedOperation,
  elements: ReadonlyMap<unknown, Element>,
  problems: Problems,
): Set<Element> {
  const end = endOf(read);
  const values = end.value ?? [];
  if (!Array.isArray(values)) throw invalid(end, 'value', `is ${show(values)}; it must be a list`);
  const present = new Set<Element>();
  const note = (value: Json, how: string) =>
    problems.note(how, () => `${nodeOf(read)} returned ${show(value)}${how}`);
  for (const value of values) {
    const element = elements.get(identity(value));
    if (element === undefined) note(value, ', which no client sent');
    else if (present.has(element)) note(value, ' twice in one read');
    else {
      present.add(element);
      element.lastPresent ??= read;
      if (element.known === undefined || end.index < endOf(element.known).index) element.known = read;
    }
  }
  return present;
}

function lossOf({ add, lastPresent }: Element, absent: RecordedOperation, noun: string): Contradiction {
  const value = show(add.invocation.value);
  const shown = (read: RecordedOperation, verb: string): Evidence => [
    read,
    `${read.f.replace('_', ' ')} ${verb} ${value}`,
  ];
  return contradiction(
    `The ${noun} ${value} was sent to ${nodeOf(add)}, and ${nodeOf(absent)} lacks it at the end`,
    [[add, `${add.f} ${value}`], ...(lastPresent === undefined ? [] : [shown(lastPresent, 'has')])],
    shown(absent, 'lacks'),
  );
}

function endOf({ completion }: RecordedOperation): HistoryEvent {
  return completion!;
}
