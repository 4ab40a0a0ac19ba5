import type { Checkpoint, StateItem } from '../../../machines/raft/types.ts';
import { invariant } from '../../../machines/util/assert.ts';
import { type Json, lengthOf } from '../../../machines/util/json.ts';
import {
  type Disk,
  type DiskWrite,
  readChangedValue,
  type SnapshotReader,
  type StateChange,
} from '../runtime/ports.ts';
import { type SortedMap, sortedMap } from '../util/sorted-map.ts';

type SuccessCallback = (failure: null) => void;

/**
 * The disk of a node without a data directory. Its log, vote and store are never read again, so they are not stored,
 * and `sync` calls back at once. Only checkpoints are kept: the node reads its state from them, and sends them to
 * followers that need truncated entries.
 */
export class VolatileDisk implements Disk {
  #checkpoint: Checkpoint | null = null;
  #state = sortedMap<Json>();
  #stateBytes = 0;
  /** The snapshot that the node is receiving. */
  #incomingState = sortedMap<Json>();

  write(write: DiskWrite): void {
    if (write.type === 'snapshot.stage') {
      if (write.after === null) this.#incomingState = sortedMap();
      for (const [key, value] of write.items) this.#incomingState.set(key, value);
    } else if (write.type === 'snapshot.install') {
      this.#checkpoint = write.checkpoint;
      this.#state = this.#incomingState;
      this.#stateBytes = this.#state.reduce((sum, [name, value]) => sum + sizeOf(name, value), 0);
      this.#incomingState = sortedMap();
    } else if (write.type === 'snapshot.abandon') {
      this.#incomingState = sortedMap();
    }
  }

  sync(done: SuccessCallback): void {
    done(null);
  }

  checkpoint(checkpoint: Checkpoint, changes: readonly StateChange[], done: SuccessCallback): void {
    invariant(checkpoint.index > (this.#checkpoint?.index ?? 0), 'checkpoints follow each other', () => ({
      checkpoint,
      before: this.#checkpoint,
    }));
    for (const change of changes) {
      const value = readChangedValue(change);
      this.#stateBytes += sizeOf(change.name, value) - sizeOf(change.name, this.#state.get(change.name));
      if (value === undefined) this.#state.delete(change.name);
      else this.#state.set(change.name, value);
    }
    this.#checkpoint = checkpoint;
    done(null);
  }

  openSnapshot(): SnapshotReader | null {
    const checkpoint = this.#checkpoint;
    if (checkpoint === null) return null;
    // The copy shares its nodes with the original until they change.
    const state = this.#state.clone();
    return {
      checkpoint,
      count: state.size,
      bytes: this.#stateBytes,
      get: (key) => state.get(key),
      getElement: (key, position) => (state.get(key) as readonly Json[] | undefined)?.[position],
      *scan(prefix, from) {
        for (const item of state.entries(from)) {
          if (!item[0].startsWith(prefix)) return;
          yield item;
        }
      },
      read: (after, maxBytes) => readChunk(state, after, maxBytes),
      *readAll() {
        for (const item of state.entries()) yield [item];
      },
      close() {},
    };
  }
}

function sizeOf(name: string, value: Json | undefined): number {
  return value === undefined ? 0 : name.length + lengthOf(value);
}

function readChunk(
  state: SortedMap<Json>,
  after: string | null,
  maxBytes: number,
): ReturnType<SnapshotReader['read']> {
  const items: StateItem[] = [];
  let bytes = 0;
  for (const item of state.entries(after ?? '')) {
    if (item[0] === after) continue;
    const itemBytes = sizeOf(...item);
    if (items.length > 0 && bytes + itemBytes > maxBytes) return { items, next: items.at(-1)?.[0] ?? null };
    bytes += itemBytes;
    items.push(item);
  }
  return { items, next: null };
}
