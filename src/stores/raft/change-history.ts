import type { Json } from '../../../machines/json.ts';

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

/** What a change counts towards the limit, besides its texts. */
const ENTRY_BYTES = 100;
/** A history has about so many blocks, and drops one at a time. */
const BLOCKS = 1024;

type Block = {
  /** The index of its last change. */
  readonly last: number;
  readonly bytes: number;
  /** As text, many small changes take a fifth of the memory, and the garbage collector does not have to visit them. */
  readonly changes: readonly RecordedChange[] | string;
};

/** The recent changes of all keys, in the order of the log. Clients that reconnect get from it what they missed. */
export class ChangeHistory {
  readonly #limitBytes: number;
  #blocks: Block[] = [];
  /** The changes after the last block, and their size. */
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

  /** Starts again at `index`, because changes before it are not known. */
  reset(index: number): void {
    [this.#blocks, this.#open, this.#openBytes, this.#bytes] = [[], [], 0, 0];
    this.#floor = index;
    this.#latest = index;
  }

  /** The changes after `index`, oldest first. */
  *after(index: number): Generator<RecordedChange, void> {
    const blocks = this.#blocks.slice(this.#blocks.findLastIndex(({ last }) => last <= index) + 1);
    for (const { changes } of [...blocks, { changes: this.#open }])
      for (const change of unpacked(changes)) if (change.index > index) yield change;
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

function unpacked(changes: Block['changes']): readonly RecordedChange[] {
  if (typeof changes !== 'string') return changes;
  return (JSON.parse(changes) as [number, string, string | null][]).map(([index, key, value]) => ({
    index,
    key,
    value,
  }));
}
