import { unavailable } from '../util/http-error.ts';

/** The heap that a parsed body takes, at most: for each character, and for each value. */
const PARSED_BYTES = { character: 3, value: 48 } as const;
/** A shorter body takes about as much memory as its request, and the limit of open requests bounds that. */
export const MIN_COUNTED_LENGTH = 256;
/** One body counts for at most this part of the limit, so that any body can pass, and leaves space for small ones. */
const MAX_SHARE = 0.4;

/** A megabyte of empty objects takes twenty on the heap. */
export function estimateParsedBytes(json: string): number {
  return PARSED_BYTES.character * json.length + PARSED_BYTES.value * countValues(json);
}

function countValues(json: string): number {
  let values = 0;
  for (const mark of ',:[{')
    for (let at = json.indexOf(mark); at >= 0; at = json.indexOf(mark, at + 1)) values += 1;
  return values;
}

/**
 * Limits the memory of the values in the bodies that the node is working on. The stores limit only their length, which
 * says little about a table of many cells.
 */
export class ParsedBodies {
  readonly #limitBytes: number;
  #usedBytes = 0;

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes;
  }

  /**
   * Counts a body until `handle` has finished. Closing the connection would not free that memory.
   * @throws HttpError 429 if it does not fit
   */
  async hold(body: string, handle: () => unknown): Promise<unknown> {
    const bytes = Math.floor(Math.min(PARSED_BYTES.value * countValues(body), MAX_SHARE * this.#limitBytes));
    if (this.#usedBytes + bytes > this.#limitBytes)
      throw unavailable('the node is working on too many large values; try again', 429);
    this.#usedBytes += bytes;
    try {
      return await handle();
    } finally {
      this.#usedBytes -= bytes;
    }
  }
}
