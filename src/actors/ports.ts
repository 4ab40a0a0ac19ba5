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

/** The ports of an owner. */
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
  /** Asks for a call of `work` soon, from outside of any other call. */
  wake(): void;
  notify(notice: Notice): void;
  /** Takes committed steps for the live view; null while nothing observes them. */
  observer(): ((step: ActorStep) => void) | null;
};

/** Tells how the code of other processes differs. One of them may get an actor soon, so a refusal is not final. */
export type Deploy = {
  /** Whether another process has another version or other states for the type of this actor. */
  awaitsCode(name: string): boolean;
  /** Whether another process has a transition for an event where this one has none. */
  awaitsEvent(type: string, event: string, receiver: Receiver): boolean;
  /** The same for an event of another actor. @param notify hears if the event waits, or is dropped after a deploy */
  holdsMessage(
    message: OutboxMessage,
    event: string,
    receiver: Receiver,
    notify: OwnerHost['notify'],
  ): boolean;
};

/** An actor in a known state, one in any state of its machine, or a child in these states. */
export type Receiver =
  | { readonly value: Json }
  | 'machine'
  | { readonly childStates: readonly AnyStateNode[] };

/** Takes what an owner does, for metrics and traces. A `traceparent` names a span, as in W3C Trace Context. */
export type Monitor = {
  /** Runs a step. @param run gets the span of the step, if there is one */
  step(name: string, cause: Cause, run: (traceparent: string | undefined) => StepResult): StepResult;
  /** The sandbox has interrupted a batch of steps. */
  interrupted(): void;
  /** A timer fires, so long after its time. */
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

/** `stopped`: its state was left, or its ownership has ended. */
export type AttemptOutcome = 'resolved' | 'rejected' | 'timeout' | 'stopped';

/** What waits at an owner. */
export type Backlog = {
  /** The open invocations, by the names of all sources that this owner has met. */
  readonly sources: ReadonlyMap<string, { readonly running: number; readonly waiting: number }>;
  /** The events between actors that their receivers have not taken yet. */
  readonly outbox: number;
};

/** Runs the user's code, so that its bugs do not stop the node. `src/actors/user-code.ts` has the one of real processes. */
export type Sandbox = {
  /** How long one step may take, in milliseconds. */
  readonly deadlineMs: number;
  /**
   * Runs a batch of steps, and interrupts it when one of them passes the deadline. No `catch` or `finally` runs then.
   * @param batch must not begin another step unless `hasTime` returns true
   * @param mayExit whether `process.exit` works. Only invocations have attempts that are counted; a step fails instead
   * @returns `stalled` if the deadline has passed, but the process has hardly run meanwhile
   */
  run(batch: (hasTime: () => boolean) => void, mayExit?: boolean): 'in time' | 'overdue' | 'stalled';
  /** Calls a function on behalf of an actor, which gets the blame for its later errors; null for the node itself. */
  as<T>(actor: string | null, call: () => T): T;
};

/** For virtual time, in which steps take no time. */
export const NO_SANDBOX: Sandbox = {
  deadlineMs: Number.POSITIVE_INFINITY,
  run(batch) {
    batch(() => true);
    return 'in time';
  },
  as: (_actor, call) => call(),
};

/**
 * A call that has `stalled` runs again, so often. A busy machine can stall a correct call several times in a row. A call
 * that blocks without computing looks the same, so there is a limit.
 */
export const MAX_STALLS = 4;
