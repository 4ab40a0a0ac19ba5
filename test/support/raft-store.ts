import type { Entry, RaftEffect } from '../../machines/raft/events.ts';
import type { Checkpoint, StateItem } from '../../machines/raft/types.ts';
import { canonical, type Json } from '../../machines/util/json.ts';

/** The state at a checkpoint, with its items in the order of their keys. */
export type StoredState = { readonly checkpoint: Checkpoint; readonly items: readonly StateItem[] };
type Chunk = { readonly items: readonly StateItem[]; readonly next: string | null };

/**
 * The state machine and the disk of a node in tests: a map, and copies of it. `restarted` keeps the content
 * of the disk.
 */
export class RaftStore {
  /** The applied state. */
  values = new Map<string, Json>();
  /** The latest durable checkpoint. */
  durable: StoredState | null = null;
  /** The snapshot that is being received. */
  staged: StoredState | null = null;
  /** The state of the requested checkpoint. */
  pending: StoredState | null = null;
  /** The checkpoint that is being sent to each follower. */
  readonly readers = new Map<string, StoredState>();

  take(effect: RaftEffect): void {
    switch (effect.type) {
      case 'apply':
        for (const entry of effect.entries) this.#apply(entry);
        return;
      case 'checkpoint':
        this.pending = { checkpoint: effect.checkpoint, items: this.items() };
        return;
      case 'snapshot.stage': {
        const { checkpoint, after, items } = effect;
        const before = after === null ? [] : (this.staged?.items ?? []);
        this.staged = { checkpoint, items: [...before, ...items] };
        return;
      }
      case 'snapshot.install':
        this.durable = this.staged;
        this.staged = null;
        return;
      case 'snapshot.abandon':
        this.staged = null;
        return;
      case 'state.restore':
        this.values = new Map(this.durable?.items);
        return;
      case 'snapshot.end':
        this.readers.delete(effect.to);
        return;
      default:
    }
  }

  /** Makes the requested checkpoint durable. */
  complete(): void {
    this.durable = this.pending;
    this.pending = null;
  }

  /** The applied items in order. */
  items(): readonly StateItem[] {
    return [...this.values].sort(([a], [b]) => (a < b ? -1 : 1));
  }

  /** The chunk of `checkpoint` after the key `after`, or null if the disk has a different checkpoint. */
  chunk(to: string, checkpoint: Checkpoint, after: string | null, maxItems: number): Chunk | null {
    let state = this.readers.get(to);
    if (state?.checkpoint.index !== checkpoint.index) state = this.durable ?? undefined;
    if (state?.checkpoint.index !== checkpoint.index) return null;
    this.readers.set(to, state);
    const rest = state.items.filter(([key]) => after === null || key > after);
    const items = rest.slice(0, maxItems);
    return { items, next: rest.length > items.length ? (items.at(-1)?.[0] ?? null) : null };
  }

  /** The store after a restart. */
  restarted(): RaftStore {
    const store = new RaftStore();
    store.durable = this.durable;
    store.staged = this.staged;
    store.values = new Map(this.durable?.items);
    return store;
  }

  #apply({ op }: Entry): void {
    if (op?.type === 'write') this.values.set(`key/${canonical(op.key!)}`, op.value!);
  }
}
