import type { AnyEventObject } from 'xstate';
import { REJECTED, RESOLVED } from '../../../core/xstate/events.ts';
import type { ActorRow } from '../../wire/actor-changes.ts';
import type { ActorType } from '../model/actor-types.ts';
import { Capture } from '../model/capture.ts';
import { ChildIndex } from '../model/details.ts';
import type { InvocationResult } from '../model/environment.ts';
import { type ChildRecord, parseDetails, splitName } from '../model/record.ts';
import {
  computeConcurrencyKey,
  computeNamedDelayMs,
  type DefinedSource,
  describeSource,
  type SlotRequest,
  WrongDelayType,
} from '../model/sources.ts';
import { describeError } from '../model/values.ts';
import * as xstate from '../model/xstate.ts';
import type { AttemptOutcome, TracedAttempt } from '../step/actor-monitor.ts';
import { LiveActor, type LiveChild } from '../step/live-actor.ts';
import { formatName } from '../step/refusals.ts';
import { bindActorToRow, load } from '../step/restore.ts';
import type { InvocationUpdate } from '../step/result.ts';
import { save } from '../step/save.ts';
import { isCurrent } from '../step/show.ts';
import { createIdleContext, type StepContext } from '../step/step-context.ts';
import { CommittedRefs } from './committed-refs.ts';
import type { RunnerDependencies } from './ports.ts';
import { ProgressEncoder } from './progress.ts';
import type { AttemptOrder, ExecutorReport } from './protocol.ts';

type AttemptsDependencies = RunnerDependencies & {
  createContext(epoch: string, token: string): StepContext;
  report(report: ExecutorReport): void;
  /** Queues a call into an actor's user code. */
  enqueue(actor: string, run: () => void): void;
};

/** An actor that has open invocations as of its latest commit. */
type InvokingActor = {
  readonly refs: CommittedRefs;
  readonly progress: ProgressEncoder;
  /** The running attempts, keyed by invocation key. */
  readonly running: Map<string, Attempt>;
  /** Events buffered for callback actors that have not started yet, keyed by invocation key. */
  readonly bufferedEvents: Map<string, EarlyEvents>;
  /** The keys of the callbacks that have failed, until that is committed. They get no further events. */
  readonly failedCallbacks: Set<string>;
};

type EarlyEvents = Pick<InvocationUpdate, 'rows'> & { readonly events: Capture<AnyEventObject>[] };

type Attempt = {
  readonly order: Omit<AttemptOrder, 'row'>;
  readonly actor: InvokingActor;
  readonly source: DefinedSource;
  readonly traced: TracedAttempt | undefined;
  work?: xstate.Work;
  /** The outcome of the attempt, or undefined while it is running. */
  outcome?: AttemptOutcome;
  error?: unknown;
  /** Set if the machine gets the attempt's own result. As in XState, its code may then still send events. */
  isFinal?: boolean;
  /** Set once the attempt has sent too many events, or a late one. Its further events are dropped. */
  isMuted?: true;
};

const MAX_ERROR_LENGTH = 500;

/**
 * Runs the user's invoked promises, callbacks and observables inside the executor. An attempt is one run of such an
 * invocation. The node (`Invocations`) decides when each attempt starts and stops.
 */
export class Attempts {
  readonly #deps: AttemptsDependencies;
  readonly #actors = new Map<string, InvokingActor>();
  readonly #attempts = new Map<number, Attempt>();
  /**
   * Maps each row that earlier code has stored to its upgraded form. Many attempts can start from one row, and each
   * would otherwise upgrade it again.
   */
  readonly #upgradedRows = new WeakMap<ActorRow, ActorRow>();
  /**
   * The id of the latest attempt that the executor has started by itself. These ids are negative, so they never collide
   * with the node's.
   */
  #lastLocalId = 0;

  constructor(deps: AttemptsDependencies) {
    this.#deps = deps;
  }

  /**
   * Tells an actor's running invocations about a committed step: subscribers get the new snapshots, and callback actors
   * get the events sent to them.
   * @param isInvoking whether the actor still has unfinished invocations
   */
  follow(name: string, isInvoking: boolean, update: InvocationUpdate | undefined): void {
    const { live = null, forCallbacks = [], rows = [], ended = [] } = update ?? {};
    const actor = this.#getActor(name);
    const onError = (error: unknown) =>
      this.#reportProblem(name, `has a subscriber that fails: ${describeError(error)}`);
    if (live !== null) this.#deps.enqueue(name, () => actor.refs.advance(live, onError));
    for (const [key, event] of forCallbacks) {
      const attempt = actor.running.get(key);
      if (attempt !== undefined) this.#forward(attempt, event);
      else if (actor.bufferedEvents.has(key)) actor.bufferedEvents.get(key)?.events.push(event);
      else if (!actor.failedCallbacks.has(key)) actor.bufferedEvents.set(key, { rows, events: [event] });
    }
    for (const key of isInvoking ? ended : actor.bufferedEvents.keys()) {
      this.#deliverLastEvents(name, actor, key);
      actor.bufferedEvents.delete(key);
      actor.failedCallbacks.delete(key);
    }
    if (!isInvoking) this.#actors.delete(name);
  }

  /** Returns what the node needs to give these invocations of a row their slots, by invocation key. */
  requestSlots(name: string, row: ActorRow, invocations: readonly ChildRecord[]): Map<string, SlotRequest> {
    const { types, sandbox, wallMs } = this.#deps;
    const children = ChildIndex.of(parseDetails(row, name));
    let live: LiveActor | undefined;
    const request = (child: ChildRecord): SlotRequest => {
      const defined = types.findSource(name, children, child);
      const source = describeSource(defined);
      if (!source.isKeyed) return { source };
      try {
        live ??= this.#copyActor(name, row, { ...createIdleContext(wallMs()), chargeTo: sandbox.chargeTo });
        const loaded = live.loadChild(child.key)!;
        return { source, concurrencyKey: live.runAs('user', () => this.#computeKey(defined, loaded)) };
      } catch (error) {
        return { source, keyProblem: describeError(error).slice(0, MAX_ERROR_LENGTH) };
      }
    };
    return new Map(invocations.map((child) => [child.key, request(child)]));
  }

  start({ row, ...order }: AttemptOrder): void {
    const { types, tracer } = this.#deps;
    const { id, name, child, invocation } = order;
    const actor = this.#getActor(name);
    const source = types.findSource(name, ChildIndex.of(parseDetails(row, name)), child);
    const traced = tracer?.attempt(name, child.key, source.name, invocation);
    const attempt: Attempt = { order, actor, source, traced };
    this.#attempts.set(id, attempt);
    actor.running.set(child.key, attempt);
    this.#enqueueCall(attempt, () => {
      this.#startWork(attempt, row);
      if (source.rate !== undefined) this.#deps.report({ type: 'begun', id });
    });
    for (const event of actor.bufferedEvents.get(child.key)?.events ?? []) this.#forward(attempt, event);
    actor.bufferedEvents.delete(child.key);
  }

  /** Stops an attempt once the calls already queued for it have run. A pending promise has its signal aborted. */
  stop(id: number): void {
    const attempt = this.#attempts.get(id);
    if (attempt === undefined) return;
    const { name, child } = attempt.order;
    this.#attempts.delete(id);
    if (attempt.actor.running.get(child.key) === attempt) attempt.actor.running.delete(child.key);
    this.#deps.enqueue(name, () => {
      attempt.outcome ??= 'stopped';
      this.#deps.timers.clear(`timeout ${id}`);
      try {
        attempt.work?.stop();
      } catch (error) {
        this.#reportProblem(name, `fails to stop "${child.id}": ${describeError(error)}`);
      }
      attempt.traced?.end(attempt.outcome, attempt.error);
    });
  }

  /** Drops all further events of an invocation's running attempt, so that the actor gets none after a gap. */
  mute(name: string, key: string): void {
    const attempt = this.#actors.get(name)?.running.get(key);
    if (attempt !== undefined) attempt.isMuted = true;
  }

  /** Stops all attempts, including those that are queued and have not started yet. */
  close(): void {
    for (const [id, attempt] of this.#attempts) {
      attempt.outcome ??= 'stopped';
      this.stop(id);
    }
  }

  /** Runs a callback that ends before the node has restarted it, just long enough to pass it the waiting events. */
  #deliverLastEvents(name: string, { bufferedEvents }: InvokingActor, key: string): void {
    for (const row of bufferedEvents.get(key)?.rows ?? []) {
      const child = ChildIndex.of(parseDetails(row, name)).get(key);
      if (child?.invocation === undefined) continue;
      const { invocation } = child;
      const id = --this.#lastLocalId;
      this.start({ id, name, epoch: invocation.epoch, token: key, row, child, invocation });
      return this.stop(id);
    }
  }

  #getActor(name: string): InvokingActor {
    return this.#actors.getOrInsertComputed(name, () => ({
      refs: new CommittedRefs(),
      progress: new ProgressEncoder(this.#deps.types.codec, (problem) => this.#reportProblem(name, problem)),
      running: new Map(),
      bufferedEvents: new Map(),
      failedCallbacks: new Set(),
    }));
  }

  /**
   * Starts an invocation's user code in a private in-memory copy of the actor, which loads only what the invocation uses.
   * Each event that the invocation sends triggers a new step.
   */
  #startWork(attempt: Attempt, row: ActorRow): void {
    const { order, actor, source, traced } = attempt;
    const { name, child } = order;
    const { types, timers } = this.#deps;
    const context = this.#deps.createContext(order.epoch, order.token);
    const sendLater: StepContext['sendLater'] = (sender, from, to, event) => {
      if (attempt.isMuted) return;
      const isOwnResult = source.isPromise && from === child.key && to[1] === child.key;
      if (isOwnResult && event.type === RESOLVED) return this.#settle(attempt, { output: event.data });
      if (isOwnResult && event.type === REJECTED) return this.#settle(attempt, { error: event.data });
      if (isAbandoned(attempt)) {
        attempt.isMuted = true;
        return context.log(name, `it ignores ${event?.type} from an attempt of "${child.id}" that has ended`);
      }
      // A callback actor may run for days, so each event that it sends starts a new trace.
      context.sendLater(
        sender,
        from,
        to,
        event,
        source.isPromise ? { traceparent: traced?.traceparent } : undefined,
      );
    };
    const type = types.get(splitName(name)[0])!;
    let live: LiveActor;
    let loaded: LiveChild | undefined;
    try {
      live = this.#copyActor(name, row, { ...context, sendLater });
      loaded = live.loadChild(child.key);
      if (loaded !== undefined && order.keyProblem !== undefined) {
        // The node has only the text of the error. The function throws it again, unless it is not pure.
        this.#computeKey(source, loaded);
        throw new Error(order.keyProblem);
      }
    } catch (error) {
      // The actor cannot be loaded, or the invocation has no concurrency key, so retrying is pointless.
      attempt.outcome = 'rejected';
      attempt.error = error;
      return this.#finish(attempt, { error });
    }
    if (loaded === undefined) return this.#deps.report({ type: 'settled', id: order.id, outcome: 'stopped' });
    const { actor: self, logic } = loaded;
    if (source.timeoutMs !== undefined) this.#startTimeout(attempt, source.timeoutMs);
    attempt.work = types.environment.startWork({
      child,
      type,
      nowMs: context.nowMs,
      timers,
      settle: (result) => this.#settle(attempt, result),
      startLogic: () => {
        // Subscribe before `connect`. Afterwards, this listener would also receive the events of earlier attempts that
        // ignore their abort signal.
        self.on('*', (event) => this.#reportProgress(attempt, event));
        actor.refs.connect(live, self);
        if (source.isPromise) xstate.identify(self, child.key, child.key);
        return xstate.startWork(self, logic);
      },
    });
  }

  #reportProgress({ order, actor, outcome }: Attempt, emitted: AnyEventObject): void {
    if (outcome !== undefined) return;
    const event = actor.progress.encode(emitted, this.#deps.nowMs());
    if (event !== null) this.#deps.report({ type: 'progress', id: order.id, event });
  }

  /** Returns a private in-memory copy of an actor, which loads each of its parts on first use. */
  #copyActor(name: string, row: ActorRow, context: StepContext): LiveActor {
    const { types } = this.#deps;
    const type = types.get(splitName(name)[0])!;
    const live = new LiveActor(types, type, name, context);
    bindActorToRow(live, this.#upgradeRow(type, name, row));
    return live;
  }

  #computeKey(source: DefinedSource, { actor }: LiveChild): string {
    const { types, wallMs } = this.#deps;
    const compute = () => computeConcurrencyKey(source, xstate.snapshotOf(actor).input);
    return types.environment.runStep(wallMs(), () => actor.sessionId, compute);
  }

  #upgradeRow(type: ActorType, name: string, row: ActorRow): ActorRow {
    const { types, wallMs } = this.#deps;
    const cached = this.#upgradedRows.get(row);
    if (cached !== undefined) return cached;
    if (isCurrent(types, name, row)) return row;
    const live = new LiveActor(types, type, name, createIdleContext(wallMs()));
    load(live, row);
    const upgraded = save(live);
    this.#upgradedRows.set(row, upgraded);
    return upgraded;
  }

  #startTimeout(attempt: Attempt, timeoutMs: number): void {
    const { timers, types } = this.#deps;
    timers.set(`timeout ${attempt.order.id}`, types.environment.scaleDelay(timeoutMs), () => {
      const error = new Error(`${attempt.source.name} timed out after ${timeoutMs} ms`);
      this.#settle(attempt, { error: Object.assign(error, { name: 'TimeoutError' }) }, 'timeout');
    });
  }

  /** Records an attempt's result and sends it to the machine, unless it is an error that will be retried. */
  #settle(attempt: Attempt, result: InvocationResult, failure: AttemptOutcome = 'rejected'): void {
    if (attempt.outcome !== undefined) return;
    if ('output' in result) {
      attempt.outcome = 'resolved';
      return this.#finish(attempt, result);
    }
    attempt.outcome = failure;
    attempt.error = result.error;
    const { order, source } = attempt;
    const retries = Math.min(source.retries ?? 0, this.#deps.types.environment.maxRetries);
    if ((order.invocation.failures ?? 0) >= retries) return this.#finish(attempt, result);
    const captured = new Capture(result.error, this.#deps.types.codec);
    this.#deps.enqueue(order.name, () => {
      try {
        const error = captured.restore();
        if (source.retryIf !== undefined && !source.retryIf(error)) return this.#finish(attempt, { error });
        const retriedError = describeError(error).slice(0, MAX_ERROR_LENGTH);
        const delayMs = this.#findNamedDelayMs(attempt, error);
        this.#deps.report({ type: 'settled', id: order.id, outcome: failure, retriedError, delayMs });
      } catch (error) {
        this.#finish(attempt, { error });
      }
    });
  }

  /** Returns the delay that the source's `backoffMs` names for an error, or undefined for the usual back-off. */
  #findNamedDelayMs(
    { order: { name, child, invocation }, source }: Attempt,
    error: unknown,
  ): number | undefined {
    const { types, wallMs } = this.#deps;
    const number = (invocation.failures ?? 0) + 1;
    try {
      const compute = () => computeNamedDelayMs(source, error, number);
      return types.environment.runStep(wallMs(), () => `${child.key} ${number}`, compute);
    } catch (problem) {
      if (problem instanceof WrongDelayType) {
        this.#reportProblem(name, `does not retry "${child.id}": ${problem.message}`);
        throw problem;
      }
      const reason = describeError(problem).slice(0, MAX_ERROR_LENGTH);
      this.#reportProblem(
        name,
        `uses the usual backoff, because backoffMs of ${source.name} fails: ${reason}`,
      );
      return undefined;
    }
  }

  #finish(attempt: Attempt, result: InvocationResult): void {
    const { order, actor, outcome = 'stopped', traced } = attempt;
    const { id, name, child, epoch, token } = order;
    const { sendLater } = this.#deps.createContext(epoch, token);
    attempt.isFinal = outcome !== 'timeout';
    if (order.invocation.kind === 'callback' && this.#attempts.has(id)) actor.failedCallbacks.add(child.key);
    sendLater(name, child.key, [name, child.key], endOfInvocation(result), {
      traceparent: traced?.traceparent,
    });
    this.#deps.report({ type: 'settled', id, outcome });
  }

  #forward(attempt: Attempt, event: Capture<AnyEventObject>): void {
    this.#enqueueCall(attempt, () => attempt.work?.receive(event.restore()));
  }

  /** Queues a call into an attempt's user code. If the call throws, the attempt fails with that error, as in XState. */
  #enqueueCall(attempt: Attempt, call: () => void): void {
    this.#deps.enqueue(attempt.order.name, () => {
      if (attempt.outcome !== undefined) return;
      try {
        if (attempt.traced === undefined) call();
        else attempt.traced.run(call);
      } catch (error) {
        this.#settle(attempt, { error });
      }
    });
  }

  #reportProblem(actor: string, problem: string): void {
    this.#deps.report({
      type: 'notice',
      kind: 'failed actor',
      actor,
      text: `${formatName(actor)} ${problem}`,
    });
  }
}

/** Reports whether an attempt has timed out, was stopped, or has failed and is retried. */
function isAbandoned(attempt: Attempt): boolean {
  return attempt.outcome !== undefined && !attempt.isFinal;
}

/** Builds the XState event that resolves or rejects an invoked child with the given result. */
export function endOfInvocation(result: InvocationResult): AnyEventObject {
  return 'output' in result
    ? { type: RESOLVED, data: result.output }
    : { type: REJECTED, data: result.error };
}
