import type { Key } from './engine.ts';
import type { Garbage } from './garbage.ts';
import { batchOf } from './keys.ts';

/** A version of an item that a later one has replaced, and the size of its record. */
export type ReplacedVersion = { readonly key: Key; readonly bytes: number };

/** The records of the state that a checkpoint or a snapshot has made obsolete. */
export type ObsoleteRecords = {
  readonly versions: readonly ReplacedVersion[];
  /** Records that must outlast all older versions: those of removals, or a whole generation. */
  readonly remainder: Garbage;
  /** The size of `remainder`; infinite if it is not known. */
  readonly remainderBytes: number;
};

type PinnedGroup = { readonly batch: number; records: ObsoleteRecords; bytes: number };

/**
 * Keeps obsolete records while a reader of an earlier checkpoint needs them. A version that was written after a
 * reader's checkpoint is not among them. So a slow reader keeps at most one version of each item.
 */
export class PinnedRecords {
  readonly #release: (garbage: readonly Garbage[]) => void;
  /** The open readers, each with the batch whose state it sees. */
  readonly #batchByReader = new Map<object, number>();
  /** By the batch that has made them obsolete, in ascending order. */
  #groups: PinnedGroup[] = [];

  /** @param release takes records that no reader needs. They must be removed in this order */
  constructor(release: (garbage: readonly Garbage[]) => void) {
    this.#release = release;
  }

  /** The size of the records that only open readers need. */
  get bytes(): number {
    return this.#groups.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  openReader(reader: object, batch: number): void {
    this.#batchByReader.set(reader, batch);
  }

  closeReader(reader: object): void {
    const batch = this.#batchByReader.get(reader);
    this.#batchByReader.delete(reader);
    if (batch !== undefined) this.#releaseAfter(batch);
  }

  /** Takes the records that are obsolete since this batch is durable. */
  add(batch: number, records: ObsoleteRecords): void {
    this.#groups.push({ batch, records, bytes: 0 });
    this.#releaseAfter(batch - 1);
  }

  /** Releases what no reader needs among the records that have become obsolete after a batch. */
  #releaseAfter(batch: number): void {
    const garbage: Garbage[] = [];
    const keptGroups: PinnedGroup[] = [];
    for (const group of this.#groups) {
      if (group.batch <= batch) {
        keptGroups.push(group);
        continue;
      }
      const { versions, remainder, remainderBytes } = group.records;
      const earlierBatches = [...this.#batchByReader.values()].filter((read) => read < group.batch);
      const latestReadBatch = Math.max(...earlierBatches);
      const isPinned = ({ key }: ReplacedVersion) => batchOf(key) <= latestReadBatch;
      garbage.push({ keys: versions.filter((version) => !isPinned(version)).map(({ key }) => key) });
      if (earlierBatches.length === 0) {
        garbage.push(remainder);
        continue;
      }
      group.records = { versions: versions.filter(isPinned), remainder, remainderBytes };
      group.bytes = group.records.versions.reduce((sum, { bytes }) => sum + bytes, remainderBytes);
      keptGroups.push(group);
    }
    this.#groups = keptGroups;
    this.#release(garbage);
  }
}
