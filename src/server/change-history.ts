import type { Json } from '../../machines/json.ts';

/** The latest write to a key has changed or deleted it. */
export type Change = {
  readonly key: string;
  readonly index: number;
  readonly value: Json | undefined;
  /** The value as JSON, in place of `value`. */
  readonly text?: string;
};

/** A change with its value as JSON text; null for a deletion. */
export type RecordedChange = { readonly index: number; readonly key: string; readonly value: string | null };

/** About what an entry needs in memory besides its texts. */
const ENTRY_BYTES = 100;
/** Removed entries are cut off when they are this many, and half of the list. */
const CUT = 1024;

/** The recent changes of all keys, in the order of the log. Clients that reconnect get from it what they missed. */
export class ChangeHistory {
  readonly #limitBytes: number;
  #entries: RecordedChange[] = [];
  /** The position of the oldest entry. */
  #start = 0;
  #bytes = 0;
  #floor: number;
  #latest: number;

  /** @param index the index of the log at which the history begins */
  constructor(index: number, limitBytes: number) {
    this.#limitBytes = limitBytes;
    this.#floor = index;
    this.#latest = index;
  }

  /** The history has every change after this index. */
  get floor(): number {
    return this.#floor;
  }

  /** The index of the latest change. */
  get latest(): number {
    return this.#latest;
  }

  add({ index, key, value, text }: Change): RecordedChange {
    const entry = {
      index,
      key,
      value: text ?? (value === undefined ? null : JSON.stringify(value satisfies Json)),
    };
    this.#entries.push(entry);
    this.#latest = index;
    this.#bytes += sizeOf(entry);
    while (this.#bytes > this.#limitBytes && this.#start < this.#entries.length) this.#removeOldest();
    if (this.#start >= CUT && this.#start * 2 > this.#entries.length) {
      this.#entries = this.#entries.slice(this.#start);
      this.#start = 0;
    }
    return entry;
  }

  /** Starts again at `index`, because changes before it are not known. */
  reset(index: number): void {
    this.#entries = [];
    this.#start = 0;
    this.#bytes = 0;
    this.#floor = index;
    this.#latest = index;
  }

  /** The changes after `index`, oldest first. */
  *after(index: number): Generator<RecordedChange, void> {
    let low = this.#start;
    let high = this.#entries.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#entries[middle] as RecordedChange).index <= index) low = middle + 1;
      else high = middle;
    }
    for (; low < this.#entries.length; low += 1) yield this.#entries[low] as RecordedChange;
  }

  #removeOldest(): void {
    const oldest = this.#entries[this.#start] as RecordedChange;
    this.#start += 1;
    this.#bytes -= sizeOf(oldest);
    this.#floor = oldest.index;
  }
}

function sizeOf({ key, value }: RecordedChange): number {
  return ENTRY_BYTES + key.length + (value?.length ?? 0);
}
