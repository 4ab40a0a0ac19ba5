import { monotonicMs } from '../../core/platform/index.ts';

type Bounds = { readonly least: number; readonly first: number; readonly most: number };

const STATEMENT_BYTES: Bounds = { least: 32 * 1024, first: 1024 * 1024, most: 4_000_000 };

/** Up to `bytes`, a transfer may take `factor` times the target. If latency is the cause, a smaller one only lowers throughput. */
const SMALL = { bytes: 256 * 1024, factor: 3 } as const;

/**
 * The number of bytes that one statement or request may carry in one direction. It follows the time that earlier ones
 * took, so that on a slow link none misses its deadline or holds up other work. A single record can exceed it.
 */
export class TransferSize {
  bytes: number;
  readonly #targetMs: number;
  readonly #bounds: Bounds;

  /** @param targetMs how long a transfer of the full size should take */
  constructor(targetMs: number, bounds = STATEMENT_BYTES) {
    this.bytes = bounds.first;
    this.#targetMs = targetMs;
    this.#bounds = bounds;
  }

  /** Runs a transfer, and adapts the size to its duration. The size also shrinks if the transfer fails. */
  async measure<T>(transfer: () => Promise<T>, bytesOf: (result: T) => number): Promise<T> {
    const [beganMs, before] = [monotonicMs(), this.bytes];
    const result = await transfer().catch((error) => {
      this.#resize(Math.min(this.bytes, before / 4));
      throw error;
    });
    const [ms, bytes] = [monotonicMs() - beganMs, bytesOf(result)];
    // The time of a short transfer is latency, and says nothing about the size.
    if (bytes < this.#bounds.least) return result;
    const targetBytes = (bytes * this.#targetMs) / Math.max(1, ms);
    const fittingBytes = Math.max(targetBytes, Math.min(SMALL.bytes, SMALL.factor * targetBytes));
    if (fittingBytes < bytes) this.#resize(Math.min(this.bytes, fittingBytes));
    else this.#resize(Math.max(this.bytes, Math.min(2 * bytes, fittingBytes)));
    return result;
  }

  #resize(bytes: number): void {
    const { least, most } = this.#bounds;
    this.bytes = Math.round(Math.max(least, Math.min(most, bytes)));
  }
}
