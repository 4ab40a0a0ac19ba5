import type { OpenInvocation } from './open-invocation.ts';
import type { OwnerDependencies } from './ports.ts';

/**
 * Rate limits for recovery after a failover. Every `tickMs`, the new owner loads up to `actors` unfinished actors and
 * restarts up to `starts` invocations.
 */
const RECOVERY_RATE = { tickMs: 25, actors: 100, starts: 25 } as const;

type RecoveryDependencies = Pick<OwnerDependencies, 'timers'> & {
  holds(name: string): boolean;
  /** Queues the recovery step of an actor. */
  load(name: string): void;
  isStopping(): boolean;
  hasSuspects(): boolean;
  /** Queues those invocations that are suspected of causing crashes, and that may restart now. */
  restartSuspects(): void;
  /** Starts the waiting invocations that may start. */
  dispatch(): void;
  /** Called when no actor is awaited any more. */
  onFinished(): void;
};

/** Paces how a new owner loads unfinished actors and restarts their invocations, so that clients are not delayed. */
export class Recovery {
  readonly #deps: RecoveryDependencies;
  /**
   * The names of the actors that still need to be recovered after a failover. They are loaded from the end of the list.
   */
  #unrecovered: string[] = [];
  /**
   * The actors whose recovery has not finished. Any of them may have the oldest invocation of a key, so the sources
   * with a `concurrency` wait for them all. Their rows are still loaded only a few at a time.
   */
  readonly #awaited = new Set<string>();
  /**
   * The number of actors currently being loaded for recovery. It is subtracted from the next tick's quota
   * (`RECOVERY_RATE.actors`), so that recovery does not starve client requests.
   */
  #recoveringCount = 0;
  /** The number of invocations that recovery may still restart in the current tick. */
  #restartBudget: number = RECOVERY_RATE.starts;
  /**
   * Invocations that recovery is restarting, but whose new attempt is not yet committed. They count against the next
   * tick's quota (`RECOVERY_RATE.starts`), so recovery slows down when the store is slow.
   */
  readonly #resuming = new Set<OpenInvocation>();
  #isTicking = false;

  constructor(deps: RecoveryDependencies) {
    this.#deps = deps;
  }

  /** Whether the invocations of an unfinished actor are still unknown. */
  get isAwaiting(): boolean {
    return this.#awaited.size > 0;
  }

  /** Whether the current tick allows another restart. */
  get mayRestart(): boolean {
    return this.#restartBudget > 0;
  }

  /** Schedules the recovery of actors that previous owners left unfinished. */
  add(names: readonly string[]): void {
    if (names.length === 0) return;
    for (const name of names) this.#awaited.add(name);
    this.#unrecovered = names.toReversed().concat(this.#unrecovered);
    this.#tick();
  }

  /** Called when one of the added actors has been loaded and its recovery step has run. */
  onLoaded(): void {
    this.#recoveringCount -= 1;
  }

  /** Called when the invocations of an added actor are known, or will not be known soon. */
  stopAwaiting(name: string): void {
    if (!this.#awaited.delete(name) || this.#awaited.size > 0) return;
    this.#deps.onFinished();
    this.#deps.dispatch();
  }

  /** Counts the restart of an invocation against the rate limit, until `endRestart`. */
  beginRestart(open: OpenInvocation): void {
    this.#restartBudget -= 1;
    this.#resuming.add(open);
    this.tickSoon();
  }

  endRestart(open: OpenInvocation): void {
    this.#resuming.delete(open);
  }

  tickSoon(): void {
    if (!this.#isTicking) this.#deps.timers.set('invocations', RECOVERY_RATE.tickMs, () => this.#tick());
    this.#isTicking = true;
  }

  #tick(): void {
    const { isStopping, load, restartSuspects, hasSuspects, dispatch } = this.#deps;
    this.#isTicking = false;
    if (isStopping()) return;
    for (const name of this.#takeUnrecovered()) load(name);
    // Restart the invocations suspected of causing crashes last, after all actors have been loaded. Otherwise the same
    // invocations would be running at every unrelated crash, and would be blamed for it.
    if (this.#unrecovered.length === 0) restartSuspects();
    this.#restartBudget = RECOVERY_RATE.starts - this.#resuming.size;
    if (this.#unrecovered.length + this.#resuming.size > 0 || hasSuspects()) this.tickSoon();
    dispatch();
  }

  #takeUnrecovered(): readonly string[] {
    const { holds } = this.#deps;
    const quota = RECOVERY_RATE.actors - this.#recoveringCount;
    const taken = this.#unrecovered.splice(Math.max(0, this.#unrecovered.length - quota));
    for (const name of taken) if (!holds(name)) this.stopAwaiting(name);
    const names = taken.filter(holds);
    this.#recoveringCount += names.length;
    return names.reverse();
  }
}
