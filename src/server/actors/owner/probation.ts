import { DueQueue } from '../../../core/util/index.ts';
import type { Invocation } from '../model/record.ts';
import type { OpenInvocation } from './open-invocation.ts';
import type { OwnerDependencies } from './ports.ts';

/**
 * The crash limit. If the node itself crashes this many times in a row, each time soon after starting the same invocation,
 * the actor that owns the invocation is suspended. Crashes count only where the user's code runs in the node's process.
 */
export const MAX_CRASHES = 5;
/** An invocation's crash count is reset once the process has stayed alive for this long after starting it. */
const SURVIVED_MS = 10_000;
/**
 * Settings for isolating an invocation that crashes the node. A crash does not reveal which invocation caused it, so
 * any invocation that was running during two crashes becomes a suspect and is restarted "on probation": it uses
 * `weights[crashes]` units of `capacity` for `ms` milliseconds. Suspects therefore restart in groups of 256, then 16,
 * then alone, and only the real culprit reaches `MAX_CRASHES`.
 */
const PROBATION = { capacity: 256, weights: [0, 0, 1, 16, 256], ms: 2000 } as const;

/** Finds the invocation that crashes the node, by restarting fewer suspects at a time after each crash. */
export class Probation {
  readonly #timers: OwnerDependencies['timers'];
  /**
   * Invocations suspected of crashing the process that are waiting to restart, ordered by crash count, lowest first.
   */
  readonly #suspects = new DueQueue<OpenInvocation>();
  /** The units of `PROBATION.capacity` that are in use. */
  #weight = 0;

  constructor(timers: OwnerDependencies['timers']) {
    this.#timers = timers;
  }

  get hasSuspects(): boolean {
    return this.#suspects.size > 0;
  }

  addSuspect(open: OpenInvocation): void {
    this.#suspects.add(countCrashes(open.invocation), open);
  }

  /** Removes and yields the waiting suspects that fit into the free capacity. */
  *takeSuspects(): Iterable<OpenInvocation> {
    let capacity = PROBATION.capacity - this.#weight;
    for (let next = this.#suspects.first; next !== undefined; next = this.#suspects.first) {
      if (next.phase === 'waiting') {
        capacity -= probationWeight(next.invocation);
        if (capacity < 0) return;
        yield next;
      }
      this.#suspects.takeFirst();
    }
  }

  hasRoomFor({ invocation }: OpenInvocation): boolean {
    return this.#weight + probationWeight(invocation) <= PROBATION.capacity;
  }

  /** Takes the capacity that an invocation needs for its next attempt. */
  begin(open: OpenInvocation): void {
    open.weight = probationWeight(open.invocation);
    this.#weight += open.weight;
  }

  /** Called when an attempt starts. If the invocation has crashes, calls `survive` after `SURVIVED_MS`. */
  watch(open: OpenInvocation, survive: () => void): void {
    const { child, invocation } = open;
    if (invocation.crashes === undefined) return;
    const timer = `probation ${child.key}`;
    // One more crash would suspend this actor. Start no other suspected invocation until this one has run for
    // `SURVIVED_MS`, or this one could be blamed for a crash that the other caused.
    if (invocation.crashes === MAX_CRASHES - 1) return this.#timers.set(timer, SURVIVED_MS, survive);
    this.#timers.set(timer, PROBATION.ms, () => {
      this.end(open);
      this.#timers.set(timer, SURVIVED_MS - PROBATION.ms, survive);
    });
  }

  /** Returns the capacity that an invocation holds. */
  end(open: OpenInvocation): void {
    this.#weight -= open.weight;
    open.weight = 0;
  }

  /** Like `end`, and also stops `watch`. */
  cancel(open: OpenInvocation): void {
    this.#timers.clear(`probation ${open.child.key}`);
    this.end(open);
  }
}

/** Whether an invocation has so many crashes that it restarts only after all others. */
export function isSuspect(invocation: Invocation): boolean {
  return probationWeight(invocation) > 1;
}

/**
 * Returns the number of consecutive process crashes attributed to an invocation. If the previous owner left the
 * invocation running, that counts as one more crash.
 */
export function countCrashes({ crashes = 0, isWaiting }: Invocation): number {
  return isWaiting ? crashes : crashes + 1;
}

function probationWeight(invocation: Invocation): number {
  return PROBATION.weights[countCrashes(invocation)] ?? 0;
}
