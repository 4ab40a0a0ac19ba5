import type { AnyEventObject } from 'xstate';
import type { ActorRow } from '../../machines/durable/changes.ts';
import { hash } from '../replica/cluster-identity.ts';
import type { ActorType } from './actor-types.ts';
import { CommittedRefs } from './committed-refs.ts';
import { LiveActor, type StepContext } from './live-actor.ts';
import { load } from './persistence.ts';
import type { OwnerHost } from './ports.ts';
import { type ChildRecord, type Invocation, invocationsOf, partsOf } from './record.ts';
import { type Cause, type Edit, type StepResult, titleOf } from './step.ts';
import { reasonOf } from './values.ts';
import * as xstate from './xstate-internals.ts';

type InvocationsHost = OwnerHost & {
  readonly epoch: string;
  context(): StepContext;
  submit(name: string, cause: Cause | Edit): void;
};

/** An actor with open invocations, as last committed. */
type Invoking = {
  readonly name: string;
  row: ActorRow;
  readonly open: Map<string, Open>;
  readonly refs: CommittedRefs;
};
type Open = {
  readonly actor: Invoking;
  readonly child: ChildRecord & { readonly invocation: Invocation };
  /** The number of the attempt that runs or is next. */
  attempts: number;
  /** Events for a callback that has not started yet; null once it is started. */
  early: AnyEventObject[] | null;
  work?: xstate.Work;
  /** The part of `PROBATION` that it holds. */
  weight: number;
};
/** A call of the user's code. */
type Task = { readonly open: Open; run(): void; hasStalled?: true };

/** An invocation is suspended when this many processes have ended soon after its start. */
export const MAX_ATTEMPTS = 5;
/** A process that runs so long after the start of an invocation has survived it. */
const SURVIVED_MS = 10_000;
/**
 * A process ends for all its invocations at once, so the cause is not known. From the third attempt on, fewer and fewer
 * of them start together: 256, then 16, then one. So only the one that kills its process reaches the last attempt.
 */
const PROBATION = { capacity: 256, weights: [0, 0, 0, 1, 16, 256], ms: 2000 } as const;
/** The longest time that the stand-in for an invocation takes. */
const STAND_IN_MS = 600;

/**
 * Runs the work of promises, callbacks and observables. The work starts after the commit of the step that has invoked it,
 * and again under each new owner until its end is committed. So it runs at least once, always under the same key.
 */
export class Invocations {
  readonly #host: InvocationsHost;
  readonly #actors = new Map<string, Invoking>();
  #tasks: Task[] = [];
  #suspects: Open[] = [];
  #weight = 0;

  constructor(host: InvocationsHost) {
    this.#host = host;
  }

  get hasWork(): boolean {
    return this.#tasks.length > 0;
  }

  /**
   * Takes a committed row. It plans to stop the invocations that have ended, and to start the new ones.
   * @param result of the step that has led to the row
   */
  follow(name: string, row: ActorRow | null, { forCallbacks: events = [], live }: StepResult): void {
    const wanted = invocationsOf(row);
    const actor =
      this.#actors.get(name) ??
      (wanted.length > 0 ? { name, row: row as ActorRow, open: new Map(), refs: new CommittedRefs() } : null);
    if (actor === null) return;
    actor.row = row ?? actor.row;
    const known = new Set(actor.open.keys());
    if (live !== undefined) this.#advance(actor, live);
    // An exit action may send a last event, and an invocation may need a resource that its predecessor holds.
    for (const [key, event] of events) if (known.has(key)) this.#pass(actor.open.get(key), event);
    for (const open of actor.open.values())
      if (!wanted.some(({ key }) => key === open.child.key)) this.#stop(open);
    for (const child of wanted) {
      const { epoch, attempts } = child.invocation;
      const open: Open = actor.open.get(child.key) ?? { actor, child, attempts, early: [], weight: 0 };
      actor.open.set(child.key, open);
      if (epoch === this.#host.epoch) this.#start(open, actor.row);
      else if (!known.has(child.key)) this.#resume(open);
    }
    for (const [key, event] of events) if (!known.has(key)) this.#pass(actor.open.get(key), event);
    if (wanted.length === 0) this.#actors.delete(name);
    else this.#actors.set(name, actor);
    if (this.hasWork) this.#host.wake();
  }

  /** Runs the planned calls under the deadline of a step. @returns false if one has passed it */
  work(): boolean {
    if (!this.hasWork) return true;
    const { sandbox, submit } = this.#host;
    const tasks = this.#tasks;
    let done = 0;
    const ended = sandbox.run((hasTime) => {
      for (const { open, run } of tasks) {
        sandbox.as(open.actor.name, run);
        done += 1;
        if (!hasTime()) return;
      }
    }, true);
    const late = ended === 'in time' ? undefined : tasks[done];
    if (late !== undefined && ended === 'stalled' && !late.hasStalled) late.hasStalled = true;
    else if (late !== undefined) {
      done += 1;
      const { actor, child } = late.open;
      const reason = `${titleOf(actor.name)} fails in "${child.id}": it has not returned within its deadline of ${sandbox.deadlineMs} ms; let long work await something`;
      submit(actor.name, { type: 'suspend', reason });
    }
    this.#tasks = tasks.slice(done);
    return ended === 'in time';
  }

  /** Resets the attempts of all invocations, because this process stops on purpose. */
  release(): void {
    for (const { open } of this.#actors.values())
      for (const one of open.values()) if (one.early === null) this.#survive(one);
  }

  /** Plans to stop all invocations, and to start no more. */
  close(): void {
    this.#suspects = [];
    this.#tasks = this.#tasks.filter(({ open }) => open.work !== undefined);
    for (const { open } of this.#actors.values()) for (const one of open.values()) this.#stop(one);
    this.#actors.clear();
  }

  /** An earlier owner has started this invocation. Its next attempt is committed before it starts. */
  #resume(open: Open): void {
    const { actor, child } = open;
    if (open.attempts >= MAX_ATTEMPTS) {
      const reason = `${titleOf(actor.name)} fails in "${child.id}": ${MAX_ATTEMPTS} owners have ended soon after they started it, so it may kill its process`;
      return this.#host.submit(actor.name, { type: 'suspend', reason });
    }
    open.attempts += 1;
    if (PROBATION.weights[open.attempts] === 0) return this.#count(open);
    this.#suspects.push(open);
    this.#admit();
  }

  #admit(): void {
    for (let next = this.#suspects[0]; next !== undefined; next = this.#suspects[0]) {
      const isOpen = next.actor.open.get(next.child.key) === next;
      const weight = isOpen ? (PROBATION.weights[next.attempts] ?? 0) : 0;
      if (this.#weight + weight > PROBATION.capacity) return;
      this.#suspects.shift();
      next.weight = weight;
      this.#weight += weight;
      if (isOpen) this.#count(next);
    }
  }

  #endProbation(open: Open): void {
    this.#weight -= open.weight;
    open.weight = 0;
    this.#admit();
  }

  #count({ actor, child: { key }, attempts }: Open): void {
    this.#host.submit(actor.name, { type: 'attempt', key, attempts });
  }

  #survive(open: Open): void {
    if (open.attempts === 1) return;
    open.attempts = 1;
    this.#count(open);
  }

  #start(open: Open, row: ActorRow): void {
    const { early, child } = open;
    if (early === null) return;
    open.early = null;
    const { timers, types, wallMs } = this.#host;
    types.standIns?.onStart(open.actor.name, child.key);
    this.#plan(open, () => this.#startWork(open, row, wallMs()));
    for (const event of early) this.#pass(open, event);
    if (open.attempts === 1) return;
    const timer = `attempt ${child.key}`;
    const survive = () => {
      this.#survive(open);
      this.#endProbation(open);
    };
    // The last attempt stays alone until it counts as survived. Otherwise the next suspect could get it suspended.
    if (open.attempts === MAX_ATTEMPTS) return timers.set(timer, SURVIVED_MS, survive);
    timers.set(timer, PROBATION.ms, () => {
      this.#endProbation(open);
      timers.set(timer, SURVIVED_MS - PROBATION.ms, survive);
    });
  }

  /** The work runs in a copy of its actor. What it sends from there becomes the cause of a later step. */
  #startWork(open: Open, row: ActorRow, nowMs: number): void {
    const { actor, child } = open;
    const { types, timers } = this.#host;
    const live = this.#copyOf(actor.name, row);
    const self = live.actorOf(child.key);
    const logic = self && live.children.get(self)?.logic;
    if (self === undefined || logic === undefined) return;
    if (types.standIns !== null) {
      const results = types.standIns.resultsOf(child, live.type.machine);
      // The same key has the same result, as at a service that recognises repeated calls.
      const result = results[(hash(0, child.key) >>> 8) % results.length];
      open.work = { receive() {}, stop: () => timers.clear(child.key) };
      if (result === undefined) return;
      const ms = (hash(nowMs, child.key) >>> 8) % STAND_IN_MS;
      return timers.set(child.key, ms, () => live.relay(self, self, endOfInvocation(result)));
    }
    actor.refs.connect(live, self);
    if (child.invocation.kind === 'promise') xstate.identify(self, child.key, child.key);
    open.work = xstate.startWork(self, logic);
  }

  #copyOf(name: string, row: ActorRow): LiveActor {
    const { types, context } = this.#host;
    const live = new LiveActor(types, types.get(partsOf(name)[0]) as ActorType, name, context());
    load(live, row);
    live.phase = 'ended';
    return live;
  }

  /** Subscribers are the user's code, so they run under the deadline, too. */
  #advance({ name, open: all, refs }: Invoking, live: LiveActor): void {
    const [open] = all.values();
    const onError = (error: unknown) =>
      this.#host.notify({
        kind: 'failed actor',
        text: `${titleOf(name)} has a subscriber that fails: ${reasonOf(error)}`,
      });
    if (open !== undefined) this.#tasks.push({ open, run: () => refs.advance(live, onError) });
  }

  #pass(open: Open | undefined, event: AnyEventObject): void {
    if (open?.early === null) this.#plan(open, () => open.work?.receive(event));
    else open?.early.push(event);
  }

  /** As in XState, an error of the call is the error of the child. */
  #plan(open: Open, call: () => void): void {
    const { name } = open.actor;
    const { key } = open.child;
    const run = () => {
      try {
        call();
      } catch (error) {
        this.#host.context().sendLater(name, key, [name, key], endOfInvocation({ error }));
      }
    };
    this.#tasks.push({ open, run });
  }

  #stop(open: Open): void {
    const { actor, child } = open;
    actor.open.delete(child.key);
    this.#host.timers.clear(`attempt ${child.key}`);
    if (open.weight > 0) this.#endProbation(open);
    const run = () => {
      try {
        open.work?.stop();
      } catch (error) {
        const text = `${titleOf(actor.name)} fails to stop "${child.id}": ${reasonOf(error)}`;
        this.#host.notify({ kind: 'failed actor', text });
      }
    };
    if (open.early === null) this.#tasks.push({ open, run });
  }
}

/** The event that ends a child with this result. */
export function endOfInvocation(
  result: { readonly output: unknown } | { readonly error: unknown },
): AnyEventObject {
  return 'output' in result
    ? { type: xstate.RESOLVED, data: result.output }
    : { type: xstate.REJECTED, data: result.error };
}
