import type { ActorRow } from '../../machines/durable/changes.ts';
import { TransientMap } from '../util/transient-map.ts';
import type { JobCause, StepReport } from './executor/protocol.ts';
import type { Request } from './owner-idempotency.ts';
import type { OwnerHost } from './ports.ts';
import { parseDetails } from './record.ts';
import type { Edit, Fault } from './step.ts';
import type { ActorStore } from './store.ts';

/** A unit of work for one actor: either a step of its machine, or an internal update (an `Edit`). */
export type Job = {
  readonly id: number;
  readonly actor: LoadedActor;
  readonly cause: JobCause | Edit;
  /** The client request that is waiting for this job's result, if any. */
  readonly request: Request | undefined;
  /** If set, the job's step fails with this fault, and runs no user code. */
  fault: Fault | null;
  /** An earlier owner may have begun this step, and the attempt is not counted yet. See `StepAttempts`. */
  isRepeat: boolean;
};

/** The in-memory state of an actor. An actor is kept in memory only while it has unfinished jobs. */
export type LoadedActor = {
  readonly name: string;
  /**
   * The actor's latest row, which may be uncommitted. Null if the actor does not exist; undefined while it is loading.
   */
  row: ActorRow | null | undefined;
  /** The commit index of the actor's latest step, or null while that step is uncommitted. */
  index: number | null;
  /** The result of the actor's latest step. When this result is committed, `index` is updated. */
  latest: StepReport | null;
  /** The jobs that have no result yet, in order. */
  queue: Job[];
  /** How many of the first jobs are in the executor. */
  running: number;
  /** The actor waits for its turn, is taking it, or waits for a commit before it. */
  isScheduled: boolean;
  /** The actor's latest turn took long. */
  isSlow: boolean;
  /** The mean duration of a step in the latest turn. */
  latestStepMs: number;
  /** The expected duration of a step. It is the shorter mean of the two latest turns, so one pause does not raise it. */
  stepMs: number;
  /** The number of this actor's jobs that are loading, queued, or waiting to be committed. */
  jobs: number;
  /** The number of queued jobs that will fire one of this actor's timers. */
  dueJobs: number;
  /** The number of uncommitted writes to this actor's row. */
  writes: number;
};

/** The maximum number of actors that wait for their turn before the owner stops fetching due timers. */
export const MAX_BATCH = 1000;
/** An actor counts as slow after a turn of this length. */
const SLOW_MS = 50;
const SLOW_TIMER = 'slow actors';

/**
 * Keeps a queue of jobs for each actor, and lets the actors take turns (round robin). So a flood of events delays only
 * their receiver. While other actors have work, slow actors get at most half of the executor's time.
 */
export class JobQueue {
  readonly #store: ActorStore;
  readonly #host: OwnerHost;
  readonly #actors = new TransientMap<string, LoadedActor>();
  /** The actors whose first job the owner has not looked at yet. */
  #arrived: LoadedActor[] = [];
  /** The actors that wait for the executor. */
  readonly #ready: LoadedActor[] = [];
  readonly #slow: LoadedActor[] = [];
  /** The other actors have the executor to themselves for as long as the latest slow step took. */
  #isSlowWaiting = false;
  /** Whether an actor that is not slow has had a turn since the latest slow turn. */
  #hasCompany = false;

  constructor(store: ActorStore, host: OwnerHost) {
    this.#store = store;
    this.#host = host;
  }

  /** The number of actors that wait for their turn. */
  get length(): number {
    return this.#arrived.length + this.#ready.length + this.#slow.length;
  }

  get hasArrivals(): boolean {
    return this.#arrived.length > 0;
  }

  /** Whether `takeTurns` would return an actor. */
  get hasTurns(): boolean {
    return this.#ready.length > 0 || (this.#slow.length > 0 && !this.#isSlowWaiting);
  }

  /** Whether all jobs have finished, including their commits. */
  get isIdle(): boolean {
    return this.#actors.size === 0;
  }

  /** Whether all jobs have finished for the actors being handed over to another process. */
  get isDrained(): boolean {
    return [...this.#actors.keys()].every((name) => this.holds(name));
  }

  /** The actors that have jobs without a result. */
  get waiting(): readonly LoadedActor[] {
    return [...this.#actors.values()].filter(({ queue }) => queue.length > 0);
  }

  /** Reports whether this process owns the actor and may start new work for it. */
  holds(name: string): boolean {
    return this.#store.share?.holds(name) ?? true;
  }

  /** Whether this actor has unfinished jobs. */
  isBusy(name: string): boolean {
    return this.#actors.has(name);
  }

  /**
   * Loads the actor, and then queues a job for it.
   * @returns false if the job is dropped
   */
  submit(name: string, cause: JobCause | Edit, request?: Request, isRepeat = false): boolean {
    // Drop an internal job if the actor is moving to another process. The timer, message or invocation behind the job
    // is still in the store, so the new owner will pick it up.
    if (request === undefined && cause.type !== 'attempt' && !this.holds(name)) return false;
    const actor = this.#actors.get(name) ?? createLoadedActor(name);
    this.#actors.set(name, actor);
    const job = this.createJob(actor, cause, request);
    job.isRepeat = isRepeat;
    if (request?.plain?.refusalKey != null)
      this.#store.load(name, request.plain.refusalKey, ({ storedResult }) => {
        request.storedResult = storedResult;
      });
    this.#store.load(name, request?.idempotencyKey ?? null, ({ row, index, storedResult }) => {
      if (actor.row === undefined) {
        actor.row = row;
        actor.index = index;
      }
      if (request !== undefined) request.storedResult ??= storedResult;
      if (actor.row?.dueMs != null)
        this.#queueDueTimers(actor, cause.type === 'due' ? cause.untilMs : this.#host.wallMs());
      if (cause.type === 'due') actor.dueJobs += 1;
      actor.queue.push(job);
      if (!actor.isScheduled) this.schedule(actor);
    });
    return true;
  }

  /** Creates a job that is in no queue. The actor stays in memory until `finish` is called with it. */
  createJob(actor: LoadedActor, cause: JobCause | Edit, request?: Request): Job {
    actor.jobs += 1;
    return { id: this.#host.executor.createId(), actor, cause, request, fault: null, isRepeat: false };
  }

  /** Lets the owner look at the actor's first job, if it has one. */
  schedule(actor: LoadedActor): void {
    actor.isScheduled = actor.queue.length > 0;
    if (!actor.isScheduled) return;
    this.#arrived.push(actor);
    this.#host.wake();
  }

  /** Returns the actors whose first job is new. Pass each to `schedule` or `lineUp` afterwards. */
  takeArrivals(): readonly LoadedActor[] {
    const arrived = this.#arrived;
    if (arrived.length > 0) this.#arrived = [];
    return arrived;
  }

  /** Lets an actor wait for the executor. */
  lineUp(actor: LoadedActor): void {
    (actor.isSlow ? this.#slow : this.#ready).push(actor);
  }

  /** Returns the actors whose turn it is: up to `limit` of them, or one slow actor. */
  takeTurns(limit: number): readonly LoadedActor[] {
    if (this.#slow.length > 0 && !this.#isSlowWaiting) return this.#slow.splice(0, 1);
    this.#hasCompany ||= this.#ready.length > 0;
    return this.#ready.splice(0, limit);
  }

  /** Puts actors back at the front of the line, because the batch has ended before their turn. */
  returnTurns(actors: readonly LoadedActor[]): void {
    this.#ready.unshift(...actors.filter(({ isSlow }) => !isSlow));
    this.#slow.unshift(...actors.filter(({ isSlow }) => isSlow));
  }

  /** Records how long the steps of a turn took. After a slow one, the next slow one waits if other actors have work. */
  noteTurn(actor: LoadedActor, steps: readonly StepReport[]): void {
    const { timers, wake } = this.#host;
    const ms = steps.reduce((sum, { durationMs }) => sum + durationMs, 0);
    actor.stepMs = Math.min(actor.latestStepMs, ms / steps.length);
    actor.latestStepMs = ms / steps.length;
    actor.isSlow = ms >= SLOW_MS;
    if (!actor.isSlow) return;
    this.#isSlowWaiting = this.#hasCompany || this.#ready.length > 0;
    this.#hasCompany = false;
    if (!this.#isSlowWaiting) return;
    timers.set(SLOW_TIMER, ms, () => {
      this.#isSlowWaiting = false;
      wake();
    });
  }

  /** Marks a job as finished. If it was the actor's last job, the actor is evicted from memory. */
  finish({ actor }: Job): void {
    actor.jobs -= 1;
    if (actor.jobs > 0) return;
    this.#actors.delete(actor.name);
    this.#store.share?.forget(actor.name);
  }

  stop(): void {
    this.#host.timers.clear(SLOW_TIMER);
  }

  /** Queues a job for each of the actor's overdue timers, so that after an outage they fire before any newer event. */
  #queueDueTimers(actor: LoadedActor, untilMs: number): void {
    const { row } = actor;
    if (actor.dueJobs > 0 || row == null || row.dueMs === null || row.dueMs > untilMs) return;
    for (const { dueMs } of parseDetails(row).timers ?? []) {
      if (dueMs > untilMs) break;
      actor.dueJobs += 1;
      actor.queue.push(this.createJob(actor, { type: 'due', untilMs }));
    }
  }
}

function createLoadedActor(name: string): LoadedActor {
  return {
    name,
    row: undefined,
    index: 0,
    latest: null,
    queue: [],
    running: 0,
    isScheduled: false,
    isSlow: false,
    latestStepMs: 0,
    stepMs: 0,
    jobs: 0,
    dueJobs: 0,
    writes: 0,
  };
}
