import { ERROR } from '../../../../machines/error-codes.ts';
import type { JsonEvent } from '../../../../machines/operations.ts';
import { fromJson, invariant, type JsonText, withoutTypes } from '../../../../machines/util/index.ts';
import { innerFrames } from '../../../core/util/index.ts';
import type { Notice } from '../../../core/wire/index.ts';
import { FAILURE_EVENT_TYPES, INIT } from '../../../core/xstate/events.ts';
import {
  type ActorChange,
  type ActorRow,
  bytesOf,
  type OutboxMessage,
  outcomeOfChange,
} from '../../wire/actor-changes.ts';
import { diffRows } from '../../wire/delta.ts';
import { keyOfMessage, RETENTION_MS } from '../../wire/idempotency.ts';
import type { ActorOperation, IdempotencyKey, Outcome } from '../../wire/operations.ts';
import type { ExecutorLoss } from '../executor/executor.ts';
import type { ActorReport, JobCause, StepReport } from '../executor/protocol.ts';
import { parseView, splitName } from '../model/record.ts';
import type { Edit } from '../step/cause.ts';
import { buildHistoryStep } from '../step/history.ts';
import { encodeCause } from '../step/recorded-cause.ts';
import { formatName } from '../step/refusals.ts';
import { type StepResult, writesOf } from '../step/result.ts';
import { StepAttempts } from './attempts.ts';
import { ExpirySweeper } from './expiry.ts';
import { ExternalValidator } from './external.ts';
import {
  type ActiveRequest,
  Deduplicator,
  dropCopies,
  type ReplyCallback,
  respondToRetry,
} from './idempotency.ts';
import { IndexFill } from './indexes.ts';
import { Invocations } from './invocations.ts';
import { MigrationPass } from './migration.ts';
import { Outbox } from './outbox.ts';
import type { Backlog, OwnerDependencies } from './ports.ts';
import { type Job, JobQueue, type LoadedActor } from './queue.ts';
import { refuseDuringDeploy } from './reads.ts';
import { StepScheduler } from './step-scheduler.ts';
import type { ActorStore } from './store.ts';
import { TimerPoller } from './timers.ts';
import { type Handover, isAwaited, type StopTimeout } from './wind-down.ts';

/** A job that has a result, which is not yet committed. */
type CompletedJob = {
  readonly job: Job;
  /** This is `job.cause`, except that an `expire` check that deletes the actor has become `remove`. */
  readonly cause: JobCause | Edit;
  /** The actor's row before the job ran. */
  readonly before: ActorRow | null;
  readonly result: StepReport;
};
/** A write that is not yet committed. */
type PendingWrite = {
  readonly completed: CompletedJob;
  readonly change: ActorChange;
  readonly bytes: number;
};

/** Backpressure limits: no new steps run while the uncommitted writes reach either this count or this total size. */
const MAX_PENDING = 10_000;
const MAX_PENDING_BYTES = 8 * 1024 * 1024;
/**
 * A step must start this long before its request's deadline: `leastMs`, plus twice the recent peak of the time from the
 * start of a step to its commit. That peak halves every `halfLifeMs`. It also applies to the requests that are already
 * waiting, since a burst arrives before its first step is measured.
 */
const RESERVE = { leastMs: 400, halfLifeMs: 2000 } as const;
/** For this long after a takeover, messages from earlier epochs count as possibly started by the previous owner. */
const TAKEOVER_MS = 5000;

/**
 * Runs durable actors and commits their results for one epoch (a Raft leader's term, or a PostgreSQL worker's session).
 * Steps are pipelined: a step does not wait for the previous one to commit, so a busy actor does not pay one round trip
 * per event.
 *
 * A step's side effects (responses, invocations and messages) are released only after it commits. When the epoch ends,
 * the owner is closed and its uncommitted state is discarded. The files beside it produce and schedule its jobs.
 * User code runs in the executor, never in the owner.
 */
export class Owner {
  readonly #store: ActorStore;
  readonly #deps: OwnerDependencies;
  readonly #queue: JobQueue;
  readonly #deduplicator: Deduplicator;
  readonly #timers: TimerPoller;
  readonly #expiry: ExpirySweeper;
  readonly #migration: MigrationPass;
  readonly #indexFill: IndexFill;
  readonly #invocations: Invocations;
  readonly #outbox: Outbox;
  readonly #validator: ExternalValidator;
  readonly #attempts: StepAttempts;
  readonly #scheduler: StepScheduler;
  /** The names of actors already logged as unreadable, so that each is logged only once. */
  readonly #loggedUnreadable = new Set<string>();
  /** The messages from the executor that `work` has not handled yet. */
  #inbox: (ActorReport | ExecutorLoss)[] = [];
  /** The writes that `work` has not sent to the store yet. */
  #unsentWrites: PendingWrite[] = [];
  #pendingWrites = 0;
  #pendingBytes = 0;
  readonly #notices: Notice[] = [];
  /** The wall-clock time at which this owner last took over actors from another process. */
  #takenOverMs: number;
  /** @see RESERVE */
  #peakLatency = { ms: 0, atMs: 0 };
  #isWorking = false;

  constructor(store: ActorStore, ownerDeps: OwnerDependencies) {
    // Skip wake-ups while `work` is running, because it checks for remaining work before it returns.
    const deps = { ...ownerDeps, wake: () => (this.#isWorking ? undefined : ownerDeps.wake()) };
    const queue = new JobQueue(store, deps);
    const epochOf = (name: string) => store.epochOf(name);
    this.#store = store;
    this.#deps = deps;
    this.#queue = queue;
    this.#takenOverMs = deps.wallMs();
    this.#deduplicator = new Deduplicator({
      submit: (name, op, request) => queue.submit(name, op, request),
      canSubmit: (name) => queue.isBusy(name) || queue.holds(name),
    });
    this.#timers = new TimerPoller(store, deps, queue);
    this.#expiry = new ExpirySweeper(store, deps, queue);
    this.#migration = new MigrationPass(store, deps, queue);
    this.#indexFill = new IndexFill(store, deps, queue);
    this.#validator = new ExternalValidator(deps);
    const readMessages: ActorStore['readMessages'] = (query, completed) =>
      store.readMessages(query, (messages) => this.#validator.checkAll(messages, () => completed(messages)));
    this.#outbox = new Outbox(
      { readMessages, ...(store.share && { share: store.share }) },
      {
        deliver: (message) => this.#deliver(message),
        setMessageFlow: (name, flow) => queue.setMessageFlow(name, flow),
        releaseTimer: (name, dueMs) => this.#timers.add(name, dueMs),
        notify: (notice) => this.#notices.push(notice),
        awaitsCreation: (name) =>
          queue.isMissing(name) && deps.types.get(splitName(name)[0])?.isExplicit === true,
        create: (name, input) => queue.submit(name, { type: 'create', input }),
      },
    );
    this.#invocations = new Invocations({
      ...deps,
      permits: store.permits,
      startLog: store.startLog,
      epochOf,
      holds: (name) => queue.holds(name),
      isBusy: (name) => queue.isBusy(name),
      submit: (name, cause) => queue.submit(name, cause),
    });
    this.#attempts = new StepAttempts(store, queue, {
      fingerprint: deps.types.fingerprint,
      record: (actor, edit, request) => {
        this.#scheduler.runEdit(queue.createJob(actor, edit, request));
        deps.wake();
      },
    });
    this.#scheduler = new StepScheduler({
      ...deps,
      queue,
      outbox: this.#outbox,
      attempts: this.#attempts,
      epochOf,
      isInvoking: (name) => this.#invocations.has(name),
      hasRepeatedPromise: () => this.#invocations.hasRepeatedPromise(),
      freeTimerQuota: (name) => this.#timers.freeQuota(name),
      onBlocked: (name) => this.#invocations.onBlocked(name),
      takenOverMs: () => this.#takenOverMs,
      reserveMs: () => RESERVE.leastMs + 2 * this.#peakLatencyAt(deps.wallMs()),
      complete: (job, cause, result) => this.#complete(job, cause, result),
    });
    deps.executor.attach({
      receive: (message) => {
        this.#inbox.push(message);
        deps.wake();
      },
      wake: deps.wake,
    });
    store.scan((names, arrivals) => {
      this.#invocations.recover(names);
      this.#outbox.add(arrivals);
    });
    this.#timers.pollAt(this.#takenOverMs);
    this.#expiry.start();
    this.#migration.start();
    this.#indexFill.start();
  }

  /** Whether every submitted job has finished and been committed. */
  get isIdle(): boolean {
    return this.#queue.isIdle && this.#inbox.length === 0;
  }

  /** The number of actors that are waiting to run. */
  get queued(): number {
    return this.#queue.length;
  }

  /** The names of the actors whose mailboxes are full. Actors that send to them are blocked. */
  get fullMailboxes(): readonly string[] {
    return this.#outbox.full;
  }

  get backlog(): Backlog {
    return { sources: this.#invocations.counts, outbox: this.#outbox.counts };
  }

  /** @see Invocations.isRateUsedUp */
  isRateUsedUp(name: string, key: string): boolean | undefined {
    return this.#invocations.isRateUsedUp(name, key);
  }

  /** Logs that this process cannot load an actor's stored state. Each actor is logged only once. */
  reportUnreadable(actor: string, text: string): void {
    if (this.#loggedUnreadable.has(actor)) return;
    this.#loggedUnreadable.add(actor);
    this.#deps.notify({ kind: 'failed actor', actor, text });
  }

  /**
   * Executes a client request. A retry with the same idempotency key returns the original response and has no effect.
   * @param idempotencyKey null if the request will never be retried
   * @param reply called after the commit. It is never called if this owner is closed first
   * @param deadlineMs the wall-clock time until which the caller waits. A step that would end later does not start
   * @param refusalKey a key that all forwarded duplicates of this request share. A rejection is stored under this key,
   * so that no late duplicate is applied, while the caller can still reuse its own `idempotencyKey`
   */
  request(
    op: ActorOperation,
    idempotencyKey: IdempotencyKey | null,
    reply: ReplyCallback,
    deadlineMs = Number.POSITIVE_INFINITY,
    refusalKey: IdempotencyKey | null = null,
  ): void {
    const deadline = { arrivalMs: this.#deps.wallMs(), endMs: deadlineMs };
    this.#deduplicator.admit(op, idempotencyKey, reply, deadline, refusalKey);
  }

  #peakLatencyAt(nowMs: number): number {
    const { ms, atMs } = this.#peakLatency;
    return ms * 2 ** (-Math.max(0, nowMs - atMs) / RESERVE.halfLifeMs);
  }

  #noteLatency({ timeMs }: StepReport): void {
    const atMs = this.#deps.wallMs();
    if (atMs - timeMs > this.#peakLatencyAt(atMs)) this.#peakLatency = { ms: atMs - timeMs, atMs };
  }

  /**
   * Runs one round of work: handles the executor's reports, sends it the next steps, and commits the results.
   * @param limit the maximum number of actors to send to the executor
   */
  work(limit = Number.POSITIVE_INFINITY): void {
    const { executor, notify, wake } = this.#deps;
    this.#isWorking = true;
    this.#readInbox();
    this.#invocations.work();
    this.#indexFill.start();
    if (this.#hasCapacity) this.#scheduler.run(limit);
    executor.flush();
    // Read the inbox again, because an in-process executor responds synchronously.
    this.#readInbox();
    this.#commit();
    executor.flush();
    this.#isWorking = false;
    for (const notice of this.#notices.splice(0)) notify(notice);
    const hasSteps = this.#hasCapacity && limit > 0 && this.#scheduler.hasWork;
    if (hasSteps || this.#inbox.length + this.#unsentWrites.length > 0 || this.#invocations.hasUnsaved)
      wake();
  }

  /** Lists the actors for which a handover still waits: a promise runs, or its result is not committed yet. */
  listAwaited(timeout: StopTimeout): readonly string[] {
    return this.#invocations.runningPromises
      .filter((message) => isAwaited(message, timeout))
      .map(({ name }) => name);
  }

  /**
   * Prepares to hand actors over to another process, by letting their promises run out (see `WindDown`). Call it
   * regularly until they have moved, and then with null.
   */
  windDown(handover: Handover | null): void {
    this.#invocations.windDown(handover);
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

  /** Starts the timers and the index backfill for actors that this process has just taken over. */
  adopt(): void {
    this.#takenOverMs = this.#deps.wallMs();
    this.#timers.pollAt(this.#takenOverMs);
    this.#indexFill.start();
  }

  /** Shuts this owner down, and has the executor stop its invocations. */
  close(): void {
    this.#timers.stop();
    this.#expiry.stop();
    this.#migration.stop();
    this.#indexFill.stop();
    this.#scheduler.stop();
    this.#validator.stop();
    this.#queue.stop();
    this.#invocations.close();
    this.#deps.executor.detach();
  }

  get #hasCapacity(): boolean {
    return this.#pendingWrites < MAX_PENDING && this.#pendingBytes < MAX_PENDING_BYTES;
  }

  #readInbox(): void {
    const messages = this.#inbox;
    if (messages.length > 0) this.#inbox = [];
    for (const message of messages) {
      if (message.type === 'steps') this.#scheduler.onSteps(message.sequences);
      else if (message.type === 'event') this.#submitEvent(message);
      else if (message.type === 'begun') this.#invocations.onBegun(message);
      else if (message.type === 'settled') this.#invocations.onSettled(message);
      else if (message.type === 'progress') this.#invocations.onProgress(message);
      else if (message.type === 'fault') this.#submitFault(message);
      else this.#recover(message);
    }
  }

  /** Queues the job that delivers a message. Returns false if it must wait for a duplicate that is in flight. */
  #deliver(message: OutboxMessage): boolean {
    const { id, to, traceparent } = message;
    const idempotencyKey = keyOfMessage(message);
    const isRecent = this.#deps.wallMs() < this.#takenOverMs + TAKEOVER_MS;
    const isRepeat = isRecent && !id.startsWith(`${this.#store.epochOf(to)}-`);
    const cause = { type: 'message', message, traceparent, checked: this.#validator.get(message) } as const;
    const submit = (request?: ActiveRequest) => this.#queue.submit(to, cause, request, isRepeat);
    if (idempotencyKey !== null && this.#queue.holds(to))
      return this.#deduplicator.admitMessage(to, idempotencyKey, submit);
    submit();
    return true;
  }

  #submitFault({ name, ...fault }: Extract<ActorReport, { type: 'fault' }>): void {
    this.#queue.submit(name, { ...fault, type: 'suspend' });
  }

  #submitEvent({ name, cause }: Extract<ActorReport, { type: 'event' }>): void {
    const isRepeat = this.#invocations.isInheritedPromise(name, cause.from);
    // The shutdown itself may have caused a failure. The invocation then stays open, and the next owner runs it again.
    const isLeftOpen = this.#deps.executor.isDraining && FAILURE_EVENT_TYPES.includes(cause.eventType);
    if (isLeftOpen || !this.#queue.submit(name, cause, undefined, isRepeat))
      this.#deps.executor.send({ type: 'release', eventIds: [cause.eventId] });
  }

  /** Handles an executor crash. If a step caused it, that step fails. If an invocation did, its actor is suspended. */
  #recover({ ending }: ExecutorLoss): void {
    const culprit = this.#invocations.onLoss(ending);
    const isStep = this.#scheduler.onLoss(ending, culprit);
    if (isStep || culprit === null || culprit.actor === '') return;
    const { reason, stack } = ending;
    this.#queue.submit(culprit.actor, {
      type: 'suspend',
      reason: `${formatName(culprit.actor)} fails: ${reason}`,
      stack,
      source: 'actor',
    });
  }

  /** Applies a job's result to the in-memory actor, and queues its write. */
  #complete(job: Job, cause: JobCause | Edit, jobResult: StepResult | StepReport): void {
    const { executor, measure } = this.#deps;
    const { actor } = job;
    const before = actor.row ?? null;
    const report = 'timeMs' in jobResult ? jobResult : this.#describeResult(actor, cause, jobResult);
    const result = refuseDuringDeploy(this.#deps, actor.name, cause, report);
    if (cause.type === 'recover') this.#invocations.onRecovered();
    else if (cause.type === 'invocation') executor.send({ type: 'release', eventIds: [cause.eventId] });
    else if (cause.type === 'timer' && job.fault === null)
      measure?.({
        kind: 'timer',
        actor: actor.name,
        ms: Math.max(0, result.timeMs - (before?.dueMs as number)),
      });
    const { row, emitted } = writesOf(result);
    if (row !== undefined) {
      actor.row = row;
      actor.writes += 1;
      this.#invocations.requestPermits(
        actor.name,
        row,
        result,
        cause.type === 'message' && cause.message.isExternal === true,
      );
    }
    if (row === null || emitted !== undefined) {
      actor.index = row === null ? 0 : null;
      actor.latestReport = result;
    }
    if (cause.type === 'suspend' && result.kind === 'suspended')
      executor.send({ type: 'failed', name: actor.name, fault: cause, isSuspended: true });
    if (result.failure?.isUnreadable) this.reportUnreadable(actor.name, result.failure.text);
    const completed = { job, cause, before, result };
    const change = this.#buildChange(completed);
    if (change === null) {
      // An external event with nothing to commit. Replying releases duplicates that wait for its idempotency key.
      job.request?.reply({ type: 'write_ok' }, 0);
      return this.#finish(completed);
    }
    const bytes = bytesOf(change);
    this.#pendingWrites += 1;
    this.#pendingBytes += bytes;
    this.#unsentWrites.push({ completed, change, bytes });
  }

  /** Builds the `StepReport` (time, row delta, history entry) for a job that ran in the node, not the executor. */
  #describeResult({ name, row = null }: LoadedActor, cause: JobCause | Edit, result: StepResult): StepReport {
    const { types, wallMs } = this.#deps;
    const report: StepReport = { ...result, timeMs: wallMs(), durationMs: 0 };
    if (row !== null && 'row' in result) report.delta = diffRows(row, result.row);
    report.history = buildHistoryStep(types, name, cause as Edit, row, result, report.timeMs);
    if (types.environment.recordsCauses) report.recordedCause = encodeCause(cause as Edit, row, result);
    return report;
  }

  #commit(): void {
    const pending = this.#unsentWrites;
    if (pending.length === 0) return;
    this.#unsentWrites = [];
    let next = 0;
    this.#store.commit(
      pending.map(({ change }) => change),
      (index) => this.#onCommitted(pending[next++]!, index),
    );
  }

  /**
   * Builds the write for a completed job, and updates the outbox accordingly. Returns null if there is nothing to
   * write.
   */
  #buildChange({ job, cause, result }: CompletedJob): ActorChange | null {
    const { actor, request } = job;
    const { name } = actor;
    const { row, emitted, sent = [] } = writesOf(result);
    const { delta, history, recordedCause, timeMs } = result;
    const change: { -readonly [Field in keyof ActorChange]: ActorChange[Field] } = {
      name,
      timeMs,
    };
    // A retried request changes nothing. Commit an empty write anyway, to confirm that we still own the actor.
    const isRetry = request !== undefined && request.storedResult !== null;
    if (isRetry && cause.type !== 'message') return change;
    if (row !== undefined) change.row = row;
    if (delta !== undefined) change.delta = delta;
    if (emitted !== undefined) change.emitted = emitted;
    if (history !== undefined) change.step = history;
    // The event that a suspended actor keeps is as old as its job.
    if (sent.length > 0)
      change.sent =
        result.kind === 'stepped' ? sent : sent.map((message) => ({ ...message, sentMs: job.timeMs }));
    const settled = this.#outbox.settle(name, cause, result);
    if (settled !== null) Object.assign(change, settled);
    // Write nothing, unless a recovery must wait for the actor's earlier writes to commit before it starts invocations.
    else if ((request === undefined || cause.type === 'message') && row === undefined)
      return cause.type === 'recover' && actor.writes > 0 ? change : null;
    const record = request && this.#buildRecord(name, request, cause, result);
    if (request !== undefined && record !== undefined) {
      change.request = record;
      dropCopies(request);
    }
    if (recordedCause !== undefined) change.cause = recordedCause;
    return change;
  }

  /** Builds the idempotency record of a request. Returns undefined if a retry must execute the request again. */
  #buildRecord(
    name: string,
    { idempotencyKey, plain, hash, outcome: presetOutcome }: ActiveRequest,
    cause: JobCause | Edit,
    result: StepResult,
  ): ActorChange['request'] {
    const refusal = result.kind === 'refused' ? result.error : undefined;
    if (idempotencyKey === null || refusal?.code === ERROR.temporarilyUnavailable) return undefined;
    if (cause.type === 'message' && result.kind !== 'stepped') return undefined;
    const outcome = presetOutcome ?? outcomeWithoutStep(cause, result);
    const record = outcome === undefined ? { idempotencyKey, hash } : { idempotencyKey, hash, outcome };
    if (plain === undefined) return record;
    if (refusal !== undefined)
      return plain.refusalKey === null ? undefined : { ...record, idempotencyKey: plain.refusalKey };
    const type = this.#deps.types.get(splitName(name)[0]);
    return { ...record, retentionMs: type?.idempotencyRetentionMs ?? RETENTION_MS.plain };
  }

  /**
   * Runs the side effects of a committed write: starts invocations and timers, sends messages, and replies to the
   * client.
   */
  #onCommitted({ completed, change, bytes }: PendingWrite, index: number): void {
    const { job, cause, before, result } = completed;
    const { actor, request } = job;
    const { name, row, emitted } = change;
    invariant(this.#pendingWrites > 0, 'the store commits each write once');
    this.#pendingWrites -= 1;
    this.#pendingBytes -= bytes;
    if (row !== undefined) {
      invariant(actor.writes > 0, 'an actor counts its uncommitted writes');
      actor.writes -= 1;
      if (actor.latestReport === result && row !== null) actor.index = index;
      this.#invocations.follow(name, row, result, result.isRetained ? job.id : null);
      this.#invocations.noteStep(name, emitted === undefined ? (actor.index ?? 0) : index);
      if (row?.dueMs != null) this.#timers.pollAt(row.dueMs);
      if (row !== null && emitted !== undefined) this.#traceStep(completed, row, emitted);
    }
    if (request !== undefined) this.#noteLatency(result);
    if (request?.storedResult === null)
      request.reply(outcomeWithoutStep(cause, result) ?? outcomeOfChange(change), index);
    else if (request !== undefined) respondToRetry(request, before, index);
    this.#finish(completed, change);
    if (this.#queue.length > 0) this.#deps.wake();
  }

  /** Marks a job as finished, and logs its error if it failed. */
  #finish({ job, cause, before, result }: CompletedJob, change?: ActorChange): void {
    const { failure, kind } = result;
    if (cause.type === 'recover' && failure === undefined && kind === 'unchanged')
      this.#invocations.follow(job.actor.name, before, result, null);
    if (cause.type === 'recover') this.#invocations.stopAwaiting(job.actor.name);
    // A `replace` request with an invalid state is an operator's mistake. The error response already tells the
    // operator, so do not log it as an actor failure.
    const isMistake = cause.type === 'replace' && failure?.stack === undefined;
    if (failure !== undefined && !failure.isUnreadable && !isMistake) {
      const frames = innerFrames(failure.stack, 3);
      const text = `${failure.text}${kind === 'suspended' ? '; it is suspended' : ''}`;
      this.#deps.notify({
        kind: 'failed actor',
        actor: job.actor.name,
        text: frames.length === 0 ? text : `${text}; thrown ${frames.join(' ')}`,
      });
    }
    const isUnsettled = (change === undefined && kind !== 'merged') || change?.kept !== undefined;
    this.#attempts.finish(job, isUnsettled && job.fault === null);
    this.#outbox.finish(job.actor.name, cause, change);
    if (cause.type === 'due') this.#timers.freeQuota(job.actor.name);
    this.#queue.finish(job);
  }

  /** Shows a committed step to traces and the live inspector. All events of a shared save get its final snapshot. */
  #traceStep({ job, cause, result }: CompletedJob, row: ActorRow, emitted: JsonText): void {
    const observe = this.#deps.observer();
    if (observe === null) return;
    const { name } = job.actor;
    const [type] = splitName(name);
    const { machine } = this.#deps.types.get(type) ?? {};
    const event = result.event ?? { type: cause.type === 'create' ? INIT : cause.type };
    const step = {
      actor: formatName(name),
      chart: `${type} actor`,
      before: null,
      snapshot: parseView(row),
      ...(machine && { machine }),
    };
    for (const earlier of result.earlierEvents ?? [])
      observe({ ...step, event: earlier ?? { type: cause.type }, effects: [] });
    observe({ ...step, event, effects: fromJson(withoutTypes(emitted)) as readonly JsonEvent[] });
  }
}

/** Returns the response for a rejection, a deletion or an internal update. Undefined if the response is a snapshot. */
function outcomeWithoutStep(cause: JobCause | Edit, result: StepResult): Outcome | undefined {
  if (result.kind === 'refused') return result.error;
  const isDeletion = cause.type === 'remove' || (cause.type === 'discard' && result.kind === 'unchanged');
  return isDeletion ? { type: 'delete_ok' } : undefined;
}
