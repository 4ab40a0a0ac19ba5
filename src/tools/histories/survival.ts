import { descending } from 'd3-array';
import {
  describeWrite,
  type FinalRead,
  type StoreHistory,
  type StoreWrite,
  storeHistory,
} from './conflict-store-history.ts';
import type { HistoryEvent } from './history.ts';
import { show } from './json.ts';
import { type Circumstances, explainLosses, type LossReason } from './lost-writes.ts';
import { describeFailedWrite } from './operations.ts';
import type { Verdict } from './search.ts';

export type LostWritesResult = {
  /** illegal when a guarantee of the mode is violated; unknown when a key was not read at the end; otherwise ok. */
  readonly verdict: Verdict;
  /** The reason for the verdict, in one line. */
  readonly reason: string;
  /** The number of acknowledged writes to keys that were read at the end. It is the sum of the next four numbers. */
  readonly acknowledged: number;
  /** Writes whose value is still there at the end. */
  readonly held: number;
  /** Writes that were replaced by a write or delete whose client had read them, and whose timestamp is not lower. */
  readonly covered: number;
  /** Writes that were lost with the memory of the only node that had them. */
  readonly forgotten: number;
  /** Writes that were lost for no accepted reason. */
  readonly lost: number;
  /** Whether all nodes had the same values for every key at the end. */
  readonly converged: boolean;
  /** The first few violations. */
  readonly violations: readonly SurvivalViolation[];
  readonly violationCount: number;
  /** Explanations of some lost writes, for each reason. */
  readonly losses: readonly string[];
  /** The number of lost writes for each reason. */
  readonly lostTo: { readonly [reason in LossReason]: number };
};

export type SurvivalViolation = {
  /** `stale-value`: a value remains although a later write should have replaced it. */
  readonly type: 'not-converged' | 'unwritten-value' | 'lost-write' | 'stale-value';
  readonly text: string;
};

export type LostWritesOptions = {
  /**
   * The guarantee to check. `vv`: no write is lost, and no replaced value comes back. `lww`: the write with the
   * latest timestamp remains for each key; the other writes are only counted.
   */
  readonly mode: 'lww' | 'vv';
  /** How many violations and losses are explained; 20 by default. */
  readonly maxShown?: number;
  /** The injected faults of clocks and network. They explain losses, and do not change the verdict. */
  readonly circumstances?: Circumstances;
};

/**
 * Checks the acknowledged writes of a store in which every node accepts writes. At the end, each of them must be
 * there, or be replaced by a later one. The history contains what each client had read: a write replaces the values
 * that its client had read (`saw`), and everything that their clients had read, unless its timestamp loses to theirs.
 *
 * Every key must be read at every node at the end, as `final_read`.
 *
 * @throws HistoryError when the events are not a valid history, or two writes have the same value
 */
export function checkLostWrites(
  events: readonly HistoryEvent[],
  options: LostWritesOptions,
): LostWritesResult {
  const { mode, maxShown = 20, circumstances } = options;
  const history = storeHistory(events);
  const unread = unreadKeys(history);
  const outcomes = outcomesOf(history);
  const count = (outcome: SurvivalOutcome) => outcomes.filter((one) => one.outcome === outcome).length;
  const lost = outcomes.filter(({ outcome }) => outcome === 'lost').map(({ write }) => write);
  const explained = explainLosses(lost, history, circumstances);
  const losses = explained.map(({ text }) => text);
  const lostTo = (reason: LossReason) => explained.filter((loss) => loss.reason === reason).length;
  const diverged = divergences(history.finals);
  const violations: SurvivalViolation[] = [
    ...diverged,
    ...unwrittenValues(history),
    ...(mode === 'vv' ? losses : []).map((text) => ({ type: 'lost-write', text }) as const),
    ...wrongSurvivors(history, mode),
  ];
  return {
    ...verdictOf(violations, unread, outcomes.length),
    acknowledged: outcomes.length,
    held: count('held'),
    covered: count('covered'),
    forgotten: count('forgotten'),
    lost: losses.length,
    converged: diverged.length === 0,
    violations: violations.slice(0, maxShown).map(({ type, text }) => ({ type, text })),
    violationCount: violations.length,
    losses: losses.slice(0, maxShown),
    lostTo: {
      clock: lostTo('clock'),
      partition: lostTo('partition'),
      unread: lostTo('unread'),
      unknown: lostTo('unknown'),
    },
  };
}

/** A wrong result of the reads of a key, and the invocations of the operations that show it. */
type WrongEnd = SurvivalViolation & { readonly invocations: readonly HistoryEvent[] };

/** The violations that reads show, apart from lost writes. */
export function findWrongEnds(history: StoreHistory, mode: LostWritesOptions['mode']): WrongEnd[] {
  return [...divergences(history.finals), ...unwrittenValues(history), ...wrongSurvivors(history, mode)];
}

function unwrittenValues({ invented }: StoreHistory): WrongEnd[] {
  return invented.map(({ value, read, failed }) => ({
    type: 'unwritten-value',
    text: `${value} was read at ${read.node}, but ${failed ? describeFailedWrite(failed) : 'no client had written it'}`,
    invocations: [...(failed ? [failed.invocation] : []), read.invocation],
  }));
}

function wrongSurvivors(history: StoreHistory, mode: LostWritesOptions['mode']): WrongEnd[] {
  const held = heldValues(history.finals);
  return mode === 'vv' ? resurrections(history, held) : [...outranked(history, held), ...vanished(history)];
}

type SurvivalOutcome = 'held' | 'covered' | 'forgotten' | 'lost';

/** The outcome of every acknowledged write to a key that was read at the end, in the order of the writes. */
export function outcomesOf(
  history: StoreHistory,
): { readonly write: StoreWrite; readonly outcome: SurvivalOutcome }[] {
  const held = heldValues(history.finals);
  const covered = coveredWrites(history);
  const unread = unreadKeys(history);
  const outcomeOf = ({ id, forgotten }: StoreWrite): SurvivalOutcome =>
    held.has(id) ? 'held' : covered.has(id) ? 'covered' : forgotten ? 'forgotten' : 'lost';
  return [...history.writes.values()]
    .filter(({ f, acknowledged, key }) => f === 'write' && acknowledged && !unread.has(key))
    .map((write) => ({ write, outcome: outcomeOf(write) }));
}

function heldValues(finals: readonly FinalRead[]): ReadonlySet<string> {
  return new Set(finals.flatMap(({ values }) => [...values]));
}

/**
 * The writes that a successor has replaced: a write or delete whose client had seen them, directly or through other
 * successors. A successor with a lower timestamp is dropped itself, and one with the same timestamp counts only if a
 * read has returned it.
 */
function coveredWrites({ writes, reads }: StoreHistory): ReadonlySet<string> {
  const wasRead = new Set(reads.flatMap(({ values }) => values));
  const rankOf = ({ ts = Number.POSITIVE_INFINITY }: StoreWrite) => ts;
  const winsTies = ({ id, f }: StoreWrite) => f === 'delete' || wasRead.has(id);
  const successors = [...writes.values()]
    // No read can show that a delete of unknown outcome happened, so it may have happened.
    .filter(({ happened, f }) => happened || f === 'delete')
    .sort((a, b) => descending(rankOf(a), rankOf(b)) || Number(winsTies(b)) - Number(winsTies(a)));
  const reached = new Set<string>();
  const covered = new Set<string>();
  // The strongest successor of a write reaches it first, so each write is visited once.
  for (const successor of successors) {
    const open = [...successor.saw];
    for (let id = open.pop(); id !== undefined; id = open.pop()) {
      const write = writes.get(id);
      if (write === undefined || reached.has(id)) continue;
      reached.add(id);
      for (const earlier of write.saw) open.push(earlier);
      const { ts = Number.NEGATIVE_INFINITY } = write;
      if (rankOf(successor) > ts || (rankOf(successor) === ts && winsTies(successor))) covered.add(id);
    }
  }
  return covered;
}

/** Describes the keys for which the nodes have different values. */
function divergences(finals: readonly FinalRead[]): WrongEnd[] {
  const first = new Map<string, FinalRead>();
  return finals.flatMap((read) => {
    const other = first.getOrInsert(read.key, read);
    if (other === read || sameSet(other.values, read.values)) return [];
    const [a, b] = [other, read].map(
      ({ node, values }) => `${node} holds ${show([...values].map((text) => JSON.parse(text)))}`,
    );
    return [
      {
        type: 'not-converged',
        text: `key ${read.key} did not converge: ${a}, ${b}`,
        invocations: [other.invocation, read.invocation],
      },
    ];
  });
}

function sameSet(a: ReadonlySet<string>, b: ReadonlySet<string>): boolean {
  return a.size === b.size && [...a].every((value) => b.has(value));
}

/** Values that are there although an acknowledged write or delete had replaced them, directly or indirectly. */
function resurrections({ writes }: StoreHistory, held: ReadonlySet<string>): WrongEnd[] {
  const successors = new Map<string, StoreWrite[]>();
  for (const write of writes.values()) {
    for (const id of write.saw) successors.getOrInsert(id, []).push(write);
  }
  return [...held].flatMap((id) => {
    const seen = new Set<string>([id]);
    const open = [id];
    for (let next = open.pop(); next !== undefined; next = open.pop()) {
      for (const write of successors.get(next) ?? []) {
        if (write.acknowledged && !write.forgotten) {
          const invocations = [writes.get(id) ?? [], write].flat().map(({ invocation }) => invocation);
          return [
            {
              type: 'stale-value',
              text: `${id} is held, though ${describeWrite(write)} had replaced it`,
              invocations,
            },
          ];
        }
        if (!seen.has(write.id)) open.push(write.id);
        seen.add(write.id);
      }
    }
    return [];
  });
}

/** Values that are there although an acknowledged write of their key has a later timestamp. */
function outranked({ writes }: StoreHistory, held: ReadonlySet<string>): WrongEnd[] {
  const latest = new Map<string, StoreWrite>();
  for (const write of writes.values()) {
    if (write.ts === undefined || write.forgotten) continue;
    const other = latest.get(write.key);
    if (other?.ts === undefined || write.ts > other.ts) latest.set(write.key, write);
  }
  return [...held].flatMap((id) => {
    const write = writes.get(id);
    const last = write && latest.get(write.key);
    if (write?.ts === undefined || last?.ts === undefined || last.ts <= write.ts) return [];
    const text = `${id} is held with ts ${write.ts}, though ${describeWrite(last)} has ts ${last.ts}`;
    return [{ type: 'stale-value', text, invocations: [write.invocation, last.invocation] }];
  });
}

/** Keys without a value, although no delete can have a later timestamp than an acknowledged write. */
function vanished({ writes, finals }: StoreHistory): WrongEnd[] {
  const filled = new Set(finals.filter(({ values }) => values.size > 0).map(({ key }) => key));
  const deletedAt = new Map(finals.filter(({ key }) => !filled.has(key)).map(({ key }) => [key, -1]));
  for (const { f, key, ts = Number.POSITIVE_INFINITY } of writes.values())
    if (f === 'delete' && ts > (deletedAt.get(key) ?? ts)) deletedAt.set(key, ts);
  return [...writes.values()]
    .filter(({ key, ts, forgotten }) => ts !== undefined && !forgotten && ts > (deletedAt.get(key) ?? ts))
    .map((write) => ({
      type: 'lost-write',
      text: `no node has a value after ${describeWrite(write)}, though no delete has a later ts`,
      invocations: [write.invocation],
    }));
}

function unreadKeys({ writes, finals }: StoreHistory): ReadonlySet<string> {
  const read = new Set(finals.map(({ key }) => key));
  return new Set([...writes.values()].map(({ key }) => key).filter((key) => !read.has(key)));
}

function verdictOf(
  violations: readonly SurvivalViolation[],
  unread: ReadonlySet<string>,
  acknowledged: number,
): { verdict: Verdict; reason: string } {
  const [first] = violations;
  if (first !== undefined) {
    const more = violations.length === 1 ? '' : `, and ${violations.length - 1} more`;
    return { verdict: 'illegal', reason: `${first.text}${more}` };
  }
  if (unread.size > 0) {
    const [key] = unread;
    return {
      verdict: 'unknown',
      reason: `key ${key} was read nowhere at the end (${unread.size} such keys)`,
    };
  }
  if (acknowledged === 0)
    return { verdict: 'unknown', reason: 'nothing was checked: no write was acknowledged' };
  return { verdict: 'ok', reason: `${acknowledged} acknowledged writes are accounted for` };
}
