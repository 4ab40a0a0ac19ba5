import {
  type ActorChange,
  type ActorRow,
  bytesOf,
  type OutboxMessage,
  outcomeOf,
} from '../../machines/durable/changes.ts';
import { withoutTypes } from '../../machines/json.ts';
import { type ActorOperation, ERROR, type IdempotencyKey, type Outcome } from '../../machines/operations.ts';
import { buildReusedKeyError } from '../protocol/idempotency.ts';
import type { Notice } from '../protocol/notice.ts';
import type { ActorStep } from '../runtime/chart-actor.ts';
import { innerFrames } from '../util/format.ts';
import { hash } from '../util/hash.ts';
import { TransientMap } from '../util/transient-map.ts';
import { historyOf } from './history.ts';
import { Invocations } from './invocations.ts';
import type { StepContext } from './live-actor.ts';
import { Outbox } from './outbox.ts';
import { type Backlog, MAX_STALLS, type OwnerHost } from './ports.ts';
import { duringDeploy, unknownEvent } from './reads.ts';
import { DELETED_VIEW, detailsOf, nameOf, partsOf, viewOf } from './record.ts';
import { type Cause, type Edit, edited, type StepResult, step, titleOf } from './step.ts';
import { recordedCause } from './step-log.ts';
import type { ActorStore, Loaded } from './store.ts';

export type Reply = (outcome: Outcome, index: number) => void;

type Request = {
  readonly idempotencyKey: IdempotencyKey | null;
  readonly hash: number;
  readonly ifIndex: number | undefined;
  readonly reply: Reply;
  /** Set for a request that was answered before. */
  storedResult: Loaded['storedResult'];
};

type Job = {
  readonly actor: LoadedActor;
  cause: Cause | Edit;
  readonly request?: Request | undefined;
  /** The step fails with this reason, without running. */
  fault?: string;
  /** In how many of its runs the process has stood still. */
  stalls?: number;
};

/** An actor with jobs or uncommitted changes. All others are only in the store. */
type LoadedActor = {
  readonly name: string;
  /** Its latest state, committed or not; undefined until the store has loaded it. */
  row: ActorRow | null | undefined;
  /** The index of its latest step; null if that is not committed yet. */
  index: number | null;
  /** The result of its latest step, while that is not committed. */
  latest: StepResult | null;
  jobs: number;
  dueJobs: number;
  /** Its changes with a row that are not committed yet. */
  writes: number;
};

type CompletedJob = {
  readonly job: Job;
  readonly cause: Cause | Edit;
  readonly context: StepContext;
  readonly before: ActorRow | null;
  readonly result: StepResult;
  readonly history: ActorChange['step'];
};
type Pending = { readonly done: CompletedJob; readonly change: ActorChange; readonly bytes: number };

/** The owner stops running ahead of its store at these limits. */
const MAX_PENDING = 10_000;
const MAX_PENDING_BYTES = 8 * 1024 * 1024;
/** An actor is suspended if its invocations send events faster than it takes them, and so many wait. */
const MAX_JOBS = 100_000;
/** The most steps between two turns of the node. */
const MAX_BATCH = 1000;
/** The owner looks at its clock at least so often, in case the clock was corrected. */
const POLL_MS = 500;
/** The owner deletes at most so many expired actors of a type at a time, and then pauses for so long. */
const EXPIRY = { actors: 200, busyMs: 20, idleMs: 1000 } as const;
/** After a step has blocked the process until its deadline, no other step runs for so long. */
const REST_MS = 50;

/**
 * Runs all durable actors of one ownership. It runs each step once, and ahead of the store, so a busy actor does not wait
 * for a round trip per event. Nothing leaves before its commit: no answer, no refusal, no invocation and no message. When
 * the ownership ends, this object is closed, and all uncommitted state goes with it.
 */
export class Owner {
  readonly #store: ActorStore;
  readonly #host: OwnerHost;
  readonly #invocations: Invocations;
  readonly #outbox: Outbox;
  readonly #actors = new TransientMap<string, LoadedActor>();
  /** For each request under way, the copies that wait for its end. */
  readonly #copies = new TransientMap<string, ((index: number) => void)[]>();
  /** The actors that this code cannot read, as far as that was logged. */
  readonly #unreadable = new Set<string>();
  #queue: Job[] = [];
  #pending = 0;
  #pendingBytes = 0;
  #steps = 0;
  #pollMs = Number.POSITIVE_INFINITY;
  /** What the user's code has sent and logged. It is taken up outside of the sandbox. */
  readonly #later: (readonly [name: string, cause: Cause])[] = [];
  readonly #notices: Notice[] = [];
  #isWorking = false;
  /** The user's code has passed its deadline, and the node catches up on its other work. */
  #isResting = false;
  #isClosed = false;

  constructor(store: ActorStore, host: OwnerHost) {
    this.#store = store;
    this.#host = host;
    const submit = (name: string, cause: Cause | Edit) => this.#submit(name, cause);
    this.#outbox = new Outbox(
      (message) => submit(message.to, { type: 'message', message, traceparent: message.traceparent }),
      (name) => store.share?.isFull(name) === true,
    );
    this.#invocations = new Invocations({
      ...host,
      epochOf: (name) => store.epochOf(name),
      holds: (name) => this.#holds(name),
      submit,
      context: (name) => this.#context(name),
    });
    store.scan((names, messages) => {
      this.#invocations.recover(names);
      this.#outbox.add(messages);
    });
    this.pollTimers();
    // Under test, the checker expects a client behind each deletion.
    if (host.types.standIns === null) this.#expireAfter(EXPIRY.idleMs);
  }

  /** Whether all work so far is committed. */
  get isIdle(): boolean {
    return this.#actors.size === 0;
  }

  /** The number of steps that wait for `work`. */
  get queued(): number {
    return this.#queue.length;
  }

  /** The receivers for which no more messages may be sent. */
  get fullMailboxes(): readonly string[] {
    return this.#outbox.full;
  }

  get backlog(): Backlog {
    return { sources: this.#invocations.counts, outbox: this.#outbox.size };
  }

  /** Logs that this code cannot read an actor, once. */
  reportUnreadable(actor: string, text: string): void {
    if (this.#unreadable.has(actor)) return;
    this.#unreadable.add(actor);
    this.#host.notify({ kind: 'failed actor', actor, text });
  }

  /**
   * Carries out a request, once. All its copies get the first answer.
   * @param idempotencyKey its idempotency key; null for a request that has no copies
   * @param reply called after the commit; never if the ownership ends before
   */
  request(op: ActorOperation, idempotencyKey: IdempotencyKey | null, reply: Reply): void {
    const name = nameOf(op.actor, op.id);
    const { ifIndex } = op;
    if (idempotencyKey === null)
      return this.#submit(name, op, { idempotencyKey, hash: 0, ifIndex, storedResult: null, reply });
    const id = `${idempotencyKey.number} ${idempotencyKey.clientId}`;
    const copies = this.#copies.get(id);
    // A request for another actor is no copy, and that actor may move to another owner meanwhile.
    if (copies !== undefined)
      return void copies.push((index) =>
        this.#actors.has(name) || this.#holds(name)
          ? this.request(op, idempotencyKey, reply)
          : reply(buildReusedKeyError(idempotencyKey), index),
      );
    this.#copies.set(id, []);
    this.#submit(name, op, {
      idempotencyKey,
      hash: hash(0, `${op.type} ${ifIndex} ${name} ${contentOf(op)}`),
      ifIndex,
      storedResult: null,
      reply: (outcome, index) => {
        const waiting = this.#copies.get(id) ?? [];
        this.#copies.delete(id);
        reply(outcome, index);
        for (const again of waiting) again(index);
      },
    });
  }

  /** The context for one run of the user's code. */
  #context(name: string): StepContext {
    this.#steps += 1;
    const epoch = this.#store.epochOf(name);
    const token = `${epoch}-${this.#steps.toString(36)}`;
    return { nowMs: this.#host.wallMs(), epoch, token, log: this.#log, sendLater: this.#sendLater };
  }

  readonly #notifyLater = (notice: Notice): void => void this.#notices.push(notice);

  readonly #log: StepContext['log'] = (name, text) =>
    this.#notifyLater({ kind: 'actor log', text: `${titleOf(name)}: ${text}` });

  /** The user's code calls this, also within a step that may be interrupted. So it only notes the event. */
  readonly #sendLater: StepContext['sendLater'] = (name, from, to, event, traceparent) => {
    if (this.#isClosed) return;
    this.#later.push([name, { type: 'invocation', from, to, event, traceparent }]);
    if (!this.#isWorking) this.#host.sandbox.as(null, () => this.#host.wake());
  };

  /**
   * Starts and stops invocations, runs the next batch of steps, and passes their results to the store.
   * @param most the most steps of this batch
   */
  work(most = MAX_BATCH): void {
    if (this.#isResting) return;
    this.#isWorking = true;
    if (!this.#invocations.work()) this.#rest();
    for (const [name, cause] of this.#later.splice(0)) this.#submit(name, cause);
    if (!this.#isResting && this.#queue.length > 0 && this.#hasRoom()) this.#commit(this.#runBatch(most));
    this.#isWorking = false;
    let lines = 0;
    for (const notice of this.#notices.splice(0))
      if (notice.kind !== 'actor log' || ++lines <= MAX_BATCH) this.#host.notify(notice);
    const hasWork = this.#later.length > 0 || this.#invocations.hasWork;
    if (hasWork || (this.#queue.length > 0 && this.#hasRoom())) this.#host.wake();
  }

  /** Notes that this process has survived its invocations, before it stops on purpose. */
  release(): void {
    this.#invocations.release();
  }

  /** The same for the actors that the store no longer `holds`. Wait for `isDrained`, and then call `drop`. */
  drain(): void {
    this.#invocations.drain();
  }

  /** Whether all work for those actors is committed. */
  get isDrained(): boolean {
    return !this.#invocations.hasUnsaved && [...this.#actors.keys()].every((name) => this.#holds(name));
  }

  /** Stops the invocations of those actors, and leaves their messages to the next owner. */
  drop(): void {
    this.#invocations.drop();
    this.#outbox.retain((name) => this.#holds(name));
  }

  /** Tries all held messages again, because the code of the other processes has changed. */
  retryMessages(): void {
    this.#outbox.resumeAll();
  }

  /** Asks the store for due timers soon. */
  pollTimers(): void {
    this.#pollAt(this.#host.wallMs());
  }

  /** Ends the ownership, and stops all invocations. Call `work` until `hasWork` of the result is false. */
  close(): Pick<Invocations, 'work' | 'hasWork'> {
    this.#isClosed = true;
    for (const timer of ['actor timers', 'actor expiry', 'actor rest']) this.#host.timers.clear(timer);
    this.#invocations.close();
    return this.#invocations;
  }

  #rest(): void {
    this.#isResting = true;
    this.#host.timers.set('actor rest', REST_MS, () => {
      this.#isResting = false;
      this.#host.wake();
    });
  }

  #holds(name: string): boolean {
    return this.#store.share?.holds(name) ?? true;
  }

  #hasRoom(): boolean {
    return this.#pending < MAX_PENDING && this.#pendingBytes < MAX_PENDING_BYTES;
  }

  #submit(name: string, cause: Cause | Edit, request?: Request): void {
    // The next owner meets the timers, messages and invocations again.
    if (request === undefined && cause.type !== 'attempt' && !this.#holds(name)) return;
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
      this.#queue.push({ actor, cause, request });
      if (actor.jobs === MAX_JOBS + 1) {
        const reason = `${titleOf(name)} has more than ${MAX_JOBS} events that wait; its invocations must send fewer`;
        this.#submit(name, { type: 'suspend', reason });
      }
      this.#host.wake();
    });
  }

  /** Timers that are overdue, for example after an outage, fire before anything that comes later. */
  #queueDueTimers(actor: LoadedActor, untilMs: number): void {
    const { row } = actor;
    if (actor.dueJobs > 0 || row == null || row.dueMs === null || row.dueMs > untilMs) return;
    for (const { dueMs } of detailsOf(row).timers ?? []) {
      if (dueMs > untilMs) break;
      actor.jobs += 1;
      actor.dueJobs += 1;
      this.#queue.push({ actor, cause: { type: 'due', untilMs } });
    }
  }

  #pollAt(dueMs: number): void {
    if (dueMs >= this.#pollMs) return;
    const { timers, wallMs } = this.#host;
    this.#pollMs = dueMs;
    timers.set('actor timers', Math.max(1, Math.min(POLL_MS, dueMs - wallMs())), () => {
      const nowMs = wallMs();
      // After a long outage, a million timers may be due at once.
      const limit = Math.max(0, MAX_BATCH - this.#queue.length);
      this.#pollMs = Number.POSITIVE_INFINITY;
      this.#store.dueTimers(nowMs, limit, (names, nextMs) => {
        for (const name of names) this.#submit(name, { type: 'due', untilMs: nowMs });
        if (nextMs !== null) this.#pollAt(nextMs);
      });
    });
  }

  /** Deletes the finished actors whose retention has passed. */
  #expireAfter(delayMs: number): void {
    const { timers, types, wallMs } = this.#host;
    const expiring = types.all.filter(({ retentionMs }) => retentionMs !== null);
    if (expiring.length === 0) return;
    timers.set('actor expiry', delayMs, () => {
      this.#expireAfter(EXPIRY.idleMs);
      for (const { name: type, retentionMs } of expiring) {
        this.#store.finished(type, wallMs() - (retentionMs as number), EXPIRY.actors, (found) => {
          for (const [name, index] of found)
            if (!this.#actors.has(name)) this.#submit(name, { type: 'expire', index });
          if (found.length === EXPIRY.actors) this.#expireAfter(EXPIRY.busyMs);
        });
      }
    });
  }

  /**
   * Runs steps under one deadline. The sandbox can interrupt the loop anywhere, so the loop changes nothing but its own
   * variables, and a step counts only when its result is in the list.
   */
  #runBatch(most: number): readonly CompletedJob[] {
    const { sandbox } = this.#host;
    const jobs = this.#queue.slice(0, Math.min(most, MAX_BATCH));
    const done: CompletedJob[] = [];
    const latest = new Map<LoadedActor, Pick<LoadedActor, 'row' | 'index'>>();
    const holding = new Set<LoadedActor>();
    const ended = sandbox.run((hasTime) => {
      for (const job of jobs) {
        const one = this.#run(job, latest.get(job.actor) ?? job.actor, holding.has(job.actor));
        const { row, emitted, isHeld } = one.result;
        if (isHeld) holding.add(job.actor);
        const { index } = latest.get(job.actor) ?? job.actor;
        if (row !== undefined)
          latest.set(job.actor, { row, index: row === null ? 0 : emitted ? null : index });
        done.push(one);
        if (!hasTime()) return;
      }
    });
    if (ended !== 'in time') {
      this.#host.monitor?.interrupted();
      this.#rest();
    }
    const interrupted = ended === 'in time' ? undefined : jobs[done.length];
    if (interrupted !== undefined && ended === 'stalled' && interrupted.stalls !== MAX_STALLS)
      interrupted.stalls = (interrupted.stalls ?? 0) + 1;
    else if (interrupted !== undefined)
      interrupted.fault = `it has not returned within its deadline of ${sandbox.deadlineMs} ms; move long work into a promise`;
    this.#queue = this.#queue.slice(done.length);
    return done;
  }

  /** @param isHolding the actor could not take an earlier message of this batch */
  #run(
    job: Job,
    { row = null, index }: Pick<LoadedActor, 'row' | 'index'>,
    isHolding: boolean,
  ): CompletedJob {
    const { types, sandbox, monitor } = this.#host;
    const { actor, request, fault = null } = job;
    const { name } = actor;
    const context = this.#context(name);
    let { cause } = job;
    const ended = (result: StepResult): CompletedJob => {
      const history =
        result.emitted === undefined ? undefined : historyOf(types, name, cause, row, result, context.nowMs);
      return { job, cause, context, before: row, result, history };
    };
    if (request !== undefined && request.storedResult !== null) return ended({});
    if (request?.ifIndex !== undefined && request.ifIndex !== index) {
      const text = `${titleOf(name)} had its latest step at ${index === null ? 'a later index' : `index ${index}`}, not ${request.ifIndex}`;
      return ended({ refusal: { type: 'error', code: ERROR.preconditionFailed, text } });
    }
    if (cause.type === 'message' && (isHolding || this.#outbox.isHolding(name)))
      return ended({ isHeld: true });
    if (cause.type === 'due') {
      const timer = row?.dueMs != null && row.dueMs <= cause.untilMs ? detailsOf(row).timers?.[0] : undefined;
      if (timer === undefined) return ended({});
      if (fault === null) monitor?.timer(name, context.nowMs - timer.dueMs);
      cause = { type: 'timer', key: timer.key };
    }
    if (cause.type === 'expire') {
      if (cause.index !== index) return ended({});
      cause = { type: 'remove' };
    }
    if (cause.type === 'attempt' || cause.type === 'suspend')
      return ended(row === null ? {} : edited(row, cause));
    const given = cause;
    const run = (traceparent?: string) => {
      const own = traceparent === undefined ? context : { ...context, traceparent };
      const result = sandbox.as(name, () => step(types, name, row, given, own, fault));
      const full = this.#outbox.faultOf(result.sent ?? []);
      return full === null ? result : step(types, name, row, given, own, full);
    };
    return ended(this.#deferred(name, given, monitor === undefined ? run() : monitor.step(name, given, run)));
  }

  /** A process with other code may get the actor soon, and take an event that this one has ignored. So that event is kept. */
  #deferred(name: string, cause: Cause, result: StepResult): StepResult {
    const { deploy } = this.#host;
    const { event, ignoredIn: value, childStates } = result;
    const receiver = childStates !== undefined ? { childStates } : value !== undefined && { value };
    if (!receiver || event === undefined || deploy === undefined) return result;
    if (cause.type === 'message') {
      const isHeld = deploy.holdsMessage(cause.message, event.type, receiver, this.#notifyLater);
      return isHeld ? { isHeld } : result;
    }
    const [type] = partsOf(name);
    const isAwaited = cause.type === 'send' && deploy.awaitsEvent(type, event.type, receiver);
    return isAwaited ? { event, refusal: unknownEvent(type, event.type) } : result;
  }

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
          result.refusal = duringDeploy(result.failure.text);
      }
      const change = this.#changeOf(done);
      if (change !== null) pending.push({ done, change, bytes: bytesOf(change) });
      else {
        // The row is committed, or its commit starts the invocations.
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
      (index) => this.#committed(pending[next++] as Pending, index),
    );
  }

  /** What a step has to commit; null for nothing. */
  #changeOf({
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
    // A repeated request writes nothing. Its commit proves that this owner still owns the actor.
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
    // A repetition of a request that has come too early must run again.
    if (request?.idempotencyKey != null && refusal?.code !== ERROR.temporarilyUnavailable) {
      const { idempotencyKey, hash } = request;
      const outcome = outcomeWithoutStep(cause, result);
      change.request = outcome === undefined ? { idempotencyKey, hash } : { idempotencyKey, hash, outcome };
    }
    if (this.#host.types.standIns !== null) change.cause = recordedCause(cause, before, result);
    return change;
  }

  #committed({ done, change, bytes }: Pending, index: number): void {
    const { job, cause, before, result } = done;
    const { actor, request } = job;
    const { name, row, sent, emitted } = change;
    this.#pending -= 1;
    this.#pendingBytes -= bytes;
    if (row !== undefined) {
      actor.writes -= 1;
      if (actor.latest === result && row !== null) actor.index = index;
      this.#invocations.follow(name, row, result);
      if (row?.dueMs != null) this.#pollAt(row.dueMs);
      if (row !== null && emitted !== undefined) this.#host.observer()?.(this.#stepOf(done, row, emitted));
    }
    if (sent !== undefined && this.#store.share === undefined) this.#outbox.add(sent);
    if (request?.storedResult === null)
      request.reply(outcomeWithoutStep(cause, result) ?? outcomeOf(change), index);
    else if (request !== undefined) this.#repeat(request, before, index);
    this.#finish(done);
    if (this.#queue.length > 0 || this.#invocations.hasWork) this.#host.wake();
  }

  #finish({ job: { actor }, cause, result: { failure, row } }: CompletedJob): void {
    // A replacement with an unknown state is the operator's mistake, and must not raise an alert.
    const isMistake = cause.type === 'replace' && failure?.stack === undefined;
    if (failure !== undefined && !failure.isUnreadable && !isMistake) {
      const frames = innerFrames(failure.stack, 3);
      const text = `${failure.text}${row === undefined ? '' : '; it is suspended'}`;
      this.#host.notify({
        kind: 'failed actor',
        actor: actor.name,
        text: frames.length === 0 ? text : `${text}; thrown ${frames.join(' ')}`,
      });
    }
    actor.jobs -= 1;
    if (actor.jobs > 0) return;
    this.#actors.delete(actor.name);
    this.#store.share?.forget(actor.name);
  }

  /** Answers a request that was answered before. */
  #repeat(
    { storedResult: first, idempotencyKey, hash, reply }: Request,
    row: ActorRow | null,
    index: number,
  ): void {
    if (first === 'expired' || first === null) {
      const text = 'the request was answered before, and its outcome is no longer known';
      return reply({ type: 'error', code: ERROR.timeout, text }, index);
    }
    const { outcome } = first;
    if (first.hash !== hash) return reply(buildReusedKeyError(idempotencyKey as IdempotencyKey), index);
    if (outcome.type !== 'send_ok' || outcome.view !== '') return reply(outcome, first.index);
    // The record of a large actor lacks its state, and the history no longer has it. Only the index and the emitted events are those of the first time.
    reply({ ...outcome, view: row?.view ?? DELETED_VIEW, isPresent: true }, first.index);
  }

  #stepOf({ job, cause, result }: CompletedJob, row: ActorRow, emitted: string): ActorStep {
    const { name } = job.actor;
    const [type] = partsOf(name);
    const { machine } = this.#host.types.get(type) ?? {};
    const event = result.event ?? { type: cause.type === 'create' ? 'xstate.init' : cause.type };
    const step = { actor: titleOf(name), chart: `${type} actor`, event, before: null, snapshot: viewOf(row) };
    return { ...step, ...(machine && { machine }), effects: JSON.parse(withoutTypes(emitted)) };
  }
}

/** The answer to a request that is refused, or deletes its actor. */
function outcomeWithoutStep(cause: Cause | Edit, { refusal }: StepResult): Outcome | undefined {
  return refusal ?? (cause.type === 'remove' ? { type: 'delete_ok' } : undefined);
}

/** What distinguishes two requests of the same type for the same actor. */
function contentOf(op: ActorOperation): string | undefined {
  if (op.type === 'send') return op.event;
  if (op.type === 'create') return op.input;
  return op.type === 'replace' ? op.state : op.type === 'fire' ? op.timer : '';
}
