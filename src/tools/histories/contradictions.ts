import { storeHistory } from './conflict-store-history.ts';
import type { HistoryEvent } from './history.ts';
import type { IndicesResult } from './indices.ts';
import type { LinearizabilityResult } from './linearizability.ts';
import { type Circumstances, explainLosses } from './lost-writes.ts';
import { operations, type RecordedOperation, sessionOf } from './operations.ts';
import type { SessionsResult } from './sessions.ts';
import { findWrongEnds, type LostWritesOptions, outcomesOf } from './survival.ts';

/** A small set of operations that together violate a guarantee, as shown in a report. */
export type Contradiction = {
  /** The violation in one line. */
  readonly title: string;
  /** A multi-line, human-readable description. */
  readonly text: string;
  /** In the order of their invocations, or in that of `cycle`. */
  readonly operations: readonly RecordedOperation[];
  /** The operations that are impossible given the others; empty if none can be singled out. */
  readonly culprits: readonly RecordedOperation[];
  /** The name of the anomaly, if it has one. */
  readonly type?: string;
  /** For each operation, the part of it that matters here. Semicolons separate the steps of a transaction. */
  readonly labels?: readonly string[];
  /** For each operation, what it does to a sequential model, or what that model would reply instead. */
  readonly remarks?: readonly string[];
  /** For each operation, why it must precede the next one. The last one must precede the first. */
  readonly cycle?: readonly { readonly kind: string; readonly reason: string }[];
};

/** The most contradictions of each kind. */
const MOST = 5;

/** Returns the first few violations of each kind that the register, session and index checkers found. */
export function contradictionsIn(
  linearizability: LinearizabilityResult | null,
  sessions: SessionsResult | null,
  indices: IndicesResult | null,
): Contradiction[] {
  const registers = (linearizability?.keys ?? []).flatMap(({ violation }) => {
    if (violation === undefined) return [];
    const { core, culprit, stuck, title, text } = violation;
    const culprits = culprit === null ? core.filter((one) => stuck.includes(one)) : [culprit];
    return [{ title, text, operations: core, culprits }];
  });
  const broken = (sessions?.violations ?? []).map(({ guarantee, operations: [first, second], text }) => ({
    title: `${sessionOf(second)} breaks its guarantee of ${guarantee}`,
    text,
    operations: inOrder([first, second]),
    culprits: [second],
  }));
  const misplaced = (indices?.violations ?? []).map(({ operations: those, text }) => ({
    title: 'The log indices in replies contradict each other',
    text,
    operations: inOrder(those),
    culprits: [],
  }));
  return [registers, broken, misplaced].flatMap((some) => some.slice(0, MOST));
}

/**
 * Acknowledged writes that a conflict store has lost, the first few of `explainLosses`. Each comes with the
 * write that replaced it, and with a read that shows it.
 *
 * @throws HistoryError when the events are not a valid history, or two writes have the same value
 */
export function lossesIn(events: readonly HistoryEvent[], circumstances?: Circumstances): Contradiction[] {
  const history = storeHistory(events);
  const lost = outcomesOf(history).flatMap(({ write, outcome }) => (outcome === 'lost' ? [write] : []));
  const all = lost.length === 0 ? [] : operations(events);
  const losses = explainLosses(lost, history, circumstances).slice(0, MOST);
  return losses.map(({ write, winner, witness, text }) => {
    const read = witness ?? history.finals.find(({ key }) => key === write.key);
    const shown =
      read === undefined ? '' : `\nAfterwards ${read.node} returned [${[...read.values].join(', ')}].`;
    const invocations = [write.invocation, winner?.invocation, read?.invocation];
    const group = all.filter(({ invocation }) => invocations.includes(invocation));
    return {
      title: text,
      text: `Key ${write.key}: ${text}${shown}`,
      operations: group,
      culprits: group.filter((one) => one.invocation === write.invocation),
    };
  });
}

/**
 * The first few keys of a conflict store that have diverged, or that end with a value that should have been replaced.
 *
 * @throws HistoryError when the events are not a valid history, or two writes have the same value
 */
export function wrongEndsIn(
  events: readonly HistoryEvent[],
  mode: LostWritesOptions['mode'],
): Contradiction[] {
  const all = operations(events);
  return findWrongEnds(storeHistory(events), mode)
    .slice(0, MOST)
    .map(({ text, invocations }) => ({
      title: text,
      text,
      operations: all.filter(({ invocation }) => invocations.includes(invocation)),
      culprits: [],
    }));
}

function inOrder(some: readonly RecordedOperation[]): RecordedOperation[] {
  return some.toSorted((a, b) => a.invocation.index - b.invocation.index);
}
