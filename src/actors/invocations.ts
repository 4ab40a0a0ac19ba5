import type { AnyEventObject } from 'xstate';
import type { ActorRow } from '../../machines/durable/changes.ts';
import { DueQueue } from '../util/due-queue.ts';
import { hash } from '../util/hash.ts';
import type { ActorType } from './actor-types.ts';
import { CommittedRefs } from './committed-refs.ts';
import type { InvocationResult } from './environment.ts';
import { LiveActor, type StepContext } from './live-actor.ts';
import { load } from './persistence.ts';
import {
  type AttemptOutcome,
  type Backlog,
  MAX_STALLS,
  type MonitoredAttempt,
  type OwnerHost,
} from './ports.ts';
import { type ChildRecord, type Invocation, listInvocations, splitName } from './record.ts';
import { computeBackoffMs, MAX_PROMISES, Slots, type Source } from './sources.ts';
import { type Cause, type Edit, formatName, type StepResult } from './step.ts';
import { describeError } from './values.ts';
import * as xstate from './xstate-internals.ts';

type InvocationsHost = OwnerHost & {
  epochOf(name: string): string;
  holds(name: string): boolean;
  context(name: string): StepContext;
  submit(name: string, cause: Cause | Edit): void;
};

/** An actor that has unfinished invocations as of its latest commit. */
type InvokingActor = {
  readonly name: string;
  readonly open: Map<string, OpenInvocation>;
  readonly refs: CommittedRefs;
};
type OpenInvocation = {
  readonly actor: InvokingActor;
  readonly child: ChildRecord;
  readonly source: Source;
  /** The invocation's latest progress record, which may not be committed yet. */
  invocation: Invocation;
  /**
   * The invocation's lifecycle phase:
   * - `waiting`: it is waiting for a concurrency slot, for its retry back-off, or to be restarted after crashes.
   * - `starting`: it has a slot, and will start once the attempt is committed.
   * - `running`: it has a slot and is running.
   * - `ended`: it has produced a result or was stopped.
   */
  phase: 'waiting' | 'starting' | 'running' | 'ended';
  attempt: Attempt | null;
  /** Events sent to a callback actor before it started. They are delivered once it starts. */
  readonly early: AnyEventObject[];
  /**
   * The number of `PROBATION.capacity` units that this invocation holds. It is nonzero only while the invocation is
   * suspected of crashing the process.
   */
  weight: number;
};
/** A single run of an invocation. Each retry or restart is a new attempt. */
type Attempt = {
  work?: xstate.Work;
  /** How the attempt ended. Undefined until it has a result. */
  outcome?: AttemptOutcome;
  error?: unknown;
  readonly monitored: MonitoredAttempt | undefined;
};
/** A queued call into user code, to be run in the sandbox. */
type Task = {
  readonly open: OpenInvocation;
  readonly attempt: Attempt | null;
  run(): void;
  isEnd?: true;
  stalls?: number;
};

/**
 * The crash limit. If the process crashes this many times in a row, each time soon after starting the same invocation,
 * the actor that owns the invocation is suspended.
 */
export const MAX_CRASHES = 5;
/** An invocation's crash count is reset once the process has stayed alive for this long after starting it. */
const SURVIVED_MS = 10_000;
/**
 * Settings for isolating an invocation that crashes the process. A crash does not reveal which invocation caused it, so
 * any invocation that was running during two crashes becomes a suspect and is restarted "on probation": it uses
 * `weights[crashes]` units of `capacity` for `ms` milliseconds. Suspects therefore restart in groups of 256, then 16,
 * then alone, and only the real culprit reaches `MAX_CRASHES`.
 */
const PROBATION = { capacity: 256, weights: [0, 0, 1, 16, 256], ms: 2000 } as const;
/**
 * Rate limits for recovery after a failover. Every `tickMs`, the new owner loads up to `actors` unfinished actors and
 * restarts up to `starts` invocations.
 */
const RESUMING = { tickMs: 25, actors: 100, starts: 25 } as const;
const MAX_ERROR_LENGTH = 500;

/**
 * Runs invoked promises, callbacks and observables. An invocation starts after the step that invoked it commits, and is
 * restarted after every failover until its result is committed. It therefore runs at least once, always with the same
 * idempotency key.
 *
 * Every attempt is committed before it starts. The invoking step records the first attempt, so the common case needs no
 * extra commit. If no concurrency slot is free for that attempt, a later commit decrements the attempt count again.
 */
export class Invocations {
  readonly #host: InvocationsHost;
  readonly #actors = new Map<string, InvokingActor>();
  readonly #slots: Slots<OpenInvocation>;
  /**
   * Invocations suspected of crashing the process that are waiting to restart, ordered by crash count, lowest first.
   */
  readonly #suspects = new DueQueue<OpenInvocation>();
  /** Updated invocation records that still need to be saved, keyed by actor name and then by invocation key. */
  readonly #unsaved = new Map<string, Map<string, Invocation>>();
  /**
   * Cleanup callbacks for finished attempts. The sandbox could interrupt a callback halfway, so they are collected here
   * and the next `work` call runs them outside the sandbox.
   */
  readonly #endings: (() => void)[] = [];
  #tasks: Task[] = [];
  /**
   * The names of the actors that still need to be recovered after a failover. They are loaded from the end of the list.
   */
  #unread: string[] = [];
  /**
   * The number of actors currently being loaded for recovery. It is subtracted from the next tick's quota
   * (`RESUMING.actors`), so that recovery does not starve client requests.
   */
  #reading = 0;
  /** The number of invocations that recovery may still restart in the current tick. */
  #budget: number = RESUMING.starts;
  /**
   * Invocations that recovery is restarting, but whose new attempt is not yet committed. They count against the next
   * tick's quota (`RESUMING.starts`), so recovery slows down when the store is slow.
   */
  readonly #resuming = new Set<OpenInvocation>();
  #weight = 0;
  #isTicking = false;
  #isStopping = false;

  constructor(host: InvocationsHost) {
    this.#host = host;
    this.#slots = new Slots(host.maxPromises ?? MAX_PROMISES);
  }

  get hasWork(): boolean {
    return this.#tasks.length + this.#endings.length + this.#unsaved.size > 0;
  }

  get hasUnsaved(): boolean {
    return this.#unsaved.size > 0;
  }

  /** The number of running and waiting invocations, keyed by the name of the invoked logic. */
  get counts(): Backlog['sources'] {
    const counts = new Map(this.#slots.sources.map(({ name }) => [name, { running: 0, waiting: 0 }]));
    for (const { open } of this.#actors.values()) {
      for (const { source, phase } of open.values()) {
        const count = counts.get(source.name) ?? { running: 0, waiting: 0 };
        if (phase !== 'ended') count[phase === 'running' ? 'running' : 'waiting'] += 1;
        counts.set(source.name, count);
      }
    }
    return counts;
  }

  /**
   * Schedules the recovery of actors that previous owners left unfinished. They are loaded gradually, so that client
   * requests are not delayed.
   */
  recover(names: readonly string[]): void {
    if (names.length === 0) return;
    this.#unread = names.toReversed().concat(this.#unread);
    this.#tick();
  }

  /** Called when one of the actors passed to `recover` has been loaded and its recovery step has run. */
  onRecovered(): void {
    this.#reading -= 1;
  }

  /**
   * Reconciles an actor's running invocations with its committed row: stops those that are no longer in the row, and
   * starts the new ones.
   * @param result the result of the step that wrote the row
   */
  follow(name: string, row: ActorRow | null, { forCallbacks: events = [], live }: StepResult): void {
    if (row?.needsRecovery !== true && !this.#actors.has(name)) return;
    const wanted = new Map(listInvocations(row).map((child) => [child.key, child]));
    const actor =
      this.#actors.get(name) ??
      (wanted.size > 0 ? { name, open: new Map(), refs: new CommittedRefs() } : null);
    if (actor === null) return;
    const known = new Set(actor.open.keys());
    if (live !== undefined) this.#notifySubscribers(actor, live);
    // Order matters here. Deliver events before stopping, because an exit action may send a final event. Stop before
    // starting, because a new invocation may need a resource that the old one holds.
    for (const [key, event] of events) if (known.has(key)) this.#forwardEvent(actor.open.get(key), event);
    for (const open of actor.open.values()) if (!wanted.has(open.child.key)) this.#stop(open);
    this.#dispatch();
    for (const child of wanted.values()) {
      const open = actor.open.get(child.key);
      if (open === undefined) this.#add(actor, child, row as ActorRow);
      else if (open.phase === 'starting' && isSameAttempt(open.invocation, child.invocation))
        this.#start(open, row as ActorRow);
    }
    for (const [key, event] of events) if (!known.has(key)) this.#forwardEvent(actor.open.get(key), event);
    if (wanted.size === 0) this.#actors.delete(name);
    else this.#actors.set(name, actor);
    this.#dispatch();
  }

  /**
   * Runs the queued calls into user code, with the same deadline as a step.
   * @returns false if a call missed the deadline
   */
  work(): boolean {
    if (!this.hasWork) return true;
    for (const ending of this.#endings.splice(0)) ending();
    this.#dispatch();
    this.#flush();
    if (this.#tasks.length === 0) return true;
    const { sandbox, submit } = this.#host;
    const tasks = this.#tasks;
    let done = 0;
    const ended = sandbox.run((hasTime) => {
      for (const { open, attempt, run } of tasks) {
        const monitored = attempt?.monitored;
        sandbox.as(open.actor.name, monitored === undefined ? run : () => monitored.run(run));
        done += 1;
        if (!hasTime()) return;
      }
    }, true);
    const late = ended === 'in time' ? undefined : tasks[done];
    if (late !== undefined && ended === 'stalled' && late.stalls !== MAX_STALLS)
      late.stalls = (late.stalls ?? 0) + 1;
    else if (late !== undefined) {
      done += 1;
      const { actor, child } = late.open;
      const reason = `${formatName(actor.name)} fails in "${child.id}": it has not returned within its deadline of ${sandbox.deadlineMs} ms; let long work await something`;
      submit(actor.name, { type: 'suspend', reason });
    }
    this.#tasks = tasks.slice(done);
    return ended === 'in time';
  }

  /**
   * Prepares for a graceful shutdown. Stops starting invocations, and resets the crash counts of the running ones,
   * since they did not cause the shutdown.
   */
  release(): void {
    this.#isStopping = true;
    for (const { open } of this.#actors.values())
      for (const one of open.values()) if (one.phase !== 'waiting') this.#markSurvived(one);
    this.#flush();
  }

  /** Resets the crash counts of running invocations whose actors are being handed over to another process. */
  drain(): void {
    for (const one of this.#listMoving()) {
      if (one.phase !== 'waiting') this.#markSurvived(one);
    }
    this.#flush();
  }

  /** Schedules the cancellation of all invocations whose actors are being handed over to another process. */
  drop(): void {
    for (const one of this.#listMoving()) {
      this.#stop(one);
      this.#actors.delete(one.actor.name);
    }
    this.#dispatch();
  }

  #listMoving(): readonly OpenInvocation[] {
    return [...this.#actors.values()].flatMap(({ name, open }) =>
      this.#host.holds(name) ? [] : [...open.values()],
    );
  }

  /** Schedules the cancellation of all invocations, and prevents new ones from starting. */
  close(): void {
    this.#isStopping = true;
    this.#host.timers.clear('invocations');
    this.#tasks = this.#tasks.filter(({ attempt, isEnd }) => isEnd || attempt?.work !== undefined);
    for (const { open } of this.#actors.values()) for (const one of open.values()) this.#stop(one);
    this.#actors.clear();
    this.#unsaved.clear();
  }

  #add(actor: InvokingActor, child: ChildRecord & { invocation: Invocation }, row: ActorRow): void {
    const { types, epochOf, holds, wallMs, submit } = this.#host;
    const { invocation } = child;
    const source = types.findSource(actor.name, row, child);
    const open: OpenInvocation = {
      actor,
      child,
      source,
      invocation,
      phase: 'waiting',
      attempt: null,
      early: [],
      weight: 0,
    };
    actor.open.set(child.key, open);
    const { attempts, failures = 0, retryMs, isWaiting, sinceMs } = invocation;
    if (invocation.epoch === epochOf(actor.name) && !isWaiting) {
      if (!this.#isStopping && holds(actor.name) && this.#slots.take(source)) return this.#start(open, row);
      this.#save(open, { attempts: attempts - 1, isWaiting: true });
    } else if (retryMs !== undefined) {
      // Cap the wait at one full back-off period, in case the previous owner's clock was ahead of ours.
      return this.#backOff(open, Math.min(retryMs - wallMs(), computeBackoffMs(source, failures)));
    } else if (countCrashes(invocation) >= MAX_CRASHES) {
      const reason = `${formatName(actor.name)} fails in "${child.id}": ${MAX_CRASHES} owners have ended soon after they started it, so it may kill its process`;
      return submit(actor.name, { type: 'suspend', reason });
    } else if (probationWeight(invocation) > 1) return this.#addSuspect(open);
    this.#slots.enqueue(open, sinceMs);
  }

  /** Assigns free concurrency slots to waiting invocations, and records a new attempt for each. */
  #dispatch(): void {
    const { epochOf, holds, wake } = this.#host;
    const isInherited = ({ actor, invocation }: OpenInvocation) => invocation.epoch !== epochOf(actor.name);
    while (!this.#isStopping) {
      const open = this.#slots.next((one) => this.#budget > 0 || !isInherited(one));
      if (open === undefined) break;
      const { actor, invocation } = open;
      if (!holds(actor.name)) {
        this.#slots.release(open.source);
        continue;
      }
      if (this.#weight + probationWeight(invocation) > PROBATION.capacity) {
        this.#slots.release(open.source);
        this.#addSuspect(open);
        continue;
      }
      if (isInherited(open)) {
        this.#budget -= 1;
        this.#resuming.add(open);
        this.#tickSoon();
      }
      open.phase = 'starting';
      open.weight = probationWeight(invocation);
      this.#weight += open.weight;
      const [attempts, crashes] = [invocation.attempts + 1, countCrashes(invocation) || undefined];
      this.#save(open, {
        epoch: epochOf(actor.name),
        attempts,
        crashes,
        isWaiting: undefined,
        retryMs: undefined,
      });
    }
    if (this.hasWork) wake();
  }

  #tickSoon(): void {
    if (!this.#isTicking) this.#host.timers.set('invocations', RESUMING.tickMs, () => this.#tick());
    this.#isTicking = true;
  }

  #tick(): void {
    this.#isTicking = false;
    if (this.#isStopping) return;
    for (const name of this.#takeUnread()) this.#host.submit(name, { type: 'recover' });
    // Restart the invocations suspected of causing crashes last, after all actors have been loaded. Otherwise the same
    // invocations would be running at every unrelated crash, and would be blamed for it.
    for (let room = PROBATION.capacity - this.#weight; this.#unread.length === 0; ) {
      const next = this.#suspects.first;
      if (next === undefined) break;
      if (next.phase === 'waiting') {
        room -= probationWeight(next.invocation);
        if (room < 0) break;
        this.#slots.enqueue(next, this.#host.wallMs());
      }
      this.#suspects.takeFirst();
    }
    this.#budget = RESUMING.starts - this.#resuming.size;
    if (this.#unread.length + this.#suspects.size + this.#resuming.size > 0) this.#tickSoon();
    this.#dispatch();
  }

  #takeUnread(): readonly string[] {
    const names = this.#unread
      .splice(Math.max(0, this.#unread.length - (RESUMING.actors - this.#reading)))
      .filter((name) => this.#host.holds(name));
    this.#reading += names.length;
    return names.reverse();
  }

  #addSuspect(open: OpenInvocation): void {
    this.#suspects.add(countCrashes(open.invocation), open);
    this.#tickSoon();
  }

  #endProbation(open: OpenInvocation): void {
    this.#weight -= open.weight;
    open.weight = 0;
  }

  #markSurvived(open: OpenInvocation): void {
    this.#endProbation(open);
    if (open.invocation.crashes !== undefined) this.#save(open, { crashes: undefined });
  }

  #save(open: OpenInvocation, change: Partial<Invocation>): void {
    const { name } = open.actor;
    open.invocation = { ...open.invocation, ...change };
    this.#unsaved.set(name, (this.#unsaved.get(name) ?? new Map()).set(open.child.key, open.invocation));
    this.#host.wake();
  }

  #flush(): void {
    for (const [name, invocations] of this.#unsaved)
      this.#host.submit(name, { type: 'attempt', invocations });
    this.#unsaved.clear();
  }

  /** Starts an invocation. The attempt must already be committed and hold a concurrency slot. */
  #start(open: OpenInvocation, row: ActorRow): void {
    const { timers, types, wallMs, monitor } = this.#host;
    const { actor, child, source, invocation } = open;
    const attempt: Attempt = { monitored: monitor?.attempt(actor.name, child.key, source, invocation) };
    Object.assign(open, { phase: 'running', attempt });
    this.#resuming.delete(open);
    types.environment.onAttempt(actor.name, child.key);
    this.#queueCall(open, () => this.#startWork(open, attempt, row, wallMs()));
    for (const event of open.early.splice(0)) this.#forwardEvent(open, event);
    if (source.timeoutMs !== undefined) {
      timers.set(`delay ${child.key}`, types.environment.scaleDelay(source.timeoutMs), () => {
        const error = new Error(`${source.name} has not ended within ${source.timeoutMs} ms`);
        this.#settle(open, attempt, { error: Object.assign(error, { name: 'TimeoutError' }) }, 'timeout');
      });
    }
    if (invocation.crashes === undefined) return;
    const timer = `probation ${child.key}`;
    const survive = () => this.#markSurvived(open);
    // One more crash would suspend this actor. Start no other suspected invocation until this one has run for
    // `SURVIVED_MS`, or this one could be blamed for a crash that the other caused.
    if (invocation.crashes === MAX_CRASHES - 1) return timers.set(timer, SURVIVED_MS, survive);
    timers.set(timer, PROBATION.ms, () => {
      this.#endProbation(open);
      timers.set(timer, SURVIVED_MS - PROBATION.ms, survive);
    });
  }

  /**
   * Starts an invocation's user code in a private in-memory copy of the actor. Each event that the invocation sends
   * triggers a new step.
   */
  #startWork(open: OpenInvocation, attempt: Attempt, row: ActorRow, nowMs: number): void {
    const { actor, child, source } = open;
    const { types, timers } = this.#host;
    const context = this.#host.context(actor.name);
    const sendLater: StepContext['sendLater'] = (name, from, to, event) => {
      const isOwn = source.isPromise && from === child.key && to[1] === child.key;
      if (isOwn && event.type === xstate.RESOLVED) this.#settle(open, attempt, { output: event.data });
      else if (isOwn && event.type === xstate.REJECTED) this.#settle(open, attempt, { error: event.data });
      // A callback actor may run for days, so each event that it sends starts a new trace.
      else
        context.sendLater(
          name,
          from,
          to,
          event,
          source.isPromise ? attempt.monitored?.traceparent : undefined,
        );
    };
    const type = types.get(splitName(actor.name)[0]) as ActorType;
    const live = new LiveActor(types, type, actor.name, { ...context, sendLater });
    try {
      load(live, row);
    } catch (error) {
      // The actor cannot be loaded, so retrying is pointless. The step that receives this error will log the problem.
      return this.#settle(open, attempt, { error }, 'unreadable');
    }
    live.phase = 'ended';
    const self = live.findActor(child.key);
    const logic = self && live.children.get(self)?.logic;
    if (self === undefined || logic === undefined) return this.#defer(open, attempt, () => this.#end(open));
    attempt.work = types.environment.startWork({
      child,
      type,
      nowMs,
      timers,
      settle: (result) => this.#settle(open, attempt, result),
      startLogic() {
        actor.refs.connect(live, self);
        if (source.isPromise) xstate.identify(self, child.key, child.key);
        return xstate.startWork(self, logic);
      },
    });
  }

  /** Records an attempt's result and sends it to the machine, unless it is an error that will be retried. */
  #settle(
    open: OpenInvocation,
    attempt: Attempt,
    result: InvocationResult,
    why?: 'timeout' | 'unreadable',
  ): void {
    if (attempt.outcome !== undefined || open.attempt !== attempt) return;
    attempt.outcome = 'output' in result ? 'resolved' : why === 'timeout' ? why : 'rejected';
    if ('error' in result) attempt.error = result.error;
    const { actor, child, source, invocation } = open;
    const finish = (last: InvocationResult) => {
      const { sendLater } = this.#host.context(actor.name);
      sendLater(
        actor.name,
        child.key,
        [actor.name, child.key],
        endOfInvocation(last),
        attempt.monitored?.traceparent,
      );
      this.#defer(open, attempt, () => this.#end(open));
    };
    const retries = Math.min(source.retries ?? 0, this.#host.types.environment.maxRetries);
    if ('output' in result || why === 'unreadable' || (invocation.failures ?? 0) >= retries)
      return finish(result);
    const run = () => {
      try {
        if (source.retryIf !== undefined && !source.retryIf(result.error)) return finish(result);
        const text = describeError(result.error).slice(0, MAX_ERROR_LENGTH);
        this.#defer(open, attempt, () => this.#retry(open, text));
      } catch (error) {
        finish({ error });
      }
    };
    this.#defer(open, attempt, () => this.#tasks.push({ open, attempt: null, run }));
  }

  /** Schedules `run` to be called outside the sandbox. The call is skipped if the attempt has ended by then. */
  #defer(open: OpenInvocation, attempt: Attempt, run: () => void): void {
    const { sandbox, wake } = this.#host;
    this.#endings.push(() => (open.attempt === attempt ? run() : undefined));
    sandbox.as(null, wake);
  }

  #retry(open: OpenInvocation, error: string): void {
    const failures = (open.invocation.failures ?? 0) + 1;
    // Add jitter so that invocations that failed together do not all retry at once.
    const share = 0.5 + ((hash(failures, open.child.key) >>> 8) % 1000) / 2000;
    const ms = Math.ceil(
      this.#host.types.environment.scaleDelay(share * computeBackoffMs(open.source, failures)),
    );
    const retryMs = this.#host.wallMs() + ms;
    this.#end(open);
    this.#host.monitor?.retry(open.source.name);
    this.#host.timers.clear(`probation ${open.child.key}`);
    this.#endProbation(open);
    this.#save(open, { failures, error, retryMs, isWaiting: true, crashes: undefined });
    this.#backOff(open, ms);
  }

  #backOff(open: OpenInvocation, ms: number): void {
    const { timers, wallMs } = this.#host;
    open.phase = 'waiting';
    timers.set(`delay ${open.child.key}`, Math.max(0, ms), () => {
      this.#slots.enqueue(open, wallMs());
      this.#dispatch();
    });
  }

  /** Notifies an actor's subscribers of a committed step. Subscribers are user code, so they run in the sandbox. */
  #notifySubscribers({ name, open: all, refs }: InvokingActor, live: LiveActor): void {
    const [open] = all.values();
    const onError = (error: unknown) =>
      this.#host.notify({
        kind: 'failed actor',
        actor: name,
        text: `${formatName(name)} has a subscriber that fails: ${describeError(error)}`,
      });
    if (open !== undefined)
      this.#tasks.push({ open, attempt: open.attempt, run: () => refs.advance(live, onError) });
  }

  #forwardEvent(open: OpenInvocation | undefined, event: AnyEventObject): void {
    if (open === undefined || open.phase === 'ended') return;
    const { attempt } = open;
    if (attempt === null) open.early.push(event);
    else this.#queueCall(open, () => attempt.work?.receive(event));
  }

  /**
   * Queues a call into an invocation's user code. If the call throws, the invocation fails with that error, as in
   * XState.
   */
  #queueCall(open: OpenInvocation, call: () => void): void {
    const attempt = open.attempt as Attempt;
    const run = () => {
      try {
        call();
      } catch (error) {
        this.#settle(open, attempt, { error });
      }
    };
    this.#tasks.push({ open, attempt, run });
  }

  /**
   * Releases the invocation's concurrency slot, and queues a call to stop it. A pending promise has its signal aborted.
   */
  #end(open: OpenInvocation): void {
    const { actor, child, source, phase, attempt } = open;
    Object.assign(open, { phase: 'ended', attempt: null });
    this.#host.timers.clear(`delay ${child.key}`);
    this.#resuming.delete(open);
    if (phase === 'waiting') this.#slots.remove(open);
    else if (phase !== 'ended') this.#slots.release(source);
    const run = () => {
      try {
        attempt?.work?.stop();
      } catch (error) {
        const text = `${formatName(actor.name)} fails to stop "${child.id}": ${describeError(error)}`;
        this.#host.notify({ kind: 'failed actor', actor: actor.name, text });
      }
      attempt?.monitored?.end(attempt.outcome ?? 'stopped', attempt.error);
    };
    if (attempt !== null) this.#tasks.push({ open, attempt, run, isEnd: true });
  }

  #stop(open: OpenInvocation): void {
    open.actor.open.delete(open.child.key);
    this.#unsaved.get(open.actor.name)?.delete(open.child.key);
    this.#host.timers.clear(`probation ${open.child.key}`);
    this.#endProbation(open);
    this.#end(open);
  }
}

function isSameAttempt(a: Invocation, b: Invocation): boolean {
  return a.epoch === b.epoch && a.attempts === b.attempts && a.isWaiting === b.isWaiting;
}

/**
 * Returns the number of consecutive process crashes attributed to an invocation. If the previous owner left the
 * invocation running, that counts as one more crash.
 */
function countCrashes({ crashes = 0, isWaiting }: Invocation): number {
  return isWaiting ? crashes : crashes + 1;
}

function probationWeight(invocation: Invocation): number {
  return PROBATION.weights[countCrashes(invocation)] ?? 0;
}

/** Builds the XState event that resolves or rejects an invoked child with the given result. */
export function endOfInvocation(result: InvocationResult): AnyEventObject {
  return 'output' in result
    ? { type: xstate.RESOLVED, data: result.output }
    : { type: xstate.REJECTED, data: result.error };
}
