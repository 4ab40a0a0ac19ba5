import { DEFAULT_DEADLINE_MS } from '../../client/options.ts';
import type { Ticket } from '../../client/window.ts';
import { monotonicMs, sleep } from '../../core/platform/index.ts';
import { HttpError, unavailable } from '../util/http-error.ts';

/**
 * How a call from the application's own code waits in the window of its embedded node. See
 * docs/design/overload.md#why-nodes-refuse-and-callers-queue.
 */

/** Submits a call, and repeats it after each overload for as long as other calls complete. */
export type SubmitInOrder = <T>(submit: () => Promise<T>) => Promise<T>;

/** As long as `Retry-After` asks HTTP clients to wait. */
const OVERLOAD_PAUSE_MS = 1000;

const roundsByTarget = new WeakMap<Ticket['target'], Rounds>();

/**
 * Waits for a place in the window.
 * @param length the characters of the call's payload
 * @throws HttpError 429 if the call gets no place
 */
export async function awaitPlace(ticket: Ticket, length: number): Promise<SubmitInOrder> {
  const admission = new Promise<string | null>((resolve) => ticket.acquire(resolve, length, false));
  const hasWaited = ticket.isWaiting;
  const refusal = await admission;
  if (refusal !== null) throw unavailable(refusal, 429);
  const rounds = roundsByTarget.getOrInsertComputed(ticket.target, () => new Rounds());
  return (submit) => rounds.submit(ticket, hasWaited, submit);
}

/**
 * Keeps the calls of one actor in order. Those that have waited or were refused are submitted together, once the open
 * ones have ended. They then share a deadline, so the node refuses only the last of them, and none is overtaken.
 */
class Rounds {
  readonly #held: { readonly serial: number; start(): void }[] = [];
  #open = 0;
  #lastSerial = 0;
  /** The serial number of the latest call that may have been applied. */
  #lastApplied = 0;
  #resumeAtMs = 0;
  #isRoundDue = false;

  submit<T>(ticket: Ticket, hasWaited: boolean, submit: () => Promise<T>): Promise<T> {
    const [serial, startedAtMs] = [++this.#lastSerial, monotonicMs()];
    return new Promise((resolve, reject) => {
      const attempt = async () => {
        this.#open += 1;
        try {
          resolve(await submit());
          this.#lastApplied = Math.max(this.#lastApplied, serial);
        } catch (error) {
          const isStalled = !ticket.isLaneMoving && monotonicMs() - startedAtMs > DEFAULT_DEADLINE_MS;
          if (isOverload(error) && !isStalled) {
            this.#resumeAtMs = monotonicMs() + OVERLOAD_PAUSE_MS;
            this.#held.push({
              serial,
              start: () => (this.#lastApplied > serial ? reject(error) : attempt()),
            });
          } else {
            if ((error as HttpError).applied !== false)
              this.#lastApplied = Math.max(this.#lastApplied, serial);
            reject(error);
          }
        }
        this.#open -= 1;
        void this.#startRound();
      };
      if (!hasWaited && this.#held.length === 0) return void attempt();
      this.#held.push({ serial, start: attempt });
      void this.#startRound();
    });
  }

  async #startRound(): Promise<void> {
    if (this.#open > 0 || this.#held.length === 0 || this.#isRoundDue) return;
    this.#isRoundDue = true;
    const pauseMs = this.#resumeAtMs - monotonicMs();
    // Even without a pause, this lets the calls that have got their places together join the round.
    await (pauseMs > 0 ? sleep(pauseMs) : null);
    this.#isRoundDue = false;
    for (const { start } of this.#held.splice(0).sort((a, b) => a.serial - b.serial)) start();
  }
}

function isOverload(error: unknown): boolean {
  return error instanceof HttpError && 'overloaded' in error.details && !('blocked' in error.details);
}
