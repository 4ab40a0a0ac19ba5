import { monotonicMs } from '../../../host/clock.ts';

const BYTES = { least: 32 * 1024, first: 1024 * 1024, most: 4_000_000 } as const;

/** Up to `bytes`, a statement may take `factor` times the target. If latency is the cause, a smaller one only lowers throughput. */
const SMALL = { bytes: 256 * 1024, factor: 3 } as const;

/**
 * The number of bytes that one statement may carry in one direction. It follows the time that earlier statements took,
 * so that on a slow link none holds up the other work for long. A single row can exceed it.
 */
export class StatementSize {
  bytes: number = BYTES.first;
  readonly #targetMs: number;

  /** @param targetMs how long a statement of the full size should take */
  constructor(targetMs: number) {
    this.#targetMs = targetMs;
  }

  /** Runs a statement, and adapts the size to its duration. The size also shrinks if the statement fails. */
  async measure<T>(statement: () => Promise<T>, bytesOf: (result: T) => number): Promise<T> {
    const [beganMs, before] = [monotonicMs(), this.bytes];
    const result = await statement().catch((error) => {
      this.#resize(Math.min(this.bytes, before / 4));
      throw error;
    });
    const [ms, bytes] = [monotonicMs() - beganMs, bytesOf(result)];
    // The time of a short statement is latency, and says nothing about the size.
    if (bytes < BYTES.least) return result;
    const targetBytes = (bytes * this.#targetMs) / Math.max(1, ms);
    const fittingBytes = Math.max(targetBytes, Math.min(SMALL.bytes, SMALL.factor * targetBytes));
    if (fittingBytes < bytes) this.#resize(Math.min(this.bytes, fittingBytes));
    else this.#resize(Math.max(this.bytes, Math.min(2 * bytes, fittingBytes)));
    return result;
  }

  #resize(bytes: number): void {
    this.bytes = Math.round(Math.max(BYTES.least, Math.min(BYTES.most, bytes)));
  }
}
