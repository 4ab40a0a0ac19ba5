import type { Ports } from '../runtime/ports.ts';

const TICK_MS = 100;
/** A pipe holds at least this much. After a longer read, its writer may have been blocked, with older messages. */
const SHORT_READ_BYTES = 4096;
/** Such a writer gets this many ticks to catch up. */
const CATCH_UP_TICKS = 3;

/**
 * Tells how long input may have waited in the pipe, because the process was starting, paused or busy. Messages have no
 * timestamps, so this class keeps the latest time at which the pipe is known to have been empty.
 */
export class InputAge {
  /** The earliest time at which the latest chunk may have been sent. */
  sentAfterMs: number;
  readonly #ports: Pick<Ports, 'nowMs' | 'timers'>;
  #emptyAtMs: number;
  /** The times of the latest ticks, the newest first. */
  #ticksMs: readonly number[] = [];
  #ticksSinceLongRead = CATCH_UP_TICKS;

  /** @param openedMs the time from which the pipe has accepted input */
  constructor(ports: Pick<Ports, 'nowMs' | 'timers'>, openedMs: number) {
    this.#ports = ports;
    this.sentAfterMs = openedMs;
    this.#emptyAtMs = openedMs;
    this.#tick();
  }

  /** Call this for each chunk of input, before its lines are handled. */
  noteRead(bytes: number): void {
    this.sentAfterMs = this.#emptyAtMs;
    if (bytes >= SHORT_READ_BYTES) this.#ticksSinceLongRead = 0;
    else if (this.#hasCaughtUp) this.#emptyAtMs = this.#ports.nowMs();
  }

  get #hasCaughtUp(): boolean {
    return this.#ticksSinceLongRead >= CATCH_UP_TICKS;
  }

  /** The event loop reads between two timers. So a tick shows that all input from before the previous one was read. */
  #tick(): void {
    this.#ticksSinceLongRead += 1;
    const readUpToMs = this.#ticksMs[this.#hasCaughtUp ? 0 : CATCH_UP_TICKS - 1];
    this.#emptyAtMs = Math.max(this.#emptyAtMs, readUpToMs ?? this.#emptyAtMs);
    // What the node sends from now on no longer responds to the latest chunk.
    this.sentAfterMs = this.#emptyAtMs;
    this.#ticksMs = [this.#ports.nowMs(), ...this.#ticksMs.slice(0, CATCH_UP_TICKS - 1)];
    this.#ports.timers.set('input age', TICK_MS, () => this.#tick());
  }
}
