import type { Json } from '../../../machines/json.ts';
import type { Origin } from '../../../machines/raft/events.ts';
import { TransientMap } from '../../util/transient-map.ts';

type Requests = {
  incarnation: number;
  /** The sending node has finished all requests numbered below this, and will never resend them. */
  floor: number;
  /** The set of applied request numbers that are at or above `floor`. */
  readonly applied: TransientMap<number, true>;
};

/**
 * Deduplicates requests. It tracks the applied request numbers of each origin (the node that a request came from), so
 * that a request that is in the log twice is applied only once. See section 6.3 of the Raft thesis.
 *
 * This is part of the replicated state, so all nodes make the same decisions. To bound its size, each origin reports a
 * floor below which all its requests are finished, and lower numbers are forgotten.
 */
export class Origins {
  readonly #byNode = new Map<string, Requests>();
  /** The nodes whose records have changed since the last call to `takeChanges`. */
  readonly #changed = new Set<string>();

  /**
   * Records a request, and returns true if it should be applied. Returns false for a duplicate, or for a request from a
   * stale incarnation (an earlier run of the sending node). A new incarnation is accepted only if it names the current
   * one as its predecessor, so this check does not depend on clocks.
   * @param number the sequence number that the sending node gave the request
   */
  admit({ node, incarnation, floor, previous }: Origin, number: number): boolean {
    const requests = this.#byNode.get(node);
    if (requests?.incarnation !== incarnation) {
      if (requests !== undefined && requests.incarnation !== previous) return false;
      this.#changed.add(node);
      this.#byNode.set(node, { incarnation, floor, applied: new TransientMap([[number, true]]) });
      return true;
    }
    if (number < requests.floor || requests.applied.has(number)) return false;
    this.#changed.add(node);
    requests.applied.set(number, true);
    if (floor > requests.floor) forgetBelow(requests, floor);
    return true;
  }

  /**
   * Returns the record of each node that has changed since the last call, as `[incarnation, floor, applied numbers]`.
   * The numbers are sorted, so that equal records serialize identically.
   */
  takeChanges(): (readonly [node: string, value: Json])[] {
    const changes = [...this.#changed]
      .sort()
      .map((node) => [node, encodeRequests(this.#byNode.get(node) as Requests)] as const);
    this.#changed.clear();
    return changes;
  }

  /** Restores one node's record from a value that `takeChanges` returned. */
  restore(node: string, value: Json): void {
    const [incarnation, floor, applied] = value as readonly [number, number, readonly number[]];
    this.#byNode.set(node, {
      incarnation,
      floor,
      applied: new TransientMap(applied.map((one) => [one, true])),
    });
  }

  /** Returns the incarnation (run number) of the node's most recently applied request, or null if there is none. */
  incarnationOf(node: string): number | null {
    return this.#byNode.get(node)?.incarnation ?? null;
  }

  /** The total number of request numbers remembered for deduplication. */
  get size(): number {
    let size = 0;
    for (const requests of this.#byNode.values()) size += requests.applied.size;
    return size;
  }
}

function encodeRequests({ incarnation, floor, applied }: Requests): Json {
  return [incarnation, floor, [...applied.keys()].sort((a, b) => a - b)];
}

function forgetBelow(requests: Requests, floor: number): void {
  // Iterate over whichever is smaller: the remembered requests, or the numbers between the old and the new floor.
  if (floor - requests.floor > requests.applied.size) {
    for (const number of requests.applied.keys()) if (number < floor) requests.applied.delete(number);
  } else {
    for (let number = requests.floor; number < floor; number += 1) requests.applied.delete(number);
  }
  requests.floor = floor;
}
