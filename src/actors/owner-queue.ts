import type { ActorRow } from '../../machines/durable/changes.ts';
import { TransientMap } from '../util/transient-map.ts';
import type { Request } from './owner-idempotency.ts';
import type { OwnerHost } from './ports.ts';
import { parseDetails } from './record.ts';
import { type Cause, type Edit, formatName, type StepResult } from './step.ts';
import type { ActorStore } from './store.ts';

/** A step or an edit that the owner has to run. */
export type Job = {
  readonly actor: LoadedActor;
  readonly cause: Cause | Edit;
  /** Left out unless a client waits for the result. */
  readonly request?: Request | undefined;
  /** Set after the job has passed its deadline. Its next run fails with this reason, without running the user's code. */
  fault?: string;
  /** How many of its runs passed the deadline while the process got almost no CPU time. */
  stalls?: number;
};

/** An actor that has unfinished jobs. The owner keeps no other actor in memory. */
export type LoadedActor = {
  readonly name: string;
  /** Its latest row, committed or not. Null if it does not exist; undefined until the store has loaded it. */
  row: ActorRow | null | undefined;
  /** The index of its latest step; null until that step is committed. */
  index: number | null;
  /** The result of its latest step. It identifies the commit that sets `index`. */
  latest: StepResult | null;
  /** The number of its jobs that are loading, queued, or waiting for their commit. */
  jobs: number;
  /** The number of its queued jobs that fire a timer. */
  dueJobs: number;
  /** The number of its rows that are not committed yet. */
  writes: number;
};

/** The most steps that run between two turns of the event loop. */
export const MAX_BATCH = 1000;
/** An actor is suspended when this many jobs wait for it: its invocations send events faster than it takes them. */
const MAX_JOBS = 100_000;

/** The jobs of an owner in their order of arrival. A job enters the queue when the store has loaded its actor. */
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

  /** Whether all jobs have finished for the actors that the owner no longer holds. */
  get isDrained(): boolean {
    return [...this.#actors.keys()].every((name) => this.holds(name));
  }

  /** Whether the owner may begin new work for this actor. */
  holds(name: string): boolean {
    return this.#store.share?.holds(name) ?? true;
  }

  /** Whether this actor has unfinished jobs. */
  isBusy(name: string): boolean {
    return this.#actors.has(name);
  }

  /** Loads the actor, and then queues a job for it. */
  submit(name: string, cause: Cause | Edit, request?: Request): void {
    // The actor is moving to another owner, which finds its timers, messages and invocations in the store.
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

  /** The next batch of at most `limit` jobs. They stay in the queue until `remove`. */
  peek(limit: number): readonly Job[] {
    return this.#jobs.slice(0, Math.min(limit, MAX_BATCH));
  }

  /** Removes the first `count` jobs, which have run. */
  remove(count: number): void {
    this.#jobs = this.#jobs.slice(count);
  }

  /** Ends a job that is committed or had nothing to commit. After the last job of an actor, this unloads the actor. */
  finish({ actor }: Job): void {
    actor.jobs -= 1;
    if (actor.jobs > 0) return;
    this.#actors.delete(actor.name);
    this.#store.share?.forget(actor.name);
  }

  /** Queues a job for each overdue timer. So after an outage, an actor's timers fire before any newer event. */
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
