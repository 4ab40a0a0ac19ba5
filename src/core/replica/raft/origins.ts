import type { Origin } from '../../../../machines/raft/events.ts';
import type { Json } from '../../../../machines/util/json.ts';
import { TransientMap } from '../../util/transient-map.ts';

type OriginRecord = {
  incarnation: number;
  /** The sending node has finished all requests numbered below this, and will never resend them. */
  floor: number;
  /** The set of applied request numbers that are at or above `floor`. */
  readonly appliedNumbers: TransientMap<number, true>;
};

/**
 * Deduplicates requests. It tracks the applied request numbers of each origin (the node that a request came from), so
 * that a request that is in the log twice is applied only once. See section 6.3 of the Raft thesis.
 *
 * This is part of the replicated state, so all nodes make the same decisions. To bound its size, each origin reports a
 * floor below which all its requests are finished, and lower numbers are forgotten.
 */
export class Origins {
  readonly #recordsByNode = new Map<string, OriginRecord>();
  /** The nodes whose records have changed since the last call to `takeChanges`. */
  readonly #changedNodes = new Set<string>();

  /**
   * Records a request, and returns true if it should be applied. Returns false for a duplicate, or for a request from a
   * stale incarnation (an earlier run of the sending node). A new incarnation is accepted only if it names the current
   * one as its predecessor, so this check does not depend on clocks.
   * @param number the sequence number that the sending node gave the request
   */
  admit({ node, incarnation, floor, previous }: Origin, number: number): boolean {
    const record = this.#recordsByNode.get(node);
    if (record?.incarnation !== incarnation) {
      if (record !== undefined && record.incarnation !== previous) return false;
      this.#changedNodes.add(node);
      this.#recordsByNode.set(node, {
        incarnation,
        floor,
        appliedNumbers: new TransientMap([[number, true]]),
      });
      return true;
    }
    if (number < record.floor || record.appliedNumbers.has(number)) return false;
    this.#changedNodes.add(node);
    record.appliedNumbers.set(number, true);
    if (floor > record.floor) forgetBelow(record, floor);
    return true;
  }

  /**
   * Returns the record of each node that has changed since the last call, as `[incarnation, floor, applied numbers]`.
   * The numbers are sorted, so that equal records serialize identically.
   */
  takeChanges(): (readonly [node: string, value: Json])[] {
    const changes = [...this.#changedNodes]
      .sort()
      .map((node) => [node, encodeRecord(this.#recordsByNode.get(node)!)] as const);
    this.#changedNodes.clear();
    return changes;
  }

  /** Restores one node's record from a value that `takeChanges` returned. */
  restore(node: string, value: Json): void {
    const [incarnation, floor, appliedNumbers] = value as readonly [number, number, readonly number[]];
    this.#recordsByNode.set(node, {
      incarnation,
      floor,
      appliedNumbers: new TransientMap(appliedNumbers.map((number) => [number, true])),
    });
  }

  /** Returns the incarnation (run number) of the node's most recently applied request, or null if there is none. */
  incarnationOf(node: string): number | null {
    return this.#recordsByNode.get(node)?.incarnation ?? null;
  }

  /** The total number of request numbers remembered for deduplication. */
  get size(): number {
    let size = 0;
    for (const record of this.#recordsByNode.values()) size += record.appliedNumbers.size;
    return size;
  }
}

function encodeRecord({ incarnation, floor, appliedNumbers }: OriginRecord): Json {
  return [incarnation, floor, [...appliedNumbers.keys()].sort((a, b) => a - b)];
}

function forgetBelow(record: OriginRecord, floor: number): void {
  // Iterate over whichever is smaller: the remembered requests, or the numbers between the old and the new floor.
  if (floor - record.floor > record.appliedNumbers.size) {
    for (const number of record.appliedNumbers.keys())
      if (number < floor) record.appliedNumbers.delete(number);
  } else {
    for (let number = record.floor; number < floor; number += 1) record.appliedNumbers.delete(number);
  }
  record.floor = floor;
}
