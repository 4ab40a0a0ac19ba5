import { describeOperation } from './explanation.ts';
import type { HistoryEvent, Json } from './history.ts';
import { canonicalJson, show } from './json.ts';
import { claimOf, type ObservedVersion, ObservedVersions } from './observed-versions.ts';
import { operations, type RecordedOperation, sessionOf } from './operations.ts';
import type { Verdict } from './search.ts';
import type { LoggedVersion } from './versions.ts';

/** The four guarantees of "Session Guarantees for Weakly Consistent Replicated Data" (Terry et al. 1994). */
export const GUARANTEES = [
  'read-your-writes',
  'monotonic-reads',
  'monotonic-writes',
  'writes-follow-reads',
] as const;
export type Guarantee = (typeof GUARANTEES)[number];

export type SessionViolation = {
  readonly guarantee: Guarantee;
  readonly session: string;
  /** The earlier operation of the session, and the one that violates the guarantee. */
  readonly operations: readonly [RecordedOperation, RecordedOperation];
  /** A multi-line, human-readable description. */
  readonly text: string;
};

export type GuaranteeResult = {
  readonly verdict: Verdict;
  /** The number of operations to which the guarantee applies, and that could be checked. */
  readonly checked: number;
  readonly violations: number;
};

export type SessionsResult = {
  /** illegal when a guarantee is violated; unknown when there was nothing to check; otherwise ok. */
  readonly verdict: Verdict;
  /** The reason for the verdict, in one line. */
  readonly reason: string;
  /** The number of sessions. */
  readonly sessions: number;
  readonly guarantees: { readonly [guarantee in Guarantee]: GuaranteeResult };
  /** The first few violations, in completion order. `guarantees` has the totals. */
  readonly violations: readonly SessionViolation[];
};

export type SessionsOptions = {
  /** How many violations are explained; 100 by default. */
  readonly maxViolations?: number;
  /** The guarantees to check; all four by default. */
  readonly guarantees?: readonly Guarantee[];
};

/** An earlier operation of a session, and its log index. Later operations must not return an older state. */
type Predecessor = { readonly operation: RecordedOperation; readonly index: number };

/** The earlier operations that count for an operation, as of its invocation. */
type Predecessors = {
  /** The acknowledged write of the session with the highest index. */
  readonly write: Predecessor | undefined;
  /** The read of the session whose reply has the highest index. */
  readonly read: Predecessor | undefined;
  /** The read that saw the latest write, as shown by its value, and the lowest possible index of that write. */
  readonly saw: Predecessor | undefined;
  /** The same for the operation's key: the session's latest write, and the latest write that its reads saw. */
  readonly wroteKey: Predecessor | undefined;
  readonly sawKey: Predecessor | undefined;
};

/** The same for a session at present, with one entry for each key. */
type Session = { -readonly [name in 'write' | 'read' | 'saw']?: Predecessor } & {
  readonly wroteKeys: Map<string, Predecessor>;
  readonly sawKeys: Map<string, Predecessor>;
};

/**
 * Checks whether each session of a history keeps the four session guarantees. For an operation, the earlier
 * operations of its session count: those that completed before its invocation, whatever their process and node.
 * Operations without a `session` are not checked, but their writes count as values that reads may return.
 *
 * The log orders all writes, and replies contain its indices. So an operation is checked in two ways. Its index must
 * not be lower than any earlier index of the session, also for other keys, because a replica contains a prefix of the
 * log. And its value must not come from a write that is certainly older than those that the session has seen. A cas
 * is a write, and also a read of the state before it. A refused cas is a read without an index: it only shows whether
 * the key existed, and has no effect on later checks.
 *
 * Every reported violation is proven by the history. Operations of unknown outcome (`info`) have no effect on later
 * checks. Where several writes can explain a value, the one most favourable to the read counts. This requires that
 * the indices come from one log, which `checkIndices` checks.
 *
 * @throws HistoryError when the events are not a valid history of registers
 */
export function checkSessions(
  events: readonly HistoryEvent[],
  options: SessionsOptions = {},
): SessionsResult {
  const all = operations(events);
  const checker = new SessionsChecker(new ObservedVersions(all), options);
  const begins = new Map(all.map((operation) => [operation.invocation, operation]));
  const ends = new Map(all.map((operation) => [operation.completion, operation]));
  for (const event of events) {
    const begun = begins.get(event);
    if (begun !== undefined) checker.began(begun);
    const ended = ends.get(event);
    if (ended !== undefined) checker.ended(ended);
  }
  return checker.result();
}

class SessionsChecker {
  readonly #observedVersions: ObservedVersions;
  readonly #maxViolations: number;
  readonly #guarantees: readonly Guarantee[];
  readonly #sessions = new Map<string, Session>();
  readonly #predecessors = new Map<RecordedOperation, Predecessors>();
  readonly #violations: SessionViolation[] = [];
  readonly #checkedCounts = each(() => 0);
  readonly #violationCounts = each(() => 0);

  constructor(
    observedVersions: ObservedVersions,
    { maxViolations = 100, guarantees = GUARANTEES }: SessionsOptions,
  ) {
    this.#observedVersions = observedVersions;
    this.#maxViolations = maxViolations;
    this.#guarantees = guarantees;
  }

  began(operation: RecordedOperation): void {
    const { session: name } = operation.invocation;
    if (name === undefined) return;
    const session = this.#session(name);
    const key = canonicalJson(operation.key);
    const { write, read, saw, wroteKeys, sawKeys } = session;
    this.#predecessors.set(operation, {
      write,
      read,
      saw,
      wroteKey: wroteKeys.get(key),
      sawKey: sawKeys.get(key),
    });
  }

  ended(operation: RecordedOperation): void {
    const predecessors = this.#predecessors.get(operation);
    if (predecessors === undefined) return;
    this.#predecessors.delete(operation);
    const session = this.#session(operation.invocation.session!);
    const observed = this.#observedVersions.of(operation);
    if (this.#observedVersions.isObservation(operation)) {
      this.#checkRead('read-your-writes', operation, observed, predecessors.write, predecessors.wroteKey);
      this.#checkRead('monotonic-reads', operation, observed, predecessors.read, predecessors.sawKey);
    }
    const version = operation.outcome === 'ok' ? this.#observedVersions.versionOf(operation) : undefined;
    if (version?.placeKnown === true) {
      this.#checkWrite('monotonic-writes', operation, version.low, [predecessors.write]);
      this.#checkWrite('writes-follow-reads', operation, version.low, [predecessors.read, predecessors.saw]);
    }
    // The reply to a refused cas contains no index, so the client cannot include it in its token.
    if (observed !== undefined && operation.outcome === 'ok') learnRead(session, operation, observed);
    if (version !== undefined) learnWrite(session, operation, version);
  }

  result(): SessionsResult {
    const resultOf = (guarantee: Guarantee): GuaranteeResult => {
      const [checked, violations] = [this.#checkedCounts[guarantee], this.#violationCounts[guarantee]];
      return { verdict: violations > 0 ? 'illegal' : checked > 0 ? 'ok' : 'unknown', checked, violations };
    };
    const guarantees = each(resultOf);
    const sessions = this.#sessions.size;
    return { ...overall(guarantees, sessions), sessions, guarantees, violations: this.#violations };
  }

  /**
   * @param shown the lowest index that the reply may have
   * @param held the oldest write that the read may return
   */
  #checkRead(
    guarantee: Guarantee,
    read: RecordedOperation,
    observed: ObservedVersion | undefined,
    shown: Predecessor | undefined,
    held: Predecessor | undefined,
  ): void {
    if (!this.#guarantees.includes(guarantee)) return;
    const claim = claimOf(read);
    const checkedByClaim = shown !== undefined && claim !== undefined;
    const checkedByValue = held !== undefined && observed !== undefined;
    if (checkedByClaim || checkedByValue) this.#checkedCounts[guarantee] += 1;
    if (checkedByClaim && claim < shown.index) {
      const problem = `The read returned the state at index ${claim}, but the session had already seen index ${shown.index}.`;
      this.#report(guarantee, shown.operation, read, problem);
    } else if (checkedByValue && observed.high < held.index) {
      const seen =
        observed.high === 0
          ? 'the absence of the key, before any write'
          : `a write at index ${observed.high} or before`;
      const problem = `The read saw ${seen}, but the session had already seen a write at index ${held.index} or after.`;
      this.#report(guarantee, held.operation, read, problem);
    }
  }

  #checkWrite(
    guarantee: Guarantee,
    write: RecordedOperation,
    index: number,
    predecessors: readonly (Predecessor | undefined)[],
  ): void {
    if (!this.#guarantees.includes(guarantee)) return;
    const known = predecessors.filter((predecessor) => predecessor !== undefined);
    if (known.length > 0) this.#checkedCounts[guarantee] += 1;
    const broken = known.find((predecessor) => index <= predecessor.index);
    if (broken === undefined) return;
    const problem = `The write took effect at index ${index}, but the session had already seen index ${broken.index}.`;
    this.#report(guarantee, broken.operation, write, problem);
  }

  #report(guarantee: Guarantee, first: RecordedOperation, second: RecordedOperation, problem: string): void {
    this.#violationCounts[guarantee] += 1;
    if (this.#violations.length >= this.#maxViolations) return;
    const session = second.invocation.session!;
    const text = [
      `${sessionOf(second)} violates ${guarantee}:`,
      `  key ${show(first.key)}: ${describeOperation(first)}`,
      `  key ${show(second.key)}: ${describeOperation(second)}`,
      problem,
    ].join('\n');
    this.#violations.push({ guarantee, session, operations: [first, second], text });
  }

  #session(name: string): Session {
    return this.#sessions.getOrInsertComputed(name, () => ({ wroteKeys: new Map(), sawKeys: new Map() }));
  }
}

function learnRead(session: Session, operation: RecordedOperation, { claim, low }: ObservedVersion): void {
  if (claim !== undefined) session.read = later(session.read, { operation, index: claim });
  const saw = { operation, index: low };
  session.saw = later(session.saw, saw);
  learnKey(session.sawKeys, operation.key, saw);
}

function learnWrite(session: Session, operation: RecordedOperation, version: LoggedVersion): void {
  const wrote = { operation, index: version.low };
  if (version.placeKnown) session.write = later(session.write, wrote);
  learnKey(session.wroteKeys, operation.key, wrote);
}

function learnKey(predecessors: Map<string, Predecessor>, key: Json, predecessor: Predecessor): void {
  const name = canonicalJson(key);
  predecessors.set(name, later(predecessors.get(name), predecessor));
}

function later(known: Predecessor | undefined, next: Predecessor): Predecessor {
  return known === undefined || next.index > known.index ? next : known;
}

function each<T>(make: (guarantee: Guarantee) => T): { [guarantee in Guarantee]: T } {
  return Object.fromEntries(GUARANTEES.map((name) => [name, make(name)])) as { [name in Guarantee]: T };
}

function overall(
  guarantees: { readonly [guarantee in Guarantee]: GuaranteeResult },
  sessions: number,
): { verdict: Verdict; reason: string } {
  const having = (verdict: Verdict) => GUARANTEES.filter((name) => guarantees[name].verdict === verdict);
  const broken = having('illegal');
  if (broken.length > 0) {
    const counts = broken.map(
      (name) => `${name}: ${guarantees[name].violations} of ${guarantees[name].checked}`,
    );
    return { verdict: 'illegal', reason: `violations of ${counts.join(', ')} operations checked` };
  }
  const kept = having('ok');
  if (kept.length === 0) {
    const why =
      sessions === 0
        ? 'no operation belongs to a session'
        : 'no session has two operations that can be compared';
    return { verdict: 'unknown', reason: `nothing was checked: ${why}` };
  }
  const counts = kept.map((name) => `${name} (${guarantees[name].checked})`);
  const unchecked = having('unknown');
  const rest = unchecked.length === 0 ? '' : `; nothing to check for ${unchecked.join(', ')}`;
  return { verdict: 'ok', reason: `${sessions} sessions kept ${counts.join(', ')}${rest}` };
}
