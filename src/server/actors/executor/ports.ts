import type { ExecutorTask } from '../../../../machines/server/index.ts';
import type { Timers } from '../../../core/runtime/index.ts';
import type { ActorTypes } from '../model/actor-types.ts';
import type { ActorTracer } from '../step/actor-monitor.ts';
import type { UserCodeFault } from '../step/cause.ts';
import type { TimeAccount } from '../step/step-context.ts';
import type { ExecutorReport } from './protocol.ts';

/** The dependencies of a `Runner`, the object that runs user code inside the executor. */
export type RunnerDependencies = {
  readonly types: ActorTypes;
  readonly sandbox: Sandbox;
  /** The time limit for one synchronous call into an invocation. Set only if there is no executor process to kill. */
  readonly invocationTimeoutMs?: number;
  readonly timers: Timers;
  readonly onError?: OnError | undefined;
  readonly tracer?: ActorTracer | undefined;
  /** Extra functions that the node can call by name, besides `show` and `validate`. They may be async. */
  readonly calls?: { readonly [method: string]: (argument: never) => unknown };
  /** Monotonic time in milliseconds. */
  nowMs(): number;
  wallMs(): number;
  /** Schedules `run` for later, after the input that has already arrived has been handled. */
  defer(run: () => void): void;
  send(reports: readonly ExecutorReport[]): void;
};

/** Where an error occurred. */
export type ErrorOrigin = {
  /** The type of the actor. */
  readonly type: string;
  readonly id: string;
  /** The type of the event that the machine was processing, if there was one. */
  readonly event: string | undefined;
  /** Whether the error suspends the actor. Otherwise only the step has failed. */
  readonly suspended: boolean;
};

/**
 * Receives each error that fails a step or suspends an actor. It may be async. If it throws, that is only logged.
 *
 * @example
 * export const onError: OnError = (error, where) => Sentry.captureException(error, { tags: where });
 */
export type OnError = (error: unknown, where: ErrorOrigin) => unknown;

/** Runs user code under a deadline, and tracks which actor the code belongs to. See `sandbox.ts`. */
export type Sandbox = {
  /**
   * Runs a function, and stops it by force if an `as` call inside it exceeds `limitMs` (default: see `STOP_FACTOR`).
   * An executor process is killed then. Elsewhere the function is interrupted, which skips all `catch` and `finally`
   * blocks. Any state of the process may then be half changed, so the caller must trust no later result of user code.
   * @returns the reason for the interruption, or null if there was none
   */
  limit(run: () => void, limitMs?: number): UserCodeFault | null;
  /** Returns a fault if the user code in the latest `as` call has run for longer than the step timeout, or else null. */
  readonly findOverrun?: () => UserCodeFault | null;
  /** Runs a function outside of the async context of its caller. */
  isolate(run: () => void): void;
  /** Calls user code on behalf of `task`. Its errors and hangs, even after an `await`, are blamed on the task. */
  as<T>(task: ExecutorTask, call: () => T): T;
  /** Charges the running task's time from now on to an account, and returns the previous one. A task begins as `user`. */
  readonly chargeTo?: (account: TimeAccount) => TimeAccount;
};

/** A sandbox that enforces no deadline. It is used by the simulator, where steps take no time. */
export const NO_SANDBOX: Sandbox = {
  limit(run) {
    run();
    return null;
  },
  isolate: (run) => run(),
  as: (_task, call) => call(),
};
