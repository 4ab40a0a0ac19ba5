import type { Readable } from 'node:stream';
import { afterThisTurn, monotonicMs } from '../../host/clock.ts';

const TURN_MS = 1;
const TURN_BYTES = 256 * 1024;
/** So many paused bodies go on in each turn. Each then reads up to 64 KiB. */
const RESUMED_BODIES = 4;
/** While connections are waiting to be accepted, only one of this many turns continues the work that waits. */
const ACCEPTS_PER_TURN = 64;

/**
 * Limits the part of each turn of the event loop that anonymous clients get. Heartbeats and other clients wait for the
 * end of a turn, and Node.js accepts only one connection in each. On an idle node, the next turn begins at once.
 */
export class Turns {
  readonly #tasks: (() => void)[] = [];
  readonly #paused = new Set<Readable>();
  #turn: { readonly startMs: number; bytes: number } | null = null;
  /** The connections accepted since the waiting work last went on: in all, and before the current turn. */
  #accepted = { now: 0, before: 0 };

  /** A new connection may have a token, and more may be queued behind it. So the next turn should begin soon. */
  countConnection(): void {
    if (this.#isWaiting) this.#accepted.now += 1;
  }

  /** Runs a task now, or in a later turn if this one has had tasks for `TURN_MS`. */
  run(task: () => void): void {
    if (this.#tasks.length === 0 && this.#hasTime()) task();
    else this.#tasks.push(task);
  }

  /** Counts a chunk of a body. Beyond `TURN_BYTES`, the body waits for a later turn. */
  pace(body: Readable, bytes: number): void {
    const turn = this.#begin();
    turn.bytes += bytes;
    if (turn.bytes > TURN_BYTES) this.#paused.add(body.pause());
  }

  get #isWaiting(): boolean {
    return this.#tasks.length > 0 || this.#paused.size > 0;
  }

  #hasTime(): boolean {
    return monotonicMs() - this.#begin().startMs < TURN_MS;
  }

  #begin() {
    if (this.#turn === null) afterThisTurn(() => this.#end());
    this.#turn ??= { startMs: monotonicMs(), bytes: 0 };
    return this.#turn;
  }

  #end(): void {
    const { now, before } = this.#accepted;
    if (now > before && now < ACCEPTS_PER_TURN) {
      this.#accepted.before = now;
      afterThisTurn(() => this.#end());
      return;
    }
    this.#accepted = { now: 0, before: 0 };
    this.#turn = null;
    let resumed = 0;
    for (const body of this.#paused) {
      this.#paused.delete(body);
      if (!body.resume().destroyed && ++resumed === RESUMED_BODIES) break;
    }
    if (this.#paused.size > 0) this.#begin();
    while (this.#tasks.length > 0 && this.#hasTime()) this.#tasks.shift()?.();
  }
}
