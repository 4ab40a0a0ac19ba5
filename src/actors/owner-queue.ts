import type { ActorRow } from '../../machines/durable/changes.ts';
import { TransientMap } from '../util/transient-map.ts';
import type { Request } from './owner-idempotency.ts';
import type { OwnerHost } from './ports.ts';
import { parseDetails } from './record.ts';
import { type Cause, type Edit, formatName, type StepResult } from './step.ts';
import type { ActorStore } from './store.ts';

/** A unit of work for one actor: either a step of its machine, or an internal update (an `Edit`). */
export type Job = {
  readonly actor: LoadedActor;
  readonly cause: Cause | Edit;
  /** The client request that is waiting for this job's result, if any. */
  readonly request?: Request | undefined;
  /**
   * An error message, set when the job exceeds its deadline. The next time the job runs, it fails with this message
   * without calling user code.
   */
  fault?: string;
  /** The number of times this job missed its deadline while the process was getting almost no CPU time. */
  stalls?: number;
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
  latest: StepResult | null;
  /** The number of this actor's jobs that are loading, queued, or waiting to be committed. */
  jobs: number;
  /** The number of queued jobs that will fire one of this actor's timers. */
  dueJobs: number;
  /** The number of uncommitted writes to this actor's row. */
  writes: number;
};

/** The maximum number of steps to run before yielding to the event loop. */
export const MAX_BATCH = 1000;
/**
 * The maximum number of unfinished jobs per actor. Beyond this, the actor is suspended, because its invocations are
 * sending events faster than it can process them.
 */
const MAX_JOBS = 100_000;

/** A FIFO queue of the jobs for all actors in this process. A job is enqueued once its actor has been loaded. */
export class JobQueue {
  readonly #store: ActorStore;
  readonly #host: OwnerHost;
  readonly #actors = new TransientMap<string, LoadedActor>();
  #jobs: Job[] = [];

  constructor(store: ActorStore, host: OwnerHost) {
    this.#store = store;
    this.#host = host;
  }

  /** The number of jobs that are ready to run. */
  get length(): number {
    return this.#jobs.length;
  }

  /** Whether all jobs have finished, including their commits. */
  get isIdle(): boolean {
    return this.#actors.size === 0;
  }

  /** Whether all jobs have finished for the actors being handed over to another process. */
  get isDrained(): boolean {
    return [...this.#actors.keys()].every((name) => this.holds(name));
  }

  /** Reports whether this process owns the actor and may start new work for it. */
  holds(name: string): boolean {
    return this.#store.share?.holds(name) ?? true;
  }

  /** Whether this actor has unfinished jobs. */
  isBusy(name: string): boolean {
    return this.#actors.has(name);
  }

  /** Loads the actor, and then queues a job for it. */
  submit(name: string, cause: Cause | Edit, request?: Request): void {
    // Drop an internal job if the actor is moving to another process. The timer, message or invocation behind the job
    // is still in the store, so the new owner will pick it up.
    if (request === undefined && cause.type !== 'attempt' && !this.holds(name)) return;
    const actor = this.#actors.get(name) ?? {
      name,
      row: undefined,
      index: 0,
      latest: null,
      jobs: 0,
      dueJobs: 0,
      writes: 0,
    };
    if (actor.jobs > MAX_JOBS && cause.type === 'invocation') return;
    this.#actors.set(name, actor);
    actor.jobs += 1;
    this.#store.load(name, request?.idempotencyKey ?? null, ({ row, index, storedResult }) => {
      if (actor.row === undefined) {
        actor.row = row;
        actor.index = index;
      }
      if (request !== undefined) request.storedResult = storedResult;
      if (actor.row?.dueMs != null)
        this.#queueDueTimers(actor, cause.type === 'due' ? cause.untilMs : this.#host.wallMs());
      if (cause.type === 'due') actor.dueJobs += 1;
      this.#jobs.push({ actor, cause, request });
      if (actor.jobs === MAX_JOBS + 1) {
        const reason = `${formatName(name)} has more than ${MAX_JOBS} events that wait; its invocations must send fewer`;
        this.submit(name, { type: 'suspend', reason });
      }
      this.#host.wake();
    });
  }

  /** Returns up to `limit` jobs from the front of the queue, without removing them. */
  peek(limit: number): readonly Job[] {
    return this.#jobs.slice(0, Math.min(limit, MAX_BATCH));
  }

  /** Removes the first `count` jobs from the queue. Call this after running them. */
  remove(count: number): void {
    this.#jobs = this.#jobs.slice(count);
  }

  /** Marks a job as finished. If it was the actor's last job, the actor is evicted from memory. */
  finish({ actor }: Job): void {
    actor.jobs -= 1;
    if (actor.jobs > 0) return;
    this.#actors.delete(actor.name);
    this.#store.share?.forget(actor.name);
  }

  /** Queues a job for each of the actor's overdue timers, so that after an outage they fire before any newer event. */
  #queueDueTimers(actor: LoadedActor, untilMs: number): void {
    const { row } = actor;
    if (actor.dueJobs > 0 || row == null || row.dueMs === null || row.dueMs > untilMs) return;
    for (const { dueMs } of parseDetails(row).timers ?? []) {
      if (dueMs > untilMs) break;
      actor.jobs += 1;
      actor.dueJobs += 1;
      this.#jobs.push({ actor, cause: { type: 'due', untilMs } });
    }
  }
}
