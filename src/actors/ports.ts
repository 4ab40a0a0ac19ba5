import type { Notice } from '../protocol/notice.ts';
import type { ActorStep } from '../runtime/chart-actor.ts';
import type { Timers } from '../runtime/ports.ts';
import type { ActorTypes } from './actor-types.ts';
import type { Invocation } from './record.ts';
import type { Source } from './sources.ts';
import type { Cause, StepResult } from './step.ts';

/** The dependencies of an `Owner`, the object that runs durable actors in this process. */
export type OwnerHost = {
  readonly types: ActorTypes;
  readonly sandbox: Sandbox;
  readonly timers: Timers;
  /** The maximum number of invoked promises that run concurrently; the rest wait. Defaults to `MAX_PROMISES`. */
  readonly maxPromises?: number | undefined;
  readonly monitor?: Monitor;
  /**
   * Reports whether another process has a different machine for this actor type, as during a rolling deploy. A request
   * that this code cannot serve may then succeed later. Omitted if only one process runs actors at a time.
   */
  hasOtherCode?(type: string): boolean;
  /** Returns the wall-clock time in Unix milliseconds. All actor timers use this clock. */
  wallMs(): number;
  /** Schedules a call to `Owner.work`. The call must happen later, never from inside another `Owner` method. */
  wake(): void;
  notify(notice: Notice): void;
  /** Returns the callback that reports committed steps to the live inspector, or null if no observer is attached. */
  observer(): ((step: ActorStep) => void) | null;
};

/** Hooks for collecting metrics and traces from actors. A `traceparent` identifies a span (W3C Trace Context). */
export type Monitor = {
  /**
   * Wraps one step of an actor in order to measure and trace it.
   * @param run executes the step. It receives the step's trace context, if tracing is enabled
   */
  step(name: string, cause: Cause, run: (traceparent: string | undefined) => StepResult): StepResult;
  /** Called when the sandbox interrupts a batch of steps at its deadline. */
  interrupted(): void;
  /** Called when a timer fires. `lagMs` is how late it is. */
  timer(name: string, lagMs: number): void;
  /** Called each time an invocation is started or retried. */
  attempt(name: string, key: string, source: Source, invocation: Invocation): MonitoredAttempt;
  /** Called when an invocation has failed and will be retried. */
  retry(source: string): void;
};

export type MonitoredAttempt = {
  readonly traceparent: string | undefined;
  /** Runs user code with this attempt's span as the active span. */
  run(call: () => void): void;
  end(outcome: AttemptOutcome, error: unknown): void;
};

/**
 * The outcome of one attempt to run an invocation. `stopped` means that it was cancelled, because the actor left the
 * invoking state or this process no longer owns the actor.
 */
export type AttemptOutcome = 'resolved' | 'rejected' | 'timeout' | 'stopped';

/** Counts of outstanding work, exported as metrics. */
export type Backlog = {
  /**
   * The number of running and waiting invocations, keyed by the name of the invoked logic, such as `order/charge`.
   * Entries remain in the map when their counts drop to zero.
   */
  readonly sources: ReadonlyMap<string, { readonly running: number; readonly waiting: number }>;
  /** The numbers of actor-to-actor messages that wait for their receivers, and of dead letters. */
  readonly outbox: { readonly waiting: number; readonly undelivered: number };
};

/**
 * Runs user code in a way that keeps its bugs from crashing or hanging the node. The production implementation is in
 * `src/actors/user-code.ts`.
 */
export type Sandbox = {
  /** The time limit for a single step, in milliseconds. A step that exceeds it is interrupted. */
  readonly deadlineMs: number;
  /**
   * Runs a batch of steps, and interrupts it if a step exceeds the deadline.
   * Warning: an interruption skips all `catch` and `finally` blocks.
   * @param batch runs the steps. It must check `hasTime` before starting each further step
   * @param mayExit whether user code may call `process.exit`. If false, that call throws. Invocations may exit, because
   * the runtime counts their crashes and suspends an actor that keeps causing them
   * @returns `overdue` if the deadline was exceeded, or `stalled` if it was exceeded while the process used little CPU
   */
  run(batch: (hasTime: () => boolean) => void, mayExit?: boolean): 'in time' | 'overdue' | 'stalled';
  /**
   * Calls a function on behalf of an actor, so that uncaught asynchronous errors are attributed to that actor in the
   * log.
   * @param actor the actor's name, or null when calling the node's own code
   */
  as<T>(actor: string | null, call: () => T): T;
};

/** A sandbox that enforces no deadline. It is used by the simulator, where steps take no time. */
export const NO_SANDBOX: Sandbox = {
  deadlineMs: Number.POSITIVE_INFINITY,
  run(batch) {
    batch(() => true);
    return 'in time';
  },
  as: (_actor, call) => call(),
};

/**
 * The maximum number of retries for a call that stalled (missed its deadline while using little CPU). After that, the
 * call fails. A stall usually means that the host is overloaded, so a retry may succeed. But code that blocks forever
 * also stalls, so the retries must be limited.
 */
export const MAX_STALLS = 4;
