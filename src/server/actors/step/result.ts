import type { AnyEventObject } from 'xstate';
import type { JsonText } from '../../../../machines/util/index.ts';
import type { ActorChange, ActorRow, OutboxMessage } from '../../wire/actor-changes.ts';
import type { Outcome } from '../../wire/operations.ts';
import type { LiveActor } from './live-actor.ts';

export type StepRefusal = Extract<Outcome, { type: 'error' }>;

/** An error of user code. `isUnreadable` means that this code cannot load the stored actor. */
export type UserCodeFailure = {
  readonly text: string;
  readonly isUnreadable: boolean;
  readonly stack?: string | undefined;
};

/** What running invocations learn from a step, once it is committed. It never leaves the executor. */
export type InvocationUpdate = {
  /** The XState actor that ran the step, if invocations may have subscribed to its snapshots. */
  readonly live: LiveActor | null;
  readonly forCallbacks: LiveActor['forCallbacks'];
  /** The rows before and after the step, from which a callback that is not running can start. */
  readonly rows: readonly ActorRow[];
  /** The keys of the invocations that have ended. */
  readonly ended: readonly string[];
};

/** The actor has taken a step, which gets an index and enters its history. */
export type Stepped = {
  readonly kind: 'stepped';
  readonly row: ActorRow;
  /** The emitted events, as a JSON array. */
  readonly emitted: JsonText;
  readonly sent: readonly OutboxMessage[];
  /** The step has consumed a message for which the actor's state has no enabled transition. */
  readonly isIgnored: boolean;
};

/** `sent` has the event of a callback that a suspended actor keeps. */
type Written = { readonly row: ActorRow; readonly sent?: readonly OutboxMessage[] };

/** What a job has done to its actor. */
export type StepResult = Diagnostics &
  (
    | Stepped
    /** The actor keeps its state with the status `error`. A message that has caused this stays in the outbox. */
    | (Written & { readonly kind: 'suspended'; readonly failure: UserCodeFailure })
    /** Only bookkeeping has changed, such as indexed fields or attempt counters. The actor keeps its index. */
    | (Written & { readonly kind: 'updated' })
    | { readonly kind: 'deleted' }
    /** The event is part of the next step, which saves its changes. See `SharedSave`. */
    | { readonly kind: 'merged' }
    | { readonly kind: 'refused'; readonly error: StepRefusal }
    /** The current code cannot handle the message. With `isRefused`, it can, but not in the present state. */
    | { readonly kind: 'deadLetter'; readonly reason: string; readonly isRefused?: true }
    /** The actor cannot take the message yet, so it stays in the outbox. */
    | { readonly kind: 'held' }
    /** There was nothing to do, as for the result of an invocation that has been cancelled. */
    | { readonly kind: 'unchanged' }
  );

/** For logs and traces: the event that the machine got, and the error that it threw. */
export type Diagnostics = {
  event?: AnyEventObject | undefined;
  readonly failure?: UserCodeFailure | undefined;
};

/** What the user's code has thrown, for the `onError` hook. */
type Thrown = { readonly thrown?: unknown };

/** How the user's machine has run. The `durable-actor` chart gets this as an event, and decides what follows. */
export type MachineRun = Diagnostics &
  Thrown &
  (
    | { readonly type: 'step.taken'; readonly isFinal: boolean; readonly result: LiveResult }
    | { readonly type: 'step.ignored'; readonly row: ActorRow }
    | { readonly type: 'step.unknown'; readonly reason: string; readonly isRefused?: true }
    | { readonly type: 'step.failed' | 'step.unreadable'; readonly failure: UserCodeFailure }
  );

/** A result inside the executor, where it may refer to objects of user code. */
export type LiveResult = StepResult & Thrown & { readonly forInvocations?: InvocationUpdate | undefined };

export const UNCHANGED: StepResult = { kind: 'unchanged' };
export const HELD: StepResult = { kind: 'held' };

export function refuse(code: StepRefusal['code'], text: string, more?: Partial<StepRefusal>): StepResult {
  return { kind: 'refused', error: { type: 'error', code, text, ...more } };
}

/** Returns what the store must write for a result. */
export function writesOf(result: StepResult): Pick<ActorChange, 'row' | 'emitted' | 'sent'> {
  switch (result.kind) {
    case 'stepped':
    case 'updated':
      return result;
    case 'suspended':
      return { ...result, emitted: '[]' };
    case 'deleted':
      return { row: null };
    case 'refused':
    case 'deadLetter':
    case 'held':
    case 'merged':
    case 'unchanged':
      return {};
  }
}

/** Reports whether the message that has caused a result stays in the outbox, and blocks later ones. */
export function holdsMessage({ kind }: StepResult): boolean {
  return kind === 'held' || kind === 'suspended';
}
