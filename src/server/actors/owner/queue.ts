import { invariant } from '../../../../machines/util/index.ts';
import { TransientMap } from '../../../core/util/index.ts';
import type { ActorRow } from '../../wire/actor-changes.ts';
import type { ActorOperation } from '../../wire/operations.ts';
import { countOrders, type JobCause, type StepReport } from '../executor/protocol.ts';
import { splitName } from '../model/record.ts';
import type { Edit, UserCodeFault } from '../step/cause.ts';
import { FairQueue, type Flow } from './fair-queue.ts';
import type { ActiveRequest } from './idempotency.ts';
import type { OwnerDependencies } from './ports.ts';
import type { ActorStore } from './store.ts';

/** A unit of work for one actor: either a step of its machine, or an internal update (an `Edit`). */
export type Job = {
  readonly id: number;
  readonly actor: LoadedActor;
  readonly cause: JobCause | Edit;
  /** The client request that is waiting for this job's result, if any. */
  readonly request: ActiveRequest | undefined;
  /** The wall-clock time of its cause. The job follows the timers that were due before that, and precedes the others. */
  readonly timeMs: number;
  /** The key of the latest timer that was put ahead of this job. If that timer cannot fire, the job runs without it. */
  timerAhead: string | null;
  /** If set, the job's step fails with this fault, and runs no user code. */
  fault: UserCodeFault | null;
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
  latestReport: StepReport | null;
  /** The actor's jobs that have no result yet, oldest first. */
  queue: Job[];
  /** The number of jobs at the front of `queue` that have been sent to the executor. */
  running: number;
  /** Whether the scheduler already has this actor: it is waiting to run, running, or waiting for a commit. */
  isScheduled: boolean;
  /** Whether the actor's latest step sequence (its consecutive steps in one batch) took at least `SLOW_MS`. */
  isSlow: boolean;
  /** The mean duration of the actor's steps in its latest batch. */
  latestStepMs: number;
  /** The expected step duration: the lower mean of the actor's last two batches, so that one outlier has no effect. */
  stepMs: number;
  /** The number of this actor's jobs that are loading, queued, or waiting to be committed. */
  jobs: number;
  /** The number of this actor's jobs that are loading. */
  loads: number;
  /** The flow in which its messages wait for the executor. The outbox sets it. */
  messageFlow: Flow;
  /**
   * The wall-clock time of the latest scan of the actor's mailbox. The outbox knows the actor's next message if that
   * was stored by then.
   */
  scannedMs: number;
  /** The number of uncommitted writes to this actor's row. */
  writes: number;
};

/** An actor counts as slow if its steps in one batch take at least this long. */
const SLOW_MS = 50;
const SLOW_TIMER = 'slow actors';
/**
 * The number of an actor's queued jobs whose flows it waits in. With only the flow of its first job, a request behind a
 * broadcast's message would wait for all other receivers of that broadcast.
 */
const LOOKAHEAD_JOBS = 512;
const NO_SENDER: Flow = ['message', ''];

/**
 * Keeps a job queue per actor, and shares the executor's time among the flows of work. A batch serves them in order
 * until its time is up, and the next batch begins with those that were left out. A step sequence is one actor's
 * consecutive steps in a batch. Slow actors get at most half of the executor's time while other actors have work.
 */
export class JobQueue {
  readonly #store: ActorStore;
  readonly #deps: OwnerDependencies;
  readonly #actors = new TransientMap<string, LoadedActor>();
  /** The scheduled actors whose next job has not been examined yet. Some jobs finish without the executor. */
  #arrived: LoadedActor[] = [];
  /** The actors that wait for the executor or are in its batch. Slow actors wait separately, in `#slowActors`. */
  readonly #fastActors = new FairQueue<LoadedActor>();
  readonly #slowActors = new FairQueue<LoadedActor>();
  /**
   * Set while slow actors must wait. After a slow actor has run, the other actors get the executor for equally long.
   */
  #isSlowWaiting = false;
  /** Whether a fast actor has run since a slow actor last ran. If not, slow actors need not wait. */
  #hasFastActorRun = false;
  /** How much longer the others have run than the slow actors that have waited for them. Negative during their pause. */
  #slowCreditMs = 0;
  /** The wall-clock time at which the results of the latest batch arrived. */
  #batchEndedMs = Number.POSITIVE_INFINITY;

  constructor(store: ActorStore, deps: OwnerDependencies) {
    this.#store = store;
    this.#deps = deps;
  }

  /** The number of actors that are waiting to run. */
  get length(): number {
    return this.#arrived.length + this.#fastActors.size + this.#slowActors.size;
  }

  get hasArrivals(): boolean {
    return this.#arrived.length > 0;
  }

  /** Whether any actor is ready to be sent to the executor. */
  get hasReadyActors(): boolean {
    return this.#fastActors.size > 0 || (this.#slowActors.size > 0 && !this.#isSlowWaiting);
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

  /** Whether an actor that has unfinished jobs is known not to exist. */
  isMissing(name: string): boolean {
    return this.#actors.get(name)?.row === null;
  }

  /**
   * Loads the actor, and then queues a job for it.
   * @returns false if the job is dropped because the actor is moving to another process
   */
  submit(name: string, cause: JobCause | Edit, request?: ActiveRequest, isRepeat = false): boolean {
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
      invariant(actor.loads > 0, 'the store responds once to each load');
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
    invariant(actor.row !== undefined, 'a job is queued only after its actor has loaded');
    // More messages may be stored behind this one.
    if (cause.type === 'message') actor.scannedMs = Number.NEGATIVE_INFINITY;
    else if (this.#queueOf(actor).has(actor)) this.#queueOf(actor).add(actor, flowOf(job));
    actor.queue.push(job);
    if (!actor.isScheduled) this.schedule(actor);
  }

  /** Moves the messages of a loaded actor to a flow. The actor also keeps the places in which it waits already. */
  setMessageFlow(name: string, flow: Flow): void {
    const actor = this.#actors.get(name);
    if (actor === undefined) return;
    actor.messageFlow = flow;
    if (this.#queueOf(actor).has(actor)) this.#queueOf(actor).add(actor, flow);
  }

  /**
   * Asks the store to report the actor's next message, and then schedules the actor. Returns false if no scan is
   * needed.
   */
  scanMailbox(actor: LoadedActor, untilMs: number): boolean {
    const { share } = this.#store;
    if (share === undefined || actor.scannedMs >= untilMs) return false;
    const beganMs = Math.max(untilMs, this.#deps.wallMs());
    share.scanMailbox(actor.name, () => {
      actor.scannedMs = beganMs;
      this.schedule(actor);
    });
    return true;
  }

  /** Creates a job without queuing it. The actor stays in memory until the job is passed to `finish`. */
  createJob(actor: LoadedActor, cause: JobCause | Edit, request?: ActiveRequest): Job {
    actor.jobs += 1;
    const id = this.#deps.executor.createId();
    const nowMs = this.#deps.wallMs();
    const timeMs = cause.type === 'message' ? Math.min(nowMs, cause.message.sentMs) : nowMs;
    return { id, actor, cause, request, timeMs, timerAhead: null, fault: null, isRepeat: false };
  }

  /** Schedules the actor if it has queued jobs, and wakes the owner. */
  schedule(actor: LoadedActor): void {
    actor.isScheduled = actor.queue.length > 0;
    if (!actor.isScheduled) return;
    this.#arrived.push(actor);
    this.#deps.wake();
  }

  /** Removes and returns the newly scheduled actors. The caller must pass each to `schedule` or `enqueueForExecutor`. */
  takeArrivals(): readonly LoadedActor[] {
    const arrived = this.#arrived;
    if (arrived.length > 0) this.#arrived = [];
    return arrived;
  }

  /** Adds an actor to the queue for the executor. */
  enqueueForExecutor(actor: LoadedActor): void {
    let previous: Job | undefined;
    for (const job of actor.queue.slice(0, LOOKAHEAD_JOBS)) {
      if (job.cause.type !== previous?.cause.type || callerOf(job) !== callerOf(previous))
        this.#queueOf(actor).add(actor, flowOf(job));
      previous = job;
    }
  }

  /**
   * Returns the actors that run next: one slow actor, or up to `limit` fast ones. Each stays queued until
   * `endSequence`.
   */
  nextActors(limit: number): ReadonlyMap<LoadedActor, Flow> {
    if (this.#slowActors.size > 0 && !this.#isSlowWaiting) return this.#slowActors.peek(1);
    this.#hasFastActorRun ||= this.#fastActors.size > 0;
    return this.#fastActors.peek(limit);
  }

  /**
   * Removes an actor from the queue for the executor, and lets the other flows go first.
   * @param steps the steps that it has taken, whose time its flow is charged
   */
  endSequence(actor: LoadedActor, flow: Flow, steps: readonly StepReport[] = []): void {
    this.#queueOf(actor).serve(actor, flow, sumDurations(steps));
  }

  /** Records how long the executor has run no steps since the previous batch. Call it before `endSequence`. */
  noteBatch(reports: readonly (readonly StepReport[])[]): void {
    const nowMs = this.#deps.wallMs();
    const busyMs = reports.reduce((sum, steps) => sum + sumDurations(steps), 0);
    this.#fastActors.noteIdleTime(nowMs - this.#batchEndedMs - busyMs);
    this.#batchEndedMs = nowMs;
  }

  /** Records how long an actor's steps took. If it was a slow actor's turn and others have work, all slow actors pause. */
  noteSequence(actor: LoadedActor, steps: readonly StepReport[]): void {
    const { timers, wake } = this.#deps;
    const ms = sumDurations(steps);
    const jobs = steps.reduce((sum, step) => sum + countOrders(step), 0);
    actor.stepMs = Math.min(actor.latestStepMs, ms / jobs);
    actor.latestStepMs = ms / jobs;
    const wasSlow = actor.isSlow;
    actor.isSlow = ms >= SLOW_MS;
    if (!wasSlow) {
      const hasSlowWaited = this.#slowActors.size > 0;
      this.#slowCreditMs = hasSlowWaited ? this.#slowCreditMs + ms : 0;
      // The sequence in which an actor turns slow counts as a slow actor's turn, unless one has waited for it.
      if (hasSlowWaited || !actor.isSlow) return;
    }
    this.#slowCreditMs = Math.max(0, this.#slowCreditMs) - ms;
    if (this.#slowCreditMs >= 0) return;
    this.#isSlowWaiting = this.#hasFastActorRun || this.#fastActors.size > 0;
    this.#hasFastActorRun = false;
    if (!this.#isSlowWaiting) return;
    timers.set(SLOW_TIMER, -this.#slowCreditMs, () => {
      this.#isSlowWaiting = false;
      wake();
    });
  }

  /** Marks a job as finished. If it was the actor's last job, the actor is evicted from memory. */
  finish({ actor }: Job): void {
    invariant(actor.jobs > 0, 'each job finishes once');
    actor.jobs -= 1;
    if (actor.jobs > 0) return;
    this.#actors.delete(actor.name);
    this.#store.share?.forget(actor.name);
  }

  stop(): void {
    this.#deps.timers.clear(SLOW_TIMER);
  }

  #queueOf({ isSlow }: LoadedActor): FairQueue<LoadedActor> {
    return isSlow ? this.#slowActors : this.#fastActors;
  }
}

function flowOf(job: Job): Flow {
  const { actor, cause } = job;
  if (cause.type === 'message') return actor.messageFlow;
  return [cause.type === 'due' ? 'timer' : cause.type, splitName(actor.name)[0], callerOf(job)];
}

function callerOf({ cause }: Job): string {
  return (cause as Partial<ActorOperation>).caller ?? '';
}

function sumDurations(steps: readonly StepReport[]): number {
  return steps.reduce((sum, { durationMs }) => sum + durationMs, 0);
}

function createLoadedActor(name: string): LoadedActor {
  return {
    name,
    row: undefined,
    index: 0,
    latestReport: null,
    queue: [],
    running: 0,
    isScheduled: false,
    isSlow: false,
    latestStepMs: 0,
    stepMs: 0,
    jobs: 0,
    loads: 0,
    messageFlow: NO_SENDER,
    scannedMs: Number.NEGATIVE_INFINITY,
    writes: 0,
  };
}
