import type { AnyStateNode } from 'xstate';
import type { OutboxMessage } from '../../machines/durable/changes.ts';
import type { Json } from '../../machines/json.ts';
import type { Notice } from '../protocol/notice.ts';
import type { ActorStep } from '../runtime/chart-actor.ts';
import type { Timers } from '../runtime/ports.ts';
import type { ActorTypes } from './actor-types.ts';
import type { Invocation } from './record.ts';
import type { Source } from './sources.ts';
import type { Cause, StepResult } from './step.ts';

/** What an owner needs from its process. */
export type OwnerHost = {
  readonly types: ActorTypes;
  readonly sandbox: Sandbox;
  readonly timers: Timers;
  /** The most promises that run at once; `MAX_PROMISES` by default. */
  readonly maxPromises?: number | undefined;
  readonly monitor?: Monitor;
  /** Left out if no other process runs actors at the same time. */
  readonly deploy?: Deploy;
  /** Milliseconds since 1970. This clock sets and fires all timers of the actors. */
  wallMs(): number;
  /** Schedules a call of the owner's `work`. That call must not be nested in any other call of the owner. */
  wake(): void;
  notify(notice: Notice): void;
  /** Returns the function that passes committed steps to the live view; null while nothing observes them. */
  observer(): ((step: ActorStep) => void) | null;
};

/**
 * Tells how the code of other processes differs during a rolling deploy. Such a process may own an actor next, so a
 * request that this code refuses may succeed later.
 */
export type Deploy = {
  /** Whether another process has another version or other states for the type of this actor. */
  awaitsCode(name: string): boolean;
  /** Whether another process has a transition for this event that this process lacks. */
  awaitsEvent(type: string, event: string, receiver: Receiver): boolean;
  /**
   * Like `awaitsEvent`, but for a message from another actor.
   * @param notify gets a notice if the message is held, or is dropped after a deploy
   */
  holdsMessage(
    message: OutboxMessage,
    event: string,
    receiver: Receiver,
    notify: OwnerHost['notify'],
  ): boolean;
};

/**
 * The receiver of an event: an actor with a known state value, an actor in any state (`machine`), or a child in these
 * states.
 */
export type Receiver =
  | { readonly value: Json }
  | 'machine'
  | { readonly childStates: readonly AnyStateNode[] };

/** Observes what an owner does, for metrics and traces. A `traceparent` names a span, as in W3C Trace Context. */
export type Monitor = {
  /** Runs a step. @param run gets the span of the step, if there is one */
  step(name: string, cause: Cause, run: (traceparent: string | undefined) => StepResult): StepResult;
  /** The sandbox has interrupted a batch of steps. */
  interrupted(): void;
  /** A timer fires, `lagMs` after it was due. */
  timer(name: string, lagMs: number): void;
  /** An attempt of an invocation starts. */
  attempt(name: string, key: string, source: Source, invocation: Invocation): MonitoredAttempt;
  /** An attempt has failed, and will be repeated. */
  retry(source: string): void;
};

export type MonitoredAttempt = {
  readonly traceparent: string | undefined;
  /** Calls the user's code in the context of the attempt's span. */
  run(call: () => void): void;
  end(outcome: AttemptOutcome, error: unknown): void;
};

/** How an attempt has ended. `stopped`: the actor has left the invoking state, or the ownership has ended. */
export type AttemptOutcome = 'resolved' | 'rejected' | 'timeout' | 'stopped';

/** The work that waits at an owner, for the metrics. */
export type Backlog = {
  /** The number of open invocations for each source. A source stays listed after its last invocation has ended. */
  readonly sources: ReadonlyMap<string, { readonly running: number; readonly waiting: number }>;
  /** The events between actors that their receivers have not taken yet. */
  readonly outbox: number;
};

/**
 * Runs the user's code, so that its bugs do not stop the node. `src/actors/user-code.ts` implements it for real
 * processes.
 */
export type Sandbox = {
  /** How long one step may take, in milliseconds. */
  readonly deadlineMs: number;
  /**
   * Runs a batch of steps, and interrupts it when one of them passes the deadline. No `catch` or `finally` runs then.
   * @param batch must not begin another step unless `hasTime` returns true
   * @param mayExit whether `process.exit` works. Invocations may exit, because their crashes are counted. In a step,
   * the call throws
   * @returns `stalled` if the deadline has passed, but the process has hardly run meanwhile
   */
  run(batch: (hasTime: () => boolean) => void, mayExit?: boolean): 'in time' | 'overdue' | 'stalled';
  /**
   * Calls a function on behalf of an actor. Uncaught errors from its asynchronous work are logged for that actor.
   * @param actor null for the node's own code
   */
  as<T>(actor: string | null, call: () => T): T;
};

/** A sandbox without a deadline, for the simulator. There, steps take no time. */
export const NO_SANDBOX: Sandbox = {
  deadlineMs: Number.POSITIVE_INFINITY,
  run(batch) {
    batch(() => true);
    return 'in time';
  },
  as: (_actor, call) => call(),
};

/**
 * How often a call runs again after it has `stalled`. A busy machine can stall a correct call several times in a row. A
 * call that blocks without using the CPU looks the same, so there is a limit.
 */
export const MAX_STALLS = 4;
