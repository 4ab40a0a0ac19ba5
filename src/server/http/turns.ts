import type { EventEmitter } from 'node:events';
import type { Readable } from 'node:stream';
import { afterThisTurn, monotonicMs, NamedTimers } from '../../core/platform/index.ts';

const TURN_MS = 1;
/** A task cannot be interrupted. After one that takes longer than this, the others wait as long, up to `MAX_WAIT_MS`. */
const LONG_TASK_MS = 20;
const MAX_WAIT_MS = 1000;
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
  readonly #tasks = new Set<() => void>();
  /** The functions that resume each paused body. */
  readonly #paused = new Map<Readable, () => void>();
  readonly #timers = new NamedTimers();
  #turn: { endMs: number; bytes: number } | null = null;
  /** How long the next turn is delayed. */
  #waitMs = 0;
  /** The connections accepted since the waiting work last went on: in all, and before the current turn. */
  #accepted = { now: 0, before: 0 };

  /** A new connection may have a token, and more may be queued behind it. So the next turn should begin soon. */
  countConnection(): void {
    if (this.#isWaiting) this.#accepted.now += 1;
  }

  /**
   * Runs a task now, or in a later turn if this one has had tasks for `TURN_MS`.
   * @param response if it closes first, the task is dropped. The budget no longer counts the memory of such a task
   */
  run(task: () => void, response?: EventEmitter): void {
    if (this.#tasks.size === 0 && this.#hasTime()) {
      this.#perform(task);
      return;
    }
    const drop = () => this.#tasks.delete(queued);
    const queued = () => {
      response?.off('close', drop);
      task();
    };
    this.#tasks.add(queued);
    response?.once('close', drop);
  }

  /** Waits for a turn, and leaves the rest of it to the caller. Resolves to false if the response closes first. */
  claim(response: EventEmitter): Promise<boolean> {
    return new Promise((resolve) => {
      const giveUp = () => resolve(false);
      response.once('close', giveUp);
      this.run(() => {
        response.off('close', giveUp);
        this.#begin().endMs = Number.NEGATIVE_INFINITY;
        resolve(true);
      }, response);
    });
  }

  /**
   * Counts a chunk of a body. Beyond `TURN_BYTES`, the body waits for a later turn.
   * @param connection if it closes first, the body is dropped. The budget no longer counts the buffers of such a body
   */
  pace(body: Readable, bytes: number, connection: EventEmitter = body): void {
    const turn = this.#begin();
    turn.bytes += bytes;
    if (turn.bytes <= TURN_BYTES) return;
    body.pause();
    if (this.#paused.has(body)) return;
    const drop = () => this.#paused.delete(body);
    connection.once('close', drop);
    this.#paused.set(body, () => {
      connection.off('close', drop);
      body.resume();
    });
  }

  get #isWaiting(): boolean {
    return this.#tasks.size > 0 || this.#paused.size > 0;
  }

  #hasTime(): boolean {
    return monotonicMs() < this.#begin().endMs;
  }

  #perform(task: () => void): void {
    const startMs = monotonicMs();
    task();
    const tookMs = monotonicMs() - startMs;
    if (tookMs > LONG_TASK_MS) this.#waitMs = Math.min(tookMs, MAX_WAIT_MS);
  }

  #begin() {
    if (this.#turn === null) afterThisTurn(() => this.#end());
    this.#turn ??= { endMs: monotonicMs() + TURN_MS, bytes: 0 };
    return this.#turn;
  }

  #end(): void {
    if (this.#waitMs > 0) {
      this.#timers.set('wait', this.#waitMs, () => this.#end());
      this.#waitMs = 0;
      return;
    }
    const { now, before } = this.#accepted;
    if (now > before && now < ACCEPTS_PER_TURN) {
      this.#accepted.before = now;
      afterThisTurn(() => this.#end());
      return;
    }
    this.#accepted = { now: 0, before: 0 };
    this.#turn = null;
    let resumed = 0;
    for (const [body, resume] of this.#paused) {
      this.#paused.delete(body);
      resume();
      if (!body.destroyed && ++resumed === RESUMED_BODIES) break;
    }
    if (this.#paused.size > 0) this.#begin();
    for (const task of this.#tasks) {
      if (!this.#hasTime()) break;
      this.#tasks.delete(task);
      this.#perform(task);
    }
  }
}
