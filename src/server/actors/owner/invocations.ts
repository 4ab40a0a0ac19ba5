import { invariant } from '../../../../machines/assert.ts';
import type { ExecutorEnding, ExecutorTask } from '../../../../machines/server/executor.machine.ts';
import type { ProgressMark } from '../../../client/wire/progress.ts';
import { DueQueue } from '../../../core/util/due-queue.ts';
import { hash } from '../../../core/util/hash.ts';
import type { ActorRow } from '../../wire/actor-changes.ts';
import type { ActorReport, StepReport } from '../executor/protocol.ts';
import { type ChildRecord, type Invocation, listInvocations } from '../model/record.ts';
import { computeBackoffMs, MAX_PROMISES, type SlotRequest, type Source } from '../model/sources.ts';
import type { AttemptOutcome } from '../step/actor-monitor.ts';
import type { Edit } from '../step/cause.ts';
import { formatName } from '../step/refusals.ts';
import { CrashPolicy } from './crash-policy.ts';
import type { PermitRequest, Permits } from './permits.ts';
import type { Backlog, OwnerDependencies } from './ports.ts';
import { Slots } from './slots.ts';
import { type Handover, type RunningPromise, WindDown } from './wind-down.ts';

type InvocationsDependencies = OwnerDependencies & {
  readonly permits: Permits | undefined;
  epochOf(name: string): string;
  holds(name: string): boolean;
  /** Whether the actor has jobs that are not committed yet. */
  isBusy(name: string): boolean;
  submit(name: string, cause: Edit | { readonly type: 'recover' }): void;
};

/** An actor that has unfinished invocations as of its latest commit. */
type InvokingActor = {
  /** The index of the actor's latest committed step. */
  index: number;
  readonly name: string;
  readonly open: Map<string, OpenInvocation>;
  /** The number of commits that `follow` has seen. */
  commits: number;
};
type OpenInvocation = SlotRequest & {
  readonly actor: InvokingActor;
  readonly child: ChildRecord;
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
  /** Whether it waits for its permit. It waits for a slot only after that. */
  awaitsPermit: boolean;
  /**
   * Whether it has ended, and keeps its slot and permit until its result is committed. Otherwise a failover could
   * repeat it after a younger invocation has started.
   */
  keepsSlot: boolean;
  /** The number of the actor's latest commit that still had this invocation. */
  seenInCommit: number;
  /** The id of the running attempt. Each retry or restart is a new attempt. */
  attemptId: number | null;
  /** The mark of the running attempt's latest progress event, or null before the first. */
  mark: ProgressMark | null;
  /** The wall-clock time at which the latest attempt began. */
  beganMs: number;
  /** Whether a previous owner of the actor had already started this invocation. */
  readonly isInherited: boolean;
  /**
   * The number of `PROBATION.capacity` units that this invocation holds. It is nonzero only while the invocation is
   * suspected of crashing the process.
   */
  weight: number;
};

/**
 * The crash limit. If the node itself crashes this many times in a row, each time soon after starting the same invocation,
 * the actor that owns the invocation is suspended. Crashes count only where the user's code runs in the node's process.
 */
export const MAX_CRASHES = 5;
/** An invocation's crash count is reset once the process has stayed alive for this long after starting it. */
const SURVIVED_MS = 10_000;
/**
 * Settings for isolating an invocation that crashes the node. A crash does not reveal which invocation caused it, so
 * any invocation that was running during two crashes becomes a suspect and is restarted "on probation": it uses
 * `weights[crashes]` units of `capacity` for `ms` milliseconds. Suspects therefore restart in groups of 256, then 16,
 * then alone, and only the real culprit reaches `MAX_CRASHES`.
 */
const PROBATION = { capacity: 256, weights: [0, 0, 1, 16, 256], ms: 2000 } as const;
/**
 * Rate limits for recovery after a failover. Every `tickMs`, the new owner loads up to `actors` unfinished actors and
 * restarts up to `starts` invocations.
 */
const RECOVERY_RATE = { tickMs: 25, actors: 100, starts: 25 } as const;
/** A waiting invocation stores this many characters of its concurrency key. */
const SHOWN_KEY_LENGTH = 200;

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
  /**
   * Invocations suspected of crashing the process that are waiting to restart, ordered by crash count, lowest first.
   */
  readonly #suspects = new DueQueue<OpenInvocation>();
  /** Updated invocation records that still need to be saved, keyed by actor name and then by invocation key. */
  readonly #unsaved = new Map<string, Map<string, Invocation>>();
  /** The invocations that are running in the executor, keyed by attempt id. */
  readonly #running = new Map<number, OpenInvocation>();
  /** Interns the `Source` objects that the executor reports, because `#slots` tells sources apart by identity. */
  readonly #sources = new Map<string, Source>();
  readonly #windDown = new WindDown();
  readonly #crashPolicy: CrashPolicy;
  /** The invocations that may not start yet, because their actor is moving or `#crashPolicy` holds it back. */
  readonly #parked = new Set<OpenInvocation>();
  /**
   * The names of the actors that still need to be recovered after a failover. They are loaded from the end of the list.
   */
  #unrecovered: string[] = [];
  /**
   * The actors whose recovery has not finished. Any of them may have the oldest invocation of a key, so the sources
   * with a `concurrency` wait for them all. Their rows are still loaded only a few at a time.
   */
  readonly #awaited = new Set<string>();
  /**
   * The number of actors currently being loaded for recovery. It is subtracted from the next tick's quota
   * (`RECOVERY_RATE.actors`), so that recovery does not starve client requests.
   */
  #recoveringCount = 0;
  /** The number of invocations that recovery may still restart in the current tick. */
  #restartBudget: number = RECOVERY_RATE.starts;
  /**
   * Invocations that recovery is restarting, but whose new attempt is not yet committed. They count against the next
   * tick's quota (`RECOVERY_RATE.starts`), so recovery slows down when the store is slow.
   */
  readonly #resuming = new Set<OpenInvocation>();
  /** The open promises that an executor has lost, and those among them that more than one has. */
  readonly #lostPromises = new WeakSet<OpenInvocation>();
  #repeatedPromises: OpenInvocation[] = [];
  #probationWeight = 0;
  #isTicking = false;
  #isStopping = false;

  constructor(deps: InvocationsDependencies) {
    this.#deps = deps;
    this.#slots = new Slots(deps.maxPromises ?? MAX_PROMISES, (source) => this.#crashPolicy.limitOf(source));
    this.#crashPolicy = new CrashPolicy({
      ...deps,
      hasWork: (name) => this.#actors.has(name) || deps.isBusy(name),
      isThrottled: () => this.#slots.isThrottled,
      onRelease: () => this.#unpark(),
    });
    deps.permits?.listen({
      isRecovering: () => this.#awaited.size > 0,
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
    for (const name of names) this.#awaited.add(name);
    this.#unrecovered = names.toReversed().concat(this.#unrecovered);
    this.#tick();
  }

  /** Called when one of the actors passed to `recover` has been loaded and its recovery step has run. */
  onRecovered(): void {
    this.#recoveringCount -= 1;
  }

  /** Called when `follow` has seen the invocations of an actor that was passed to `recover`, or will not see them soon. */
  stopAwaiting(name: string): void {
    if (!this.#awaited.delete(name) || this.#awaited.size > 0) return;
    this.#deps.permits?.onRecovered();
    this.#dispatch();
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
   */
  requestPermits(name: string, row: ActorRow | null, { sources }: Pick<StepReport, 'sources'>): void {
    const { permits, epochOf } = this.#deps;
    if (permits === undefined || sources === undefined || ![...sources.values()].some(isLimited)) return;
    for (const { key, invocation } of listInvocations(row, name)) {
      const request = sources.get(key);
      if (request === undefined || !isLimited(request) || this.#actors.get(name)?.open.has(key)) continue;
      if (invocation.epoch === epochOf(name) && !invocation.isWaiting)
        permits.request(buildPermitRequest(name, key, request, invocation.sinceMs));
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
      // If a step caused the crash, only that step fails. The actor may stay active, so restart its invocations too.
      if (open.actor.name === culprit?.actor && culprit.id === 0) continue;
      open.phase = 'waiting';
      open.invocation = { ...open.invocation, isWaiting: true };
      this.#endProbation(open);
      this.#enqueue(open);
    }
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
      const mayStart = !this.#isStopping && holds(actor.name) && !this.#mustWait(open);
      if (mayStart && !this.#awaitsRecovery(open) && this.#requestPermit(open) && this.#slots.take(open))
        return this.#start(open, row);
      this.#updateInvocation(open, { attempts: attempts - 1, isWaiting: true });
      return this.#enqueue(open);
    }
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
    } else if (probationWeight(invocation) > 1) return this.#addSuspect(open);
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

  /** Reports whether the invocation has its permit, or needs none. */
  #requestPermit(open: OpenInvocation): boolean {
    const { permits } = this.#deps;
    if (permits === undefined || !isLimited(open)) return true;
    return permits.request(buildPermitRequest(open.actor.name, open.child.key, open, rankOf(open)));
  }

  #releasePermit(open: OpenInvocation): void {
    if (isLimited(open)) this.#deps.permits?.release(open.actor.name, open.child.key);
  }

  /** Whether an older invocation may still be unknown. Where there are permits, their queue knows it. */
  #awaitsRecovery(open: OpenInvocation): boolean {
    return this.#awaited.size > 0 && isLimited(open) && this.#deps.permits === undefined;
  }

  /** Assigns free concurrency slots to waiting invocations, and records a new attempt for each. */
  #dispatch(): void {
    const { epochOf, holds } = this.#deps;
    const isInherited = ({ actor, invocation }: OpenInvocation) => invocation.epoch !== epochOf(actor.name);
    while (!this.#isStopping) {
      const open = this.#slots.next(
        (tracked) => !this.#awaitsRecovery(tracked) && (this.#restartBudget > 0 || !isInherited(tracked)),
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
      if (this.#probationWeight + probationWeight(invocation) > PROBATION.capacity) {
        this.#slots.release(open);
        this.#addSuspect(open);
        continue;
      }
      if (isInherited(open)) {
        this.#restartBudget -= 1;
        this.#resuming.add(open);
        this.#tickSoon();
      }
      open.phase = 'starting';
      open.weight = probationWeight(invocation);
      this.#probationWeight += open.weight;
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

  #tickSoon(): void {
    if (!this.#isTicking) this.#deps.timers.set('invocations', RECOVERY_RATE.tickMs, () => this.#tick());
    this.#isTicking = true;
  }

  #tick(): void {
    this.#isTicking = false;
    if (this.#isStopping) return;
    for (const name of this.#takeUnrecovered()) this.#deps.submit(name, { type: 'recover' });
    // Restart the invocations suspected of causing crashes last, after all actors have been loaded. Otherwise the same
    // invocations would be running at every unrelated crash, and would be blamed for it.
    for (let capacity = PROBATION.capacity - this.#probationWeight; this.#unrecovered.length === 0; ) {
      const next = this.#suspects.first;
      if (next === undefined) break;
      if (next.phase === 'waiting') {
        capacity -= probationWeight(next.invocation);
        if (capacity < 0) break;
        this.#enqueue(next, this.#deps.wallMs());
      }
      this.#suspects.takeFirst();
    }
    this.#restartBudget = RECOVERY_RATE.starts - this.#resuming.size;
    if (this.#unrecovered.length + this.#suspects.size + this.#resuming.size > 0) this.#tickSoon();
    this.#dispatch();
  }

  #takeUnrecovered(): readonly string[] {
    const { holds } = this.#deps;
    const quota = RECOVERY_RATE.actors - this.#recoveringCount;
    const taken = this.#unrecovered.splice(Math.max(0, this.#unrecovered.length - quota));
    for (const name of taken) if (!holds(name)) this.stopAwaiting(name);
    const names = taken.filter(holds);
    this.#recoveringCount += names.length;
    return names.reverse();
  }

  #addSuspect(open: OpenInvocation): void {
    this.#releasePermit(open);
    this.#suspects.add(countCrashes(open.invocation), open);
    this.#tickSoon();
  }

  #endProbation(open: OpenInvocation): void {
    this.#probationWeight -= open.weight;
    open.weight = 0;
  }

  #markSurvived(open: OpenInvocation): void {
    this.#endProbation(open);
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
    const { timers, types, wallMs, executor, epochOf } = this.#deps;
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
    this.#resuming.delete(open);
    types.environment.onAttempt(name, child.key);
    const token = `${epoch}-${id.toString(36)}`;
    executor.send({ type: 'start', attempt: { id, name, epoch, token, row, child, invocation, keyProblem } });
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
    this.#deps.timers.clear(`probation ${open.child.key}`);
    this.#endProbation(open);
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
    this.#resuming.delete(open);
    this.#parked.delete(open);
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
    this.#deps.timers.clear(`probation ${open.child.key}`);
    this.#endProbation(open);
    this.#endAttempt(open);
    this.#releasePermit(open);
  }
}

/** Whether a `concurrency` limits the invocation. One without a valid key only fails, so it takes no turn. */
function isLimited({ source, keyProblem }: SlotRequest): boolean {
  return source.concurrency !== undefined && keyProblem === undefined;
}

/**
 * Orders by age. Among invocations of the same millisecond, one that was interrupted is first. Without keys, a retry
 * joins the end of the queue, so that failing invocations cannot starve all others.
 */
function rankOf({ invocation, isInherited, source }: OpenInvocation): number {
  if (!source.isKeyed && invocation.retryMs !== undefined) return invocation.retryMs;
  return invocation.sinceMs - (isInherited ? 0.5 : 0);
}

function buildPermitRequest(
  name: string,
  key: string,
  { source, concurrencyKey }: SlotRequest,
  rank: number,
): PermitRequest {
  return { name, key, source: source.name, concurrencyKey, concurrency: source.concurrency!, rank };
}

function showKey({ concurrencyKey }: SlotRequest): string | undefined {
  return concurrencyKey?.slice(0, SHOWN_KEY_LENGTH);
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
