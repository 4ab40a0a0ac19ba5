import type { Answer } from './answers.ts';
import type { Effects } from './effects.ts';
import type { Sent } from './model.ts';
import type { PropertyChecker } from './property-checker.ts';
import type { TraceStep } from './result.ts';

/** What causes a step, if it is not the delivery of the message at a place in the record. */
export const TIMEOUT = -1;
export const INTRUSION = -2;

/** A step that the search has taken again, the record after it, and the answers that followed at once. */
export type Taken = {
  readonly event: number;
  readonly cause: number;
  readonly record: Int32Array;
  readonly answers: readonly Answer[];
  /** The error that the actor has thrown. */
  readonly error?: string;
};

/**
 * The steps of a trace for people. Answers that changed nothing else were no steps of the search. Those that a later step needs are
 * added, and messages are shown as they were sent.
 */
export function traceOf<L, E, S>(
  taken: readonly Taken[],
  effects: Effects<L, E, S>,
  checker: PropertyChecker<L, E, S>,
): readonly TraceStep<L, S, E>[] {
  /** A message that was simplified, and what it was. */
  const originals = new Map<number, number>();
  const steps = taken.flatMap(({ event, cause, record, answers }) => {
    const step = { event: originals.get(event) ?? event, rest: event, cause, record, sent: null };
    for (const answer of answers) {
      if (answer.rest !== answer.event)
        originals.set(answer.rest, originals.get(answer.event) ?? answer.event);
    }
    return [step, ...answers.map((answer) => ({ ...answer, cause: 0, record }))];
  });
  const needed = new Set<number>();
  const trace: TraceStep<L, S, E>[] = [];
  for (const { event, sent, rest, cause, record } of steps.reverse()) {
    if (sent !== null && !sent.some((id) => needed.has(id))) continue;
    needed.add(event).add(rest);
    const { to, event: content } = effects.events.values[event] as Sent<E>;
    const kind = cause === TIMEOUT ? 'timeout' : cause === INTRUSION ? 'outside' : 'message';
    trace.push({ actor: to, event: content, cause: kind, world: checker.worldOf(record, 0) });
  }
  return trace.reverse();
}
