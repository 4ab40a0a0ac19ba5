import type { ActorChange, ActorRow, RowDelta } from '../../../machines/durable/changes.ts';
import type { AttemptOutcome } from '../actor-monitor.ts';
import type { Address } from '../live-actor.ts';
import type { ChildRecord, Invocation } from '../record.ts';
import type { Source } from '../sources.ts';
import type { Cause, Fault, StepResult } from '../step.ts';

/**
 * The messages between a node and its executor. They are plain data, and arrive in order. The node keeps all that must
 * survive: queues, timers, retries and commits. The executor keeps only the objects of the user's code.
 */

/** The cause of a step as the node knows it. An event from an invocation can hold any value, so it stays in the executor. */
export type JobCause = Exclude<Cause, { type: 'invocation' }> | HeldEvent;

/** The `eventId` of an event that an earlier executor has held. No executor uses that number. */
export const LOST_EVENT = 0;

export type HeldEvent = {
  readonly type: 'invocation';
  readonly from: string | null;
  readonly to: Address;
  readonly eventId: number;
  /** Null if the user's code has sent a value without a type. */
  readonly eventType: string | null;
  readonly traceparent?: string | undefined;
};

export type StepOrder = {
  /** Stays the same if the step is ordered again. */
  readonly id: number;
  readonly cause: JobCause;
  /** @see StepContext.token */
  readonly token: string;
  /** If set, the step fails with this fault, and runs no user code. */
  readonly fault: Fault | null;
  /** The step must not start after this time, in Unix milliseconds. */
  readonly startByMs: number;
};

/** Consecutive steps of one actor. Each runs on the row that the one before has produced. */
export type Turn = {
  readonly name: string;
  readonly epoch: string;
  readonly row: ActorRow | null;
  readonly steps: readonly StepOrder[];
};

/**
 * The part of a `StepResult` that is plain data, and what the executor has derived from the rest. It has the whole `event`
 * only if the node has asked for that, and otherwise the event's type if the step is refused.
 */
export type StepReport = Omit<StepResult, 'live' | 'forCallbacks'> & {
  /** The wall-clock time of the step, in Unix milliseconds. */
  readonly timeMs: number;
  readonly durationMs: number;
  /** How `row` differs from the row on which the step ran. */
  delta?: RowDelta | undefined;
  history?: ActorChange['step'];
  /** @see ActorChange.cause */
  recordedCause?: string;
  /** The source of each open invocation, by the invocation's key. */
  sources?: ReadonlyMap<string, Source>;
  /** The executor keeps objects of this step for running invocations, until it gets `follow` or `discard`. */
  isRetained?: true;
};

/** One attempt of an invocation. The node has committed it. */
export type AttemptOrder = {
  readonly id: number;
  readonly name: string;
  readonly epoch: string;
  readonly token: string;
  readonly row: ActorRow;
  readonly child: ChildRecord;
  readonly invocation: Invocation;
};

/** The argument of the call `show`, which returns a `Shown`. */
export type ShowCall = { readonly name: string; readonly row: ActorRow };

export type Command =
  /** Runs some or all of these steps, and answers with `steps`. */
  | { readonly type: 'run'; readonly turns: readonly Turn[]; readonly showsEvents: boolean }
  /** The step of this event is over. */
  | { readonly type: 'release'; readonly eventId: number }
  /** A row of the actor is committed, with the invocations `keys`. `step` is the id of its step, if that is retained. */
  | {
      readonly type: 'follow';
      readonly name: string;
      readonly keys: readonly string[];
      readonly step: number | null;
    }
  /** The retained step will never be committed. */
  | { readonly type: 'discard'; readonly step: number }
  | { readonly type: 'start'; readonly attempt: AttemptOrder }
  | { readonly type: 'stop'; readonly id: number }
  /** Calls `show` or a function of `RunnerHost.calls`, and answers with `return`. */
  | { readonly type: 'call'; readonly id: number; readonly method: string; readonly argument: unknown };

/** The reports that concern the actors of the current ownership. */
export type ActorReport =
  /** For each turn, the reports of its first steps. The other steps have not run. */
  | { readonly type: 'steps'; readonly turns: readonly (readonly StepReport[])[] }
  /** An invocation or an asynchronous action has sent an event. */
  | { readonly type: 'event'; readonly name: string; readonly cause: HeldEvent }
  /** The actor must be suspended: an invocation was interrupted, or the executor drops its events because too many wait. */
  | ({ readonly type: 'fault'; readonly name: string } & Fault)
  /** An attempt is over. With `retriedError` the node retries it; otherwise an `event` with its result came before. */
  | {
      readonly type: 'settled';
      readonly id: number;
      readonly outcome: AttemptOutcome;
      readonly retriedError?: string;
    };

export type Report =
  | ActorReport
  | {
      readonly type: 'notice';
      readonly kind: 'actor log' | 'failed actor';
      readonly actor?: string;
      readonly text: string;
    }
  /** The result of a call, or why it has none. */
  | { readonly type: 'return'; readonly id: number; readonly value?: unknown; readonly failure?: string };
