import type { AnyStateMachine } from 'xstate';
import { atTime } from '../../../core/platform/step-time.ts';
import type { Timers } from '../../../core/runtime/index.ts';
import type { MigrationChain } from './migration.ts';
import { type ChildRecord, splitName } from './record.ts';
import { implicitInput, type Schemas } from './schemas.ts';
import type { Work } from './xstate.ts';

/**
 * Abstracts time, randomness and external effects for durable actors. Production uses `REAL_ENVIRONMENT`.
 * `actorum sim` and `check` use the simulated environment in `src/server/testing/scenario/environment.ts`.
 */
export type Environment = {
  /** Whether to execute user-defined actions. */
  readonly runsActions: boolean;
  /**
   * Whether to enforce `meta.creation: 'explicit'`. If false, sending an event to an unknown id always creates the
   * actor.
   */
  readonly enforcesExplicitCreation: boolean;
  /** Whether to enforce `meta.retention`. If false, finished actors are never deleted. */
  readonly enforcesRetention: boolean;
  /** Whether each committed write records what triggered it, for use by the history checker. See `recorded-cause.ts`. */
  readonly recordsCauses: boolean;
  /** A global cap on the `retries` option in `meta.sources`. */
  readonly maxRetries: number;
  /** Returns the machine, version and migrations to use for an actor type. Simulations edit them to imitate a deploy. */
  deploy(code: MachineCode): MachineCode;
  /** Whether to treat every event between actors as unknown. Simulations set it to produce dead letters. */
  readonly lacksMessages: boolean;
  /** Converts a configured delay, timeout or back-off into the actual time to wait, in milliseconds. */
  scaleDelay(ms: number): number;
  /**
   * Returns the input for an actor that is created without one.
   * @param name the actor's name, as `type/id`
   */
  defaultInput(name: string, schemas: Schemas | null): unknown;
  /** Reports whether client events of this type should be rejected before they reach the machine. */
  refusesEvent(type: string): boolean;
  /**
   * Runs the user code of one step.
   * @param nowMs the time of the step, which the wall clock shows throughout
   * @param seed returns a string that identifies the step, for environments that seed random numbers
   */
  runStep<T>(nowMs: number, seed: () => string, run: () => T): T;
  /** Called just before an invocation starts or restarts, after the record of this attempt has been committed. */
  onAttempt(name: string, key: string): void;
  /** Starts one attempt of an invocation, and returns a handle to it. */
  startWork(attempt: AttemptStart): Work;
};

export type MachineCode = {
  readonly machine: AnyStateMachine;
  readonly version: string;
  readonly chain: MigrationChain;
};

/** The result of an invocation: its output or its error. */
export type InvocationResult = { readonly output: unknown } | { readonly error: unknown };

/** The arguments that `Environment.startWork` needs to start an invocation. */
export type AttemptStart = {
  readonly child: ChildRecord;
  /** The actor's machine: as it runs (`machine`), and as the user's module exports it (`exported`). */
  readonly type: { readonly machine: AnyStateMachine; readonly exported: AnyStateMachine };
  readonly nowMs: number;
  readonly timers: Timers;
  /** Starts the user's real actor logic, which reports its own result. */
  startLogic(): Work;
  /** Completes the attempt with the given result. Simulations call this instead of running the user's logic. */
  settle(result: InvocationResult): void;
};

export const REAL_ENVIRONMENT: Environment = {
  runsActions: true,
  enforcesExplicitCreation: true,
  enforcesRetention: true,
  recordsCauses: false,
  maxRetries: Number.POSITIVE_INFINITY,
  deploy: (code) => code,
  lacksMessages: false,
  scaleDelay: (ms) => ms,
  defaultInput: (name, schemas) => implicitInput(schemas, splitName(name)[1]),
  refusesEvent: () => false,
  runStep: (nowMs, _seed, run) => atTime(nowMs, run),
  onAttempt() {},
  startWork: ({ startLogic }) => startLogic(),
};
