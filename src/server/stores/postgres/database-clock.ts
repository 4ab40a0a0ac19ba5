import { monotonicMs, wallMs } from '../../../core/platform/index.ts';
import { formatMs } from '../../../core/util/index.ts';
import { MAX_SKEW_MS } from '../../actors/owner/ports.ts';

/**
 * Compares this worker's wall clock with the database's. The latest reading of the database's clock is carried forward
 * on the monotonic clock, so a jump of the wall clock shows at once.
 */
export class DatabaseClock {
  /** The bounds of the database's time minus this process's monotonic time. They differ by one round trip. */
  #offsetMs = { min: Number.NEGATIVE_INFINITY, max: Number.POSITIVE_INFINITY };

  /** Runs a statement that returns the database's time in Unix milliseconds, and records that time. */
  async read<T extends { readonly nowMs: number } | null>(statement: () => Promise<T>): Promise<T> {
    const sentMs = monotonicMs();
    const result = await statement();
    if (result !== null) this.#offsetMs = { min: result.nowMs - monotonicMs(), max: result.nowMs - sentMs };
    return result;
  }

  /** How far the database's clock is ahead of this worker's, at least. Negative if it is behind. */
  get skewMs(): number {
    const ownMs = wallMs() - monotonicMs();
    return Math.max(0, this.#offsetMs.min - ownMs) + Math.min(0, this.#offsetMs.max - ownMs);
  }

  /** Describes a skew that is too large to run actors. Null if the clocks agree. */
  get problem(): string | null {
    const { skewMs } = this;
    if (Math.abs(skewMs) <= MAX_SKEW_MS) return null;
    const side = skewMs > 0 ? 'behind' : 'ahead of';
    return `its clock is ${formatMs(Math.abs(skewMs))} ${side} the database's, and may differ by ${formatMs(MAX_SKEW_MS)}; synchronize the clocks`;
  }
}
