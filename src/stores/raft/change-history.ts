import type { Json } from '../../../machines/json.ts';

/** A committed write or deletion of a key. `value` is undefined for a deletion. */
export type Change = {
  readonly key: string;
  readonly index: number;
  readonly value: Json | undefined;
  /** The value as JSON text. If set, `value` is ignored. */
  readonly text?: string;
};

/** A change with its value as JSON text; null for a deletion. */
export type RecordedChange = { readonly index: number; readonly key: string; readonly value: string | null };

/** The estimated memory overhead of one change, added to the lengths of its key and value. */
const ENTRY_BYTES = 100;
/** The history is split into about this many blocks, and evicts one whole block at a time. */
const BLOCKS = 1024;

type Block = {
  /** The index of its last change. */
  readonly last: number;
  readonly bytes: number;
  /** A block of small changes is packed into one JSON string, which needs a fifth of the memory and less GC work. */
  readonly changes: readonly RecordedChange[] | string;
};

/** A bounded buffer of the recent changes of all keys, in log order. Reconnecting clients catch up from it. */
export class ChangeHistory {
  readonly #limitBytes: number;
  #blocks: Block[] = [];
  /** The changes that are not in a block yet, and their size. */
  #open: RecordedChange[] = [];
  #openBytes = 0;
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
    this.#open.push(entry);
    this.#latest = index;
    this.#openBytes += ENTRY_BYTES + key.length + (entry.value?.length ?? 0);
    if (this.#openBytes >= this.#limitBytes / BLOCKS) this.#closeBlock();
    return entry;
  }

  /** Empties the history, which then begins at `index`. */
  reset(index: number): void {
    [this.#blocks, this.#open, this.#openBytes, this.#bytes] = [[], [], 0, 0];
    this.#floor = index;
    this.#latest = index;
  }

  /** The changes after `index`, oldest first. */
  *after(index: number): Generator<RecordedChange, void> {
    const blocks = this.#blocks.slice(this.#blocks.findLastIndex(({ last }) => last <= index) + 1);
    for (const { changes } of [...blocks, { changes: this.#open }])
      for (const change of unpack(changes)) if (change.index > index) yield change;
  }

  #closeBlock(): void {
    const [open, bytes] = [this.#open, this.#openBytes];
    const isPacked = open.length > 1 && bytes < 2 * ENTRY_BYTES * open.length;
    const changes = isPacked
      ? JSON.stringify(open.map(({ index, key, value }) => [index, key, value]))
      : open;
    this.#blocks.push({ last: this.#latest, bytes, changes });
    [this.#open, this.#openBytes] = [[], 0];
    for (this.#bytes += bytes; this.#bytes > this.#limitBytes; ) {
      const oldest = this.#blocks.shift() as Block;
      this.#bytes -= oldest.bytes;
      this.#floor = oldest.last;
    }
  }
}

function unpack(changes: Block['changes']): readonly RecordedChange[] {
  if (typeof changes !== 'string') return changes;
  return (JSON.parse(changes) as [number, string, string | null][]).map(([index, key, value]) => ({
    index,
    key,
    value,
  }));
}
