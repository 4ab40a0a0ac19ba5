import type { RaftInput, RestoredState } from '../../../machines/raft/context.ts';
import type { ForwardRefusal, ForwardRequest, Origin } from '../../../machines/raft/events.ts';
import { hash } from '../../util/hash.ts';

/**
 * The number that marks the requests of a node in the log, so that they differ from those of its earlier starts. The
 * log applies the requests of one incarnation at a time. A new incarnation is accepted only if it names the one before
 * it (see `Origins`).
 */
export class Incarnation {
  readonly #first: number;
  #current: number;
  /** The incarnation before this one; null if the log has none. */
  #previous: number | null = null;
  /** Requests of this incarnation were applied. */
  #isInLog = false;
  /** The highest log index that `follow` has seen. Older reports are ignored. */
  #index = 0;

  /** @param first a number that no other start of the node has; see `firstIncarnation` */
  constructor(first: number) {
    this.#first = first;
    this.#current = first;
  }

  /** Whether this process has used the incarnation. */
  includes(incarnation: number): boolean {
    return incarnation >= this.#first && incarnation <= this.#current;
  }

  /**
   * Takes the incarnation whose requests were applied last, as of a log index. If it is neither the current
   * incarnation nor the one before, the log accepts no requests of the current one. So a new incarnation begins, and
   * the node must send its requests again.
   * @param latest null for none
   * @returns whether a new incarnation begins
   */
  follow(latest: number | null, index: number): boolean {
    if (latest === null || index < this.#index) return false;
    this.#index = index;
    if (latest === this.#current) this.#isInLog = true;
    // If the log has moved on from this incarnation, a later process with the same node name has replaced this one. Do
    // not compete with it. If the log still has the previous incarnation, it will accept the current one.
    if (this.#isInLog || latest === this.#previous) return false;
    this.#current += 1;
    this.#previous = latest;
    return true;
  }

  /** The origin of requests that the node sends now. */
  origin(node: string, floor: number): Origin {
    const incarnation = this.#current;
    if (this.#isInLog || this.#previous === null) return { node, incarnation, floor };
    return { node, incarnation, floor, previous: this.#previous };
  }
}

/**
 * This process's first incarnation: 32 random bits, then the low 21 bits of the wall clock.
 * @param nonce an unsigned 32-bit integer, random at each start; by default `seed`
 * @param incarnation the wall clock at the start, in milliseconds
 */
export function firstIncarnation({
  seed,
  nonce = seed,
  incarnation,
}: {
  readonly seed: number;
  readonly nonce?: number | undefined;
  readonly incarnation: number;
}): number {
  return nonce * 2 ** 21 + (incarnation % 2 ** 21);
}

/**
 * Returns a refusal if the log would not accept forwarded requests from their incarnation; null if it may.
 * @param latest the incarnation of the sender whose requests were applied last, as of `index`; null for none
 */
export function checkIncarnation(
  { term, entries }: ForwardRequest,
  latest: number | null,
  index: number,
): Omit<ForwardRefusal, 'from'> | null {
  const origin = entries[0]?.origin;
  if (origin == null || latest === null) return null;
  if (latest === origin.incarnation || latest === origin.previous) return null;
  return { type: 'forward.refusal', term, incarnation: latest, index };
}

/** The options of a node that its raft chart needs. */
type Options = Pick<RaftInput, 'seed'> & {
  readonly incarnation?: number | undefined;
  readonly nonce?: number | undefined;
  readonly isNew?: boolean | undefined;
  readonly restored?: RaftInput['restored'] | undefined;
  readonly settings?: RaftInput['settings'] | undefined;
};

/**
 * The input of the raft chart.
 * @param seed may be the same for all nodes, because the name of the node is added to it
 */
export function raftInput(
  id: string,
  voters: readonly string[],
  { seed, nonce = seed, incarnation, isNew, restored, settings }: Options,
): RaftInput {
  return {
    id,
    voters,
    // Nodes with different names have different election timeouts.
    seed: hash(seed, id),
    ...(incarnation === undefined || isNew === true
      ? {}
      : { incarnation: firstIncarnation({ seed, nonce, incarnation }) }),
    ...(restored === undefined ? {} : { restored }),
    ...(settings === undefined ? {} : { settings }),
  };
}

/**
 * Whether an earlier incarnation of this node may have answered clients. The log does not show it, because committed
 * entries are applied before they are on this disk. The term does: it is durable before the first answer.
 */
export function hasEarlierIncarnation(restored: RestoredState | undefined): boolean {
  return restored !== undefined && restored.term > 0;
}
