import type { JsonText } from '../../../../machines/util/index.ts';
import type { ActorSummary } from '../../wire/actor-changes.ts';

/** A committed step or deletion of the actor with the name `key`. */
export type CommittedChange = {
  readonly key: string;
  readonly index: number;
  /** The snapshot that its streams get. */
  readonly text: JsonText | DeferredText;
  /** Undefined for a deletion. */
  readonly summary?: ActorSummary | undefined;
};

/** A long text that is built only when a stream needs it. `length` also covers what it holds until then. */
export type DeferredText = { readonly length: number; build(): JsonText };

/** A change as stored in `ChangeHistory`. */
export type RecordedChange = {
  readonly index: number;
  readonly key: string;
  readonly value: JsonText;
};

/** A change whose value is built again at each read, so that the history does not hold it. */
class DeferredChange implements RecordedChange {
  readonly index: number;
  readonly key: string;
  readonly #text: DeferredText;

  constructor(index: number, key: string, text: DeferredText) {
    this.index = index;
    this.key = key;
    this.#text = text;
  }

  get value(): JsonText {
    return this.#text.build();
  }
}

/** The estimated memory used by one history entry, excluding its key and value. */
const ENTRY_BYTES = 100;
/** The history is split into about this many blocks, and evicts one whole block at a time. */
const BLOCKS = 1024;

type Block = {
  /** The log index of the last entry in this block. */
  readonly last: number;
  readonly bytes: number;
  readonly changes: readonly RecordedChange[];
};

/**
 * A size-limited buffer of actors' recent changes, in log order. Their streams use it to catch up after
 * reconnecting. When the buffer is full, the oldest entries are evicted.
 */
export class ChangeHistory {
  readonly #limitBytes: number;
  #blocks: Block[] = [];
  /** The newest entries, which have not been sealed into a block yet. */
  #open: RecordedChange[] = [];
  #openBytes = 0;
  #bytes = 0;
  #floor: number;
  #latest: number;

  /** @param index the log index after which the history starts */
  constructor(index: number, limitBytes: number) {
    this.#limitBytes = limitBytes;
    this.#floor = index;
    this.#latest = index;
  }

  /** The history contains every write with a log index greater than this. Earlier writes are not available. */
  get floor(): number {
    return this.#floor;
  }

  /** The log index of the most recent write in the history. */
  get latest(): number {
    return this.#latest;
  }

  add({ index, key, text }: CommittedChange): RecordedChange {
    const entry =
      typeof text === 'object' ? new DeferredChange(index, key, text) : { index, key, value: text };
    this.#open.push(entry);
    this.#latest = index;
    this.#openBytes += ENTRY_BYTES + key.length + text.length;
    if (this.#openBytes >= this.#limitBytes / BLOCKS) this.#closeBlock();
    return entry;
  }

  /** Empties the history, which then begins at `index`. */
  reset(index: number): void {
    [this.#blocks, this.#open, this.#openBytes, this.#bytes] = [[], [], 0, 0];
    this.#floor = index;
    this.#latest = index;
  }

  /** Yields the writes and deletions with a log index greater than `index`, oldest first. */
  *after(index: number): Generator<RecordedChange, void> {
    const blocks = this.#blocks.slice(this.#blocks.findLastIndex(({ last }) => last <= index) + 1);
    for (const { changes } of [...blocks, { changes: this.#open }])
      for (const change of changes) if (change.index > index) yield change;
  }

  #closeBlock(): void {
    const [changes, bytes] = [this.#open, this.#openBytes];
    this.#blocks.push({ last: this.#latest, bytes, changes });
    [this.#open, this.#openBytes] = [[], 0];
    for (this.#bytes += bytes; this.#bytes > this.#limitBytes;) {
      const oldest = this.#blocks.shift()!;
      this.#bytes -= oldest.bytes;
      this.#floor = oldest.last;
    }
  }
}
