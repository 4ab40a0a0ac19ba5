import type { AnyStateMachine } from 'xstate';
import type { Timers } from '../runtime/ports.ts';
import type { Chain } from './migration.ts';
import { type ChildRecord, splitName } from './record.ts';
import { implicitInput, type Schemas } from './schemas.ts';
import type { Work } from './xstate-internals.ts';

/**
 * The port through which durable actors meet time, chance and the outside world. `REAL_ENVIRONMENT` serves production.
 * `actorum sim`, `test` and `check` use the simulated one of `src/testing/scenario/environment.ts`.
 */
export type Environment = {
  /** Whether the action functions of the user's machines run. */
  readonly runsActions: boolean;
  /** Whether `meta.creation: 'explicit'` applies. If not, an event creates an actor of any type. */
  readonly enforcesExplicitCreation: boolean;
  /** Whether `meta.retention` applies. If not, finished actors stay. */
  readonly enforcesRetention: boolean;
  /** Whether each committed change includes its cause, for the checker: see `step-log.ts`. */
  readonly recordsCauses: boolean;
  /** An upper limit for the option `retries` of each source. */
  readonly maxRetries: number;
  /** Returns the version and the migrations with which an actor type runs. */
  deploy(given: Versions): Versions;
  /** Returns how long a delay, a timeout or a back-off really takes, in milliseconds. */
  scaleDelay(ms: number): number;
  /** Returns the input for an actor that is created without one. @param name the actor, as `type/id` */
  defaultInput(name: string, schemas: Schemas | null): unknown;
  /** Whether a client's event of this type is refused before the machine sees it. */
  refusesEvent(type: string): boolean;
  /**
   * Runs the user's code for one step.
   * @param nowMs the time of the step, for an environment that replaces the clock
   * @param seed returns a text that identifies the step, for an environment that replaces random numbers
   */
  runStep<T>(nowMs: number, seed: () => string, run: () => T): T;
  /** Called when an attempt of an invocation is committed and about to start. */
  onAttempt(name: string, key: string): void;
  /** Starts the work of that attempt. */
  startWork(attempt: AttemptStart): Work;
};

export type Versions = { readonly version: string; readonly chain: Chain };

/** How an invocation ends. */
export type InvocationResult = { readonly output: unknown } | { readonly error: unknown };

/** An attempt of an invocation that is about to start. */
export type AttemptStart = {
  readonly child: ChildRecord;
  /** The machine of the top-level actor. */
  readonly machine: AnyStateMachine;
  readonly nowMs: number;
  readonly timers: Timers;
  /** Starts the logic that the user wrote. That logic ends the attempt itself. */
  startLogic(): Work;
  /** Ends the attempt with a result, without the user's logic. */
  settle(result: InvocationResult): void;
};

export const REAL_ENVIRONMENT: Environment = {
  runsActions: true,
  enforcesExplicitCreation: true,
  enforcesRetention: true,
  recordsCauses: false,
  maxRetries: Number.POSITIVE_INFINITY,
  deploy: (given) => given,
  scaleDelay: (ms) => ms,
  defaultInput: (name, schemas) => implicitInput(schemas, splitName(name)[1]),
  refusesEvent: () => false,
  runStep: (_nowMs, _seed, run) => run(),
  onAttempt() {},
  startWork: ({ startLogic }) => startLogic(),
};
