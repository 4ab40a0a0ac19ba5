import { randomBits } from './platform.ts';
import { MAX_RESULTS } from './wire/idempotency.ts';

/** The store adds a result before it drops the acknowledged ones, so one place must stay free. */
const MAX_SPAN = MAX_RESULTS - 1;

/** The headers by which the cluster recognises the repetitions of a write, and the function to call at its outcome. */
export type NumberedWrite = { readonly headers: Readonly<Record<string, string>>; end(): void };

/** Idempotency keys with one name and increasing numbers. The cluster may forget all writes before the oldest open one. */
export class WriteSeries {
  readonly #name = Array.from({ length: 4 }, () => randomBits().toString(36)).join('');
  /** The numbers of the writes without an outcome. */
  readonly #open = new Set<number>();
  #next = 1;
  /** The number of the oldest open write, or `#next`. */
  #floor = 1;

  /** Whether a further write could make the cluster forget an open one. */
  get isFull(): boolean {
    return this.#next - this.#floor >= MAX_SPAN;
  }

  begin(): NumberedWrite {
    const number = this.#next;
    this.#next += 1;
    this.#open.add(number);
    return {
      headers: { 'idempotency-key': `${this.#name}-${number}`, 'idempotency-floor': String(this.#floor) },
      end: () => {
        this.#open.delete(number);
        while (this.#floor < this.#next && !this.#open.has(this.#floor)) this.#floor += 1;
      },
    };
  }
}
