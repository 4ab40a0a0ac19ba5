const CHUNK_BITS = 10;
const CHUNK_LENGTH = 1 << CHUNK_BITS;

type Numbers = Uint8Array | Uint16Array | Int32Array | Float64Array;

/**
 * A growing list of numbers, outside the heap of the garbage collector. It grows by chunks, so it never copies.
 * A million objects with the same fields would take several times as much memory.
 */
export class Column {
  readonly #Chunk: new (
    length: number,
  ) => Numbers;
  readonly #chunks: Numbers[] = [];
  length = 0;

  constructor(Chunk: new (length: number) => Numbers = Int32Array) {
    this.#Chunk = Chunk;
  }

  /** @returns the place of the new number */
  push(value: number): number {
    const position = this.length;
    if (position % CHUNK_LENGTH === 0) this.#chunks.push(new this.#Chunk(CHUNK_LENGTH));
    this.length += 1;
    this.set(position, value);
    return position;
  }

  get(position: number): number {
    return this.#chunks[position >> CHUNK_BITS]![position & (CHUNK_LENGTH - 1)]!;
  }

  set(position: number, value: number): void {
    this.#chunks[position >> CHUNK_BITS]![position & (CHUNK_LENGTH - 1)] = value;
  }
}
