import { invariant } from '../../machines/assert.ts';
import { lengthOf } from '../../machines/json.ts';
import type { Checkpoint, StateItem } from '../../machines/raft/types.ts';
import type { Disk, DiskWrite, SnapshotReader, StateChange } from '../runtime/ports.ts';
import { MemoryEngine } from './memory-engine.ts';

type Done = (failure: null) => void;
/** Greater than all keys. */
const END = '\uffff\uffff';

/**
 * The disk of a node without a data directory. Its log, vote and store are never read again, so they are not stored,
 * and `sync` calls back at once. Only checkpoints are kept, because the node sends them to followers that need
 * truncated entries.
 */
export class VolatileDisk implements Disk {
  #checkpoint: Checkpoint | null = null;
  #state = new MemoryEngine<StateItem>();
  /** The snapshot that the node is receiving. */
  #incoming = new MemoryEngine<StateItem>();
  readonly #views = new Set<View>();
  /** The items that were removed while readers were open, which may still read them. */
  #removed: string[] = [];

  write(write: DiskWrite): void {
    if (write.type === 'snapshot.stage') {
      if (write.after === null) this.#incoming = new MemoryEngine();
      for (const item of write.items) this.#incoming.set(item[0], item);
    } else if (write.type === 'snapshot.install') {
      this.#checkpoint = write.checkpoint;
      this.#state = this.#incoming;
      this.#incoming = new MemoryEngine();
    }
  }

  sync(done: Done): void {
    done(null);
  }

  checkpoint(checkpoint: Checkpoint, changes: readonly StateChange[], done: Done): void {
    invariant(checkpoint.index > (this.#checkpoint?.index ?? 0), 'checkpoints follow each other', () => ({
      checkpoint,
      before: this.#checkpoint,
    }));
    for (const [key, value] of changes) {
      for (const { state, before } of this.#views) {
        if (state === this.#state && !before.has(key)) before.set(key, state.get(key));
      }
      if (value !== undefined) this.#state.set(key, [key, value]);
      else if (this.#views.size === 0) this.#state.set(key, null);
      else {
        this.#state.set(key, REMOVED);
        this.#removed.push(key);
      }
    }
    this.#checkpoint = checkpoint;
    done(null);
  }

  openSnapshot(): SnapshotReader | null {
    const checkpoint = this.#checkpoint;
    if (checkpoint === null) return null;
    const view: View = { state: this.#state, before: new Map() };
    this.#views.add(view);
    return {
      checkpoint,
      read: (after, maxBytes) => readChunk(view, after, maxBytes),
      close: () => {
        this.#views.delete(view);
        if (this.#views.size === 0) this.#forgetRemoved();
      },
    };
  }

  #forgetRemoved(): void {
    for (const key of this.#removed) if (this.#state.get(key) === REMOVED) this.#state.set(key, null);
    this.#removed = [];
  }
}

/** Stands for an item that was removed while a reader was open. */
const REMOVED: StateItem = ['', null];

/**
 * The state as it was when a reader was opened: `before` has the earlier item for each key that has changed since; null
 * if there was none.
 */
type View = { readonly state: MemoryEngine<StateItem>; readonly before: Map<string, StateItem | null> };

function readChunk(
  { state, before }: View,
  after: string | null,
  maxBytes: number,
): ReturnType<SnapshotReader['read']> {
  const items: StateItem[] = [];
  let bytes = 0;
  for (const [key, now] of state.range(after ?? '', END)) {
    if (key === after) continue;
    const earlier = before.get(key);
    const item = earlier === undefined ? now : earlier;
    if (item === null || item === REMOVED) continue;
    const size = key.length + lengthOf(item[1]);
    if (items.length > 0 && bytes + size > maxBytes) return { items, next: items.at(-1)?.[0] ?? null };
    bytes += size;
    items.push(item);
  }
  return { items, next: null };
}
