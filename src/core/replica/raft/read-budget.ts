import { ERROR } from '../../../../machines/error-codes.ts';
import type { ErrorOutcome, Opaque, ReadOutcome } from '../../../../machines/operations.ts';
import type { Json } from '../../../../machines/util/json.ts';

/** The heap that an array or an object takes, and that each of its elements takes in it. */
const BYTES = { container: 56, element: 8 } as const;

export const TOO_MANY_READS: ErrorOutcome = {
  type: 'error',
  code: ERROR.temporarilyUnavailable,
  text: 'the node is reading too many large values; try again',
};

/** Limits the memory of reads that are served together. Each holds its parsed value until the last one is served. */
export class ReadBudget {
  #leftBytes: number;
  /** Reads of a cached value share it. */
  readonly #counted = new Set<Json>();

  constructor(limitBytes: number) {
    this.#leftBytes = limitBytes;
  }

  get isSpent(): boolean {
    return this.#leftBytes < 0;
  }

  count(outcome: Opaque): void {
    const { value } = outcome as Partial<ReadOutcome>;
    if (typeof value !== 'object' || value === null || this.#counted.has(value)) return;
    this.#counted.add(value);
    this.#leftBytes -= estimateHeap(value);
  }
}

function estimateHeap(value: Json): number {
  if (typeof value === 'string') return value.length;
  if (typeof value !== 'object' || value === null) return 0;
  let bytes = BYTES.container;
  for (const part of Array.isArray(value) ? value : Object.values(value))
    bytes += BYTES.element + estimateHeap(part);
  return bytes;
}
