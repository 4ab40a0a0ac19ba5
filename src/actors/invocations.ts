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
import { type ChildRecord, type Invocation, invocationsOf, partsOf } from './record.ts';
import { backoffMsOf, MAX_PROMISES, Slots, type Source } from './sources.ts';
import { type Cause, type Edit, type StepResult, titleOf } from './step.ts';
import { reasonOf } from './values.ts';
import * as xstate from './xstate-internals.ts';

type InvocationsHost = OwnerHost & {
  epochOf(name: string): string;
  holds(name: string): boolean;
  context(name: string): StepContext;
  submit(name: string, cause: Cause | Edit): void;
};

/** An actor with open invocations, as last committed. */
type Invoking = { readonly name: string; readonly open: Map<string, Open>; readonly refs: CommittedRefs };
type Open = {
  readonly actor: Invoking;
  readonly child: ChildRecord;
  readonly source: Source;
  /** Its record, which the store may not have yet. */
  invocation: Invocation;
  /**
   * - `waiting`: for a slot, for probation, or for the end of its back-off.
   * - `starting`: it holds a slot, and starts when its attempt is committed.
   * - `running`: it holds a slot.
   * - `ended`: its result is on the way to the machine, or it was stopped.
   */
  phase: 'waiting' | 'starting' | 'running' | 'ended';
  attempt: Attempt | null;
  /** Events for a callback that has not started yet. */
  readonly early: AnyEventObject[];
  /** The part of `PROBATION` that it holds. */
  weight: number;
};
/** One start of an invocation. */
type Attempt = {
  work?: xstate.Work;
  /** Set with its result. */
  outcome?: AttemptOutcome;
  error?: unknown;
  readonly monitored: MonitoredAttempt | undefined;
};
/** A call of the user's code. */
type Task = {
  readonly open: Open;
  readonly attempt: Attempt | null;
  run(): void;
  isEnd?: true;
  stalls?: number;
};

/** An invocation is suspended when this many processes have ended soon after its start. */
export const MAX_CRASHES = 5;
/** A process that runs so long after the start of an invocation has survived it. */
const SURVIVED_MS = 10_000;
/**
 * A process ends for all its invocations at once, so the cause is not known. After the second crash, fewer and fewer of
 * them start together: 256, then 16, then one. So only the one that kills its process reaches the last attempt.
 */
const PROBATION = { capacity: 256, weights: [0, 0, 1, 16, 256], ms: 2000 } as const;
/** In each tick, a new owner reads so many actors of earlier owners, and starts so many of their invocations. */
const RESUMING = { tickMs: 25, actors: 100, starts: 25 } as const;
const MAX_ERROR_LENGTH = 500;

/**
 * Runs the work of promises, callbacks and observables. The work starts after the commit of the step that has invoked it,
 * and again under each new owner until its end is committed. So it runs at least once, always under the same key.
 *
 * Each attempt is committed before it starts. A step records the first attempt itself, so that the usual invocation needs
 * no commit of its own. If that finds no slot, the attempt is taken back.
 */
export class Invocations {
  readonly #host: InvocationsHost;
  readonly #actors = new Map<string, Invoking>();
  readonly #slots: Slots<Open>;
  /** The invocations that wait for probation, those with the fewest crashes first. */
  readonly #suspects = new DueQueue<Open>();
  /** The records that the store must get, by actor and key. One edit takes all those of an actor. */
  readonly #unsaved = new Map<string, Map<string, Invocation>>();
  /** The user's code ends attempts, and can be interrupted. So the consequences wait here for the next `work`. */
  readonly #endings: (() => void)[] = [];
  #tasks: Task[] = [];
  /** The actors of earlier owners that are not read yet, the next one last. */
  #unread: string[] = [];
  /** How many of them are being read. Requests queue behind them, so they count against the next tick. */
  #reading = 0;
  /** How many more invocations of earlier owners may start in this tick. */
  #budget: number = RESUMING.starts;
  /** Those of them whose attempt is not committed yet. They count against the next tick, so a slow store sets the pace. */
  readonly #resuming = new Set<Open>();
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

  /** @see Backlog.sources */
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

  /** Takes the actors that earlier owners have left unfinished. They are read gradually, so that requests need not wait. */
  recover(names: readonly string[]): void {
    if (names.length === 0) return;
    this.#unread = names.toReversed().concat(this.#unread);
    this.#tick();
  }

  /** The step for one of those actors has run. */
  onRecovered(): void {
    this.#reading -= 1;
  }

  /**
   * Takes a committed row. It plans to stop the invocations that have ended, and to start the new ones.
   * @param result of the step that has led to the row
   */
  follow(name: string, row: ActorRow | null, { forCallbacks: events = [], live }: StepResult): void {
    if (row?.needsRecovery !== true && !this.#actors.has(name)) return;
    const wanted = new Map(invocationsOf(row).map((child) => [child.key, child]));
    const actor =
      this.#actors.get(name) ??
      (wanted.size > 0 ? { name, open: new Map(), refs: new CommittedRefs() } : null);
    if (actor === null) return;
    const known = new Set(actor.open.keys());
    if (live !== undefined) this.#advance(actor, live);
    // An exit action may send a last event, and an invocation may need a resource that its predecessor holds.
    for (const [key, event] of events) if (known.has(key)) this.#pass(actor.open.get(key), event);
    for (const open of actor.open.values()) if (!wanted.has(open.child.key)) this.#stop(open);
    this.#dispatch();
    for (const child of wanted.values()) {
      const open = actor.open.get(child.key);
      if (open === undefined) this.#add(actor, child, row as ActorRow);
      else if (open.phase === 'starting' && isSameAttempt(open.invocation, child.invocation))
        this.#start(open, row as ActorRow);
    }
    for (const [key, event] of events) if (!known.has(key)) this.#pass(actor.open.get(key), event);
    if (wanted.size === 0) this.#actors.delete(name);
    else this.#actors.set(name, actor);
    this.#dispatch();
  }

  /** Runs the planned calls under the deadline of a step. @returns false if one has passed it */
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
      const reason = `${titleOf(actor.name)} fails in "${child.id}": it has not returned within its deadline of ${sandbox.deadlineMs} ms; let long work await something`;
      submit(actor.name, { type: 'suspend', reason });
    }
    this.#tasks = tasks.slice(done);
    return ended === 'in time';
  }

  /** This process stops on purpose. So it starts no more invocations, and has survived those that it runs. */
  release(): void {
    this.#isStopping = true;
    for (const { open } of this.#actors.values())
      for (const one of open.values()) if (one.phase !== 'waiting') this.#survive(one);
    this.#flush();
  }

  /** The same for the actors that the owner no longer holds. */
  drain(): void {
    for (const one of this.#leaving()) {
      if (one.phase !== 'waiting') this.#survive(one);
    }
    this.#flush();
  }

  /** Plans to stop the invocations of those actors. */
  drop(): void {
    for (const one of this.#leaving()) {
      this.#stop(one);
      this.#actors.delete(one.actor.name);
    }
    this.#dispatch();
  }

  #leaving(): readonly Open[] {
    return [...this.#actors.values()].flatMap(({ name, open }) =>
      this.#host.holds(name) ? [] : [...open.values()],
    );
  }

  /** Plans to stop all invocations, and to start no more. */
  close(): void {
    this.#isStopping = true;
    this.#host.timers.clear('invocations');
    this.#tasks = this.#tasks.filter(({ attempt, isEnd }) => isEnd || attempt?.work !== undefined);
    for (const { open } of this.#actors.values()) for (const one of open.values()) this.#stop(one);
    this.#actors.clear();
    this.#unsaved.clear();
  }

  #add(actor: Invoking, child: ChildRecord & { invocation: Invocation }, row: ActorRow): void {
    const { types, epochOf, holds, wallMs, submit } = this.#host;
    const { invocation } = child;
    const source = types.sourceOf(actor.name, row, child);
    const open: Open = {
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
      // The clock of the earlier owner may have been ahead.
      return this.#backOff(open, Math.min(retryMs - wallMs(), backoffMsOf(source, failures)));
    } else if (crashesOf(invocation) >= MAX_CRASHES) {
      const reason = `${titleOf(actor.name)} fails in "${child.id}": ${MAX_CRASHES} owners have ended soon after they started it, so it may kill its process`;
      return submit(actor.name, { type: 'suspend', reason });
    } else if (weightOf(invocation) > 1) return this.#suspect(open);
    this.#slots.enqueue(open, sinceMs);
  }

  /** Gives free slots to waiting invocations, and submits their attempts. */
  #dispatch(): void {
    const { epochOf, holds, wake } = this.#host;
    const isInherited = ({ actor, invocation }: Open) => invocation.epoch !== epochOf(actor.name);
    while (!this.#isStopping) {
      const open = this.#slots.next((one) => this.#budget > 0 || !isInherited(one));
      if (open === undefined) break;
      const { actor, invocation } = open;
      if (!holds(actor.name)) {
        this.#slots.release(open.source);
        continue;
      }
      if (this.#weight + weightOf(invocation) > PROBATION.capacity) {
        this.#slots.release(open.source);
        this.#suspect(open);
        continue;
      }
      if (isInherited(open)) {
        this.#budget -= 1;
        this.#resuming.add(open);
        this.#tickSoon();
      }
      open.phase = 'starting';
      open.weight = weightOf(invocation);
      this.#weight += open.weight;
      const [attempts, crashes] = [invocation.attempts + 1, crashesOf(invocation) || undefined];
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
    for (const name of this.#nextUnread()) this.#host.submit(name, { type: 'recover' });
    // Suspects queue behind all others. So kills that have another cause do not meet the same invocations each time.
    for (let room = PROBATION.capacity - this.#weight; this.#unread.length === 0; ) {
      const next = this.#suspects.first;
      if (next === undefined) break;
      if (next.phase === 'waiting') {
        room -= weightOf(next.invocation);
        if (room < 0) break;
        this.#slots.enqueue(next, this.#host.wallMs());
      }
      this.#suspects.takeFirst();
    }
    this.#budget = RESUMING.starts - this.#resuming.size;
    if (this.#unread.length + this.#suspects.size + this.#resuming.size > 0) this.#tickSoon();
    this.#dispatch();
  }

  #nextUnread(): readonly string[] {
    const names = this.#unread
      .splice(Math.max(0, this.#unread.length - (RESUMING.actors - this.#reading)))
      .filter((name) => this.#host.holds(name));
    this.#reading += names.length;
    return names.reverse();
  }

  #suspect(open: Open): void {
    this.#suspects.add(crashesOf(open.invocation), open);
    this.#tickSoon();
  }

  #endProbation(open: Open): void {
    this.#weight -= open.weight;
    open.weight = 0;
  }

  #survive(open: Open): void {
    this.#endProbation(open);
    if (open.invocation.crashes !== undefined) this.#save(open, { crashes: undefined });
  }

  #save(open: Open, change: Partial<Invocation>): void {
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

  /** The attempt is committed, and has a slot. */
  #start(open: Open, row: ActorRow): void {
    const { timers, types, wallMs, monitor } = this.#host;
    const { actor, child, source, invocation } = open;
    const attempt: Attempt = { monitored: monitor?.attempt(actor.name, child.key, source, invocation) };
    Object.assign(open, { phase: 'running', attempt });
    this.#resuming.delete(open);
    types.environment.onAttempt(actor.name, child.key);
    this.#plan(open, () => this.#startWork(open, attempt, row, wallMs()));
    for (const event of open.early.splice(0)) this.#pass(open, event);
    if (source.timeoutMs !== undefined) {
      timers.set(`delay ${child.key}`, types.environment.scaleDelay(source.timeoutMs), () => {
        const error = new Error(`${source.name} has not ended within ${source.timeoutMs} ms`);
        this.#settle(open, attempt, { error: Object.assign(error, { name: 'TimeoutError' }) }, 'timeout');
      });
    }
    if (invocation.crashes === undefined) return;
    const timer = `probation ${child.key}`;
    const survive = () => this.#survive(open);
    // The last attempt stays alone until it counts as survived. Otherwise the next suspect could get it suspended.
    if (invocation.crashes === MAX_CRASHES - 1) return timers.set(timer, SURVIVED_MS, survive);
    timers.set(timer, PROBATION.ms, () => {
      this.#endProbation(open);
      timers.set(timer, SURVIVED_MS - PROBATION.ms, survive);
    });
  }

  /** The work runs in a copy of its actor. What it sends from there becomes the cause of a later step. */
  #startWork(open: Open, attempt: Attempt, row: ActorRow, nowMs: number): void {
    const { actor, child, source } = open;
    const { types, timers } = this.#host;
    const context = this.#host.context(actor.name);
    const sendLater: StepContext['sendLater'] = (name, from, to, event) => {
      const isOwn = source.isPromise && from === child.key && to[1] === child.key;
      if (isOwn && event.type === xstate.RESOLVED) this.#settle(open, attempt, { output: event.data });
      else if (isOwn && event.type === xstate.REJECTED) this.#settle(open, attempt, { error: event.data });
      // A callback may send events for days. Each begins its own trace.
      else
        context.sendLater(
          name,
          from,
          to,
          event,
          source.isPromise ? attempt.monitored?.traceparent : undefined,
        );
    };
    const type = types.get(partsOf(actor.name)[0]) as ActorType;
    const live = new LiveActor(types, type, actor.name, { ...context, sendLater });
    try {
      load(live, row);
    } catch (error) {
      // Another attempt cannot help. The step that gets the error reports that the code cannot read the actor.
      return this.#settle(open, attempt, { error }, 'unreadable');
    }
    live.phase = 'ended';
    const self = live.actorOf(child.key);
    const logic = self && live.children.get(self)?.logic;
    if (self === undefined || logic === undefined) return this.#later(open, attempt, () => this.#end(open));
    attempt.work = types.environment.startWork({
      child,
      machine: type.machine,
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

  /** Takes the result of an attempt. The machine gets it, unless it is an error that is retried. */
  #settle(open: Open, attempt: Attempt, result: InvocationResult, why?: 'timeout' | 'unreadable'): void {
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
      this.#later(open, attempt, () => this.#end(open));
    };
    const retries = Math.min(source.retries ?? 0, this.#host.types.environment.maxRetries);
    if ('output' in result || why === 'unreadable' || (invocation.failures ?? 0) >= retries)
      return finish(result);
    const run = () => {
      try {
        if (source.retryIf !== undefined && !source.retryIf(result.error)) return finish(result);
        const text = reasonOf(result.error).slice(0, MAX_ERROR_LENGTH);
        this.#later(open, attempt, () => this.#retry(open, text));
      } catch (error) {
        finish({ error });
      }
    };
    this.#later(open, attempt, () => this.#tasks.push({ open, attempt: null, run }));
  }

  /** Calls back outside of the user's code, if the attempt is still the present one. */
  #later(open: Open, attempt: Attempt, run: () => void): void {
    const { sandbox, wake } = this.#host;
    this.#endings.push(() => (open.attempt === attempt ? run() : undefined));
    sandbox.as(null, wake);
  }

  #retry(open: Open, error: string): void {
    const failures = (open.invocation.failures ?? 0) + 1;
    // The jitter keeps invocations that have failed together from coming back together.
    const share = 0.5 + ((hash(failures, open.child.key) >>> 8) % 1000) / 2000;
    const ms = Math.ceil(this.#host.types.environment.scaleDelay(share * backoffMsOf(open.source, failures)));
    const retryMs = this.#host.wallMs() + ms;
    this.#end(open);
    this.#host.monitor?.retry(open.source.name);
    this.#host.timers.clear(`probation ${open.child.key}`);
    this.#endProbation(open);
    this.#save(open, { failures, error, retryMs, isWaiting: true, crashes: undefined });
    this.#backOff(open, ms);
  }

  #backOff(open: Open, ms: number): void {
    const { timers, wallMs } = this.#host;
    open.phase = 'waiting';
    timers.set(`delay ${open.child.key}`, Math.max(0, ms), () => {
      this.#slots.enqueue(open, wallMs());
      this.#dispatch();
    });
  }

  /** Subscribers are the user's code, so they run under the deadline, too. */
  #advance({ name, open: all, refs }: Invoking, live: LiveActor): void {
    const [open] = all.values();
    const onError = (error: unknown) =>
      this.#host.notify({
        kind: 'failed actor',
        actor: name,
        text: `${titleOf(name)} has a subscriber that fails: ${reasonOf(error)}`,
      });
    if (open !== undefined)
      this.#tasks.push({ open, attempt: open.attempt, run: () => refs.advance(live, onError) });
  }

  #pass(open: Open | undefined, event: AnyEventObject): void {
    if (open === undefined || open.phase === 'ended') return;
    const { attempt } = open;
    if (attempt === null) open.early.push(event);
    else this.#plan(open, () => attempt.work?.receive(event));
  }

  /** As in XState, an error of the call is the error of the child. */
  #plan(open: Open, call: () => void): void {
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

  /** Frees the slot, and plans to stop the work of the attempt. That aborts the signal of a promise that still runs. */
  #end(open: Open): void {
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
        const text = `${titleOf(actor.name)} fails to stop "${child.id}": ${reasonOf(error)}`;
        this.#host.notify({ kind: 'failed actor', actor: actor.name, text });
      }
      attempt?.monitored?.end(attempt.outcome ?? 'stopped', attempt.error);
    };
    if (attempt !== null) this.#tasks.push({ open, attempt, run, isEnd: true });
  }

  #stop(open: Open): void {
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

/** How many owners in a row have ended soon after they started an invocation that now waits. */
function crashesOf({ crashes = 0, isWaiting }: Invocation): number {
  return isWaiting ? crashes : crashes + 1;
}

function weightOf(invocation: Invocation): number {
  return PROBATION.weights[crashesOf(invocation)] ?? 0;
}

/** The event that ends a child with this result. */
export function endOfInvocation(result: InvocationResult): AnyEventObject {
  return 'output' in result
    ? { type: xstate.RESOLVED, data: result.output }
    : { type: xstate.REJECTED, data: result.error };
}
