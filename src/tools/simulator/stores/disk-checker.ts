import type { RestoredState } from '../../../../machines/raft/context.ts';
import {
  append,
  compact,
  emptyLog,
  isUpToDate,
  keepThrough,
  type Log,
  lastIndex,
  lastTerm,
  logOf,
} from '../../../../machines/raft/log.ts';
import type { Checkpoint, IncomingSnapshot } from '../../../../machines/raft/types.ts';
import { invariant } from '../../../../machines/util/assert.ts';
import { canonical, type Json, sameJson } from '../../../../machines/util/json.ts';
import type { Disk, DiskWrite, Restored, SnapshotReader } from '../../../core/runtime/ports.ts';
import type { NetworkBody } from '../trace.ts';

/** The Raft state on a disk, without the checkpoint, which is written in parallel to the rest. */
type Held = {
  readonly term: number;
  readonly votedFor: string | null;
  readonly log: Log;
  readonly incoming: IncomingSnapshot | null;
  /** The index of the latest snapshot for which the node has discarded its log; 0 for none. */
  readonly discardedFor: number;
};

const NOTHING: Held = { term: 0, votedFor: null, log: emptyLog(), incoming: null, discardedFor: 0 };

/**
 * Records all writes to the disk of a node, and checks two properties:
 *
 * - Acknowledged writes survive a crash: the disk restores exactly the state after some write, and that write is not
 *   before the last acknowledged sync.
 * - A node sends a promise only after it is durable: no term, no vote, and no acknowledgement of entries or of a
 *   snapshot is ahead of what the disk has acknowledged (persist first).
 *
 * Like the disk, it survives crashes of the node.
 */
export class DiskChecker {
  readonly #node: string;
  /** What is known to be durable: the Raft state, and the items and counters of the conflict store. */
  #durable = NOTHING;
  readonly #items = new Map<string, string>();
  readonly #counters = new Map<string, Json>();
  /** The later writes, oldest first. */
  #writes: DiskWrite[] = [];
  /** The latest checkpoint that is known to be durable, and those that were requested since. */
  #checkpoint: Checkpoint | null = null;
  #asked: Checkpoint[] = [];
  #incarnation = 0;
  /** The disk was replaced, and no node has started from the new one yet. That start accepts whatever data it contains. */
  isReplaced = false;
  /** The numbers of acknowledged syncs and of checked restarts. Zero would mean that nothing was checked. */
  syncs = 0;
  restarts = 0;

  constructor(node: string) {
    this.#node = node;
  }

  /**
   * Wraps a disk, so that this object sees all writes.
   * @param on.checkpoint called when the node takes a checkpoint of everything that it has applied so far
   */
  before(disk: Disk, on: { readonly checkpoint: () => void }): Disk {
    return {
      write: (write) => {
        this.#writes.push(write);
        disk.write(write);
      },
      sync: (done) => {
        const last = this.#writes.at(-1);
        disk.sync((failure) => {
          if (failure === null) {
            this.syncs += 1;
            const count = last === undefined ? 0 : this.#writes.lastIndexOf(last) + 1;
            for (const write of this.#writes.splice(0, count)) this.#apply(write);
          }
          done(failure);
        });
      },
      checkpoint: (checkpoint, changes, done) => {
        on.checkpoint();
        this.#asked.push(checkpoint);
        disk.checkpoint(checkpoint, changes, (failure) => {
          if (failure === null) this.#reached(checkpoint);
          done(failure);
        });
      },
      openSnapshot: (): SnapshotReader | null => disk.openSnapshot(),
      readEntry: disk.readEntry?.bind(disk),
      readItem: disk.readItem?.bind(disk),
    };
  }

  /** The Raft state that is known to be on the disk. */
  get durable(): Held {
    return this.#durable;
  }

  /** The items of the conflict store that are known to be on the disk, by their ids. */
  get items(): ReadonlyMap<string, string> {
    return this.#items;
  }

  /** Whether a log entry or a snapshot was ever durable on this disk. */
  get hasLog(): boolean {
    return lastIndex(this.#durable.log) > 0;
  }

  /**
   * Whether this node can make up for the loss of another disk: no candidate can win with this node's vote if it lacks
   * a committed entry of that disk, or if the other node has voted against it.
   */
  covers(lost: DiskChecker): boolean {
    const { term, votedFor, log } = this.#durable;
    const other = lost.#durable;
    const hasVoted = votedFor !== null || other.votedFor === null;
    const isInTerm = term > other.term || (term === other.term && hasVoted);
    // The vote of a node that has discarded its log also protects the entries of its snapshot.
    if (this.#durable.log.length < other.discardedFor) return false;
    return isInTerm && isUpToDate(other.log, lastTerm(log), lastIndex(log));
  }

  /** Checks what a node has restored at its start. @throws InvariantViolation if something acknowledged is missing */
  restarted({ incarnation, raft, store }: Restored): void {
    this.restarts += 1;
    // With a new disk, the incarnation depends only on the node's clock, which may be behind.
    const isNext = incarnation > this.#incarnation || this.isReplaced;
    invariant(isNext, 'every start of a node has a greater incarnation', () => ({
      node: this.#node,
      before: this.#incarnation,
      incarnation,
    }));
    this.#incarnation = incarnation;
    if (this.isReplaced) this.#startAfresh(raft, store);
    this.#compare(raft, store);
    this.#writes = [];
    this.#asked = [];
  }

  #startAfresh(raft: RestoredState | null, store: Restored['store']): void {
    this.isReplaced = false;
    this.#durable = raft === null ? NOTHING : heldOf(raft);
    this.#checkpoint = raft?.checkpoint ?? null;
    this.#items.clear();
    this.#counters.clear();
    for (const [id, text] of store?.items ?? []) this.#items.set(id, text);
    for (const [name, value] of Object.entries(store?.counters ?? {})) this.#counters.set(name, value);
  }

  /** Checks a message before it is sent. @throws InvariantViolation if it promises something that is not durable */
  sends(dest: string, body: NetworkBody): void {
    const { term, votedFor, log } = this.#durable;
    const promised = (holds: boolean) =>
      invariant(holds, 'a node sends a promise only after it is durable', () => {
        const vote = votedFor === null ? 'no vote' : `a vote for ${votedFor}`;
        const entry = typeof body.index === 'number' ? ` for entry #${body.index}` : '';
        return `${this.#node} sends ${dest} its ${body.type}${entry} in term ${body.term}, while its disk has term ${term}, ${vote} and a log up to index ${lastIndex(log)}`;
      });
    // A node that forgot its term could vote twice in it, or lead it twice. A forwarded request and its refusal only
    // contain the term of the leader that they are for.
    const isForLeader = ['forward.request', 'forward.refusal', 'admin.request'].includes(String(body.type));
    if (typeof body.term === 'number' && !isForLeader) promised(term >= body.term);
    switch (body.type) {
      case 'vote.request':
        promised(term > (body.term as number) || votedFor === this.#node);
        return;
      case 'vote.response':
        if (body.granted === true)
          promised(term > (body.term as number) || (term === body.term && votedFor === dest));
        return;
      case 'append.response':
        // When a later term has truncated the log, promises to an earlier term do not count any more.
        if (body.success === true && term === body.term) promised(lastIndex(log) >= (body.index as number));
        return;
      case 'snapshot.response':
        if (body.done === true && term === body.term) promised(lastIndex(log) >= (body.index as number));
        return;
    }
  }

  /** Called when a write is durable. */
  #apply(write: DiskWrite): void {
    if (write.type !== 'store') {
      this.#durable = after(this.#durable, write);
      if (write.type === 'snapshot.install') this.#reached(write.checkpoint);
      if (write.type === 'discard') [this.#checkpoint, this.#asked] = [null, []];
      return;
    }
    for (const [id, text] of write.changes) {
      if (text === null) this.#items.delete(id);
      else this.#items.set(id, text);
    }
    for (const [name, value] of Object.entries(write.counters)) this.#counters.set(name, value);
  }

  /** Called when a checkpoint is durable. It replaces all earlier ones. */
  #reached(checkpoint: Checkpoint): void {
    if (checkpoint.index <= (this.#checkpoint?.index ?? 0)) return;
    this.#checkpoint = checkpoint;
    this.#asked = this.#asked.filter(({ index }) => index > checkpoint.index);
  }

  /** Finds the write after which the disk had this state. */
  #compare(raft: RestoredState | null, store: Restored['store']): void {
    const found = stateOf(raft === null ? NOTHING : heldOf(raft), store?.items, store?.counters);
    const states: Json[] = [];
    for (;;) {
      const state = stateOf(this.#durable, this.#items, Object.fromEntries(this.#counters));
      if (sameJson(state, found)) break;
      states.push(state);
      const write = this.#writes.shift();
      invariant(write !== undefined, 'acknowledged writes survive a crash', () => ({
        node: this.#node,
        found,
        states,
      }));
      this.#apply(write);
    }
    const checkpoint = raft?.checkpoint ?? null;
    const possible = [this.#checkpoint, ...this.#asked].map(formatCheckpoint);
    invariant(possible.includes(formatCheckpoint(checkpoint)), 'a checkpoint never goes back', () => ({
      node: this.#node,
      found: checkpoint,
      possible,
    }));
    this.#checkpoint = checkpoint;
  }
}

/** The state after one more write. */
function after(held: Held, write: Exclude<DiskWrite, { type: 'store' }>): Held {
  switch (write.type) {
    case 'persist': {
      const { term, votedFor } = write.hardState ?? held;
      const log =
        write.log === null ? held.log : append(keepThrough(held.log, write.log.from - 1), write.log.entries);
      return { ...held, term, votedFor, log };
    }
    case 'compact':
      return { ...held, log: compact(held.log, write.through) };
    case 'snapshot.stage': {
      const { index, term } = write.checkpoint;
      return { ...held, incoming: { index, term, after: write.next, leaderTerm: held.term } };
    }
    case 'snapshot.install': {
      const { index, term } = write.checkpoint;
      return { ...held, log: emptyLog({ index, term }), incoming: null };
    }
    case 'snapshot.abandon':
      return { ...held, incoming: null };
    case 'discard':
      return { ...held, log: emptyLog(), discardedFor: Math.max(held.discardedFor, held.incoming!.index) };
  }
}

function heldOf({ term, votedFor, base, entries, incoming, discardedFor }: RestoredState): Held {
  return { term, votedFor, log: logOf(entries, base), incoming, discardedFor: discardedFor?.index ?? 0 };
}

/** The state of a disk as a JSON value, for comparisons. */
function stateOf(
  { term, votedFor, log, incoming, discardedFor }: Held,
  items: Iterable<readonly [string, string]> = [],
  counters: { readonly [name: string]: Json } = {},
): Json {
  const entries = log.entries.slice(0, lastIndex(log) - log.base.index);
  const store = { items: Object.fromEntries(items), counters };
  return { term, votedFor, base: log.base, entries, incoming, discardedFor, ...store } as never;
}

function formatCheckpoint(checkpoint: Checkpoint | null): string {
  return canonical(checkpoint as never);
}
