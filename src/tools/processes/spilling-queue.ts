import { closeSync, openSync, readSync, rmSync, writeFileSync } from 'node:fs';
import { fromJson } from '../../../machines/util/parse-json.ts';

/** Some consecutive items: in memory, or as this many bytes of the file. */
type Chunk<Item> = { items: Item[]; size: number } | { readonly bytes: number };

/** The sizes are characters of JSON. A chunk is small, because the process waits while it is written. */
const LIMITS = { chunk: 64 * 1024, memory: 8 * 1024 * 1024 };

/** A first-in, first-out queue of JSON values. What exceeds its limit of memory waits in a file. */
export class SpillingQueue<Item> {
  length = 0;
  readonly #file: string;
  readonly #limits: typeof LIMITS;
  /** The items of the oldest chunk, in reverse order. */
  #head: Item[] = [];
  readonly #chunks: Chunk<Item>[] = [];
  #tail = { items: [] as Item[], size: 0 };
  /** The size of those `#chunks` that are in memory. */
  #size = 0;
  #descriptor: number | null = null;
  #readBytes = 0;

  /** @param file is created when it is first needed */
  constructor(file: string, limits = LIMITS) {
    this.#file = file;
    this.#limits = limits;
  }

  /** @param size the length of the item as JSON */
  push(item: Item, size: number): void {
    const tail = this.#tail;
    this.length += 1;
    tail.items.push(item);
    tail.size += size;
    if (tail.size < this.#limits.chunk) return;
    const fits = this.#size + tail.size <= this.#limits.memory;
    this.#chunks.push(fits ? tail : this.#write(tail.items));
    if (fits) this.#size += tail.size;
    this.#tail = { items: [], size: 0 };
  }

  /** Removes the oldest item. The queue must not be empty. */
  shift(): Item {
    if (this.#head.length === 0) this.#head = this.#takeChunk().reverse();
    this.length -= 1;
    return this.#head.pop()!;
  }

  /** Deletes the file. The queue is not used again. */
  close(): void {
    if (this.#descriptor === null) return;
    closeSync(this.#descriptor);
    this.#descriptor = null;
    rmSync(this.#file, { force: true });
  }

  #takeChunk(): Item[] {
    const chunk = this.#chunks.shift();
    if (chunk === undefined) {
      const { items } = this.#tail;
      this.#tail = { items: [], size: 0 };
      return items;
    }
    if ('bytes' in chunk) return this.#read(chunk.bytes);
    this.#size -= chunk.size;
    return chunk.items;
  }

  #write(items: readonly Item[]): Chunk<Item> {
    const buffer = Buffer.from(JSON.stringify(items));
    this.#descriptor ??= openSync(this.#file, 'ax+');
    writeFileSync(this.#descriptor, buffer);
    return { bytes: buffer.length };
  }

  #read(bytes: number): Item[] {
    const buffer = Buffer.alloc(bytes);
    this.#readBytes += readSync(this.#descriptor!, buffer, 0, bytes, this.#readBytes);
    return fromJson(buffer.toString()) as Item[];
  }
}
