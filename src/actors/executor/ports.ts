import type { Task } from '../../../machines/durable/executor.machine.ts';
import type { Timers } from '../../runtime/ports.ts';
import type { ActorTracer } from '../actor-monitor.ts';
import type { ActorTypes } from '../actor-types.ts';
import type { Fault } from '../step.ts';
import type { Report } from './protocol.ts';

/** The dependencies of a `Runner`. */
export type RunnerHost = {
  readonly types: ActorTypes;
  readonly sandbox: Sandbox;
  /** Without a process that can be replaced: a call into an invocation is interrupted after this many milliseconds. */
  readonly invocationTimeoutMs?: number;
  readonly timers: Timers;
  readonly tracer?: ActorTracer | undefined;
  /** Further functions that the node can call, besides `show` and `validate`. They may return a promise. */
  readonly calls?: { readonly [method: string]: (argument: never) => unknown };
  /** Monotonic time in milliseconds. */
  nowMs(): number;
  wallMs(): number;
  /** Calls `run` after the input that has already arrived. */
  defer(run: () => void): void;
  send(reports: readonly Report[]): void;
};

/** Runs user code under a deadline, and knows for which actor it runs. `sandbox.ts` has the real one. */
export type Sandbox = {
  /**
   * Runs a function, and interrupts it if one call of `as` within it exceeds the timeout, by default that of steps.
   * Warning: an interruption skips all `catch` and `finally` blocks.
   * @returns why it was interrupted, or null
   */
  limit(run: () => void, timeoutMs?: number): Fault | null;
  /** Runs a function outside of the async context of its caller. */
  isolate(run: () => void): void;
  /** Calls user code, so that what it does now or later is attributed to the task. */
  as<T>(task: Task, call: () => T): T;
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
