import type { SettleOperation } from '../../machines/operations.ts';
import { DueQueue } from '../kit/due-queue.ts';
import type { ActorState } from './actor-state.ts';
import { partsOf } from './machine-actors.ts';
import type { Timers } from './ports.ts';

export type TimersHost = {
  readonly timers: Timers;
  /** Milliseconds since 1970 by the clock of this node. */
  wallMs(): number;
  /** The actor `type/id`. */
  stateOf(name: string): ActorState | null;
  /** Puts the end of a timer or a promise into the log, after the present turn. */
  submit(op: SettleOperation): void;
};

/** When the log has not taken the end of a timer or a promise within this time, the leader reports it again. */
export const AGAIN_MS = 2000;
/** The leader looks at its clock at least so often while an actor waits, in case the clock was corrected. */
const LONGEST_WAIT_MS = 500;
/** The most actors whose timers are on their way into the log. After a long outage, a million may be due at once. */
const MAX_REPORTED = 1000;
/** The queue is rebuilt when its outdated items exceed the others by this many. */
const MAX_OUTDATED = 10_000;

/**
 * The next timer of each actor. All nodes keep them, and the leader reports those that are due. A later timer of an actor
 * waits until the log has the earlier one, so they fire in order.
 */
export class ActorTimers {
  readonly #host: TimersHost;
  /** When the next timer of each actor is due. An item of the queue with another time is outdated. */
  readonly #dueMs = new Map<string, number>();
  readonly #queue = new DueQueue<string>();
  /** The actors that have left the queue, with the time of their report. */
  readonly #reported = new Map<string, number>();
  #leads = false;
  /** When the leader looks at the queue next; null if that is not planned. */
  #wakeMs: number | null = null;

  constructor(host: TimersHost) {
    this.#host = host;
  }

  /** The number of items in the queue, outdated ones included. */
  get size(): number {
    return this.#queue.size;
  }

  /** Takes the timers of an actor that has changed. */
  follow(name: string, timers: ActorState['timers']): void {
    const dueMs = timers && Math.min(...Object.values(timers).map((timer) => timer.dueMs));
    const wasReported = this.#reported.delete(name);
    if (dueMs === undefined) this.#dueMs.delete(name);
    else if (wasReported || dueMs !== this.#dueMs.get(name)) {
      this.#dueMs.set(name, dueMs);
      this.#queue.add(dueMs, name);
      this.#wait();
    }
    if (this.#queue.size > 2 * this.#dueMs.size + MAX_OUTDATED)
      this.#queue.retain((one, ms) => this.#dueMs.get(one) === ms);
  }

  clear(): void {
    for (const part of [this.#dueMs, this.#queue, this.#reported]) part.clear();
  }

  changeLeader(leads: boolean): void {
    this.#leads = leads;
    this.#wakeMs = null;
    if (leads) this.#wait();
    else this.#host.timers.clear('actors');
  }

  #wait(): void {
    if (!this.#leads || this.#dueMs.size === 0) return;
    const nowMs = this.#host.wallMs();
    const leastMs = this.#reported.size < MAX_REPORTED ? 1 : 10;
    const ms = Math.min(
      LONGEST_WAIT_MS,
      Math.max(leastMs, (this.#queue.firstDueMs ?? Number.POSITIVE_INFINITY) - nowMs),
    );
    if (this.#wakeMs !== null && this.#wakeMs <= nowMs + ms) return;
    this.#wakeMs = nowMs + ms;
    this.#host.timers.set('actors', ms, () => this.#reportDue());
  }

  #reportDue(): void {
    const nowMs = this.#host.wallMs();
    // The clock may have jumped in either direction.
    for (const [name, ms] of this.#reported) if (Math.abs(nowMs - ms) >= AGAIN_MS) this.#report(name, nowMs);
    while (this.#reported.size < MAX_REPORTED) {
      const { firstDueMs } = this.#queue;
      if (firstDueMs === undefined || firstDueMs > nowMs) break;
      const name = this.#queue.takeFirst() as string;
      if (this.#dueMs.get(name) === firstDueMs) this.#report(name, nowMs);
    }
    this.#wakeMs = null;
    this.#wait();
  }

  #report(name: string, nowMs: number): void {
    this.#reported.set(name, nowMs);
    const [actor, id] = partsOf(name);
    for (const [timer, { dueMs }] of Object.entries(this.#host.stateOf(name)?.timers ?? {})) {
      if (dueMs === this.#dueMs.get(name))
        this.#host.submit({ type: 'settle', actor, id, nowMs, what: { timer, dueMs } });
    }
  }
}
