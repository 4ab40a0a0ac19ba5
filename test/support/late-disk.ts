import type { Disk, DiskFailure, DiskWrite } from '../../src/core/runtime/ports.ts';

export const FULL: DiskFailure = { kind: 'full', text: 'the disk is full' };

/** A disk whose writes become durable when the test says so, or at once. */
export class LateDisk implements Disk {
  /** The number of writes, and of durable ones. */
  written = 0;
  durable = 0;
  readonly #syncs: { readonly through: number; readonly done: (failure: DiskFailure | null) => void }[] = [];
  readonly #isInstant: boolean;

  constructor(isInstant = false) {
    this.#isInstant = isInstant;
  }

  write(_write: DiskWrite): void {
    this.written += 1;
  }

  sync(done: (failure: DiskFailure | null) => void): void {
    this.#syncs.push({ through: this.written, done });
    if (this.#isInstant) this.complete();
  }

  checkpoint(_checkpoint: unknown, _changes: unknown, done: (failure: null) => void): void {
    done(null);
  }

  openSnapshot(): null {
    return null;
  }

  /** The number of syncs in progress. */
  get syncs(): number {
    return this.#syncs.length;
  }

  /** Completes the oldest sync. */
  complete(): void {
    const sync = this.#syncs.shift();
    if (sync === undefined) return;
    this.durable = sync.through;
    sync.done(null);
  }

  /** Fails the oldest sync. */
  fail(): void {
    this.#syncs.shift()?.done(FULL);
  }
}
