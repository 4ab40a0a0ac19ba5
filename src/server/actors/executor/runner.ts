import type { AnyEventObject } from 'xstate';
import { fromJson } from '../../../../machines/util/index.ts';
import { TransientMap } from '../../../core/util/index.ts';
import type { ActorRow } from '../../wire/actor-changes.ts';
import { diffRows } from '../../wire/delta.ts';
import { keyOfMessage } from '../../wire/idempotency.ts';
import { Capture } from '../model/capture.ts';
import { ChildIndex } from '../model/details.ts';
import { listInvocations, parseDetails, restingStateOf, splitName } from '../model/record.ts';
import { describeError, shortText } from '../model/values.ts';
import type { Cause, UserCodeFault } from '../step/cause.ts';
import { buildHistoryStep, formatEvent } from '../step/history.ts';
import { LiveActor } from '../step/live-actor.ts';
import { encodeCause } from '../step/recorded-cause.ts';
import { formatName } from '../step/refusals.ts';
import { holdsMessage, type InvocationUpdate, writesOf } from '../step/result.ts';
import { type GroupContext, keepEvent } from '../step/run-machine.ts';
import { step } from '../step/step.ts';
import { createIdleContext, type StepContext } from '../step/step-context.ts';
import { Attempts } from './attempts.ts';
import { type ActorCalls, createActorCalls } from './calls.ts';
import { faultToError, locateError, scheduleErrorHook } from './error-hook.ts';
import type { ErrorOrigin, RunnerDependencies } from './ports.ts';
import type {
  Command,
  ExecutorReport,
  HeldEvent,
  JobCause,
  StepOrder,
  StepReport,
  StepSequence,
} from './protocol.ts';
import { maySaveTogether, SharedSave } from './shared-save.ts';

/** The time slice for one actor's consecutive steps. After it, the next actor runs. */
const ACTOR_SLICE_MS = 10;
/** The time limit for one batch of steps. After it, the results go to the node so that they can be committed. */
const BATCH_MS = 25;
/** The maximum number of waiting events from an actor's own invocations. Beyond this, the actor is suspended. */
const MAX_QUEUED_EVENTS = 100_000;
/** The maximum number of reports per message, so that one large message does not block the node. */
const MAX_REPORTS = 1000;
/** The maximum number of notices of one kind per message to the node. Further ones are only counted. */
const MAX_NOTICES = 1000;

/** An event that user code has sent asynchronously. Each run of its step gets the event as it was sent. */
type PendingEvent = {
  readonly name: string;
  readonly event: Capture<AnyEventObject>;
  /**
   * Whether the event is kept as a dead letter if its actor is suspended. The event of a promise is not, because the
   * promise runs again and repeats it.
   */
  readonly isKept: boolean;
};
type EventReport = Extract<ExecutorReport, { type: 'event' }>;
type NoticeReport = Extract<ExecutorReport, { type: 'notice' }>;

/** Executes the node's commands inside the executor: it runs steps, invocations and calls, and reports the results. */
export class Runner {
  readonly #deps: RunnerDependencies;
  readonly #attempts: Attempts;
  /** Events that user code has sent asynchronously, by id. Each is kept until its step has finished. */
  readonly #events = new TransientMap<number, PendingEvent>();
  /** The ids of the results that have failed to share a save, and must each be saved alone. */
  readonly #mustSaveAlone = new Set<number>();
  readonly #eventCounts = new TransientMap<string, number>();
  /** The actors whose actions have flooded them, each with the id of the event whose release ends the flood. */
  readonly #actionFloods = new Map<string, number>();
  /** The results of uncommitted steps, by step id. Running invocations receive each result once it is committed. */
  readonly #retainedResults = new TransientMap<number, InvocationUpdate>();
  #tasks: { readonly actor: string; run(): void }[] = [];
  #reports: ExecutorReport[] = [];
  /** Notices are queued separately from the other reports, so that a flood of them delays no step. */
  readonly #notices: NoticeReport[] = [];
  readonly #noticeCounts = new Map<NoticeReport['kind'], number>();
  #lastEventId = 0;
  #isFlushDue = false;
  #isClosed = false;

  constructor(deps: RunnerDependencies) {
    this.#deps = deps;
    this.#attempts = new Attempts({
      ...deps,
      createContext: (epoch, token) => this.#createContext(epoch, token),
      report: (report) => this.#report(report),
      enqueue: (actor, run) => {
        this.#tasks.push({ actor, run });
        this.#flushSoon();
      },
    });
  }

  receive(commands: readonly Command[]): void {
    const wasFlushDue = this.#isFlushDue;
    this.#isFlushDue = true;
    this.#deps.sandbox.isolate(() => {
      for (const command of commands) if (!this.#isClosed) this.#handleCommand(command);
    });
    this.#isFlushDue = wasFlushDue;
    this.#flush();
  }

  /** Stops all invocations. The runner then reports nothing more. */
  close(): void {
    this.#isClosed = true;
    this.#attempts.close();
    while (this.#tasks.length > 0) this.#runTasks();
  }

  /** Logs an uncaught error of user code. `actor` is null if the responsible actor is unknown. */
  reportStray(actor: string | null, problem: string): void {
    const text = `${actor === null ? 'a module of --actors' : formatName(actor)}: ${problem}`;
    this.#report({ type: 'notice', kind: 'failed actor', text, ...(actor !== null && { actor }) });
  }

  #handleCommand(command: Command): void {
    if (command.type === 'run') this.#runBatch(command.sequences, command.showsEvents);
    else if (command.type === 'release') for (const eventId of command.eventIds) this.#release(eventId);
    else if (command.type === 'follow') this.#follow(command);
    else if (command.type === 'discard') this.#retainedResults.delete(command.step);
    else if (command.type === 'start') this.#attempts.start(command.attempt);
    else if (command.type === 'stop') this.#attempts.stop(command.id);
    else if (command.type === 'failed')
      this.#reportError(
        faultToError(command.fault),
        locateError(command.name, undefined, command.isSuspended),
      );
    else this.#runCall(command);
  }

  #reportError(error: unknown, where: ErrorOrigin): void {
    const warn = (text: string) => this.#report({ type: 'notice', kind: 'failed actor', text });
    scheduleErrorHook(this.#deps, error, where, warn, () => this.#halt(''));
  }

  /** Sends the results from before an interruption, and ends the runner. Later results could be wrong. */
  #halt(actor: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    const reports = [...this.#takeNotices(), ...this.#reports.splice(0)];
    this.#deps.send([...reports, { type: 'interrupted', actor }]);
  }

  #follow({ name, isInvoking, step: id }: Extract<Command, { type: 'follow' }>): void {
    this.#attempts.follow(name, isInvoking, id === null ? undefined : this.#retainedResults.get(id));
    if (id !== null) this.#retainedResults.delete(id);
  }

  /** Runs each actor's steps in order, and reports the results. It stops early once `BATCH_MS` has passed. */
  #runBatch(sequences: readonly StepSequence[], showsEvents: boolean): void {
    const { sandbox, tracer, nowMs, wallMs } = this.#deps;
    const reports = sequences.map((): StepReport[] => []);
    const beganMs = nowMs();
    let runningActor = '';
    let failRunningStep: ((fault: UserCodeFault) => unknown) | undefined;
    const runSequence = (sequence: StepSequence, sequenceReports: StepReport[]) => {
      const sliceStartMs = nowMs();
      let { row } = sequence;
      runningActor = sequence.name;
      /**
       * The idempotency keys of the external events that this sequence has applied. The node does not know them yet.
       */
      const usedKeys: string[] = [];
      let openGroup: SharedSave | undefined;
      for (const [position, order] of sequence.steps.entries()) {
        if (wallMs() > order.startByMs) return;
        const key = order.cause.type === 'message' ? keyOfMessage(order.cause.message) : null;
        if (key !== null && usedKeys.includes(key.clientId)) {
          sequenceReports.push({ kind: 'unchanged', timeMs: wallMs(), durationMs: 0 });
          continue;
        }
        const before = row;
        const group = this.#joinGroup(openGroup, row, order, sequence.steps[position + 1]);
        const run = (fault: UserCodeFault | null) =>
          this.#runStep(sequence, before, { ...order, fault }, showsEvents, group);
        failRunningStep = (fault) => {
          if (openGroup === undefined)
            return sequenceReports.push({ ...run(fault), durationMs: nowMs() - beganMs });
          // The earlier results of the group cannot run again in this process.
          this.#abandonGroup(openGroup);
          const reason = `${formatName(sequence.name)} fails: ${fault.reason}`;
          return this.#report({ ...fault, type: 'fault', name: sequence.name, reason, source: 'actor' });
        };
        const report = sandbox.as({ actor: sequence.name, id: order.id }, () => run(order.fault));
        if (report.kind === 'merged') {
          openGroup = group;
          continue;
        }
        if (openGroup !== undefined && report.kind !== 'stepped') return this.#abandonGroup(openGroup);
        openGroup = undefined;
        sequenceReports.push(report);
        if (key !== null && report.kind === 'stepped') usedKeys.push(key.clientId);
        const { row: after = before } = writesOf(report);
        row = after;
        if (
          (order.cause.type === 'message' && holdsMessage(report)) ||
          nowMs() > sliceStartMs + ACTOR_SLICE_MS
        )
          return;
      }
    };
    const fault = sandbox.limit(() => {
      for (const [position, sequence] of sequences.entries()) {
        runSequence(sequence, reports[position]!);
        if (nowMs() > beganMs + BATCH_MS) return;
      }
    });
    if (fault !== null) {
      tracer?.interrupted();
      failRunningStep?.(fault);
    }
    this.#report({ type: 'steps', sequences: reports });
    if (fault !== null) this.#halt(runningActor);
  }

  /** Returns the group in which a step may share its save: the open one, a new one, or none. */
  #joinGroup(
    openGroup: SharedSave | undefined,
    row: ActorRow | null,
    order: StepOrder,
    next: StepOrder | undefined,
  ): SharedSave | undefined {
    const member = this.#findSharable(row, order);
    if (row === null || member === undefined) return undefined;
    const nextMember = next && this.#findSharable(row, next);
    if (openGroup === undefined && nextMember === undefined) return undefined;
    const group = openGroup ?? new SharedSave(row, this.#deps.nowMs, this.#deps.wallMs());
    group.members.push(member);
    group.next = nextMember;
    return group;
  }

  #findSharable(row: ActorRow | null, { cause, fault }: StepOrder): HeldEvent | undefined {
    if (fault !== null) return undefined;
    return maySaveTogether(row, cause) && !this.#mustSaveAlone.has(cause.eventId) ? cause : undefined;
  }

  /** Ends a group whose latest result has failed. The node gets no report for it, and sends its results again. */
  #abandonGroup({ live, members }: SharedSave): void {
    if (live !== null) live.phase = 'discarded';
    for (const { eventId } of members) this.#mustSaveAlone.add(eventId);
  }

  #runStep(
    { name, epoch, isInvoking }: StepSequence,
    row: ActorRow | null,
    order: StepOrder,
    showsEvents: boolean,
    group: SharedSave | undefined,
  ): StepReport {
    const { types, tracer, sandbox, nowMs } = this.#deps;
    const beganMs = nowMs();
    sandbox.chargeTo?.('runtime');
    const context = this.#createContext(epoch, order.token, group);
    const pending = order.cause.type === 'invocation' ? this.#events.get(order.cause.eventId) : undefined;
    // A step that could not be repeated with the same event must not depend on later ones.
    if (group !== undefined && !pending?.event.isComplete) group.next = undefined;
    const cause = this.#resolveCause(order.cause);
    // The clock was set back, so the timer is no longer due. Return the row unchanged, which reschedules the timer.
    if (cause.type === 'timer' && row?.dueMs != null && context.nowMs < row.dueMs) {
      const report: StepReport = { kind: 'updated', row, timeMs: context.nowMs, durationMs: 0 };
      if (types.environment.recordsCauses) report.recordedCause = encodeCause(cause, row, {});
      return report;
    }
    const run = (traceparent?: string) =>
      step(
        types,
        name,
        row,
        cause,
        traceparent === undefined ? context : { ...context, traceparent },
        order.fault,
      );
    sandbox.chargeTo?.('user');
    let result = tracer === undefined ? run() : tracer.step(name, cause, run);
    sandbox.chargeTo?.('runtime');
    const isSuspended = result.kind === 'suspended' || restingStateOf(row) === 'suspended';
    if (isSuspended && cause.type === 'invocation' && pending?.isKept) {
      const live = new LiveActor(types, types.get(splitName(name)[0])!, name, context);
      result = keepEvent(live, row!, cause, pending.event.restore(), result);
    }
    const { event, forInvocations, thrown, ...plain } = result;
    // A failure after merged results is reported when the result runs again by itself.
    if (result.failure !== undefined && (group === undefined || group.members.length === 1)) {
      const { text: reason, stack } = result.failure;
      const where = locateError(name, event?.type, result.kind === 'suspended');
      this.#reportError(thrown ?? faultToError({ reason, stack }), where);
    }
    const report: StepReport = Object.assign(plain, { timeMs: context.nowMs, durationMs: nowMs() - beganMs });
    if (result.kind === 'merged') {
      const shown = formatEvent(types, name, cause, row, event);
      group?.merge(shown, showsEvents && event !== undefined ? copyEvent(event) : null);
      return report;
    }
    report.history = buildHistoryStep(types, name, cause, row, result, context.nowMs, group?.texts);
    if (types.environment.recordsCauses)
      report.recordedCause = encodeCause(cause, row, result, group?.members.slice(0, -1));
    if (group !== undefined)
      Object.assign(report, { earlierEvents: group.events, durationMs: nowMs() - group.beganMs });
    if (showsEvents && event !== undefined) report.event = copyEvent(event);
    else if (result.kind === 'refused' && event !== undefined) report.event = { type: String(event.type) };
    if (row !== null && 'row' in result) report.delta = diffRows(row, result.row);
    const { row: after = row } = writesOf(result);
    // Reporting `sources` lets the node start invocations. Reindexing must not: the actor may not be recovered yet.
    // A step with a fault must not either, because a `concurrencyKey` may be its cause.
    if (after?.needsRecovery && cause.type !== 'index' && order.fault === null)
      report.sources = this.#findSources(name, isInvoking ? row : null, after);
    if (forInvocations !== undefined) {
      this.#retainedResults.set(order.id, forInvocations);
      report.isRetained = true;
    }
    return report;
  }

  #resolveCause(cause: JobCause): Cause {
    if (cause.type !== 'invocation') return cause;
    // The event is missing if it crashed the previous executor. The step then only records that failure.
    const pending = this.#events.get(cause.eventId);
    return { ...cause, event: pending ? pending.event.restore() : { type: cause.eventType! } };
  }

  /** Returns the sources of the invocations that `after` has, and `before` has not. */
  #findSources(name: string, before: ActorRow | null, after: ActorRow): NonNullable<StepReport['sources']> {
    const previousChildren = ChildIndex.of(
      before?.summary.status === 'active' ? parseDetails(before, name) : {},
    );
    const isSameCode = before !== null && parseDetails(before, name).code === this.#deps.types.fingerprint;
    const invocations = listInvocations(after, name);
    // New children are stored last. After a deploy, an old child may have become an invocation.
    const firstNew = isSameCode ? invocations.findLastIndex(({ key }) => previousChildren.get(key)) + 1 : 0;
    return this.#attempts.requestSlots(name, after, invocations.slice(firstNew));
  }

  #runCall({ id, method, argument }: Extract<Command, { type: 'call' }>): void {
    const { sandbox, calls, types, wallMs } = this.#deps;
    const builtInCalls = createActorCalls(types, {
      ...createIdleContext(wallMs()),
      chargeTo: sandbox.chargeTo,
    });
    const handler = builtInCalls[method as keyof ActorCalls] ?? calls?.[method];
    const succeed = (value: unknown) => this.#report({ type: 'return', id, value });
    const fail = (error: unknown) => this.#report({ type: 'return', id, failure: describeError(error) });
    let value: unknown;
    try {
      const fault = sandbox.limit(() => {
        value = sandbox.as({ actor: '', id }, () => handler?.(argument as never));
      });
      const overrun = fault ?? sandbox.findOverrun?.();
      if (overrun) fail(overrun.reason);
      if (fault !== null) this.#halt('');
      if (overrun) return void Promise.resolve(value).catch(() => {});
    } catch (error) {
      return fail(error);
    }
    if (value instanceof Promise) value.then(succeed, fail);
    else succeed(value);
  }

  #createContext(epoch: string, token: string, group?: SharedSave): GroupContext {
    const { wallMs, sandbox } = this.#deps;
    return {
      nowMs: group?.timeMs ?? wallMs(),
      epoch,
      token,
      group,
      chargeTo: sandbox.chargeTo,
      findOverrun: sandbox.findOverrun,
      log: this.#log,
      sendLater: this.#sendLater,
    };
  }

  readonly #log: StepContext['log'] = (name, text) => {
    this.#report({ type: 'notice', kind: 'actor log', text: `${formatName(name)}: ${text}` });
  };

  readonly #sendLater: StepContext['sendLater'] = (name, from, to, event, promise) => {
    if (this.#isClosed || (from === null && this.#actionFloods.has(name))) return;
    const captured = new Capture(event, this.#deps.types.codec);
    if ((this.#eventCounts.get(name) ?? 0) >= MAX_QUEUED_EVENTS) {
      this.#stopFlood(name, from);
      if (from !== null) return;
      // This event is reported after the fault. The node therefore releases it, which ends the flood, only after the
      // suspension.
      this.#actionFloods.set(name, this.#lastEventId + 1);
    }
    const traceparent = promise?.traceparent;
    const isKept = promise === undefined && !this.#actionFloods.has(name);
    this.#lastEventId += 1;
    this.#events.set(this.#lastEventId, { name, event: captured, isKept });
    this.#eventCounts.set(name, (this.#eventCounts.get(name) ?? 0) + 1);
    const eventType = typeof event?.type === 'string' ? event.type : null;
    const cause = {
      type: 'invocation',
      from,
      to,
      eventId: this.#lastEventId,
      eventType,
      traceparent,
    } as const;
    this.#report({ type: 'event', name, cause });
  };

  /**
   * Asks the node to suspend the actor, and drops the sender's unsent events, which would delay the node and other
   * actors.
   * @param from the key of the sending invocation, or null for the actor's actions
   */
  #stopFlood(name: string, from: string | null): void {
    const isForActor = (report: ExecutorReport): report is EventReport =>
      report.type === 'event' && report.name === name;
    // Another sender's event may stop the invocation, and then nothing is suspended. So keep all events before it.
    const lastOther = this.#reports.findLastIndex(
      (report) => isForActor(report) && report.cause.from !== from,
    );
    const kept = this.#reports.slice(0, lastOther + 1);
    const droppedIds: number[] = [];
    for (const report of this.#reports.slice(lastOther + 1)) {
      if (isForActor(report)) droppedIds.push(report.cause.eventId);
      else kept.push(report);
    }
    const reason = `${formatName(name)} has more than ${MAX_QUEUED_EVENTS} queued events; its invocations must send fewer`;
    kept.push({ type: 'fault', name, reason, source: from === null ? 'actor' : { key: from } });
    if (from !== null) this.#attempts.mute(name, from);
    // The sender can be interrupted at any point. So free the events last, when no report refers to them.
    this.#reports = kept;
    this.#flushSoon();
    for (const eventId of droppedIds) this.#release(eventId);
  }

  #release(eventId: number): void {
    const { name } = this.#events.get(eventId) ?? {};
    if (name === undefined) return;
    this.#events.delete(eventId);
    this.#mustSaveAlone.delete(eventId);
    if (this.#actionFloods.get(name) === eventId) this.#actionFloods.delete(name);
    const count = this.#eventCounts.get(name)! - 1;
    if (count > 0) this.#eventCounts.set(name, count);
    else this.#eventCounts.delete(name);
  }

  #report(report: ExecutorReport): void {
    if (this.#isClosed) return;
    if (report.type === 'notice') this.#addNotice(report);
    else this.#reports.push(report);
    this.#flushSoon();
  }

  #addNotice(notice: NoticeReport): void {
    const count = (this.#noticeCounts.get(notice.kind) ?? 0) + 1;
    this.#noticeCounts.set(notice.kind, count);
    if (count <= MAX_NOTICES) this.#notices.push(notice);
  }

  /** Removes and returns the waiting notices, with one more for each kind that has exceeded `MAX_NOTICES`. */
  #takeNotices(): NoticeReport[] {
    const notices = this.#notices.splice(0);
    for (const [kind, count] of this.#noticeCounts) {
      if (count <= MAX_NOTICES) continue;
      const what = kind === 'actor log' ? 'lines of `log`' : 'errors';
      const text = `left out ${count - MAX_NOTICES} more ${what}, because actors cause more than ${MAX_NOTICES} at a time`;
      notices.push({ type: 'notice', kind, text });
    }
    this.#noticeCounts.clear();
    return notices;
  }

  #flushSoon(): void {
    if (this.#isFlushDue || this.#isClosed) return;
    this.#isFlushDue = true;
    this.#deps.sandbox.isolate(() =>
      this.#deps.defer(() => {
        this.#isFlushDue = false;
        this.#flush();
      }),
    );
  }

  /** Sends the reports, and then runs the queued calls into invocations. Reports go first because calls may be slow. */
  #flush(): void {
    if (this.#isClosed) return;
    const reports = [...this.#takeNotices(), ...this.#reports.splice(0, MAX_REPORTS)];
    if (reports.length > 0) this.#deps.send(reports);
    this.#runTasks();
    if (this.#reports.length + this.#tasks.length > 0) this.#flushSoon();
  }

  /** Runs queued calls into invocations for up to `ACTOR_SLICE_MS`. The step timeout does not apply to them. */
  #runTasks(): void {
    const { sandbox, nowMs, invocationTimeoutMs: ms } = this.#deps;
    const endMs = nowMs() + ACTOR_SLICE_MS;
    let count = 0;
    let interrupted = null as string | null;
    for (const { actor, run } of this.#tasks) {
      const call = () => sandbox.as({ actor, id: 0 }, run);
      sandbox.isolate(() => {
        const fault = ms === undefined ? void call() : sandbox.limit(call, ms);
        if (fault == null) return;
        const reason = `${formatName(actor)} fails: it blocked the thread for ${ms} ms; split long computations with await`;
        this.#report({ type: 'fault', name: actor, reason, stack: fault.stack, source: 'invocations' });
        interrupted = actor;
      });
      count += 1;
      if (interrupted !== null || nowMs() > endMs) break;
    }
    if (count > 0) this.#tasks = this.#tasks.slice(count);
    if (interrupted !== null) this.#halt(interrupted);
  }
}

function copyEvent(event: AnyEventObject): AnyEventObject {
  try {
    return fromJson(shortText(event)) as AnyEventObject;
  } catch {
    return { type: String(event?.type) };
  }
}
