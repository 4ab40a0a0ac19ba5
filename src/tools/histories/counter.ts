import type { HistoryEvent } from './history.ts';
import { show } from './json.ts';
import { invalid, nodeOf, operations, type RecordedOperation } from './operations.ts';
import { type CheckResult, contradiction, type Evidence, Problems } from './problems.ts';

/** The integers from `least` to `most`, inclusive. */
export type CounterRange = [least: number, most: number];

export type CounterResult = CheckResult & {
  /** The sum of the acknowledged adds. */
  readonly sum: number;
  /** The values that the counter may have at the end, in ascending order. */
  readonly acceptable: readonly Readonly<CounterRange>[];
  readonly finalReads: readonly number[];
};

const SHOWN = 4;

/**
 * Checks an eventually consistent counter, as Maelstrom does. Each `final_read` must return the sum of all acknowledged
 * `add`s and any of those with an unknown outcome (`wrong-count`). Other reads may return anything.
 * @param mustAgree whether all final reads must also return the same value (`diverged`), which Maelstrom does not require
 * @throws HistoryError when the events are not a valid history, or a value is not an integer
 */
export function checkCounter(events: readonly HistoryEvent[], { mustAgree = false } = {}): CounterResult {
  const all = operations(events, false);
  const those = (f: string, outcome: string) => all.filter((one) => one.f === f && one.outcome === outcome);
  const sum = those('add', 'ok').reduce((total, { invocation }) => total + integerOf(invocation), 0);
  let acceptable: CounterRange[] = [[sum, sum]];
  for (const { invocation } of those('add', 'info')) acceptable = widened(acceptable, integerOf(invocation));
  const finals = those('final_read', 'ok');
  const countOf = ({ completion }: RecordedOperation) => integerOf(completion!);
  const shown = (read: RecordedOperation): Evidence => [read, `final read → ${countOf(read)}`];
  const problems = new Problems();
  const culprits = finals.filter((read) =>
    acceptable.every(([least, most]) => countOf(read) < least || countOf(read) > most),
  );
  for (const read of culprits) {
    const title = `The counter ends at ${countOf(read)} on ${nodeOf(read)}, but the adds sum to ${textOf(acceptable)}`;
    problems.add('wrong-count', () => ({
      ...contradiction(title, finals.slice(0, SHOWN).map(shown), shown(read)),
      culprits,
    }));
  }
  const other = finals.find((read) => countOf(read) !== countOf(finals[0]!));
  if (mustAgree && culprits.length === 0 && other !== undefined) {
    const ends = [finals[0]!, other].map((read) => `${countOf(read)} on ${nodeOf(read)}`);
    const title = `The counter ends at ${ends.join(', but at ')}`;
    problems.add('diverged', () => contradiction(title, [shown(finals[0]!)], shown(other)));
  }
  return { ...problems.result(finals.length > 0), sum, acceptable, finalReads: finals.map(countOf) };
}

/** The possible sums after an add that may or may not have happened. */
function widened(ranges: readonly CounterRange[], delta: number): CounterRange[] {
  const moved = ranges.map(([least, most]): CounterRange => [least + delta, most + delta]);
  const merged: CounterRange[] = [];
  for (const [least, most] of [...ranges, ...moved].sort(([a], [b]) => a - b)) {
    const last = merged.at(-1);
    if (last !== undefined && least <= last[1] + 1) last[1] = Math.max(last[1], most);
    else merged.push([least, most]);
  }
  return merged;
}

function textOf(ranges: readonly CounterRange[]): string {
  const texts = ranges.map(([least, most]) => (least === most ? `${least}` : `between ${least} and ${most}`));
  return (texts.length > SHOWN ? [...texts.slice(0, SHOWN - 1), '…', texts.at(-1)] : texts).join(' or ');
}

function integerOf(event: HistoryEvent): number {
  if (Number.isInteger(event.value)) return event.value as number;
  throw invalid(event, 'value', `is ${show(event.value)}; it must be an integer`);
}
