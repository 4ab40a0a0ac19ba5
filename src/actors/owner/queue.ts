import type { ActorRow } from '../../../machines/durable/changes.ts';
import { TransientMap } from '../../util/transient-map.ts';
import { countOrders, type JobCause, type StepReport } from '../executor/protocol.ts';
import { parseDetails } from '../model/record.ts';
import type { Edit, Fault } from '../step/step.ts';
import type { Request } from './idempotency.ts';
import type { OwnerHost } from './ports.ts';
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
  /** Set if a previous owner may have crashed during this step, so that the attempt must be recorded first. */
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
  /** The actor's jobs that have no result yet, oldest first. */
  queue: Job[];
  /** The number of jobs at the front of `queue` that have been sent to the executor. */
  running: number;
  /** Whether the scheduler already has this actor: it is waiting to run, running, or waiting for a commit. */
  isScheduled: boolean;
  /** Whether the actor's latest turn (its consecutive steps in one batch) took at least `SLOW_MS`. */
  isSlow: boolean;
  /** The mean duration of the actor's steps in its latest batch. */
  latestStepMs: number;
  /** The expected step duration: the lower mean of the actor's last two batches, so that one outlier has no effect. */
  stepMs: number;
  /** The number of this actor's jobs that are loading, queued, or waiting to be committed. */
  jobs: number;
  /** The number of this actor's jobs that are loading. */
  loads: number;
  /** The number of queued jobs that will fire one of this actor's timers. */
  dueJobs: number;
  /** The number of uncommitted writes to this actor's row. */
  writes: number;
};

/** The owner stops fetching due timers while this many actors are waiting to run. */
export const MAX_BATCH = 1000;
/** An actor counts as slow if its steps in one batch take at least this long. */
const SLOW_MS = 50;
const SLOW_TIMER = 'slow actors';

/**
 * Keeps a job queue per actor, and schedules the actors round-robin, so a flood of events delays only its receiver. A
 * turn is one actor's consecutive steps in a batch. Slow actors get at most half of the executor's time while other
 * actors have work.
 */
export class JobQueue {
  readonly #store: ActorStore;
  readonly #host: OwnerHost;
  readonly #actors = new TransientMap<string, LoadedActor>();
  /** The scheduled actors whose next job has not been examined yet. Some jobs finish without the executor. */
  #arrived: LoadedActor[] = [];
  /** The actors that are waiting for the executor. Slow actors wait separately, in `#slow`. */
  readonly #ready: LoadedActor[] = [];
  readonly #slow: LoadedActor[] = [];
  /** Set while slow actors must wait. After a slow actor's turn, the other actors get the executor for equally long. */
  #isSlowWaiting = false;
  /** Whether a fast actor has run since a slow actor last ran. If not, slow actors need not wait. */
  #hasCompany = false;

  constructor(store: ActorStore, host: OwnerHost) {
    this.#store = store;
    this.#host = host;
  }

  /** The number of actors that are waiting to run. */
  get length(): number {
    return this.#arrived.length + this.#ready.length + this.#slow.length;
  }

  get hasArrivals(): boolean {
    return this.#arrived.length > 0;
  }

  /** Whether any actor is ready to be sent to the executor. */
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
   * @returns false if the job is dropped because the actor is moving to another process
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
      request.storedResult = this.#store.findRefusal?.(name, request.plain.refusalKey) ?? null;
    // A burst of events needs the row only once. An event must not pass a job that is still loading.
    if (cause.type === 'invocation' && actor.row !== undefined && actor.loads === 0) {
      this.#enqueue(job);
      return true;
    }
    actor.loads += 1;
    this.#store.load(name, request?.idempotencyKey ?? null, ({ row, index, storedResult }) => {
      actor.loads -= 1;
      if (actor.row === undefined) {
        actor.row = row;
        actor.index = index;
      }
      if (request !== undefined) request.storedResult ??= storedResult;
      this.#enqueue(job);
    });
    return true;
  }

  #enqueue(job: Job): void {
    const { actor, cause } = job;
    if (actor.row?.dueMs != null)
      this.#queueDueTimers(actor, cause.type === 'due' ? cause.untilMs : this.#host.wallMs());
    if (cause.type === 'due') actor.dueJobs += 1;
    actor.queue.push(job);
    if (!actor.isScheduled) this.schedule(actor);
  }

  /** Creates a job without queuing it. The actor stays in memory until the job is passed to `finish`. */
  createJob(actor: LoadedActor, cause: JobCause | Edit, request?: Request): Job {
    actor.jobs += 1;
    return { id: this.#host.executor.createId(), actor, cause, request, fault: null, isRepeat: false };
  }

  /** Schedules the actor if it has queued jobs, and wakes the owner. */
  schedule(actor: LoadedActor): void {
    actor.isScheduled = actor.queue.length > 0;
    if (!actor.isScheduled) return;
    this.#arrived.push(actor);
    this.#host.wake();
  }

  /** Removes and returns the newly scheduled actors. The caller must pass each to `schedule` or `lineUp`. */
  takeArrivals(): readonly LoadedActor[] {
    const arrived = this.#arrived;
    if (arrived.length > 0) this.#arrived = [];
    return arrived;
  }

  /** Adds an actor to the queue for the executor. */
  lineUp(actor: LoadedActor): void {
    (actor.isSlow ? this.#slow : this.#ready).push(actor);
  }

  /** Removes and returns the actors that run next: either one slow actor, or up to `limit` fast actors. */
  takeTurns(limit: number): readonly LoadedActor[] {
    if (this.#slow.length > 0 && !this.#isSlowWaiting) return this.#slow.splice(0, 1);
    this.#hasCompany ||= this.#ready.length > 0;
    return this.#ready.splice(0, limit);
  }

  /** Puts actors back at the front of the queue for the executor, because the batch ended before they ran. */
  returnTurns(actors: readonly LoadedActor[]): void {
    this.#ready.unshift(...actors.filter(({ isSlow }) => !isSlow));
    this.#slow.unshift(...actors.filter(({ isSlow }) => isSlow));
  }

  /** Records how long an actor's steps took. If they were slow and other actors have work, all slow actors pause. */
  noteTurn(actor: LoadedActor, steps: readonly StepReport[]): void {
    const { timers, wake } = this.#host;
    const ms = steps.reduce((sum, { durationMs }) => sum + durationMs, 0);
    const jobs = steps.reduce((sum, step) => sum + countOrders(step), 0);
    actor.stepMs = Math.min(actor.latestStepMs, ms / jobs);
    actor.latestStepMs = ms / jobs;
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
    for (const { dueMs } of parseDetails(row, actor.name).timers ?? []) {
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
    loads: 0,
    dueJobs: 0,
    writes: 0,
  };
}
