import { group } from 'd3-array';
import {
  describeWrite,
  type StoreHistory,
  type StoreRead,
  type StoreWrite,
} from './conflict-store-history.ts';
import type { Period } from './history.ts';

/**
 * Explains why a conflict store has lost acknowledged writes: which write replaced each of them, and for what reason.
 */

/** Injected faults that can explain a loss. Times are milliseconds since the run began. */
export type Circumstances = {
  /** The offsets of nodes' wall clocks. Where two periods overlap, the later one in the list counts. */
  readonly clocks?: readonly (Period & { readonly node: string; readonly offsetMs: number })[];
  /** Links that were cut: messages from `src` did not reach `dest`. */
  readonly cuts?: readonly (Period & { readonly src: string; readonly dest: string })[];
};

/**
 * `clock`: the other write was older, but had the larger timestamp. `partition`: the other write took place where
 * this one could not be known. `unread`: the client of the other write had not read this one. `unknown`: the history
 * does not show the reason.
 */
export type LossReason = 'clock' | 'partition' | 'unread' | 'unknown';

export type Loss = {
  readonly write: StoreWrite;
  /** The write or delete that replaced it; null when the history does not show it. */
  readonly winner: StoreWrite | null;
  readonly reason: LossReason;
  /** One sentence for people. */
  readonly text: string;
  /**
   * A read that began after both writes were acknowledged, and returned the winner. Only searched for some losses.
   */
  readonly witness?: StoreRead;
};

/** The order of the reasons in the result. */
const REASONS: readonly LossReason[] = ['clock', 'partition', 'unread', 'unknown'];

/** For how many losses of each reason a `witness` is searched. */
const MAX_WITNESSED = 60;

/** Timestamps and wall clocks have whole milliseconds, so a known offset may seem to be off by this much. */
const ROUNDING_MS = 2;

/**
 * Explains losses, with only those winners that the history proves: acknowledged writes with a larger timestamp. If
 * such a write existed before the lost one began, the clocks are the reason, and the winner is the write with the
 * largest timestamp. Otherwise the winner is the first later write.
 *
 * @param lost acknowledged writes whose value is gone, although no client that had read it replaced it
 * @returns one loss of each reason first, then the next one of each, and so on
 */
export function explainLosses(
  lost: readonly StoreWrite[],
  { writes, finals, reads }: StoreHistory,
  circumstances: Circumstances = {},
): Loss[] {
  const rivals = rivalsByKey(writes);
  const held = new Map(finals.flatMap(({ key, values }) => [...values].map((id) => [key, writes.get(id)])));
  const readsByKey = group(reads, ({ key }) => key);
  const losses = lost.map((write) => {
    if (write.ts === undefined) return lostWithoutTimestamp(write, readsByKey.get(write.key) ?? [], writes);
    const [earlier, later] = winnersOf(write, rivals.get(write.key) ?? [], writes);
    if (earlier !== undefined) return lostToClocks(write, earlier, circumstances);
    return later === undefined
      ? unexplained(write, held.get(write.key))
      : lostToLater(write, later, circumstances);
  });
  const groups = REASONS.map((reason) =>
    shownFirst(
      losses.filter((loss) => loss.reason === reason),
      reads,
    ),
  );
  const most = Math.max(...groups.map(({ length }) => length));
  return Array.from({ length: most }, (_, turn) => groups.flatMap((group) => group[turn] ?? [])).flat();
}

/** An acknowledged write with a timestamp, and the winner among all writes that had completed by then. */
type Rival = { readonly write: StoreWrite; readonly strongest: StoreWrite };

/** The acknowledged writes of each key, in the order of their completions. */
function rivalsByKey(writes: StoreHistory['writes']): ReadonlyMap<string, readonly Rival[]> {
  const rivals = new Map<string, Rival[]>();
  const stamped = [...writes.values()].filter(({ ts, forgotten }) => ts !== undefined && !forgotten);
  for (const write of stamped.sort((a, b) => endOf(a) - endOf(b))) {
    const known = rivals.getOrInsert(write.key, []);
    const before = known.at(-1)?.strongest ?? write;
    known.push({ write, strongest: isStronger(before, write) ? before : write });
  }
  return rivals;
}

/** The winner among the writes that existed before this one began, and the first later write that wins against it. */
function winnersOf(
  write: StoreWrite,
  rivals: readonly Rival[],
  writes: StoreHistory['writes'],
): [earlier: StoreWrite | undefined, later: StoreWrite | undefined] {
  const next = rivals.findIndex((rival) => endOf(rival.write) > write.invocation.index);
  const ended = next < 0 ? rivals : rivals.slice(0, next);
  const seen = write.saw.flatMap((id) => writes.get(id) ?? []).filter(({ ts }) => ts !== undefined);
  const earlier = [...seen, ...ended.slice(-1).map(({ strongest }) => strongest)]
    .filter((other) => isStronger(other, write))
    .reduce<StoreWrite | undefined>((a, b) => (a === undefined || isStronger(b, a) ? b : a), undefined);
  const later = rivals.slice(ended.length).find((rival) => isStronger(rival.write, write));
  return [earlier, later?.write];
}

function lostToClocks(write: StoreWrite, winner: StoreWrite, circumstances: Circumstances): Loss {
  const when = `had taken ${gap(winner, write)} earlier`;
  return told(write, winner, 'clock', when, clocksText(winner, write, circumstances));
}

function lostToLater(write: StoreWrite, winner: StoreWrite, circumstances: Circumstances): Loss {
  if (winner.invocation.index < endOf(write)) {
    return told(write, winner, 'unread', 'took at the same time', 'neither client had read the other write');
  }
  const when = `took ${gap(write, winner)} later`;
  if (!couldKnow(winner, write, circumstances)) {
    const why = `the network was cut between ${nodeOf(write)} and ${nodeOf(winner)}`;
    return told(write, winner, 'partition', when, why);
  }
  return told(write, winner, 'unread', when, `its client had not read ${write.id}`);
}

function told(write: StoreWrite, winner: StoreWrite, reason: LossReason, when: string, why: string): Loss {
  const what = winner.f === 'delete' ? 'a delete' : `the write of ${winner.id}`;
  const text = `${nodeOf(write)}'s write of ${write.id} lost to ${what}, which ${nodeOf(winner)} ${when}: ${why}.`;
  return { write, winner, reason, text };
}

function unexplained(write: StoreWrite, held: StoreWrite | undefined): Loss {
  const lost = `${nodeOf(write)}'s write of ${write.id}`;
  if (held === undefined || held.ts !== undefined) {
    const text = `${lost} is gone, and the history shows no write with a larger timestamp.`;
    return { write, winner: null, reason: 'unknown', text };
  }
  const text = `${lost} is gone, and the write of ${held.id} at ${nodeOf(held)} is there instead. Its client got no reply, so its timestamp is not known.`;
  return { write, winner: held, reason: 'unknown', text };
}

/**
 * Without timestamps, only reads show what has replaced a write. The witness is the first read that lacks it at a node
 * that had it. The winner is a value of that read that was never a sibling of the lost write.
 */
function lostWithoutTimestamp(
  write: StoreWrite,
  reads: readonly StoreRead[],
  writes: StoreHistory['writes'],
): Loss {
  const holders = new Set<string>();
  const siblings = new Set<string>();
  const lost = `${describeWrite(write)} is lost`;
  for (const witness of reads) {
    const { node, values, invocation } = witness;
    if (invocation.index > endOf(write)) holders.add(nodeOf(write));
    if (values.includes(write.id)) {
      holders.add(node);
      for (const id of values) siblings.add(id);
    } else if (holders.has(node)) {
      const winner = writes.get(values.find((id) => !siblings.has(id)) ?? '');
      if (winner === undefined) break;
      const text = `${lost}: ${node} replaced it with ${describeWrite(winner)}, whose client had not read it`;
      return { write, winner, witness, reason: 'unread', text };
    }
  }
  const text = `${lost}: no node holds it, and no client replaced it after reading it`;
  return { write, winner: null, reason: 'unknown', text };
}

/**
 * Explains why an older write had the larger timestamp. Names the known clock offsets if they agree with the
 * timestamps.
 */
function clocksText(winner: StoreWrite, write: StoreWrite, { clocks = [] }: Circumstances): string {
  const [fast, slow] = [winner, write].map((one) => {
    const { timeMs, node } = one.invocation;
    const known = clocks.findLast(
      (clock) => clock.node === node && clock.fromMs <= timeMs && timeMs <= clock.toMs,
    );
    return known?.offsetMs ?? 0;
  }) as [number, number];
  const aheadMs = ((winner.ts ?? 0) - (write.ts ?? 0)) * 1000;
  // Each timestamp was taken at some moment between the request and the reply.
  const least = aheadMs + write.invocation.timeMs - (winner.completion?.timeMs ?? 0);
  const most = aheadMs + (write.completion?.timeMs ?? 0) - winner.invocation.timeMs;
  const lead = fast - slow;
  const [a, b] = [nodeOf(winner), nodeOf(write)];
  if (lead <= 0 || lead < least - ROUNDING_MS || lead > most + ROUNDING_MS) {
    if (a === b) return `the timestamps of ${a} went back`;
    if (aheadMs === 0) return 'both have the same timestamp, and then the values decide';
    return `the timestamps of ${a} were at least ${duration(least)} ahead of those of ${b}`;
  }
  if (slow === 0) return `${a}'s clock is ${fast} ms fast`;
  if (fast === 0) return `${b}'s clock is ${-slow} ms slow`;
  return `${a}'s clock is ${lead} ms ahead of ${b}'s`;
}

/** Whether the older write could have reached the node of the newer one before that write began. */
function couldKnow(newer: StoreWrite, older: StoreWrite, { cuts = [] }: Circumstances): boolean {
  const [fromMs, toMs] = [older.invocation.timeMs, newer.invocation.timeMs];
  const cut = cuts.filter((link) => link.fromMs <= fromMs && toMs <= link.toMs);
  const isCut = (src: string, dest: string) => cut.some((link) => link.src === src && link.dest === dest);
  const nodes = new Set([...cut.flatMap(({ src, dest }) => [src, dest]), nodeOf(newer)]);
  // The loop also visits elements that are added to the set during the iteration.
  const reached = new Set([nodeOf(older)]);
  for (const src of reached) for (const dest of nodes) if (!isCut(src, dest)) reached.add(dest);
  return reached.has(nodeOf(newer));
}

/**
 * The order of last-writer-wins: the larger timestamp wins; for equal ones a delete wins, then the greater value
 * text.
 */
function isStronger(a: StoreWrite, b: StoreWrite): boolean {
  if (a.ts !== b.ts) return (a.ts ?? 0) > (b.ts ?? 0);
  if (a.f !== b.f) return a.f === 'delete';
  return a.id > b.id;
}

function endOf({ completion }: StoreWrite): number {
  return completion?.index ?? Number.POSITIVE_INFINITY;
}

function nodeOf({ invocation }: StoreWrite): string {
  return invocation.node ?? 'some node';
}

function gap(earlier: StoreWrite, later: StoreWrite): string {
  return duration(later.invocation.timeMs - earlier.invocation.timeMs);
}

function duration(ms: number): string {
  if (ms < 1) return 'less than 1 ms';
  return ms < 1000 ? `${Math.round(ms)} ms` : `${(ms / 1000).toFixed(1)} s`;
}

/** Sorts losses of one reason. Among the first ones, those with a `witness` come first. */
function shownFirst(losses: readonly Loss[], reads: readonly StoreRead[]): Loss[] {
  const some = losses.slice(0, MAX_WITNESSED).map((loss) => witnessed(loss, reads));
  const isShown = ({ witness }: Loss) => witness !== undefined;
  return [...some.filter(isShown), ...some.filter((loss) => !isShown(loss)), ...losses.slice(MAX_WITNESSED)];
}

function witnessed(loss: Loss, reads: readonly StoreRead[]): Loss {
  const { write, winner } = loss;
  if (winner === null) return loss;
  const since = Math.max(endOf(write), endOf(winner));
  const witness = reads.find(
    ({ key, invocation, values }) =>
      key === write.key && invocation.index > since && values.includes(winner.id),
  );
  return witness === undefined ? loss : { ...loss, witness };
}
