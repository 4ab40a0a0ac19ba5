import { isQuorum, type Membership } from '../../../../machines/raft/index.ts';
import { type FrozenItems, hashState, unlessCorrupt } from '../../../core/replica/raft/index.ts';
import type { Ports } from '../../../core/runtime/index.ts';
import { HASHED_PREFIXES } from './state/served-state.ts';

/** The hash of a node's state at the log index of a scrub entry. */
export type ScrubResult = { readonly index: number; readonly hash: number };

/** The time between two scrubs. After a long one it is `REST_FACTOR` times its duration. */
export const SCRUB_INTERVAL_MS = 5 * 60 * 1000;
const REST_FACTOR = 10;
/** The pause after each chunk. A scrub then reads about 10 MB a second. */
const PAUSE_MS = 10;

/**
 * Reads the whole state in the background, as it was at a scrub entry. That finds corruption in data that no client
 * reads, and gives a hash for the members to compare.
 */
export class Scrubber {
  /** The result of the latest scrub that this process has completed. */
  latest: ScrubResult | undefined;
  readonly #ports: Pick<Ports, 'nowMs' | 'timers'>;
  #items: FrozenItems | null = null;
  #dueMs: number;

  constructor(ports: Pick<Ports, 'nowMs' | 'timers'>) {
    this.#ports = ports;
    this.#dueMs = ports.nowMs() + SCRUB_INTERVAL_MS;
  }

  /** Whether a leader should append a scrub entry. */
  get isDue(): boolean {
    return this.#items === null && this.#ports.nowMs() >= this.#dueMs;
  }

  /** Starts a scrub, unless one is running. It closes `items` in the end. */
  begin(index: number, items: FrozenItems): void {
    if (this.#items !== null) return items.close();
    const { timers, nowMs } = this.#ports;
    const startMs = nowMs();
    const work = hashState(items, HASHED_PREFIXES);
    const readChunk = () => {
      const step = unlessCorrupt(() => work.next());
      if (step?.done === false) return timers.set('scrub', PAUSE_MS, readChunk);
      if (step !== null) this.latest = { index, hash: step.value };
      this.end();
      this.#dueMs = Math.max(this.#dueMs, nowMs() + REST_FACTOR * (nowMs() - startMs));
    };
    this.#items = items;
    timers.set('scrub', PAUSE_MS, readChunk);
  }

  /** Ends a running scrub. Until then, the disk keeps all records that it may read. */
  end(): void {
    if (this.#items === null) return;
    this.#ports.timers.clear('scrub');
    this.#items.close();
    this.#items = null;
    this.#dueMs = this.#ports.nowMs() + SCRUB_INTERVAL_MS;
  }
}

export function differs(one: ScrubResult | undefined, other: ScrubResult | undefined): boolean {
  return one?.index === other?.index && one?.hash !== other?.hash;
}

/** Whether a majority of the voters agrees on another hash than this one, for the same index. */
export function isOutvoted(
  own: ScrubResult,
  membership: Membership,
  resultOf: (node: string) => ScrubResult | undefined,
): boolean {
  const hashOf = (node: string) => (differs(own, resultOf(node)) ? resultOf(node)?.hash : undefined);
  return membership.voters
    .map(hashOf)
    .some((hash) => hash !== undefined && isQuorum(membership, (node) => hashOf(node) === hash));
}
