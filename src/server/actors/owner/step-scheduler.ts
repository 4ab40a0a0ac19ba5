import { ERROR } from '../../../../machines/error-codes.ts';
import type { ExecutorEnding, ExecutorTask } from '../../../../machines/server/index.ts';
import { invariant } from '../../../../machines/util/index.ts';
import {
  countOrders,
  type JobCause,
  LOST_EVENT,
  type StepOrder,
  type StepReport,
  type StepSequence,
} from '../executor/protocol.ts';
import { maySaveTogether } from '../executor/shared-save.ts';
import { parseDetails, restingStateOf } from '../model/record.ts';
import { type Edit, isInspection } from '../step/cause.ts';
import { formatName } from '../step/refusals.ts';
import { HELD, refuse, type StepResult, UNCHANGED, writesOf } from '../step/result.ts';
import { applyEdit, step } from '../step/step.ts';
import { createIdleContext } from '../step/step-context.ts';
import type { StepAttempts } from './attempts.ts';
import { BackPressure } from './back-pressure.ts';
import type { Flow } from './fair-queue.ts';
import { Offenders } from './offenders.ts';
import type { Outbox } from './outbox.ts';
import type { OwnerDependencies } from './ports.ts';
import type { Job, JobQueue, LoadedActor } from './queue.ts';

type StepSchedulerDependencies = OwnerDependencies & {
  readonly queue: JobQueue;
  readonly outbox: Outbox;
  readonly attempts: StepAttempts;
  epochOf(name: string): string;
  /** Reports whether this owner already knows the actor's invocations. */
  isInvoking(name: string): boolean;
  /** @see Invocations.hasRepeatedPromise */
  hasRepeatedPromise(): boolean;
  /** @see TimerPoller.freeQuota */
  freeTimerQuota(name: string): void;
  /** Called while an actor waits for a full mailbox, which can take any time. */
  onBlocked(name: string): void;
  /** Returns the wall-clock time at which this process last took over actors from another owner. */
  takenOverMs(): number;
  /** Returns how long before its request's deadline a step must start, by the latest measurements. */
  reserveMs(): number;
  /**
   * Receives the result of a job that has been removed from its queue.
   * @param cause the job's final trigger: an `expire` check that deletes the actor is `remove`
   */
  complete(job: Job, cause: JobCause | Edit, result: StepResult | StepReport): void;
};

/** One actor's steps that are running in the executor. `jobs` is emptied if their results must be ignored. */
type RunningSequence = {
  readonly actor: LoadedActor;
  readonly flow: Flow;
  readonly sequence: StepSequence;
  jobs: readonly Job[];
};

/** The size limits of one batch for the executor. A batch always has at least one step, however large. */
const BATCH_LIMIT = { actors: 256, steps: 1000, characters: 2_000_000 } as const;
const MAX_SEQUENCE_STEPS = 128;
/** A dummy step context for `pause`, `remove` and `discard`, which never run the user's machine. */
const NO_CONTEXT = createIdleContext(0);
const STOPPING_CAUSES: readonly Job['cause']['type'][] = ['pause', 'remove', 'suspend'];
const EVENT_CAUSES: readonly Job['cause']['type'][] = ['send', 'message', 'invocation'];
const SWEEP_TIMER = 'waiting jobs';
/** The interval between checks for jobs that wait too long. A job counts as old once two checks have seen it. */
const SWEEP_MS = 125;
/** The executor counts as blocked if a batch takes this long. */
const BLOCKED_MS = 500;
/** Marks a refusal that may last however few requests arrive. Clients do not queue behind it. */
const BLOCKED = { isBusy: true, isBlocked: true } as const;

/**
 * Runs the queued jobs. Jobs without user code run in the node, and all others in the executor, one batch at a time. A
 * job stays in its queue until it has a result, so an executor crash loses no job.
 */
export class StepScheduler {
  readonly #deps: StepSchedulerDependencies;
  readonly #backPressure: BackPressure;
  readonly #offenders: Offenders;
  #batch: readonly RunningSequence[] | null = null;
  /** The wall-clock time at which the latest batch was sent. */
  #batchBeganMs = 0;
  /** The highest job id at the previous run of `#sweep`. Jobs up to this id have waited for at least `SWEEP_MS`. */
  #sweptId = 0;
  #isSweepDue = false;
  /** The highest job id at the latest executor crash. Invocation events with job ids up to this one are lost. */
  #lostId = 0;

  constructor(deps: StepSchedulerDependencies) {
    this.#deps = deps;
    this.#backPressure = new BackPressure(deps);
    this.#offenders = new Offenders(deps);
  }

  /** Whether any job is ready for `run`. */
  get hasWork(): boolean {
    const { queue } = this.#deps;
    return queue.hasArrivals || (queue.hasReadyActors && this.#maySendBatch);
  }

  /** Whether a batch can be sent now. No event signals free disk space, so `#sweep` keeps waking the owner to check. */
  get #maySendBatch(): boolean {
    return this.#batch === null && this.#deps.executor.isRunning && !this.#deps.lacksSpace?.();
  }

  /** Runs the jobs that need no user code. If the executor is idle, also sends it the steps of up to `limit` actors. */
  run(limit: number): void {
    const { queue, executor, observer, timers, wallMs } = this.#deps;
    if (executor.isRunning) this.#offenders.noteRecovery();
    for (const actor of queue.takeArrivals())
      if (this.#advance(actor) !== null) queue.enqueueForExecutor(actor);
    if (!this.#isSweepDue && !queue.isIdle) {
      this.#isSweepDue = true;
      timers.set(SWEEP_TIMER, SWEEP_MS, () => this.#sweep());
    }
    if (limit === 0 || !queue.hasReadyActors || !this.#maySendBatch) return;
    const batch = this.#buildBatch(queue.nextActors(Math.min(limit, BATCH_LIMIT.actors)));
    if (batch.length === 0) return;
    this.#batch = batch;
    this.#batchBeganMs = wallMs();
    executor.send({
      type: 'run',
      sequences: batch.map(({ sequence }) => sequence),
      showsEvents: observer() !== null,
    });
  }

  /** Runs an internal update at once, before the actor's queued jobs. The actor must have no steps in the executor. */
  runEdit(job: Job): void {
    const { cause, result = UNCHANGED } = this.#resolveJob(job);
    this.#deps.complete(job, cause, result);
  }

  /** Handles the executor's results for the running batch, and reschedules its actors. */
  onSteps(reports: readonly (readonly StepReport[])[]): void {
    const batch = this.#batch ?? [];
    this.#batch = null;
    this.#deps.queue.noteBatch(reports);
    for (const [position, running] of batch.entries()) {
      const sequenceReports = reports[position] ?? [];
      const taken = this.#takeReports(running, sequenceReports);
      let reported = 0;
      for (const [at, report] of sequenceReports.entries()) {
        reported += countOrders(report);
        const { id } = running.sequence.steps[reported - 1]!;
        if (report.isRetained && at >= taken) this.#deps.executor.send({ type: 'discard', step: id });
      }
      if (running.jobs.length > 0 && sequenceReports.length > 0)
        this.#rescheduleActor(running.actor, sequenceReports[taken]);
    }
  }

  /**
   * Handles an executor crash: requeues the running batch, and drops the invocation events that the executor held.
   * @returns whether a step of that batch caused the crash. That step is marked to fail
   */
  onLoss(ending: ExecutorEnding, culprit: ExecutorTask | null): boolean {
    const { queue, executor } = this.#deps;
    const batch = (this.#batch ?? []).filter(({ jobs }) => jobs.length > 0);
    const id = culprit?.id;
    const crashedJob = batch.flatMap(({ jobs }) => jobs).find((job) => job.id === id);
    const wasAbandoned = (this.#batch ?? []).some(({ sequence }) =>
      sequence.steps.some((order) => order.id === id),
    );
    this.#batch = null;
    this.#lostId = executor.createId();
    if (crashedJob !== undefined) {
      crashedJob.fault = { reason: ending.reason, stack: ending.stack };
      this.#offenders.add(crashedJob, ending.reason, this.#batchBeganMs, this.#lostId);
    }
    for (const { actor } of batch) actor.running = 0;
    for (const actor of queue.waiting)
      this.#removeJobs(actor, (job) => {
        if (job === crashedJob) return this.#failRequest(job);
        if (job.cause.type === 'invocation') return UNCHANGED;
        return job.cause.type === 'message' ? null : this.#refuseOffender(job);
      });
    return crashedJob !== undefined || wasAbandoned;
  }

  /** Fails the request that has ended the executor at once, because the next executor may load after its deadline. */
  #failRequest({ actor: { name, row = null }, cause, fault }: Job): StepResult | null {
    if (cause.type !== 'send' && cause.type !== 'create') return null;
    const result = step(this.#deps.types, name, row, cause, NO_CONTEXT, fault);
    if (result.kind !== 'refused' || result.failure === undefined) return null;
    const { text: reason, stack } = result.failure;
    this.#deps.executor.send({ type: 'failed', name, fault: { reason, stack }, isSuspended: false });
    return result;
  }

  #refuseOffender(job: Job): StepResult | null {
    const reason = job.request?.storedResult ? null : this.#offenders.findRefusal(job);
    if (reason === null) return null;
    if (job.cause.type === 'message') return { kind: 'deadLetter', reason };
    return refuse(ERROR.temporarilyUnavailable, reason, BLOCKED);
  }

  stop(): void {
    this.#deps.timers.clear(SWEEP_TIMER);
    this.#backPressure.stop();
  }

  /**
   * Reschedules an actor after its steps have run, or applies backpressure if one has sent to a full mailbox.
   * @param overflow the discarded result of the step that sent to a full mailbox, if any
   */
  #rescheduleActor(actor: LoadedActor, overflow: StepReport | undefined): void {
    const { queue, complete } = this.#deps;
    const [job] = actor.queue;
    if (overflow === undefined || job === undefined) return queue.schedule(actor);
    const receiver = this.#findFullReceiver(actor, overflow);
    if (receiver === undefined) return queue.schedule(actor);
    if (job.request === undefined && job.cause.type !== 'message')
      return this.#backPressure.holdJob(job, receiver);
    actor.queue.shift();
    if (job.cause.type === 'message') {
      // Return the message to the store. Keeping it would use up memory budget that the full mailbox needs to drain.
      complete(job, job.cause, HELD);
      this.#backPressure.holdMessage(actor.name, receiver);
    } else {
      const text = `too many events wait for ${formatName(receiver)}; retry later`;
      complete(job, job.cause, refuse(ERROR.temporarilyUnavailable, text, BLOCKED));
    }
    queue.schedule(actor);
  }

  /** Returns a receiver of the step's events whose mailbox is full. The actor itself is exempt, to avoid a deadlock. */
  #findFullReceiver({ name }: LoadedActor, report: StepReport): string | undefined {
    return writesOf(report).sent?.find(({ to }) => to !== name && this.#deps.outbox.isFull(to))?.to;
  }

  /** Completes an actor's jobs with their results, up to the first that sent to a full mailbox. Returns the count. */
  #takeReports({ actor, flow, sequence, jobs }: RunningSequence, reports: readonly StepReport[]): number {
    const { queue, complete, measure } = this.#deps;
    if (jobs.length === 0) return 0;
    invariant(actor.row === sequence.row, 'a row stays as it is during its sequence', () => actor.name);
    invariant(actor.running === jobs.length, 'an actor counts the jobs that the executor runs for it');
    const overflow = reports.findIndex((report) => this.#findFullReceiver(actor, report) !== undefined);
    const taken = overflow === -1 ? reports : reports.slice(0, overflow);
    actor.running = 0;
    actor.queue.splice(
      0,
      taken.reduce((sum, report) => sum + countOrders(report), 0),
    );
    if (reports.length === 0) return 0;
    queue.endSequence(actor, flow, reports);
    queue.noteSequence(actor, reports);
    let reported = 0;
    for (const report of taken) {
      const at = reported + countOrders(report) - 1;
      for (const job of jobs.slice(reported, at)) complete(job, job.cause, { kind: 'merged' });
      reported = at + 1;
      const { cause } = sequence.steps[at]!;
      // Leave recovery, reindexing and background migration out of the step metrics, which they would distort.
      if (!isInspection(cause)) measure?.({ kind: 'step', actor: actor.name, ms: report.durationMs });
      complete(jobs[at]!, cause, report);
    }
    return taken.length;
  }

  #buildBatch(actors: ReadonlyMap<LoadedActor, Flow>): readonly RunningSequence[] {
    const batch: RunningSequence[] = [];
    let steps = 0;
    let characters = 0;
    for (const [actor, flow] of actors) {
      if (steps >= BATCH_LIMIT.steps || characters >= BATCH_LIMIT.characters) break;
      const first = this.#advance(actor);
      if (first === null) {
        this.#deps.queue.endSequence(actor, flow);
        continue;
      }
      const running = this.#buildSequence(actor, flow, first, BATCH_LIMIT.characters - characters);
      batch.push(running);
      steps += running.jobs.length;
      characters += running.jobs.reduce((sum, job) => sum + estimateSize(job), 0);
    }
    return batch;
  }

  /** Collects an actor's next steps for the executor. It stops at a job that depends on earlier steps' results. */
  #buildSequence(actor: LoadedActor, flow: Flow, first: JobCause, maxCharacters: number): RunningSequence {
    const { name, queue, row = null } = actor;
    const epoch = this.#deps.epochOf(name);
    const reserveMs = this.#deps.reserveMs();
    const steps: StepOrder[] = [];
    let characters = 0;
    for (const job of queue) {
      const isFull = steps.length === (actor.isSlow ? 1 : MAX_SEQUENCE_STEPS) || characters >= maxCharacters;
      if (steps.length > 0 && (isFull || !this.#canFollow(job, queue[0]!))) break;
      const { id, fault } = job;
      const cause = steps.length === 0 ? first : (job.cause as JobCause);
      const startByMs = findLatestStart(job, reserveMs);
      steps.push({ id, cause, token: `${epoch}-${id.toString(36)}`, fault, startByMs });
      if (steps.length === 1 || !maySaveTogether(row, cause)) characters += estimateSize(job);
    }
    invariant(actor.running === 0, 'an actor is in one batch at a time');
    actor.running = steps.length;
    const isInvoking = this.#deps.isInvoking(name);
    return {
      actor,
      flow,
      sequence: { name, epoch, row, isInvoking, steps },
      jobs: queue.slice(0, steps.length),
    };
  }

  #canFollow(job: Job, first: Job): boolean {
    const { id, actor, cause, request, isRepeat } = job;
    // A step such as `resume` or `import` can make timers overdue, which must fire before the next job. An event sets
    // only future timers, so other jobs may follow it in one sequence.
    if (!EVENT_CAUSES.includes(first.cause.type) || followsTimer(job)) return false;
    // The next job may end the executor, too, and the report of this fault would be lost with it.
    if (first.fault !== null || this.#offenders.findRefusal(job) !== null) return false;
    if (isRepeat && this.#deps.executor.mayHaveEndedOwner && !this.#deps.attempts.coversSequence(first))
      return false;
    if (request !== undefined && (request.storedResult !== null || this.#offenders.holdsBack(job)))
      return false;
    if (cause.type === 'message')
      return !this.#deps.outbox.isHolding(actor.name) && !this.#deps.outbox.awaitsRetry(cause.message);
    if (cause.type === 'send') return request?.ifIndex === undefined;
    return cause.type === 'invocation' && id > this.#lostId;
  }

  /**
   * Completes the jobs at the front of the actor's queue that need no user code.
   * @returns the trigger of the next step for the executor, or null if there is none or the step must wait
   */
  #advance(actor: LoadedActor): JobCause | null {
    const { queue, attempts, complete } = this.#deps;
    for (let job = actor.queue[0]; job !== undefined; job = actor.queue[0]) {
      if (followsTimer(job) && !this.#orderAroundTimer(job)) return null;
      if (job !== actor.queue[0]) continue;
      const { cause, result } = this.#resolveJob(job);
      if (result !== undefined) {
        actor.queue.shift();
        complete(job, cause, result);
        continue;
      }
      if (this.#offenders.holdsBack(job)) {
        // `#sweep` schedules the actor again.
        actor.isScheduled = false;
        return null;
      }
      const key = attempts.has(job) ? null : this.#findRepeatKey(job, cause as JobCause);
      // Record no attempt while the disk is full. The step cannot start, so a restart must not count as its crash.
      if (key === null || this.#deps.lacksSpace?.()) return cause as JobCause;
      attempts.begin(job, key);
      return null;
    }
    queue.schedule(actor);
    return null;
  }

  /**
   * Reorders an actor's queue when a timer was due before its first job. Two things must precede that job: the messages
   * that were stored before the next timer was due, and after them that timer.
   * @returns false if the actor must wait for the store
   */
  #orderAroundTimer(job: Job): boolean {
    const { queue, outbox } = this.#deps;
    const { actor, cause } = job;
    const { name } = actor;
    const [timer] = parseDetails(actor.row!, name).timers ?? [];
    if (timer === undefined || timer.key === job.timerAhead) return true;
    const messages = actor.queue.filter((other) => other.cause.type === 'message');
    const later = outbox.isHolding(name) ? undefined : messages.find(followsTimer);
    const earlier = messages.slice(0, later && messages.indexOf(later));
    const isDeadLetter = later?.cause.type === 'message' && later.cause.message.isDeadLetter;
    // Dead letters are delivered first, so a late one does not show that the other messages are late, too.
    const ahead = isDeadLetter && outbox.hasWaiting(name) ? messages : earlier;
    if (ahead.length > 0) {
      actor.queue = [...new Set([...ahead, ...actor.queue])];
      return true;
    }
    const waiting = actor.queue.map((other) => other.cause.type);
    if (!queue.holds(name) || (later === undefined && outbox.delaysTimer(name, timer.dueMs, waiting))) {
      // A repair never waits for the earlier messages. Nor does an event if those messages are blocked until a repair,
      // because it could wait forever.
      const isStuck = outbox.isBlocked(name) && !this.#backPressure.holdsMessages(name);
      if (isStuck || !EVENT_CAUSES.includes(cause.type)) return true;
      this.#deps.freeTimerQuota(name);
      if (this.#backPressure.holdsMessages(name)) this.#deps.onBlocked(name);
      // The next job schedules the actor again. A synchronous store has queued it already.
      if (actor.queue.length > waiting.length) queue.schedule(actor);
      else actor.isScheduled = false;
      return false;
    }
    if ((later === undefined || isDeadLetter) && queue.scanMailbox(actor, timer.dueMs)) return false;
    job.timerAhead = timer.key;
    actor.queue.unshift(queue.createJob(actor, { type: 'timer', key: timer.key }));
    return true;
  }

  /** Resolves a job against the actor's current state. Returns a `result` too, unless the job needs the executor. */
  #resolveJob(job: Job): { readonly cause: JobCause | Edit; readonly result?: StepResult } {
    const { types, outbox, wallMs } = this.#deps;
    const { actor, request } = job;
    const { name, row = null, index } = actor;
    const cause = this.#getCause(job);
    // The job's event was lost in an executor crash while the actor was loading. Skip the job: the invocation restarts.
    if (cause !== job.cause && job.fault === null) return { cause, result: UNCHANGED };
    if (request !== undefined && request.storedResult !== null) return { cause, result: UNCHANGED };
    if (request?.ifIndex !== undefined && request.ifIndex !== index) {
      const text = `${formatName(name)} had its latest step at ${index === null ? 'a later index' : `index ${index}`}, not ${request.ifIndex}`;
      return { cause, result: refuse(ERROR.preconditionFailed, text) };
    }
    if (wallMs() > findLatestStart(job, this.#deps.reserveMs()))
      return { cause, result: this.#refuseLate(job) };
    if (cause.type === 'message' && outbox.isHolding(name)) return { cause, result: HELD };
    if (cause.type === 'message' && outbox.awaitsRetry(cause.message))
      return { cause, result: { kind: 'deadLetter', reason: 'the actor has refused it before' } };
    const refusal = this.#refuseOffender(job);
    if (refusal !== null) return { cause, result: refusal };
    if (cause.type === 'attempt' || cause.type === 'suspend')
      return { cause, result: row === null ? UNCHANGED : applyEdit(name, row, cause) };
    if (cause.type === 'due' || (cause.type === 'timer' && row?.dueMs == null))
      return { cause, result: UNCHANGED };
    if (cause.type === 'retry') return { cause: { ...cause, hasDeadLetters: outbox.hasDeadLetters(name) } };
    if (cause.type === 'expire' && cause.index !== index) return { cause, result: UNCHANGED };
    const finalCause = cause.type === 'expire' ? ({ type: 'remove' } as const) : cause;
    if (finalCause.type !== 'pause' && finalCause.type !== 'remove' && finalCause.type !== 'discard')
      return { cause: finalCause };
    if (finalCause.type !== 'pause' && this.#deps.reserveDeletion?.(name, finalCause.type) === false) {
      const text =
        `nothing was deleted: the disk or the memory of a member has no space to record this deletion for ${formatName(name)} now. ` +
        'Delete in parts, smaller actors or keys first; each part frees space within seconds. Or add disk space';
      return { cause: finalCause, result: refuse(ERROR.temporarilyUnavailable, text) };
    }
    return { cause: finalCause, result: step(types, name, row, { type: finalCause.type }, NO_CONTEXT) };
  }

  /** Returns the job's trigger. An event id from a crashed executor becomes `LOST_EVENT`, since ids get reused. */
  #getCause({ id, cause }: Job): JobCause | Edit {
    return cause.type === 'invocation' && id <= this.#lostId ? { ...cause, eventId: LOST_EVENT } : cause;
  }

  /** Returns the key for counting the step's attempts, or null if the step cannot have ended a previous owner. */
  #findRepeatKey({ actor: { row = null }, isRepeat, fault }: Job, cause: JobCause): string | null {
    if (!this.#deps.executor.mayHaveEndedOwner) return null;
    if (cause.type === 'timer')
      return (row?.dueMs as number) <= this.#deps.takenOverMs() && !fault ? cause.key : null;
    if (!isRepeat || fault !== null || !['active', 'absent'].includes(restingStateOf(row))) return null;
    if (cause.type === 'message') return cause.message.id;
    return cause.type === 'invocation' ? cause.from : null;
  }

  #refuseLate(job: Job): StepResult {
    const { actor } = job;
    const title = formatName(actor.name);
    const code = ERROR.temporarilyUnavailable;
    if (this.#deps.lacksSpace?.()) return refuse(code, `a disk is almost full, so ${title} takes no steps`);
    if (this.#offenders.holdsBack(job)) {
      const text = `requests like this one to ${title} have repeatedly ended the executor, so they wait for other work; the node's log has the cause`;
      return refuse(code, text, BLOCKED);
    }
    if (!this.#deps.executor.isRunning || job.id <= this.#lostId)
      return refuse(
        code,
        `${title} did not run, because the executor had to restart; the node's log has the cause`,
      );
    const isFlooded = actor.isSlow || !actor.isScheduled || actor.queue.length * actor.stepMs > SWEEP_MS;
    if (isFlooded)
      return refuse(code, `${title} is receiving events faster than it can process them; reduce the rate`, {
        isBusy: true,
      });
    const text =
      this.#batch !== null && this.#deps.wallMs() - this.#batchBeganMs >= BLOCKED_MS
        ? `${title} did not run, because synchronous code blocks the executor`
        : `the executor was too busy to run ${title}`;
    return refuse(code, `${text}; retry the request`, { isBusy: true });
  }

  /** Periodically handles jobs that have waited long: rejects late requests, and lets pauses and deletions go first. */
  #sweep(): void {
    const { queue, executor, wallMs, wake } = this.#deps;
    const nowMs = wallMs();
    const reserveMs = this.#deps.reserveMs();
    const sweptId = this.#sweptId;
    const isOld = ({ id }: Job) => id <= sweptId;
    this.#sweptId = executor.createId();
    this.#isSweepDue = false;
    for (const actor of queue.waiting) {
      if (!queue.holds(actor.name) && actor.queue.some(isOld)) this.#evict(actor);
      else this.#overtake(actor, isOld);
      this.#removeJobs(actor, (job, position) => {
        if (job.request === undefined || !isOld(job)) return null;
        if (job.request.storedResult !== null) return UNCHANGED;
        // Reject a request now if its step would start too late, so that a flood cannot hit the open-request limit.
        return nowMs + position * actor.stepMs > findLatestStart(job, reserveMs)
          ? this.#refuseLate(job)
          : null;
      });
      this.#freeQuotasIfBlocked(actor);
      if (!actor.isScheduled) queue.schedule(actor);
    }
    if (!queue.isIdle) wake();
  }

  /** An actor may wait for a full mailbox indefinitely, so it must not use up the quotas for timers and messages. */
  #freeQuotasIfBlocked(actor: LoadedActor): void {
    const receiver = actor.queue[0] && this.#backPressure.findBlocker(actor.queue[0]);
    if (receiver === undefined) return;
    this.#deps.freeTimerQuota(actor.name);
    this.#deps.onBlocked(actor.name);
    this.#removeJobs(actor, ({ cause }) => (cause.type === 'message' ? HELD : null));
    this.#backPressure.holdMessage(actor.name, receiver);
  }

  /** Runs a waiting `pause`, `remove` or `suspend` job ahead of the actor's other jobs, even those in the executor. */
  #overtake(actor: LoadedActor, isOld: (job: Job) => boolean): void {
    for (const job of actor.queue) {
      if (!isOld(job) || !STOPPING_CAUSES.includes(job.cause.type)) continue;
      const { cause, result = UNCHANGED } = this.#resolveJob(job);
      if (writesOf(result).row === undefined) continue;
      this.#abandonSequence(actor);
      actor.queue.splice(actor.queue.indexOf(job), 1);
      this.#deps.complete(job, cause, result);
      return this.#dropEvents(actor);
    }
  }

  /** Drops the waiting events of an actor's invocations. It skips `complete`, because there can be 100,000 of them. */
  #dropEvents(actor: LoadedActor): void {
    const { queue, attempts, executor } = this.#deps;
    const jobs = actor.queue;
    const eventIds: number[] = [];
    actor.queue = jobs.filter(({ cause }) => cause.type !== 'invocation');
    for (const job of jobs) {
      const cause = this.#getCause(job);
      if (cause.type !== 'invocation') continue;
      eventIds.push(cause.eventId);
      attempts.finish(job, job.fault === null);
      queue.finish(job);
    }
    if (eventIds.length > 0) executor.send({ type: 'release', eventIds });
  }

  /** Ends all jobs of an actor that is moving to another process, so that the handover does not wait for user code. */
  #evict(actor: LoadedActor): void {
    const text = `${formatName(actor.name)} is moving to another worker; retry the request`;
    this.#abandonSequence(actor);
    this.#removeJobs(actor, ({ cause, request }) => {
      if (cause.type === 'attempt')
        return actor.row == null ? UNCHANGED : applyEdit(actor.name, actor.row, cause);
      if (cause.type === 'message') return HELD;
      if (request?.storedResult !== null) return UNCHANGED;
      return refuse(ERROR.temporarilyUnavailable, text);
    });
  }

  /** Ignores the results of the actor's steps that are running in the executor. Their jobs stay queued. */
  #abandonSequence(actor: LoadedActor): void {
    const running = this.#batch?.find((other) => other.actor === actor && other.jobs.length > 0);
    if (running === undefined) return;
    running.jobs = [];
    actor.running = 0;
    this.#deps.queue.endSequence(actor, running.flow);
    this.#deps.queue.schedule(actor);
  }

  /** Removes and completes each waiting job for which `resultOf` returns a result, wherever it is in the queue. */
  #removeJobs(actor: LoadedActor, resultOf: (job: Job, position: number) => StepResult | null): void {
    const removed = new Set<Job>();
    for (const [position, job] of actor.queue.slice(actor.running).entries()) {
      const result = resultOf(job, position - removed.size);
      if (result === null) continue;
      removed.add(job);
      this.#deps.complete(job, this.#getCause(job), result);
    }
    if (removed.size > 0) actor.queue = actor.queue.filter((job) => !removed.has(job));
  }
}

/** Reports whether the actor's next timer was due before the cause of this job. */
function followsTimer({ actor: { row }, cause, timeMs }: Job): boolean {
  if (row?.dueMs == null || cause.type === 'timer') return false;
  return cause.type === 'due' ? row.dueMs <= cause.untilMs : row.dueMs < timeMs;
}

/**
 * The wall-clock time until which a job may start. A request always has half of its time for that, so it passes an idle
 * owner, however slow the latest commit was.
 */
function findLatestStart({ request, fault }: Job, reserveMs: number): number {
  if (request === undefined || request.deadline === null || fault !== null) return Number.POSITIVE_INFINITY;
  const { arrivalMs, endMs } = request.deadline;
  return endMs - Math.min((endMs - arrivalMs) / 2, reserveMs);
}

/** Estimates the size of a step's result in characters, from the sizes of its event and of the actor's row. */
function estimateSize({ actor: { row }, cause }: Job): number {
  const event = cause.type === 'send' ? cause.event : cause.type === 'message' ? cause.message.event : '';
  const input = (cause.type === 'message' ? cause.message.input : 'input' in cause ? cause.input : '') ?? '';
  return event.length + input.length + (row == null ? 0 : row.view.length + row.details.length);
}
