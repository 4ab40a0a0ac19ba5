import { type AnyActorLogic, createActor } from 'xstate';
import type { Json } from '../../machines/json.ts';
import type { SettleOperation } from '../../machines/operations.ts';
import { DueQueue } from '../kit/due-queue.ts';
import type { ActorState, Invoked, PromiseResult } from './actor-state.ts';
import { hash } from './cluster-identity.ts';
import type { Acted } from './machine-actors.ts';
import type { MachineType } from './machine-type.ts';
import { toPlain } from './plain.ts';
import type { Timers } from './ports.ts';

type DutiesHost = {
  readonly timers: Timers;
  /** Milliseconds since 1970 by the clock of this node. */
  wallMs(): number;
  /** Puts the end of a timer or a promise into the log, after the present turn. */
  submit(op: SettleOperation): void;
  /** Takes a line for the log of the node. */
  warn(text: string): void;
};

/** An actor that waits for a timer or a promise. */
type Waiting = { readonly type: MachineType; readonly id: string; readonly state: ActorState };
type Running = { stop(): void };
type Alarm = { readonly name: string; readonly timer: string; readonly dueMs: number };

/** When the log has not taken the end of a timer within this time, the leader reports it again. */
const AGAIN_MS = 2000;
/** This node looks at its clock at least so often while an actor waits, in case the clock was corrected. */
const LONGEST_WAIT_MS = 1000;
/** The longest time that the stand-in for a promise takes. */
const STAND_IN_MS = 600;
/** The queue of timers is rebuilt without the cancelled ones when they are this many, and half of it. */
const MAX_CANCELLED = 10_000;

/**
 * What the leader does for the actors of the user's machines: it waits for their timers, runs their promises, and reports
 * the end of both to the log. All nodes know who waits for what, so the next leader can continue at once.
 *
 * A promise runs at least once. After a failover it may run again, with the same `self.id`, by which a called service can
 * recognise it. The log takes only the first result.
 */
export class Duties {
  readonly #host: DutiesHost;
  readonly #waiting = new Map<string, Waiting>();
  /** Those of `#waiting` that wait for a promise. */
  readonly #invoking = new Set<string>();
  /** The timers of all actors. Some may be cancelled. */
  readonly #alarms = new DueQueue<Alarm>();
  /** The promises of each actor, by their ids. */
  readonly #running = new Map<string, Map<string, Running>>();
  /** The number of timers that are not cancelled. */
  #timerCount = 0;
  #leads = false;

  constructor(host: DutiesHost) {
    this.#host = host;
  }

  get leads(): boolean {
    return this.#leads;
  }

  /** An entry of the log has changed an actor. */
  follow({ type, id, state, actions }: Acted): void {
    this.#note({ type, id, state });
    if (this.#alarms.size > 2 * this.#timerCount + MAX_CANCELLED)
      this.#alarms.retain((alarm) => this.#isSet(alarm));
    if (!this.#leads) return;
    const name = `${type.name}/${id}`;
    for (const { exec, info, params, type: action } of actions) {
      try {
        exec?.(info, params);
      } catch (error) {
        this.#host.warn(`the action ${action} of ${type.name} ${id} has failed: ${String(error)}`);
      }
    }
    if (this.#invoking.has(name) || this.#running.has(name)) this.#updatePromises(name);
  }

  /** A checkpoint has replaced the state. */
  restore(waiting: Iterable<Waiting>): void {
    this.#waiting.clear();
    this.#invoking.clear();
    this.#alarms.clear();
    this.#timerCount = 0;
    for (const one of waiting) this.#note(one);
    if (this.#leads) for (const name of this.#invoking) this.#updatePromises(name);
  }

  changeLeader(leads: boolean): void {
    if (leads === this.#leads) return;
    this.#leads = leads;
    if (leads) {
      for (const name of this.#invoking) this.#updatePromises(name);
      this.#setTimer();
      return;
    }
    for (const promises of this.#running.values()) for (const promise of promises.values()) promise.stop();
    this.#running.clear();
  }

  #note(one: Waiting): void {
    const { timers, invoked } = one.state;
    const name = `${one.type.name}/${one.id}`;
    const before = this.#waiting.get(name)?.state.timers ?? {};
    if (timers === undefined && invoked === undefined) this.#waiting.delete(name);
    else this.#waiting.set(name, one);
    if (invoked === undefined) this.#invoking.delete(name);
    else this.#invoking.add(name);
    this.#timerCount += Object.keys(timers ?? {}).length - Object.keys(before).length;
    const firstMs = this.#alarms.firstDueMs ?? Number.POSITIVE_INFINITY;
    for (const [timer, { dueMs }] of Object.entries(timers ?? {})) {
      if (before[timer]?.dueMs !== dueMs) this.#alarms.add(dueMs, { name, timer, dueMs });
    }
    if ((this.#alarms.firstDueMs ?? firstMs) < firstMs) this.#setTimer();
  }

  /** Starts the promises that an actor waits for, and stops those that it does not wait for any more. */
  #updatePromises(name: string): void {
    const waiting = this.#waiting.get(name);
    const invoked = Object.entries(waiting?.state.invoked ?? {});
    const wanted = new Map(invoked.map(([child, one]) => [`${name}/${child}/${one.since}`, { child, one }]));
    const running = this.#running.get(name) ?? new Map<string, Running>();
    for (const [key, promise] of running) {
      if (wanted.has(key)) continue;
      running.delete(key);
      promise.stop();
    }
    if (wanted.size === 0) this.#running.delete(name);
    else this.#running.set(name, running);
    if (waiting === undefined) return;
    for (const [key, { child, one }] of wanted) {
      if (!running.has(key)) running.set(key, this.#run(key, waiting, child, one));
    }
  }

  /** Runs a promise, or its stand-in, and reports its end. */
  #run(key: string, { type, id }: Waiting, child: string, invoked: Invoked): Running {
    const { timers, wallMs } = this.#host;
    let isWanted = true;
    const report = (result: PromiseResult) => {
      if (!isWanted) return;
      const what = { promise: child, since: invoked.since, ...result };
      this.#host.submit({ type: 'settle', actor: type.name, id, nowMs: wallMs(), what });
      // Until the log has it.
      timers.set(key, AGAIN_MS, () => report(result));
    };
    const results = type.standIns?.resultsOf(child, invoked.src);
    const promise = results ? null : startPromise(type.logicOf(invoked), key, invoked.input, report);
    // The same key has the same result, as at a service that recognises repeated calls.
    const result = results?.[(hash(0, key) >>> 8) % results.length];
    if (result) timers.set(key, (hash(wallMs(), key) >>> 8) % STAND_IN_MS, () => report(result));
    return {
      stop() {
        isWanted = false;
        timers.clear(key);
        promise?.stop();
      },
    };
  }

  #isSet({ name, timer, dueMs }: Alarm): boolean {
    return this.#waiting.get(name)?.state.timers?.[timer]?.dueMs === dueMs;
  }

  #setTimer(): void {
    const { firstDueMs } = this.#alarms;
    if (firstDueMs === undefined) return this.#host.timers.clear(TIMER);
    const ms = Math.min(LONGEST_WAIT_MS, Math.max(1, firstDueMs - this.#host.wallMs()));
    this.#host.timers.set(TIMER, ms, () => this.#ring());
  }

  /** Reports the timers that are due. Nodes that do not lead keep them, in case that they lead later. */
  #ring(): void {
    const nowMs = this.#host.wallMs();
    while ((this.#alarms.firstDueMs ?? Number.POSITIVE_INFINITY) <= nowMs) {
      const alarm = this.#alarms.takeFirst() as Alarm;
      const { name, timer, dueMs } = alarm;
      if (!this.#isSet(alarm)) continue;
      this.#alarms.add(nowMs + AGAIN_MS, alarm);
      if (!this.#leads) continue;
      const { type, id } = this.#waiting.get(name) as Waiting;
      this.#host.submit({ type: 'settle', actor: type.name, id, nowMs, what: { timer, dueMs } });
    }
    this.#setTimer();
  }
}

const TIMER = 'actors';

function startPromise(
  logic: AnyActorLogic,
  id: string,
  input: Json | undefined,
  report: (result: PromiseResult) => void,
): Running {
  const fail = (error: unknown) => report({ error: errorFields(error) });
  const promise = createActor(logic, { id, input });
  promise.subscribe({
    error: fail,
    complete: () => {
      const { output } = promise.getSnapshot() as { readonly output?: unknown };
      try {
        report({ output: output === undefined ? null : toPlain(output, `the output of ${id}`) });
      } catch (error) {
        fail(error);
      }
    },
  });
  return promise.start();
}

function errorFields(error: unknown): Json {
  if (error instanceof Error) return { name: error.name, message: error.message };
  try {
    return toPlain(error, 'the error');
  } catch {
    return { name: 'Error', message: String(error) };
  }
}
