import {
  type ActorChange,
  type ActorRow,
  bytesOf,
  type OutboxMessage,
  outcomeOf,
} from '../../machines/durable/changes.ts';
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
import { type Job, JobQueue, type LoadedActor, MAX_BATCH } from './owner-queue.ts';
import { TimerPoller } from './owner-timers.ts';
import { type Backlog, MAX_STALLS, type OwnerHost } from './ports.ts';
import { buildDeployError, buildUnknownEventError } from './reads.ts';
import { parseDetails, parseView, splitName } from './record.ts';
import { applyEdit, type Cause, type Edit, formatName, type StepResult, step } from './step.ts';
import { encodeCause } from './step-log.ts';
import type { ActorStore } from './store.ts';

/** A job that has run, and is not committed yet. */
type CompletedJob = {
  readonly job: Job;
  /** The cause of the job, except that `due` has become `timer`, and `expire` has become `remove`. */
  readonly cause: Cause | Edit;
  readonly context: StepContext;
  /** The row on which the job ran. */
  readonly before: ActorRow | null;
  readonly result: StepResult;
  readonly history: ActorChange['step'];
};
/** A change that the store has not confirmed yet. */
type Pending = { readonly done: CompletedJob; readonly change: ActorChange; readonly bytes: number };
type ActorState = Pick<LoadedActor, 'row' | 'index'>;

/** The owner runs no more steps while this many changes, or bytes of changes, wait for their commit. */
const MAX_PENDING = 10_000;
const MAX_PENDING_BYTES = 8 * 1024 * 1024;
/** After the user's code has blocked the process until its deadline, no other step runs for this long. */
const REST_MS = 50;
const REST_TIMER = 'actor rest';

/**
 * Runs the steps of all durable actors during one ownership, and commits their results. Each step runs once, without
 * waiting for the commit of the step before it, so a busy actor does not wait for a round trip per event.
 *
 * Answers, refusals, invocations and messages all wait for the commit of their step. When the ownership ends, this
 * object is closed, and its uncommitted state is discarded. The files `owner-*.ts` supply the jobs.
 */
export class Owner {
  readonly #store: ActorStore;
  readonly #host: OwnerHost;
  readonly #queue: JobQueue;
  readonly #deduplicator: Deduplicator;
  readonly #timers: TimerPoller;
  readonly #expiry: ExpirySweeper;
  readonly #invocations: Invocations;
  readonly #outbox: Outbox;
  /** The actors for which the log already says that this code cannot read them. */
  readonly #unreadable = new Set<string>();
  #pending = 0;
  #pendingBytes = 0;
  /** The number of step contexts so far. It makes their tokens unique. */
  #steps = 0;
  /** Events and log lines from the user's code. `work` handles them outside the sandbox, where nothing interrupts it. */
  readonly #laterEvents: { readonly name: string; readonly cause: Cause }[] = [];
  readonly #notices: Notice[] = [];
  #isWorking = false;
  /** True for `REST_MS` after a missed deadline, so that the node can catch up on its other work. */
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
    this.#outbox = new Outbox(
      (message) => queue.submit(message.to, { type: 'message', message, traceparent: message.traceparent }),
      (name) => store.share?.isFull(name) === true,
    );
    this.#invocations = new Invocations({
      ...host,
      epochOf: (name) => store.epochOf(name),
      holds: (name) => queue.holds(name),
      submit: (name, cause) => queue.submit(name, cause),
      context: (name) => this.#createContext(name),
    });
    store.scan((names, messages) => {
      this.#invocations.recover(names);
      this.#outbox.add(messages);
    });
    this.pollTimers();
    this.#expiry.start();
  }

  /** Whether all work so far is committed. */
  get isIdle(): boolean {
    return this.#queue.isIdle;
  }

  /** The number of steps that wait for `work`. */
  get queued(): number {
    return this.#queue.length;
  }

  /** The actors whose mailboxes are full. A step that sends to one of them fails. */
  get fullMailboxes(): readonly string[] {
    return this.#outbox.full;
  }

  get backlog(): Backlog {
    return { sources: this.#invocations.counts, outbox: this.#outbox.size };
  }

  /** Logs that this code cannot read an actor. Each actor is logged only once. */
  reportUnreadable(actor: string, text: string): void {
    if (this.#unreadable.has(actor)) return;
    this.#unreadable.add(actor);
    this.#host.notify({ kind: 'failed actor', actor, text });
  }

  /**
   * Carries out a request. Each retry with the same idempotency key gets the first answer, and changes nothing.
   * @param idempotencyKey null for a request that is never retried
   * @param reply called after the commit; never called if the ownership ends first
   */
  request(op: ActorOperation, idempotencyKey: IdempotencyKey | null, reply: Reply): void {
    this.#deduplicator.admit(op, idempotencyKey, reply);
  }

  /**
   * Starts and stops invocations, runs the next batch of steps, and passes their results to the store.
   * @param limit the most steps of this batch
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

  /** Prepares a planned shutdown. It records that the running invocations have not crashed this process. */
  release(): void {
    this.#invocations.release();
  }

  /** Like `release`, but only for the actors that move to another owner. Wait for `isDrained`, and then call `drop`. */
  drain(): void {
    this.#invocations.drain();
  }

  /** Whether all work is committed for the actors that move to another owner. */
  get isDrained(): boolean {
    return !this.#invocations.hasUnsaved && this.#queue.isDrained;
  }

  /** Stops the invocations of the actors that move to another owner, and leaves their messages to that owner. */
  drop(): void {
    this.#invocations.drop();
    this.#outbox.retain((name) => this.#queue.holds(name));
  }

  /** Tries to deliver all held messages again. Call it when the code of the other processes has changed. */
  retryMessages(): void {
    this.#outbox.resumeAll();
  }

  /** Asks the store for due timers soon. */
  pollTimers(): void {
    this.#timers.pollAt(this.#host.wallMs());
  }

  /** Ends the ownership. To stop its invocations, call `work` on the result until `hasWork` is false. */
  close(): Pick<Invocations, 'work' | 'hasWork'> {
    this.#isClosed = true;
    this.#timers.stop();
    this.#expiry.stop();
    this.#host.timers.clear(REST_TIMER);
    this.#invocations.close();
    return this.#invocations;
  }

  /** Creates the context for one run of the user's code. */
  #createContext(name: string): StepContext {
    this.#steps += 1;
    const epoch = this.#store.epochOf(name);
    const token = `${epoch}-${this.#steps.toString(36)}`;
    return { nowMs: this.#host.wallMs(), epoch, token, log: this.#log, sendLater: this.#sendLater };
  }

  readonly #notifyLater = (notice: Notice): void => void this.#notices.push(notice);

  readonly #log: StepContext['log'] = (name, text) =>
    this.#notifyLater({ kind: 'actor log', text: `${formatName(name)}: ${text}` });

  /** The user's code calls this, and the sandbox may interrupt that code anywhere. So this only records the event. */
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
   * Runs steps under one deadline. The sandbox can interrupt the loop anywhere, so the loop changes only local variables,
   * and a step counts only once its result is in `completed`.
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

  /** The interrupted job stays in the queue. It runs again after a stall, and otherwise fails in the next batch. */
  #onInterrupted(job: Job | undefined, hasStalled: boolean): void {
    const { monitor, sandbox } = this.#host;
    monitor?.interrupted();
    this.#rest();
    if (job === undefined) return;
    if (hasStalled && job.stalls !== MAX_STALLS) job.stalls = (job.stalls ?? 0) + 1;
    else
      job.fault = `it has not returned within its deadline of ${sandbox.deadlineMs} ms; move long work into a promise`;
  }

  /** @param isHolding the actor could not take an earlier message of this batch */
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
      // If a receiver's mailbox is full, the step is repeated with that fault, which makes it fail.
      const full = this.#outbox.checkCapacity(result.sent ?? []);
      return full === null ? result : step(types, name, row, given, own, full);
    };
    const result = monitor === undefined ? run() : monitor.step(name, given, run);
    return complete(this.#deferDuringDeploy(name, given, result));
  }

  /**
   * During a rolling deploy, another process may soon own the actor, and take an event that this code ignores.
   * So such an event is not dropped: a message stays in the outbox, and a client is told to retry.
   */
  #deferDuringDeploy(name: string, cause: Cause, result: StepResult): StepResult {
    const { deploy } = this.#host;
    const { event, ignoredIn: value, childStates } = result;
    const receiver = childStates !== undefined ? { childStates } : value !== undefined && { value };
    if (!receiver || event === undefined || deploy === undefined) return result;
    if (cause.type === 'message') {
      const isHeld = deploy.holdsMessage(cause.message, event.type, receiver, this.#notifyLater);
      return isHeld ? { isHeld } : result;
    }
    const [type] = splitName(name);
    const isAwaited = cause.type === 'send' && deploy.awaitsEvent(type, event.type, receiver);
    return isAwaited ? { event, refusal: buildUnknownEventError(type, event.type) } : result;
  }

  /** Applies the results of a batch to the loaded actors, and passes the changes to the store. */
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
      if (result.failure?.isUnreadable) {
        this.reportUnreadable(actor.name, result.failure.text);
        if (result.refusal !== undefined && this.#host.deploy?.awaitsCode(actor.name))
          result.refusal = buildDeployError(result.failure.text);
      }
      const change = this.#buildChange(done);
      if (change !== null) pending.push({ done, change, bytes: bytesOf(change) });
      else {
        // Restart the invocations of a recovered actor. If it has an uncommitted row, the commit of that row does so.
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

  /** Builds the change that a job must commit, and settles its messages in the outbox. Null if there is nothing to commit. */
  #buildChange({
    job: { actor, request },
    cause,
    context,
    before,
    result,
    history,
  }: CompletedJob): ActorChange | null {
    const { name } = actor;
    const { row, emitted, sent = [], refusal, isHeld } = result;
    const change: { -readonly [Field in keyof ActorChange]: ActorChange[Field] } = {
      name,
      timeMs: context.nowMs,
    };
    // A retry writes nothing. Its empty commit proves that this owner still owns the actor.
    if (request !== undefined && request.storedResult !== null) return change;
    if (row !== undefined) change.row = row;
    if (emitted !== undefined) change.emitted = emitted;
    if (history !== undefined) change.step = history;
    if (sent.length > 0) change.sent = sent;
    let taken: readonly OutboxMessage[] = [];
    if (cause.type === 'message') taken = this.#outbox.settle(cause.message, isHeld === true);
    else if (cause.type === 'remove' && refusal === undefined) taken = this.#outbox.drop(name);
    else if (emitted !== undefined) this.#outbox.resume(name);
    if (taken.length > 0) change.taken = taken.map(({ id }) => id);
    if (request === undefined && row === undefined && taken.length === 0) return null;
    // A temporary refusal gets no idempotency record, because the retry of that request must run again.
    if (request?.idempotencyKey != null && refusal?.code !== ERROR.temporarilyUnavailable) {
      const { idempotencyKey, hash } = request;
      const outcome = outcomeWithoutStep(cause, result);
      change.request = outcome === undefined ? { idempotencyKey, hash } : { idempotencyKey, hash, outcome };
    }
    if (this.#host.types.environment.recordsCauses) change.cause = encodeCause(cause, before, result);
    return change;
  }

  /** Releases the effects of a change that is now durable: invocations, timers, messages and the answer. */
  #onCommitted({ done, change, bytes }: Pending, index: number): void {
    const { job, cause, before, result } = done;
    const { actor, request } = job;
    const { name, row, sent, emitted } = change;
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
    if (sent !== undefined && this.#store.share === undefined) this.#outbox.add(sent);
    if (request?.storedResult === null)
      request.reply(outcomeWithoutStep(cause, result) ?? outcomeOf(change), index);
    else if (request !== undefined) answerRetry(request, before, index);
    this.#finish(done);
    if (this.#queue.length > 0 || this.#invocations.hasWork) this.#host.wake();
  }

  /** Logs the failure of a job, if it has one, and ends the job. */
  #finish({ job, cause, result: { failure, row } }: CompletedJob): void {
    // An operator who replaces the state with an invalid one gets the error. That mistake must not raise an alert.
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
    this.#queue.finish(job);
  }

  /** Describes a committed step for traces and the live view. */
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

/** The answer to a request that was refused or has deleted its actor; undefined for any other request. */
function outcomeWithoutStep(cause: Cause | Edit, { refusal }: StepResult): Outcome | undefined {
  return refusal ?? (cause.type === 'remove' ? { type: 'delete_ok' } : undefined);
}
