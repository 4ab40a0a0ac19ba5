import type { Json } from '../../machines/util/json.ts';
import type { Disk, DiskFailure, DiskWrite, Restored } from '../../src/core/runtime/ports.ts';

type Store = { readonly items: Map<string, string>; counters: { [name: string]: Json } };

/** The disk of a node of the conflict store. A crash discards unsynced writes, and syncs can fail. */
export class StoreDisk implements Disk {
  readonly #later: (run: () => void) => void;
  #durable: Store = { items: new Map(), counters: {} };
  /** The items that this incarnation has written, synced or not. */
  readonly #latest = new Map<string, string | null>();
  #isUsed = false;
  #written: DiskWrite[] = [];
  #incarnation = 0;
  /** The result of all later syncs. */
  failure: DiskFailure | null = null;
  syncs = 0;

  /** @param later calls its argument when a sync is complete */
  constructor(later: (run: () => void) => void) {
    this.#later = later;
  }

  write(write: DiskWrite): void {
    this.#written.push(write);
    if (write.type === 'store') for (const [id, text] of write.changes) this.#latest.set(id, text);
  }

  readItem(id: string): string | null {
    return (this.#latest.has(id) ? this.#latest : this.#durable.items).get(id) ?? null;
  }

  sync(done: (failure: DiskFailure | null) => void): void {
    const incarnation = this.#incarnation;
    const writes = this.#written;
    this.#written = [];
    this.syncs += 1;
    this.#later(() => {
      if (incarnation !== this.#incarnation) return;
      if (this.failure === null) for (const write of writes) this.#apply(write);
      done(this.failure);
    });
  }

  checkpoint(): void {
    throw new Error('the conflict store takes no checkpoints');
  }

  openSnapshot(): null {
    return null;
  }

  /** Discards all unsynced writes. */
  crash(): void {
    this.#incarnation += 1;
    this.#latest.clear();
    this.#written = [];
  }

  /** Replaces the content of the disk with a copy, or with nothing. */
  replace(copy: Restored['store']): void {
    this.#isUsed = copy !== null;
    this.#durable = { items: new Map(copy?.items), counters: { ...copy?.counters } };
  }

  /** A copy of the content of the disk. */
  get restored(): Restored['store'] {
    if (!this.#isUsed) return null;
    return { items: [...this.#durable.items], counters: { ...this.#durable.counters } };
  }

  #apply(write: DiskWrite): void {
    if (write.type !== 'store') throw new Error(`a replica wrote ${write.type}`);
    this.#isUsed = true;
    for (const [id, text] of write.changes) {
      if (text === null) this.#durable.items.delete(id);
      else this.#durable.items.set(id, text);
    }
    Object.assign(this.#durable.counters, write.counters);
  }
}
