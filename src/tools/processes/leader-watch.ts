import type { Leadership } from '../report/source.ts';
import type { MaelstromMessage } from './envelope.ts';

/** Messages that only leaders send: `append.request`, `append_entries`, `AppendEntries`, `heartbeat`; not the replies. */
const FROM_LEADER = /^(append|heartbeat)(?!.*(res|ok|ack|reply))/i;

/**
 * Finds the leader by the traffic: only a leader asks others to append entries, and the one with the highest term is the
 * current one. If a program uses other messages, its leader stays unknown.
 */
export class LeaderWatch {
  /** All leaderships seen so far, in order. */
  readonly seen: Leadership[] = [];
  /** The current leader; undefined if unknown. */
  leader: string | undefined;
  readonly #sinceStartMs: () => number;
  readonly #onChange: (leadership: Leadership) => void;

  constructor(sinceStartMs: () => number, onChange: (leadership: Leadership) => void) {
    this.#sinceStartMs = sinceStartMs;
    this.#onChange = onChange;
  }

  /** Called when a node starts, because it starts as a follower. */
  started(node: string): void {
    if (node === this.leader) this.leader = undefined;
  }

  watch({ src, body }: MaelstromMessage): void {
    if (!FROM_LEADER.test(body.type) || body.in_reply_to !== undefined) return;
    const { term } = body;
    if (typeof term !== 'number' || term <= (this.seen.at(-1)?.term ?? -1)) return;
    const leadership = { timeMs: this.#sinceStartMs(), node: src, term };
    this.seen.push(leadership);
    this.leader = src;
    this.#onChange(leadership);
  }
}
