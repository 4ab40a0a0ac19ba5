import type { Json } from '../../../machines/json.ts';
import type { Origin } from '../../../machines/raft/events.ts';
import { TransientMap } from '../../util/transient-map.ts';

type Requests = {
  incarnation: number;
  /** The origin has an answer for each request with a lower number, and never sends it again. */
  floor: number;
  /** The requests from `floor` on that were applied. */
  readonly applied: TransientMap<number, true>;
};

/**
 * Tracks which requests of each node (their origin) were applied, so that a request that is in the log twice is applied
 * once (see thesis section 6.3).
 *
 * This is part of the replicated state: all nodes decide alike, because they have the same log. Each origin reports the
 * number below which all of its requests are settled, so only the later ones are kept.
 */
export class Origins {
  readonly #byNode = new Map<string, Requests>();
  /** The nodes whose requests have changed since the last `takeChanges`. */
  readonly #changed = new Set<string>();

  /**
   * Records a request. A new incarnation of a node begins only if it names the one before it. So a late message of an
   * earlier incarnation cannot replace the current one, whatever the clocks say.
   * @param number the number of the request at its origin
   * @returns whether this is its first copy, so that it must be applied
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
   * The records of all nodes that have changed since the last call, as JSON: the incarnation, the floor, and the
   * applied requests in ascending order. Equal records have equal texts.
   */
  takeChanges(): (readonly [node: string, value: Json])[] {
    const changes = [...this.#changed]
      .sort()
      .map((node) => [node, encodeRequests(this.#byNode.get(node) as Requests)] as const);
    this.#changed.clear();
    return changes;
  }

  /** Restores the record of a node, as returned by `takeChanges`. */
  restore(node: string, value: Json): void {
    const [incarnation, floor, applied] = value as readonly [number, number, readonly number[]];
    this.#byNode.set(node, {
      incarnation,
      floor,
      applied: new TransientMap(applied.map((one) => [one, true])),
    });
  }

  /** The incarnation of a node whose requests were applied last; null for none. */
  incarnationOf(node: string): number | null {
    return this.#byNode.get(node)?.incarnation ?? null;
  }

  /** How many requests are kept. */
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
  // If the floor has risen far, it is cheaper to go through the requests than through the numbers.
  if (floor - requests.floor > requests.applied.size) {
    for (const number of requests.applied.keys()) if (number < floor) requests.applied.delete(number);
  } else {
    for (let number = requests.floor; number < floor; number += 1) requests.applied.delete(number);
  }
  requests.floor = floor;
}
