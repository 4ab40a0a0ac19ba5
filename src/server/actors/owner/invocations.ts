import type { ExecutorEnding, ExecutorTask } from '../../../../machines/server/index.ts';
import { invariant } from '../../../../machines/util/index.ts';
import { hash } from '../../../core/util/index.ts';
import type { ActorRow } from '../../wire/actor-changes.ts';
import type { ActorReport, StepReport } from '../executor/protocol.ts';
import { type ChildRecord, type Invocation, listInvocations } from '../model/record.ts';
import { computeBackoffMs, MAX_PROMISES, type SlotRequest, type Source } from '../model/sources.ts';
import type { AttemptOutcome } from '../step/actor-monitor.ts';
import type { Edit } from '../step/cause.ts';
import { formatName } from '../step/refusals.ts';
import { Arrivals } from './arrivals.ts';
import { CrashPolicy } from './crash-policy.ts';
import {
  buildPermitRequest,
  hasRate,
  type InvokingActor,
  isLimited,
  isSameAttempt,
  joinsEnd,
  type OpenInvocation,
  rankOf,
  showKey,
} from './open-invocation.ts';
import type { Permits } from './permits.ts';
import type { Backlog, OwnerDependencies } from './ports.ts';
import { countCrashes, isSuspect, MAX_CRASHES, Probation } from './probation.ts';
import { computeTransitMs, Rates, type StartLog } from './rates.ts';
import { Recovery } from './recovery.ts';
import { Slots } from './slots.ts';
import { type Handover, type RunningPromise, WindDown } from './wind-down.ts';

type InvocationsDependencies = OwnerDependencies & {
  readonly permits: Permits | undefined;
  readonly startLog: StartLog | undefined;
  epochOf(name: string): string;
  holds(name: string): boolean;
  /** Whether the actor has jobs that are not committed yet. */
  isBusy(name: string): boolean;
  submit(name: string, cause: Edit | { readonly type: 'recover' }): void;
};

/**
 * Decides when the executor starts and stops promises, callbacks and observables. An invocation starts after the step that invoked it commits, and is
 * restarted after every failover until its result is committed. It therefore runs at least once, always with the same
 * idempotency key.
 *
 * Every attempt is committed before it starts. The invoking step records the first attempt, so the common case needs no
 * extra commit. If no concurrency slot is free for that attempt, a later commit decrements the attempt count again.
 */
export class Invocations {
  readonly #deps: InvocationsDependencies;
  readonly #actors = new Map<string, InvokingActor>();
  readonly #slots: Slots<OpenInvocation>;
  /** These two are null where permits do their work for all owners. */
  readonly #rates: Rates | null = null;
  readonly #arrivals: Arrivals | null = null;
  readonly #probation: Probation;
  readonly #recovery: Recovery;
  /** Updated invocation records that still need to be saved, keyed by actor name and then by invocation key. */
  readonly #unsaved = new Map<string, Map<string, Invocation>>();
  /** The invocations that are running in the executor, keyed by attempt id. */
  readonly #running = new Map<number, OpenInvocation>();
  /** Interns the `Source` objects that the executor reports, because `#slots` tells sources apart by identity. */
  readonly #sources = new Map<string, Source>();
  /** The sources with a rate whose first attempts have had their time in the present executor. */
  readonly #warmSources = new Set<Source>();
  readonly #windDown = new WindDown();
  readonly #crashPolicy: CrashPolicy;
  /** The invocations that may not start yet, because their actor is moving or `#crashPolicy` holds it back. */
  readonly #parked = new Set<OpenInvocation>();
  /** The open promises that an executor has lost, and those among them that more than one has. */
  readonly #lostPromises = new WeakSet<OpenInvocation>();
  #repeatedPromises: OpenInvocation[] = [];
  #isStopping = false;

  constructor(deps: InvocationsDependencies) {
    this.#deps = deps;
    this.#slots = new Slots(
      deps.maxPromises ?? MAX_PROMISES,
      (source) => this.#crashPolicy.limitOf(source),
      (source, key) => this.#rates?.hasRoom(source, key) ?? true,
    );
    if (deps.permits === undefined) {
      this.#arrivals = new Arrivals(deps.wallMs());
      this.#rates = new Rates({
        ...deps,
        onRoom: (rateId, key) => {
          this.#slots.review(rateId, key);
          this.#dispatch();
        },
      });
    }
    this.#probation = new Probation(deps.timers);
    this.#recovery = new Recovery({
      timers: deps.timers,
      holds: (name) => deps.holds(name),
      load: (name) => deps.submit(name, { type: 'recover' }),
      isStopping: () => this.#isStopping,
      hasSuspects: () => this.#probation.hasSuspects,
      restartSuspects: () => {
        for (const open of this.#probation.takeSuspects()) this.#enqueue(open, deps.wallMs());
      },
      dispatch: () => this.#dispatch(),
      onFinished: () => {
        this.#placeArrivals();
        deps.permits?.onRecovered();
      },
    });
    this.#crashPolicy = new CrashPolicy({
      ...deps,
      hasWork: (name) => this.#actors.has(name) || deps.isBusy(name),
      isThrottled: () => this.#slots.isThrottled,
      onRelease: () => this.#unpark(),
    });
    deps.permits?.listen({
      isRecovering: () => this.#recovery.isAwaiting,
      onGranted: (name, key) => {
        const open = this.#actors.get(name)?.open.get(key);
        if (!open?.awaitsPermit) return;
        this.#enqueue(open);
        this.#dispatch();
      },
    });
  }

  /** Reports whether the actor has invocations that this owner runs or will run. */
  has(name: string): boolean {
    return this.#actors.has(name);
  }

  /** Whether the rate of an invocation allows no start now. Undefined unless this owner counts its starts. */
  isRateUsedUp(name: string, key: string): boolean | undefined {
    const open = this.#actors.get(name)?.open.get(key);
    if (open === undefined || this.#rates === null) return undefined;
    // An attempt that is about to be committed has passed both limits.
    return !open.holdsStart && !this.#rates.hasRoom(open.source, open.concurrencyKey ?? null);
  }

  /** Whether a promise that more than one executor has lost still has no committed result. */
  hasRepeatedPromise(): boolean {
    const isOver = ({ actor, child }: OpenInvocation) => !actor.open.has(child.key);
    while (this.#repeatedPromises.length > 0 && isOver(this.#repeatedPromises.at(-1)!))
      this.#repeatedPromises.pop();
    return this.#repeatedPromises.length > 0;
  }

  get hasUnsaved(): boolean {
    return this.#unsaved.size > 0;
  }

  /** The number of running and waiting invocations, keyed by the name of the invoked logic. */
  get counts(): Backlog['sources'] {
    const counts = new Map(this.#sources.values().map(({ name }) => [name, { running: 0, waiting: 0 }]));
    for (const { open } of this.#actors.values()) {
      for (const { source, phase } of open.values()) {
        const count = counts.getOrInsert(source.name, { running: 0, waiting: 0 });
        if (phase !== 'ended') count[phase === 'running' ? 'running' : 'waiting'] += 1;
      }
    }
    return counts;
  }

  /** @see Recovery.add */
  recover(names: readonly string[]): void {
    this.#recovery.add(names);
  }

  /** @see Recovery.onLoaded */
  onRecovered(): void {
    this.#recovery.onLoaded();
  }

  /** @see Recovery.stopAwaiting */
  stopAwaiting(name: string): void {
    this.#recovery.stopAwaiting(name);
  }

  /** Lets other invocations pass those of an actor that can take no step for an unknown time. */
  onBlocked(name: string): void {
    this.stopAwaiting(name);
    for (const open of this.#actors.get(name)?.open.values() ?? []) {
      if (!open.keepsSlot) continue;
      this.#endAttempt(open);
      this.#releasePermit(open);
      this.#dispatch();
    }
  }

  /**
   * Requests the permits for the invocations that an uncommitted step has created. They then have their places in the
   * queue before a client learns of the step, and sends the next job to another owner.
   * @param isExternal whether an event from SQL has caused the step. Its invocations have the time of that call
   */
  requestPermits(
    name: string,
    row: ActorRow | null,
    { sources, timeMs }: Pick<StepReport, 'sources' | 'timeMs'>,
    isExternal: boolean,
  ): void {
    const { permits, epochOf } = this.#deps;
    if (permits === undefined || sources === undefined || ![...sources.values()].some(isLimited)) return;
    for (const { key, invocation } of listInvocations(row, name)) {
      const request = sources.get(key);
      if (request === undefined || !isLimited(request) || this.#actors.get(name)?.open.has(key)) continue;
      if (invocation.epoch !== epochOf(name) || invocation.isWaiting) continue;
      // A resumed invocation is older than its step.
      const clock = isExternal ? 'store' : invocation.sinceMs < timeMs ? 'owner' : 'now';
      permits.request(buildPermitRequest(name, key, request, { rank: invocation.sinceMs, clock }));
    }
  }

  /**
   * Reconciles an actor's running invocations with its committed row: stops those that are no longer in the row, and
   * starts the new ones.
   * @param report the result of the step that wrote the row
   * @param step the id of that step if the executor still keeps its result, and otherwise null
   */
  follow(
    name: string,
    row: ActorRow | null,
    { sources }: Pick<StepReport, 'sources'>,
    step: number | null,
  ): void {
    if (row?.needsRecovery !== true && step === null && !this.#actors.has(name)) return;
    const committed = listInvocations(row, name);
    const actor: InvokingActor = this.#actors.get(name) ?? { name, index: 0, open: new Map(), commits: 0 };
    actor.commits += 1;
    const unstarted = committed.filter(({ key }) => {
      const open = actor.open.get(key);
      if (open !== undefined) open.seenInCommit = actor.commits;
      return open === undefined || open.phase === 'starting';
    });
    const ended = [...actor.open.values()].filter(({ seenInCommit }) => seenInCommit !== actor.commits);
    // Order matters here. Deliver events before stopping, because an exit action may send a final event. Stop before
    // starting, because a new invocation may need a resource that the old one holds.
    this.#deps.executor.send({ type: 'follow', name, isInvoking: committed.length > 0, step });
    for (const open of ended) this.#removeInvocation(open);
    this.#dispatch();
    for (const child of unstarted) {
      const open = actor.open.get(child.key);
      const request = sources?.get(child.key);
      // It is missing if the row was written without a step. The actor's recovery step adds the invocation later.
      if (open === undefined && request !== undefined) this.#addInvocation(actor, child, row!, request);
      else if (open?.phase === 'starting' && isSameAttempt(open.invocation, child.invocation))
        this.#start(open, row!);
    }
    if (actor.open.size === 0) this.#actors.delete(name);
    else this.#actors.set(name, actor);
    this.#dispatch();
    this.#deps.wake();
  }

  /** Queues the jobs that save changed attempt counters. */
  work(): void {
    this.#rates?.write();
    for (const [name, invocations] of this.#unsaved)
      this.#deps.submit(name, { type: 'attempt', invocations });
    this.#unsaved.clear();
  }

  /** Reports whether the invocation `key` is a promise that a previous owner of the actor had already started. */
  isInheritedPromise(name: string, key: string | null): boolean {
    const open = key === null ? undefined : this.#actors.get(name)?.open.get(key);
    return open?.isInherited === true && open.source.isPromise;
  }

  /** Records the index of an actor's latest committed step, which its progress events carry. */
  noteStep(name: string, index: number): void {
    const actor = this.#actors.get(name);
    if (actor !== undefined && index > actor.index) actor.index = index;
  }

  onProgress({ id, event }: Extract<ActorReport, { type: 'progress' }>): void {
    const open = this.#running.get(id);
    if (open === undefined) return;
    const { actor, child, invocation } = open;
    const { key } = child;
    const { attempts: attempt } = invocation;
    open.mark =
      open.mark === null
        ? { attemptId: `${(hash(0, key) >>> 0).toString(36)}-${attempt}`, attempt, position: 0 }
        : { ...open.mark, position: open.mark.position + 1 };
    this.#deps.publishProgress?.({ name: actor.name, index: actor.index, key, mark: open.mark, event });
  }

  /** Begins the period of an attempt's start once its request has had time to arrive, unless the attempt ends earlier. */
  onBegun({ id }: Extract<ActorReport, { type: 'begun' }>): void {
    const open = this.#running.get(id);
    if (!open?.holdsStart) return;
    const { timers, types } = this.#deps;
    const periodMs = types.environment.scaleDelay(open.source.rate!.periodMs);
    const ms = computeTransitMs(periodMs, !this.#warmSources.has(open.source));
    timers.set(`delay ${open.child.key}`, Math.ceil(ms), () => this.#beginPeriod(open));
  }

  onSettled({ id, outcome, retriedError, delayMs }: Extract<ActorReport, { type: 'settled' }>): void {
    const open = this.#running.get(id);
    if (open === undefined) return;
    this.#endAttempt(open, outcome, isLimited(open) && outcome !== 'stopped');
    if (!open.keepsSlot) this.#releasePermit(open);
    // A shutdown may have caused the failure, so it counts as no retry. The next owner still keeps a named delay.
    if (retriedError !== undefined && !this.#deps.executor.isDraining)
      this.#retry(open, retriedError, delayMs);
    else if (delayMs !== undefined) this.#postpone(open, delayMs, { error: retriedError });
    this.#dispatch();
  }

  /**
   * Restarts the invocations that were lost in an executor crash, except those of the actor that caused it. The restart
   * does not count against an invocation's crash limit or retry limit.
   * @returns the task that caused the crash, or null if it is unknown
   */
  onLoss(ending: ExecutorEnding): ExecutorTask | null {
    const nowMs = this.#deps.wallMs();
    const started = this.#listOpen().filter(({ phase }) => phase !== 'waiting');
    const lost = started
      .filter(({ phase }) => phase !== 'starting')
      .map(({ actor, child, source, beganMs }) => ({
        actor: actor.name,
        key: child.key,
        isPromise: source.isPromise,
        ageMs: nowMs - beganMs,
      }));
    const culprit = this.#crashPolicy.onCrash(ending, lost);
    this.#repeatedPromises = started.filter((open) => this.#lostPromises.has(open));
    for (const open of started) {
      if (open.source.isPromise) this.#lostPromises.add(open);
      this.#endAttempt(open);
      // A restart is another start, so it needs another permit.
      if (hasRate(open)) this.#releasePermit(open);
      // If a step caused the crash, only that step fails. The actor may stay active, so restart its invocations too.
      if (open.actor.name === culprit?.actor && culprit.id === 0) continue;
      open.phase = 'waiting';
      open.invocation = { ...open.invocation, isWaiting: true };
      this.#probation.end(open);
      this.#enqueue(open);
    }
    this.#warmSources.clear();
    this.#unpark();
    return culprit;
  }

  /** The promises that are running, or whose result is not committed yet. */
  get runningPromises(): readonly RunningPromise[] {
    const { executor, isBusy, wallMs } = this.#deps;
    if (executor.problem !== null) return [];
    const nowMs = wallMs();
    return this.#listOpen()
      .filter(({ source, phase }) => source.isPromise && phase !== 'waiting')
      .filter(({ actor, phase }) => phase !== 'ended' || isBusy(actor.name))
      .map(({ actor: { name }, source, phase, beganMs }) => ({
        name,
        source,
        ageMs: phase === 'running' || phase === 'ended' ? nowMs - beganMs : 0,
        hasEnded: phase === 'ended',
      }));
  }

  /** @see Owner.windDown */
  windDown(handover: Handover | null): void {
    this.#windDown.update(handover, handover === null ? [] : this.runningPromises);
    this.#unpark();
  }

  /**
   * Prepares for a graceful shutdown. Stops starting invocations, and resets the crash counts of the running ones,
   * since they did not cause the shutdown.
   */
  release(): void {
    this.#isStopping = true;
    for (const tracked of this.#listOpen()) if (tracked.phase !== 'waiting') this.#markSurvived(tracked);
    this.work();
  }

  /** Resets the crash counts of running invocations whose actors are being handed over to another process. */
  drain(): void {
    for (const tracked of this.#listMoving()) {
      if (tracked.phase !== 'waiting') this.#markSurvived(tracked);
    }
    this.work();
  }

  /** Schedules the cancellation of all invocations whose actors are being handed over to another process. */
  drop(): void {
    for (const tracked of this.#listMoving()) {
      this.#removeInvocation(tracked);
      this.#actors.delete(tracked.actor.name);
      this.#deps.executor.send({ type: 'follow', name: tracked.actor.name, isInvoking: false, step: null });
    }
    this.#dispatch();
    this.#deps.wake();
  }

  #listOpen(): readonly OpenInvocation[] {
    return [...this.#actors.values()].flatMap(({ open }) => [...open.values()]);
  }

  #listMoving(): readonly OpenInvocation[] {
    return this.#listOpen().filter(({ actor }) => !this.#deps.holds(actor.name));
  }

  /** Forgets all invocations and starts no new ones. Running code stops when the owner detaches from the executor. */
  close(): void {
    this.#isStopping = true;
    this.#deps.timers.clear('invocations');
    this.#crashPolicy.stop();
    for (const tracked of this.#listOpen()) this.#removeInvocation(tracked);
    this.#rates?.close();
    this.#actors.clear();
    this.#unsaved.clear();
  }

  #mustWait({ actor, source }: OpenInvocation): boolean {
    if (this.#crashPolicy.holdsBack(actor.name)) return true;
    if (!source.isPromise) return false;
    return this.#windDown.isActive
      ? this.#windDown.holdsBack(actor.name, source)
      : this.#deps.executor.isDraining;
  }

  #unpark(): void {
    for (const open of this.#parked) {
      if (this.#mustWait(open)) continue;
      this.#parked.delete(open);
      this.#enqueue(open);
    }
    this.#dispatch();
  }

  #addInvocation(
    actor: InvokingActor,
    child: ChildRecord & { invocation: Invocation },
    row: ActorRow,
    { source: reported, concurrencyKey, keyProblem }: SlotRequest,
  ): void {
    const { epochOf, holds, wallMs, submit, executor } = this.#deps;
    const sourceKey = JSON.stringify(reported);
    const source = this.#sources.get(sourceKey) ?? reported;
    let { invocation } = child;
    const isInherited = invocation.epoch !== epochOf(actor.name) && invocation.attempts > 0;
    // An outage is no evidence against an invocation, so treat it as one that has been waiting.
    if (isInherited && !executor.mayHaveEndedOwner)
      invocation = { ...invocation, crashes: undefined, isWaiting: true };
    const open: OpenInvocation = {
      actor,
      child,
      source,
      concurrencyKey,
      keyProblem,
      invocation,
      phase: 'waiting',
      awaitsPermit: false,
      keepsSlot: false,
      holdsStart: false,
      seenInCommit: actor.commits,
      attemptId: null,
      mark: null,
      beganMs: 0,
      isInherited,
      weight: 0,
    };
    this.#sources.set(sourceKey, source);
    actor.open.set(child.key, open);
    const { attempts, failures = 0, retryMs, isWaiting } = invocation;
    if (invocation.epoch === epochOf(actor.name) && !isWaiting) {
      // The start of a rate must be counted in the store before its attempt is committed.
      const mayStart = !this.#isStopping && holds(actor.name) && !this.#mustWait(open) && !hasRate(open);
      if (mayStart && !this.#awaitsRecovery(open) && this.#requestPermit(open) && this.#slots.take(open))
        return this.#start(open, row);
      this.#updateInvocation(open, { attempts: attempts - 1, isWaiting: true });
      this.#enqueue(open);
      if (isLimited(open)) this.#arrivals?.add(open);
      if (!this.#recovery.isAwaiting) this.#placeArrivals();
      return;
    }
    if (isLimited(open)) this.#arrivals?.addInherited(open);
    // Show an operator that it waits, and for which key. Its count of crashes stays the same.
    const stored = child.invocation;
    if (isLimited(open) && (!stored.isWaiting || stored.concurrencyKey !== showKey(open)))
      this.#updateInvocation(open, { isWaiting: true, crashes: countCrashes(invocation) || undefined });
    if (retryMs !== undefined) {
      // Cap the wait at one full back-off period, in case the previous owner's clock was ahead of ours. A named delay
      // can have any length.
      const longestMs = source.namesDelays ? Infinity : computeBackoffMs(source, failures);
      return this.#backOff(open, Math.min(retryMs - wallMs(), longestMs));
    } else if (countCrashes(invocation) >= MAX_CRASHES) {
      const reason = `${formatName(actor.name)} fails in "${child.id}": ${MAX_CRASHES} owners crashed soon after starting it, so it may kill its process`;
      return submit(actor.name, { type: 'suspend', reason, source: 'invocations' });
    } else if (isSuspect(invocation)) return this.#addSuspect(open);
    this.#enqueue(open);
  }

  /**
   * Lets an invocation wait for its permit, and then for a slot.
   * @param sinceMs its place among the invocations of a source without a `concurrency`
   */
  #enqueue(open: OpenInvocation, sinceMs = open.invocation.sinceMs): void {
    open.awaitsPermit = !this.#requestPermit(open);
    if (!open.awaitsPermit) this.#slots.enqueue(open, isLimited(open) ? rankOf(open) : sinceMs);
  }

  #placeArrivals(): void {
    for (const [open, sinceMs] of this.#arrivals?.takeCorrections() ?? []) {
      this.#updateInvocation(open, { sinceMs });
      this.#slots.remove(open);
      this.#enqueue(open);
    }
  }

  #takeStart(open: OpenInvocation): void {
    const { source, concurrencyKey = null, actor, child } = open;
    open.holdsStart = true;
    this.#rates?.take(source, concurrencyKey, actor.name);
    this.#deps.permits?.setUsed(actor.name, child.key, true);
    this.#slots.review(source.counters!.rate.id, concurrencyKey);
  }

  /** Gives back the start of an attempt that has ended before it was committed. */
  #returnStart(open: OpenInvocation): void {
    const { source, concurrencyKey = null, actor, child } = open;
    open.holdsStart = false;
    this.#rates?.giveBack(source, concurrencyKey, actor.name);
    this.#deps.permits?.setUsed(actor.name, child.key, false);
    this.#slots.review(source.counters!.rate.id, concurrencyKey);
  }

  #beginPeriod(open: OpenInvocation): void {
    const { source, concurrencyKey = null, actor, child } = open;
    open.holdsStart = false;
    this.#warmSources.add(source);
    this.#rates?.release(source, concurrencyKey);
    this.#deps.permits?.beginPeriod(actor.name, child.key);
  }

  /** Reports whether the invocation has its permit, or needs none. */
  #requestPermit(open: OpenInvocation): boolean {
    const { permits } = this.#deps;
    if (permits === undefined || !isLimited(open)) return true;
    const place = { rank: rankOf(open), clock: joinsEnd(open) ? 'now' : 'owner' } as const;
    return permits.request(buildPermitRequest(open.actor.name, open.child.key, open, place));
  }

  #releasePermit(open: OpenInvocation): void {
    if (isLimited(open)) this.#deps.permits?.release(open.actor.name, open.child.key);
  }

  /** Whether an older invocation may still be unknown. Where there are permits, their queue knows it. */
  #awaitsRecovery(open: OpenInvocation): boolean {
    return this.#recovery.isAwaiting && isLimited(open) && this.#deps.permits === undefined;
  }

  /** Assigns free concurrency slots to waiting invocations, and records a new attempt for each. */
  #dispatch(): void {
    const { epochOf, holds } = this.#deps;
    const isInherited = ({ actor, invocation }: OpenInvocation) => invocation.epoch !== epochOf(actor.name);
    while (!this.#isStopping) {
      const open = this.#slots.next(
        (tracked) => !this.#awaitsRecovery(tracked) && (this.#recovery.mayRestart || !isInherited(tracked)),
      );
      if (open === undefined) break;
      const { actor, invocation } = open;
      if (!holds(actor.name)) {
        this.#slots.release(open);
        continue;
      }
      if (this.#mustWait(open)) {
        this.#slots.release(open);
        this.#parked.add(open);
        // An invocation that waits for a handover keeps its place.
        if (this.#crashPolicy.holdsBack(actor.name)) this.#releasePermit(open);
        continue;
      }
      if (!this.#probation.hasRoomFor(open)) {
        this.#slots.release(open);
        this.#addSuspect(open);
        continue;
      }
      if (isInherited(open)) this.#recovery.beginRestart(open);
      if (hasRate(open)) this.#takeStart(open);
      open.phase = 'starting';
      this.#probation.begin(open);
      const [attempts, crashes] = [invocation.attempts + 1, countCrashes(invocation) || undefined];
      this.#updateInvocation(open, {
        epoch: epochOf(actor.name),
        attempts,
        crashes,
        isWaiting: undefined,
        retryMs: undefined,
      });
    }
  }

  #addSuspect(open: OpenInvocation): void {
    this.#releasePermit(open);
    this.#probation.addSuspect(open);
    this.#recovery.tickSoon();
  }

  #markSurvived(open: OpenInvocation): void {
    this.#probation.end(open);
    if (open.invocation.crashes !== undefined) this.#updateInvocation(open, { crashes: undefined });
  }

  #updateInvocation(open: OpenInvocation, change: Partial<Invocation>): void {
    const { name } = open.actor;
    const invocation = { ...open.invocation, ...change };
    open.invocation = { ...invocation, concurrencyKey: invocation.isWaiting ? showKey(open) : undefined };
    this.#unsaved.set(name, (this.#unsaved.get(name) ?? new Map()).set(open.child.key, open.invocation));
    this.#deps.wake();
  }

  /** Starts an invocation. The attempt must already be committed and hold a concurrency slot. */
  #start(open: OpenInvocation, row: ActorRow): void {
    const { types, wallMs, executor, epochOf } = this.#deps;
    const { actor, child, invocation, keyProblem } = open;
    const { name } = actor;
    const id = executor.createId();
    const epoch = epochOf(name);
    invariant(open.attemptId === null, 'an invocation runs one attempt at a time');
    open.phase = 'running';
    open.attemptId = id;
    open.mark = null;
    open.beganMs = wallMs();
    this.#running.set(id, open);
    this.#recovery.endRestart(open);
    types.environment.onAttempt(name, child.key);
    const token = `${epoch}-${id.toString(36)}`;
    executor.send({ type: 'start', attempt: { id, name, epoch, token, row, child, invocation, keyProblem } });
    this.#probation.watch(open, () => this.#markSurvived(open));
  }

  #retry(open: OpenInvocation, error: string, namedDelayMs: number | undefined): void {
    const failures = (open.invocation.failures ?? 0) + 1;
    // Add jitter so that invocations that failed together do not all retry at once.
    const jitter = 0.5 + ((hash(failures, open.child.key) >>> 8) % 1000) / 2000;
    this.#deps.measure?.({ kind: 'retry', source: open.source.name });
    this.#postpone(open, namedDelayMs ?? jitter * computeBackoffMs(open.source, failures), {
      failures,
      error,
    });
  }

  /** Stores when the next attempt is due, together with `change`, and waits until then. */
  #postpone(open: OpenInvocation, delayMs: number, change: Partial<Invocation>): void {
    const ms = Math.ceil(this.#deps.types.environment.scaleDelay(delayMs));
    const retryMs = this.#deps.wallMs() + ms;
    this.#probation.cancel(open);
    this.#updateInvocation(open, { ...change, retryMs, isWaiting: true, crashes: undefined });
    this.#backOff(open, ms);
  }

  #backOff(open: OpenInvocation, ms: number): void {
    const { timers, wallMs } = this.#deps;
    if (open.keepsSlot) this.#endAttempt(open);
    this.#releasePermit(open);
    open.phase = 'waiting';
    // A retry that is due already must have its place when the recovery ends.
    if (ms <= 0 && isLimited(open)) return this.#enqueue(open);
    timers.set(`delay ${open.child.key}`, Math.max(0, ms), () => {
      this.#enqueue(open, wallMs());
      this.#dispatch();
    });
  }

  /** Stops the invocation's attempt, and releases its slot unless it keeps that. A pending promise has its signal aborted. */
  #endAttempt(open: OpenInvocation, outcome: AttemptOutcome = 'stopped', keepsSlot = false): void {
    const { timers, executor, measure, wallMs } = this.#deps;
    const { child, source, phase, attemptId, beganMs } = open;
    open.phase = 'ended';
    open.attemptId = null;
    timers.clear(`delay ${child.key}`);
    this.#recovery.endRestart(open);
    this.#parked.delete(open);
    if (open.holdsStart && phase === 'starting') this.#returnStart(open);
    else if (open.holdsStart) this.#beginPeriod(open);
    if (phase === 'waiting') this.#slots.remove(open);
    else if (!keepsSlot && (phase !== 'ended' || open.keepsSlot)) this.#slots.release(open);
    open.keepsSlot = keepsSlot;
    open.awaitsPermit = false;
    if (attemptId === null) return;
    this.#running.delete(attemptId);
    executor.send({ type: 'stop', id: attemptId });
    if (!source.isPromise) return;
    const ms = Math.max(0, wallMs() - beganMs);
    if (outcome === 'resolved') this.#windDown.noteDuration(source, ms);
    measure?.({ kind: 'attempt', source: source.name, outcome, ms });
  }

  #removeInvocation(open: OpenInvocation): void {
    open.actor.open.delete(open.child.key);
    this.#unsaved.get(open.actor.name)?.delete(open.child.key);
    this.#probation.cancel(open);
    this.#endAttempt(open);
    this.#releasePermit(open);
  }
}
