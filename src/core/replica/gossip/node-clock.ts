import { join, type VectorEntry, type VersionVector } from '../../../../machines/clocks/version-vector.ts';
import { includes, parseActor, prune } from '../../../../machines/register/lineage.ts';
import type { ClusterMetadata } from './cluster-metadata.ts';

/**
 * A node clock is one version vector for all keys. For each incarnation (run) of each node, it holds the counter up to
 * which this node has merged every write (Gonçalves, Almeida, Baquero, Fonte, "DottedDB: Anti-Entropy without Merkle
 * Trees, Deletes without Tombstones", 2017).
 *
 * If the clock includes a write that the node does not hold, that write was overwritten or deleted. So the node still
 * recognizes a deleted value after its tombstone is gone, as when a peer starts from an old copy of its directory.
 */
export class NodeClock {
  #vector: VersionVector;
  readonly #metadata: ClusterMetadata;
  readonly #onChange: (vector: VersionVector) => void;

  constructor(vector: VersionVector, metadata: ClusterMetadata, onChange: (vector: VersionVector) => void) {
    this.#vector = vector;
    this.#metadata = metadata;
    this.#onChange = onChange;
  }

  get vector(): VersionVector {
    return this.#vector;
  }

  /**
   * Whether this node has merged the write with this event (a writer and its counter). The clock needs only one entry
   * for all writers of an incarnation, because they share one counter.
   */
  hasSeen([actor, count]: VectorEntry): boolean {
    const name = parseActor(actor);
    return name !== null && this.covers(this.#vector, [[name.incarnation, count]]);
  }

  /** Whether the clock `a` includes all events of the clock `b`. */
  covers(a: VersionVector, b: VersionVector): boolean {
    const { lineage } = this.#metadata.value;
    return b.every((event) => a.some((position) => includes(position, event, lineage)));
  }

  /** Records that this node has merged all events of another clock. */
  advance(other: VersionVector): void {
    if (this.covers(this.#vector, other)) return;
    this.#vector = prune(join(this.#vector, other), this.#metadata.value.lineage);
    this.#onChange(this.#vector);
  }
}
