import { invariant } from '../../../machines/assert.ts';
import { lengthOf } from '../../../machines/json.ts';
import type { Entry, SnapshotRequest } from '../../../machines/raft/events.ts';
import { REPEATED_BYTES } from '../../../machines/raft/settings.ts';
import type { Checkpoint } from '../../../machines/raft/types.ts';
import type { Result } from '../../../machines/requests/events.ts';
import type { Disk, DiskFailure, SnapshotReader } from '../../runtime/ports.ts';
import { isDamage, unlessDamaged } from './state-items.ts';
import type { ReplicatedState } from './state-machine.ts';

/** This many bytes of a checkpoint are verified before it is used. The disk verifies the rest in the background. */
const VERIFIED_BYTES = 4 * 1024 * 1024;

/** The callbacks of `AppliedState`. */
type AppliedStateHost = {
  /** A checkpoint at this index is durable. */
  onCheckpoint(index: number): void;
  /** Ends the turn, after a callback of the disk that came outside of any turn. */
  endTurn(): void;
  /** The disk has failed, or holds damaged data. */
  onFailure(failure: DiskFailure): void;
};

type Chunk = Pick<SnapshotRequest, 'after' | 'items' | 'next'>;

/** A chunk that adds nothing to a snapshot and does not end it. The follower answers with the last key that it has. */
const EMPTY_CHUNK = { after: '', items: [], next: '' } as const;
/** The most empty chunks between two copies of a large item: 2 s of heartbeats. */
const MAX_EMPTY_CHUNKS = 25;

/** The replicated state and its checkpoints: writes checkpoints, restores them, and reads chunks of them for followers. */
export class AppliedState {
  readonly state: ReplicatedState;
  readonly #disk: Disk;
  readonly #host: AppliedStateHost;
  /**
   * The snapshots that this leader is sending. Each follower has a reader of its own, which stays open from the first
   * chunk to the last. So all chunks show the same checkpoint, even if the leader takes a later one meanwhile.
   */
  readonly #readers = new Map<string, SnapshotReader>();
  /** The latest new chunk for each follower, and the number of empty chunks since its last copy. */
  readonly #sent = new Map<
    string,
    { readonly index: number; readonly after: string | null; empty: number }
  >();
  /** The index of the checkpoint that the state was last restored from; 0 for none. */
  #restoredIndex = 0;

  constructor(state: ReplicatedState, disk: Disk, host: AppliedStateHost) {
    this.state = state;
    this.#disk = disk;
    this.#host = host;
    state.items.onDamage = host.onFailure;
  }

  /** How many followers have an open snapshot. */
  get openReaders(): number {
    return this.#readers.size;
  }

  /**
   * Applies committed entries.
   * @returns the outcomes of the operations that this call has applied for the first time
   */
  apply(firstIndex: number, entries: readonly Entry[]): readonly Result[] {
    // These entries waited for the disk while a later checkpoint was installed. The checkpoint contains them.
    if (firstIndex + entries.length - 1 <= this.#restoredIndex) return [];
    return unlessDamaged(() => this.state.apply(firstIndex, entries)) ?? [];
  }

  /** Writes a checkpoint in the background. It consists of the items that have changed since the last one. */
  checkpoint(checkpoint: Checkpoint): void {
    const { appliedIndex } = this.state;
    invariant(appliedIndex === checkpoint.index, 'a checkpoint is what is applied', () => ({
      appliedIndex,
      checkpoint,
    }));
    let isLate = false;
    this.#disk.checkpoint(checkpoint, this.state.takeChanges(), (failure) => {
      if (failure !== null) return this.#host.onFailure(failure);
      const reader = this.#disk.openSnapshot();
      // The disk may hold a later checkpoint by now, installed from the leader's snapshot. Then `restore` switches to
      // it.
      if (reader?.checkpoint.index === checkpoint.index) this.state.items.settle(reader);
      else reader?.close();
      this.#host.onCheckpoint(checkpoint.index);
      if (isLate) this.#host.endTurn();
    });
    isLate = true;
  }

  /** Replaces the state by the checkpoint on the disk. */
  restore(checkpoint: Checkpoint): void {
    // An earlier call may have restored a later checkpoint from the disk. It contains this one.
    if (checkpoint.index <= this.#restoredIndex) return;
    this.#catchDamage(() => {
      const reader = this.#disk.openSnapshot();
      invariant(
        reader !== null && reader.checkpoint.index >= checkpoint.index,
        'the disk holds what was installed',
        () => ({ checkpoint, holds: reader?.checkpoint }),
      );
      reader.read(null, VERIFIED_BYTES);
      unlessDamaged(() => this.state.restore(reader));
      this.#restoredIndex = reader.checkpoint.index;
    });
  }

  /**
   * Reads the chunk of a checkpoint that follows the key `after`, for one follower. A repeated chunk has only its first
   * items: see `REPEATED_BYTES`. The follower's answer says where to continue, whichever copy it has received.
   * A larger item is repeated less often, with empty chunks in between.
   * @returns null if the disk has replaced this checkpoint by a later one, or has failed (`onFailure`)
   */
  chunk(to: string, checkpoint: Checkpoint, after: string | null, maxBytes: number): Chunk | null {
    return this.#catchDamage(() => {
      const reader = this.#openReader(to, checkpoint);
      if (reader === null) return null;
      const sent = this.#sent.get(to);
      // A request for the first chunk counts as a repetition: the leader starts over when a follower does not answer,
      // but that follower may only have been busy receiving a large item.
      if (sent?.index !== checkpoint.index || (after !== null && after !== sent.after)) {
        this.#sent.set(to, { index: checkpoint.index, after, empty: 0 });
        return { after, ...reader.read(after, maxBytes) };
      }
      const copy = reader.read(after, Math.min(maxBytes, REPEATED_BYTES));
      const heartbeats = Math.floor(lengthOf(copy.items[0]?.[1] ?? null) / REPEATED_BYTES);
      const isDue = sent.empty >= Math.min(heartbeats, MAX_EMPTY_CHUNKS);
      sent.empty = isDue ? 0 : sent.empty + 1;
      return isDue ? { after, ...copy } : EMPTY_CHUNK;
    });
  }

  #openReader(to: string, checkpoint: Checkpoint): SnapshotReader | null {
    const open = this.#readers.get(to);
    if (open !== undefined && isSame(open.checkpoint, checkpoint)) return open;
    this.endChunks(to);
    const reader = this.#disk.openSnapshot();
    if (reader === null) return null;
    if (!isSame(reader.checkpoint, checkpoint)) {
      reader.close();
      return null;
    }
    this.#readers.set(to, reader);
    return reader;
  }

  /** Closes the snapshot of a follower that needs no more chunks. */
  endChunks(to: string): void {
    this.#readers.get(to)?.close();
    this.#readers.delete(to);
  }

  /** Closes the snapshots of all followers. */
  endAllChunks(): void {
    for (const to of [...this.#readers.keys()]) this.endChunks(to);
    this.#sent.clear();
  }

  /** Runs a read of the disk. If the data are damaged, it stops this node as a failed write does, and returns null. */
  #catchDamage<R>(read: () => R): R | null {
    try {
      return read();
    } catch (error) {
      if (!isDamage(error)) throw error;
      this.#host.onFailure({ kind: 'damaged', text: error.message });
      return null;
    }
  }
}

/** Checkpoints with the same index and term are equal, because they come from the same log. */
function isSame(a: Checkpoint, b: Checkpoint): boolean {
  return a.index === b.index && a.term === b.term;
}
