import { type AnyActorLogic, createActor } from 'xstate';
import type { Json } from '../../machines/json.ts';
import type { ActorState, Invoked, PromiseResult } from './actor-state.ts';
import { ActorTimers, AGAIN_MS, type TimersHost } from './actor-timers.ts';
import { hash } from './cluster-identity.ts';
import type { Acted } from './machine-actors.ts';
import type { MachineType } from './machine-type.ts';
import { copyOf, excerpt, toPlain } from './plain.ts';

type DutiesHost = TimersHost & {
  /** Takes a line for the log of the node. */
  warn(text: string): void;
};

/** An actor that waits for a timer or a promise. */
type Waiting = { readonly type: MachineType; readonly id: string; readonly state: ActorState };
type Running = { stop(): void };

/** The longest time that the stand-in for a promise takes. */
const STAND_IN_MS = 600;
/** The result of a promise is an entry of the log, and may be as long as a request. */
const MAX_RESULT_LENGTH = 1024 * 1024;

/**
 * What the leader does for the actors of the user's machines: it waits for their timers, runs their promises, and reports
 * the end of both to the log. All nodes know what each actor waits for, so the next leader can continue at once.
 *
 * A promise runs at least once. After a failover it may run again, with the same `self.id`, by which a called service can
 * recognise it. The log takes only the first result.
 */
export class Duties {
  readonly #host: DutiesHost;
  readonly #timers: ActorTimers;
  /** The actors that wait for a promise. */
  readonly #invoking = new Map<string, Waiting>();
  /** The promises of each actor, by their ids. */
  readonly #running = new Map<string, Map<string, Running>>();
  #leads = false;

  constructor(host: DutiesHost) {
    this.#host = host;
    this.#timers = new ActorTimers(host);
  }

  get leads(): boolean {
    return this.#leads;
  }

  /** An entry of the log has changed an actor. */
  follow({ type, id, state, actions }: Acted): void {
    this.#note({ type, id, state });
    if (!this.#leads) return;
    const name = `${type.name}/${id}`;
    for (const { exec, info, params, type: action } of actions) {
      const log = () => this.#host.warn(`${params.label ?? name}: ${excerpt(params.value)}`);
      // An action may be asynchronous, and fail later.
      (async () => (action === 'xstate.log' ? log() : exec?.(info, params)))().catch((error) => {
        this.#host.warn(`the action ${action} of ${type.name} ${id} has failed: ${String(error)}`);
      });
    }
    if (this.#invoking.has(name) || this.#running.has(name)) this.#updatePromises(name);
  }

  /** A checkpoint has replaced the state, or a new version of a machine has begun. */
  restore(waiting: Iterable<Waiting>): void {
    this.#invoking.clear();
    this.#timers.clear();
    for (const one of waiting) this.#note(one);
    if (this.#leads)
      for (const name of [...this.#running.keys(), ...this.#invoking.keys()]) this.#updatePromises(name);
  }

  changeLeader(leads: boolean): void {
    if (leads === this.#leads) return;
    this.#leads = leads;
    this.#timers.changeLeader(leads);
    if (leads) {
      for (const name of this.#invoking.keys()) this.#updatePromises(name);
      return;
    }
    for (const promises of this.#running.values()) for (const promise of promises.values()) promise.stop();
    this.#running.clear();
  }

  #note(one: Waiting): void {
    const { timers, invoked } = one.state;
    const name = `${one.type.name}/${one.id}`;
    this.#timers.follow(name, timers);
    if (invoked === undefined) this.#invoking.delete(name);
    else this.#invoking.set(name, one);
  }

  /** Starts the promises that an actor waits for, and stops those that it does not wait for any more. */
  #updatePromises(name: string): void {
    const waiting = this.#invoking.get(name);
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
}

function startPromise(
  logic: AnyActorLogic,
  id: string,
  input: Json | undefined,
  report: (result: PromiseResult) => void,
): Running {
  const end = (result: PromiseResult) => {
    const text = JSON.stringify(result);
    const message = `the result of ${id} has ${text.length} characters as JSON; at most ${MAX_RESULT_LENGTH} are allowed`;
    // A copy, because the promise may still hold its result.
    report(text.length > MAX_RESULT_LENGTH ? { error: { name: 'RangeError', message } } : JSON.parse(text));
  };
  const fail = (error: unknown) => end({ error: errorFields(error) });
  const promise = createActor(logic, { id, input: input && copyOf(input) });
  promise.subscribe({
    error: fail,
    complete: () => {
      const { output } = promise.getSnapshot() as { readonly output?: unknown };
      try {
        end({ output: output === undefined ? null : toPlain(output, `the output of ${id}`) });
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
