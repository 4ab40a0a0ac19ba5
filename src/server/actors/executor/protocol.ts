import type { AnyEventObject } from 'xstate';
import type { JsonText } from '../../../../machines/util/index.ts';
import type { ActorChange, ActorRow, RowDelta } from '../../wire/actor-changes.ts';
import type { ChildRecord, Invocation } from '../model/record.ts';
import type { SlotRequest } from '../model/sources.ts';
import type { AttemptOutcome } from '../step/actor-monitor.ts';
import type { Cause, Suspension, UserCodeFault } from '../step/cause.ts';
import type { StepResult } from '../step/result.ts';
import type { Address } from '../step/step-context.ts';

/**
 * This file defines the messages between a node and its executor, which runs the user's code. Messages are plain data
 * and arrive in order. The node holds the queues, timers, retries and commits, so they survive an executor crash. The
 * executor holds only the user's objects.
 */

/** The trigger of a step. An invocation's event may not be serializable, so the node gets only its id (`HeldEvent`). */
export type JobCause = Exclude<Cause, { type: 'invocation' }> | HeldEvent;

/** The `eventId` that marks an event as lost in an executor crash. Real event ids start at 1. */
export const LOST_EVENT = 0;

export type HeldEvent = {
  readonly type: 'invocation';
  readonly from: string | null;
  readonly to: Address;
  readonly eventId: number;
  /** The event's type, or null if user code has sent a value without a type. */
  readonly eventType: string | null;
  readonly traceparent?: string | undefined;
};

export type StepOrder = {
  /** The step's id. It stays the same if the node sends the step to the executor again. */
  readonly id: number;
  readonly cause: JobCause;
  /** A unique string from which the step derives the keys of its timers, children and messages. */
  readonly token: string;
  /** If set, the step fails with this fault, and runs no user code. */
  readonly fault: UserCodeFault | null;
  /** The step must not start after this time, in Unix milliseconds. */
  readonly startByMs: number;
};

/** Consecutive steps of one actor. The first runs on `row`, and each later step on the previous step's result. */
export type StepSequence = {
  readonly name: string;
  readonly epoch: string;
  readonly row: ActorRow | null;
  /** Whether the node knows the invocations in `row`. It does not until it has recovered the actor. */
  readonly isInvoking: boolean;
  readonly steps: readonly StepOrder[];
};

/**
 * The result of a step, in the serializable form that the executor sends to the node. `event` is complete only if the
 * node has set `showsEvents`. Otherwise only a rejected step reports its event, and only the type.
 */
export type StepReport = StepResult & {
  /** The wall-clock time of the step, in Unix milliseconds. */
  readonly timeMs: number;
  readonly durationMs: number;
  /** The difference between the actor's row before and after the step. */
  delta?: RowDelta | undefined;
  history?: ActorChange['step'];
  /** For a shared save: one item for each earlier order that this step covers. It is null without `showsEvents`. */
  readonly earlierEvents?: readonly (AnyEventObject | null)[];
  /** The step's trigger as JSON, for the history checker. Set only in simulations and tests. */
  recordedCause?: string;
  /** The source and concurrency key of each invocation that the node may not know yet, by invocation key. */
  sources?: ReadonlyMap<string, SlotRequest>;
  /** Set if running invocations need this step's result. The executor keeps it until `follow` or `discard`. */
  isRetained?: true;
};

/** Returns the number of consecutive orders that a report covers. */
export function countOrders({ earlierEvents }: StepReport): number {
  return 1 + (earlierEvents?.length ?? 0);
}

/** The arguments for starting one attempt of an invocation. The node sends them after committing the attempt. */
export type AttemptOrder = {
  readonly id: number;
  readonly name: string;
  readonly epoch: string;
  readonly token: string;
  readonly row: ActorRow;
  readonly child: ChildRecord;
  readonly invocation: Invocation;
  /** @see SlotRequest.keyProblem */
  readonly keyProblem?: string | undefined;
};

/** The argument of the executor call `show`, which loads and migrates an actor in memory for a read. */
export type ShowCall = { readonly name: string; readonly row: ActorRow };

export type Command =
  /** Runs these steps, or as many as fit in one time slice. The executor responds with a `steps` report. */
  | { readonly type: 'run'; readonly sequences: readonly StepSequence[]; readonly showsEvents: boolean }
  /** Frees events of invocations in the executor, because their jobs have finished or were dropped. */
  | { readonly type: 'release'; readonly eventIds: readonly number[] }
  /** Announces a commit of the actor. `isInvoking` if it still has invocations; `step` is the id of a retained step. */
  | {
      readonly type: 'follow';
      readonly name: string;
      readonly isInvoking: boolean;
      readonly step: number | null;
    }
  /** Frees the retained result of a step that will never be committed. */
  | { readonly type: 'discard'; readonly step: number }
  | { readonly type: 'start'; readonly attempt: AttemptOrder }
  | { readonly type: 'stop'; readonly id: number }
  /** Tells the `onError` hook that the node has failed a step or suspended an actor without the executor. */
  | {
      readonly type: 'failed';
      readonly name: string;
      readonly fault: UserCodeFault;
      readonly isSuspended: boolean;
    }
  /** Calls a function of `ActorCalls` or `RunnerDependencies.calls`. The executor responds with a `return` report. */
  | { readonly type: 'call'; readonly id: number; readonly method: string; readonly argument: unknown };

/** The executor's reports about steps and invocations. The node passes them to its current `Owner`. */
export type ActorReport =
  /** The results of a `run` command, one list per sequence. Orders at the end of a sequence may not have run. */
  | { readonly type: 'steps'; readonly sequences: readonly (readonly StepReport[])[] }
  /** An invocation or an asynchronous action has sent an event. */
  | { readonly type: 'event'; readonly name: string; readonly cause: HeldEvent }
  /** The attempt `id` has emitted an event for the actor's watchers. */
  | { readonly type: 'progress'; readonly id: number; readonly event: JsonText }
  /** Asks the node to suspend the actor, because its code was interrupted or has sent too many events. */
  | ({ readonly type: 'fault'; readonly name: string } & Suspension)
  /** The code of an attempt has begun to run. Only a source with a `rate` reports it. */
  | { readonly type: 'begun'; readonly id: number }
  /** An attempt has ended. If `retriedError` is set, the node retries it. Otherwise its result came as an `event`. */
  | {
      readonly type: 'settled';
      readonly id: number;
      readonly outcome: AttemptOutcome;
      readonly retriedError?: string;
      /** The delay before that retry, if the source's `backoffMs` has named one. */
      readonly delayMs?: number | undefined;
    };

/**
 * The result of a call into the executor. `isLost` means that the executor was unavailable, so a retry may succeed.
 * `isSuspect` means that it has died while it ran this call.
 */
export type CallResult<T> =
  | { readonly value: T; readonly failure?: undefined }
  | { readonly failure: string; readonly isLost?: undefined }
  | { readonly failure: string; readonly isLost: true; readonly isSuspect?: true };

export type ExecutorReport =
  | ActorReport
  | {
      readonly type: 'notice';
      readonly kind: 'actor log' | 'failed actor';
      readonly actor?: string;
      readonly text: string;
    }
  /** The last report of an executor in the node's process that had to interrupt user code. See `Sandbox.limit`. */
  | { readonly type: 'interrupted'; readonly actor: string }
  /** The response to a `call` command. */
  | ({ readonly type: 'return'; readonly id: number } & CallResult<unknown>);
