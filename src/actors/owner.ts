import { type ActorChange, type ActorRow, bytesOf, outcomeOf } from '../../machines/durable/changes.ts';
import { withoutTypes } from '../../machines/json.ts';
import { type ActorOperation, ERROR, type IdempotencyKey, type Outcome } from '../../machines/operations.ts';
import type { Notice } from '../protocol/notice.ts';
import type { ActorStep } from '../runtime/chart-actor.ts';
import { innerFrames } from '../util/format.ts';
import { buildHistoryStep } from './history.ts';
import { Invocations } from './invocations.ts';
import type { StepContext } from './live-actor.ts';
import { Outbox } from './outbox.ts';
import { ExpirySweeper } from './owner-expiry.ts';
import { answerRetry, Deduplicator, type Reply } from './owner-idempotency.ts';
import { MigrationPass } from './owner-migration.ts';
import { type Job, JobQueue, type LoadedActor, MAX_BATCH } from './owner-queue.ts';
import { TimerPoller } from './owner-timers.ts';
import { type Backlog, MAX_STALLS, type OwnerHost } from './ports.ts';
import { refuseDuringDeploy } from './reads.ts';
import { parseDetails, parseView, splitName } from './record.ts';
import { applyEdit, type Cause, type Edit, formatName, type StepResult, step } from './step.ts';
import { encodeCause } from './step-log.ts';
import type { ActorStore } from './store.ts';

/** A job that has been executed, but whose result is not yet committed. */
type CompletedJob = {
  readonly job: Job;
  /**
   * What triggered the job. This is `job.cause`, except that a `due` check that found a timer has become `timer`, and
   * an `expire` check that deletes the actor has become `remove`.
   */
  readonly cause: Cause | Edit;
  readonly context: StepContext;
  /** The actor's row before the job ran. */
  readonly before: ActorRow | null;
  readonly result: StepResult;
  readonly history: ActorChange['step'];
};
/** A write that has been sent to the store and is not yet committed. */
type Pending = { readonly done: CompletedJob; readonly change: ActorChange; readonly bytes: number };
type ActorState = Pick<LoadedActor, 'row' | 'index'>;

/** Backpressure limits: no new steps run while the uncommitted writes reach either this count or this total size. */
const MAX_PENDING = 10_000;
const MAX_PENDING_BYTES = 8 * 1024 * 1024;
/** How long to pause all steps after user code exceeds its deadline, so that the node can catch up on other work. */
const REST_MS = 50;
const REST_TIMER = 'actor rest';

/**
 * Runs durable actors and commits their results for one epoch (a Raft leader's term, or a PostgreSQL worker's session).
 * Steps are pipelined: a step does not wait for the previous one to commit, so a busy actor does not pay one round trip
 * per event.
 *
 * A step's side effects (responses, invocations and messages) are released only after it commits. When the epoch ends,
 * the owner is closed and its uncommitted state is discarded. The `owner-*.ts` files produce the jobs that it runs.
 */
export class Owner {
  readonly #store: ActorStore;
  readonly #host: OwnerHost;
  readonly #queue: JobQueue;
  readonly #deduplicator: Deduplicator;
  readonly #timers: TimerPoller;
  readonly #expiry: ExpirySweeper;
  readonly #migration: MigrationPass;
  readonly #invocations: Invocations;
  readonly #outbox: Outbox;
  /** The names of actors already logged as unreadable, so that each is logged only once. */
  readonly #unreadable = new Set<string>();
  #pending = 0;
  #pendingBytes = 0;
  /** A counter that gives each `StepContext` a unique token. */
  #steps = 0;
  /**
   * Events that user code sent asynchronously. The sandbox can interrupt user code at any point, so the events are only
   * buffered here. `work` later adds them to the job queue, outside the sandbox.
   */
  readonly #laterEvents: { readonly name: string; readonly cause: Cause }[] = [];
  readonly #notices: Notice[] = [];
  #isWorking = false;
  /** True for `REST_MS` after user code misses a deadline. No steps run in that time, so that the node can catch up. */
  #isResting = false;
  #isClosed = false;

  constructor(store: ActorStore, host: OwnerHost) {
    const queue = new JobQueue(store, host);
    this.#store = store;
    this.#host = host;
    this.#queue = queue;
    this.#deduplicator = new Deduplicator({
      submit: (name, op, request) => queue.submit(name, op, request),
      canSubmit: (name) => queue.isBusy(name) || queue.holds(name),
    });
    this.#timers = new TimerPoller(store, host, queue);
    this.#expiry = new ExpirySweeper(store, host, queue);
    this.#migration = new MigrationPass(store, host, queue);
    this.#outbox = new Outbox(store, {
      deliver: (message) =>
        queue.submit(message.to, { type: 'message', message, traceparent: message.traceparent }),
      notify: this.#notifyLater,
    });
    this.#invocations = new Invocations({
      ...host,
      epochOf: (name) => store.epochOf(name),
      holds: (name) => queue.holds(name),
      submit: (name, cause) => queue.submit(name, cause),
      context: (name) => this.#createContext(name),
    });
    store.scan((names, arrivals) => {
      this.#invocations.recover(names);
      this.#outbox.add(arrivals);
    });
    this.pollTimers();
    this.#expiry.start();
    this.#migration.start();
  }

  /** Whether every submitted job has finished and been committed. */
  get isIdle(): boolean {
    return this.#queue.isIdle;
  }

  /** The number of jobs that are queued and ready to run. */
  get queued(): number {
    return this.#queue.length;
  }

  /** The names of the actors whose mailboxes are full. A step fails if it sends a message to one of them. */
  get fullMailboxes(): readonly string[] {
    return this.#outbox.full;
  }

  get backlog(): Backlog {
    return { sources: this.#invocations.counts, outbox: this.#outbox.counts };
  }

  /** Logs that this process cannot load an actor's stored state. Each actor is logged only once. */
  reportUnreadable(actor: string, text: string): void {
    if (this.#unreadable.has(actor)) return;
    this.#unreadable.add(actor);
    this.#host.notify({ kind: 'failed actor', actor, text });
  }

  /**
   * Executes a client request. A retry with the same idempotency key returns the original response and has no effect.
   * @param idempotencyKey null if the request will never be retried
   * @param reply called after the commit. It is never called if this owner is closed first
   */
  request(op: ActorOperation, idempotencyKey: IdempotencyKey | null, reply: Reply): void {
    this.#deduplicator.admit(op, idempotencyKey, reply);
  }

  /**
   * Starts and stops invocations, runs the next batch of steps, and sends their results to the store.
   * @param limit the maximum number of steps to run
   */
  work(limit = MAX_BATCH): void {
    if (this.#isResting) return;
    this.#isWorking = true;
    if (!this.#invocations.work()) this.#rest();
    for (const { name, cause } of this.#laterEvents.splice(0)) this.#queue.submit(name, cause);
    if (!this.#isResting && this.#canRunBatch()) this.#commit(this.#runBatch(limit));
    this.#isWorking = false;
    let lines = 0;
    for (const notice of this.#notices.splice(0))
      if (notice.kind !== 'actor log' || ++lines <= MAX_BATCH) this.#host.notify(notice);
    if (this.#laterEvents.length > 0 || this.#invocations.hasWork || this.#canRunBatch()) this.#host.wake();
  }

  /**
   * Prepares for a graceful shutdown. Resets the crash counts of running invocations, so that the shutdown is not
   * counted as a crash that they caused.
   */
  release(): void {
    this.#invocations.release();
  }

  /**
   * Prepares to hand actors over to another process: like `release`, but only for the actors being moved. The caller
   * should wait for `isDrained` and then call `drop`.
   */
  drain(): void {
    this.#invocations.drain();
  }

  /** Whether all work has been committed for the actors being handed over to another process. */
  get isDrained(): boolean {
    return !this.#invocations.hasUnsaved && this.#queue.isDrained;
  }

  /** Completes a handover: stops the moved actors' invocations, and leaves their pending messages to the new owner. */
  drop(): void {
    this.#invocations.drop();
    this.#outbox.retain((name) => this.#queue.holds(name));
  }

  /** Schedules an immediate poll of the store for due timers. */
  pollTimers(): void {
    this.#timers.pollAt(this.#host.wallMs());
  }

  /**
   * Shuts this owner down. To stop the running invocations, the caller must keep calling `work` on the returned object
   * until its `hasWork` is false.
   */
  close(): Pick<Invocations, 'work' | 'hasWork'> {
    this.#isClosed = true;
    this.#timers.stop();
    this.#expiry.stop();
    this.#migration.stop();
    this.#host.timers.clear(REST_TIMER);
    this.#invocations.close();
    return this.#invocations;
  }

  /** Creates the `StepContext` for one call into user code. */
  #createContext(name: string): StepContext {
    this.#steps += 1;
    const epoch = this.#store.epochOf(name);
    const token = `${epoch}-${this.#steps.toString(36)}`;
    return { nowMs: this.#host.wallMs(), epoch, token, log: this.#log, sendLater: this.#sendLater };
  }

  readonly #notifyLater = (notice: Notice): void => void this.#notices.push(notice);

  readonly #log: StepContext['log'] = (name, text) =>
    this.#notifyLater({ kind: 'actor log', text: `${formatName(name)}: ${text}` });

  /**
   * Buffers an event that user code sent asynchronously. This function must not update any other state, because it is
   * called from user code and the sandbox may interrupt it at any point.
   */
  readonly #sendLater: StepContext['sendLater'] = (name, from, to, event, traceparent) => {
    if (this.#isClosed) return;
    this.#laterEvents.push({ name, cause: { type: 'invocation', from, to, event, traceparent } });
    if (!this.#isWorking) this.#host.sandbox.as(null, () => this.#host.wake());
  };

  #rest(): void {
    this.#isResting = true;
    this.#host.timers.set(REST_TIMER, REST_MS, () => {
      this.#isResting = false;
      this.#host.wake();
    });
  }

  #canRunBatch(): boolean {
    return this.#queue.length > 0 && this.#pending < MAX_PENDING && this.#pendingBytes < MAX_PENDING_BYTES;
  }

  /**
   * Runs a batch of jobs in the sandbox. The sandbox can interrupt the loop at any point, so the loop modifies only
   * local variables, and a job takes effect only once its result has been added to `completed`.
   */
  #runBatch(limit: number): readonly CompletedJob[] {
    const { sandbox } = this.#host;
    const jobs = this.#queue.peek(limit);
    const completed: CompletedJob[] = [];
    const states = new Map<LoadedActor, ActorState>();
    const holding = new Set<LoadedActor>();
    const ended = sandbox.run((hasTime) => {
      for (const job of jobs) {
        const { actor } = job;
        const state = states.get(actor) ?? actor;
        const done = this.#runJob(job, state, holding.has(actor));
        const { row, emitted, isHeld } = done.result;
        if (isHeld) holding.add(actor);
        if (row === null) states.set(actor, { row, index: 0 });
        else if (row !== undefined) states.set(actor, { row, index: emitted ? null : state.index });
        completed.push(done);
        if (!hasTime()) return;
      }
    });
    if (ended !== 'in time') this.#onInterrupted(jobs[completed.length], ended === 'stalled');
    this.#queue.remove(completed.length);
    return completed;
  }

  /**
   * Handles a job that missed its deadline. The job stays queued. If the process merely stalled, the job is retried (up
   * to `MAX_STALLS` times); otherwise it is marked to fail in the next batch.
   */
  #onInterrupted(job: Job | undefined, hasStalled: boolean): void {
    const { monitor, sandbox } = this.#host;
    monitor?.interrupted();
    this.#rest();
    if (job === undefined) return;
    if (hasStalled && job.stalls !== MAX_STALLS) job.stalls = (job.stalls ?? 0) + 1;
    else
      job.fault = `it has not returned within its deadline of ${sandbox.deadlineMs} ms; move long work into a promise`;
  }

  /**
   * Runs one job against the given actor state.
   * @param isHolding whether an earlier message to this actor was deferred in this batch, so that later ones must wait
   * too
   */
  #runJob(job: Job, { row = null, index }: ActorState, isHolding: boolean): CompletedJob {
    const { types, sandbox, monitor } = this.#host;
    const { actor, request, fault = null } = job;
    const { name } = actor;
    const context = this.#createContext(name);
    let { cause } = job;
    const complete = (result: StepResult): CompletedJob => {
      const history =
        result.emitted === undefined
          ? undefined
          : buildHistoryStep(types, name, cause, row, result, context.nowMs);
      return { job, cause, context, before: row, result, history };
    };
    if (request !== undefined && request.storedResult !== null) return complete({});
    if (request?.ifIndex !== undefined && request.ifIndex !== index) {
      const text = `${formatName(name)} had its latest step at ${index === null ? 'a later index' : `index ${index}`}, not ${request.ifIndex}`;
      return complete({ refusal: { type: 'error', code: ERROR.preconditionFailed, text } });
    }
    if (cause.type === 'message' && (isHolding || this.#outbox.isHolding(name)))
      return complete({ isHeld: true });
    if (cause.type === 'due') {
      const timer =
        row?.dueMs != null && row.dueMs <= cause.untilMs ? parseDetails(row).timers?.[0] : undefined;
      if (timer === undefined) return complete({});
      if (fault === null) monitor?.timer(name, context.nowMs - timer.dueMs);
      cause = { type: 'timer', key: timer.key };
    }
    if (cause.type === 'expire') {
      if (cause.index !== index) return complete({});
      cause = { type: 'remove' };
    }
    if (cause.type === 'attempt' || cause.type === 'suspend')
      return complete(row === null ? {} : applyEdit(row, cause));
    const given = cause;
    const run = (traceparent?: string) => {
      const own = traceparent === undefined ? context : { ...context, traceparent };
      const result = sandbox.as(name, () => step(types, name, row, given, own, fault));
      // If the step sends to a full mailbox, discard its result and rerun it with that error, so that it fails.
      const full = this.#outbox.checkCapacity(result.sent ?? []);
      return full === null ? result : step(types, name, row, given, own, full);
    };
    const result = monitor === undefined ? run() : monitor.step(name, given, run);
    return complete(refuseDuringDeploy(this.#host, name, given, result));
  }

  /** Applies a batch's results to the in-memory actors, and sends the resulting writes to the store. */
  #commit(batch: readonly CompletedJob[]): void {
    const pending: Pending[] = [];
    for (const done of batch) {
      const { job, cause, result } = done;
      const { actor } = job;
      if (job.cause.type === 'due') actor.dueJobs -= 1;
      else if (cause.type === 'recover') this.#invocations.onRecovered();
      if (result.row !== undefined) {
        actor.row = result.row;
        actor.writes += 1;
      }
      if (result.row === null || result.emitted !== undefined) {
        actor.index = result.row === null ? 0 : null;
        actor.latest = result;
      }
      if (result.failure?.isUnreadable) this.reportUnreadable(actor.name, result.failure.text);
      const change = this.#buildChange(done);
      if (change !== null) pending.push({ done, change, bytes: bytesOf(change) });
      else {
        // Restart the invocations of a recovered actor. If it has an uncommitted write, `#onCommitted` restarts them
        // instead.
        if (cause.type === 'recover' && result.failure === undefined && actor.writes === 0)
          this.#invocations.follow(actor.name, actor.row ?? null, {});
        this.#finish(done);
      }
    }
    if (pending.length === 0) return;
    this.#pending += pending.length;
    for (const { bytes } of pending) this.#pendingBytes += bytes;
    let next = 0;
    this.#store.commit(
      pending.map(({ change }) => change),
      (index) => this.#onCommitted(pending[next++] as Pending, index),
    );
  }

  /**
   * Builds the write for a completed job, and updates the outbox accordingly. Returns null if there is nothing to
   * write.
   */
  #buildChange({
    job: { actor, request },
    cause,
    context,
    before,
    result,
    history,
  }: CompletedJob): ActorChange | null {
    const { name } = actor;
    const { row, emitted, sent = [], refusal } = result;
    const change: { -readonly [Field in keyof ActorChange]: ActorChange[Field] } = {
      name,
      timeMs: context.nowMs,
    };
    // A retried request changes nothing. Commit an empty write anyway, to confirm that we still own the actor.
    if (request !== undefined && request.storedResult !== null) return change;
    if (row !== undefined) change.row = row;
    if (emitted !== undefined) change.emitted = emitted;
    if (history !== undefined) change.step = history;
    if (sent.length > 0) change.sent = sent;
    const settled = this.#outbox.settle(name, cause, result);
    if (settled !== null) Object.assign(change, settled);
    else if (request === undefined && row === undefined) return null;
    // Do not store a temporary error under the idempotency key, because a retry must execute the request again.
    if (request?.idempotencyKey != null && refusal?.code !== ERROR.temporarilyUnavailable) {
      const { idempotencyKey, hash } = request;
      const outcome = outcomeWithoutStep(cause, result);
      change.request = outcome === undefined ? { idempotencyKey, hash } : { idempotencyKey, hash, outcome };
    }
    if (this.#host.types.environment.recordsCauses) change.cause = encodeCause(cause, before, result);
    return change;
  }

  /**
   * Runs the side effects of a committed write: starts invocations and timers, sends messages, and replies to the
   * client.
   */
  #onCommitted({ done, change, bytes }: Pending, index: number): void {
    const { job, cause, before, result } = done;
    const { actor, request } = job;
    const { name, row, emitted } = change;
    this.#pending -= 1;
    this.#pendingBytes -= bytes;
    if (row !== undefined) {
      actor.writes -= 1;
      if (actor.latest === result && row !== null) actor.index = index;
      this.#invocations.follow(name, row, result);
      if (row?.dueMs != null) this.#timers.pollAt(row.dueMs);
      if (row !== null && emitted !== undefined)
        this.#host.observer()?.(this.#describeStep(done, row, emitted));
    }
    if (request?.storedResult === null)
      request.reply(outcomeWithoutStep(cause, result) ?? outcomeOf(change), index);
    else if (request !== undefined) answerRetry(request, before, index);
    this.#finish(done, change);
    if (this.#queue.length > 0 || this.#invocations.hasWork) this.#host.wake();
  }

  /** Marks a job as finished, and logs its error if it failed. */
  #finish({ job, cause, result: { failure, row } }: CompletedJob, change?: ActorChange): void {
    // A `replace` request with an invalid state is an operator's mistake. The error response already tells the
    // operator, so do not log it as an actor failure.
    const isMistake = cause.type === 'replace' && failure?.stack === undefined;
    if (failure !== undefined && !failure.isUnreadable && !isMistake) {
      const frames = innerFrames(failure.stack, 3);
      const text = `${failure.text}${row === undefined ? '' : '; it is suspended'}`;
      this.#host.notify({
        kind: 'failed actor',
        actor: job.actor.name,
        text: frames.length === 0 ? text : `${text}; thrown ${frames.join(' ')}`,
      });
    }
    this.#outbox.finish(job.actor.name, cause, change);
    this.#queue.finish(job);
  }

  /** Converts a committed step into the format used by traces and the live inspector. */
  #describeStep({ job, cause, result }: CompletedJob, row: ActorRow, emitted: string): ActorStep {
    const { name } = job.actor;
    const [type] = splitName(name);
    const { machine } = this.#host.types.get(type) ?? {};
    const event = result.event ?? { type: cause.type === 'create' ? 'xstate.init' : cause.type };
    const step = {
      actor: formatName(name),
      chart: `${type} actor`,
      event,
      before: null,
      snapshot: parseView(row),
    };
    return { ...step, ...(machine && { machine }), effects: JSON.parse(withoutTypes(emitted)) };
  }
}

/** Returns the response to a request that leaves no snapshot to show, and undefined for any other request. */
function outcomeWithoutStep(cause: Cause | Edit, { refusal, row }: StepResult): Outcome | undefined {
  const isDeletion = cause.type === 'remove' || (cause.type === 'discard' && row === undefined);
  return refusal ?? (isDeletion ? { type: 'delete_ok' } : undefined);
}
