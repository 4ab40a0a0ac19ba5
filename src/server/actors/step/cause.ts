import type { AnyEventObject } from 'xstate';
import type { ActorRequest } from '../../../../machines/server/actor-requests.ts';
import type { OutboxMessage } from '../../wire/actor-changes.ts';
import type { Invocation } from '../model/record.ts';
import type { Address } from './step-context.ts';

/** This file defines what can trigger a step or an edit of an actor. */

/**
 * The trigger of a step, such as a client request, a timer or a message. String events and inputs are encoded by
 * `values.ts`.
 */
export type Cause = { readonly traceparent?: string | undefined } & (
  | ActorRequest
  | { readonly type: 'retry'; readonly hasDeadLetters: boolean }
  | { readonly type: 'recover' }
  /** Saves the migration of an active actor only if it starts a timer or an invocation. */
  | { readonly type: 'migrate'; readonly onlyToStart: true }
  /** Recomputes the actor's indexed fields, without running a transition or saving a migration. */
  | { readonly type: 'index' }
  | { readonly type: 'message'; readonly message: OutboxMessage; readonly checked?: Checked | undefined }
  | { readonly type: 'timer'; readonly key: string }
  /** An event sent asynchronously by an invocation or an action. See `StepContext.sendLater`. */
  | {
      readonly type: 'invocation';
      readonly from: string | null;
      readonly to: Address;
      readonly event: AnyEventObject;
    }
);

/** The result of validating an external event, which an application has sent with the SQL function `actorum.send`. */
export type Checked =
  | { readonly kind: 'invalid'; readonly reason: string }
  /** `event` and `input` are the schemas' outputs. `creationProblem` says why the event cannot create a missing actor. */
  | {
      readonly kind: 'valid';
      readonly event: string;
      readonly input?: string | undefined;
      readonly creationProblem?: string | undefined;
    };

/** Internal jobs that the runtime handles itself, without running user code. */
export type Edit =
  /** Changes nothing itself. The actor's timers that are due by `untilMs` fire ahead of it. */
  | { readonly type: 'due'; readonly untilMs: number }
  /** Deletes an expired actor. If the actor has had no step since `index`, this job becomes a `remove` step. */
  | { readonly type: 'expire'; readonly index: number }
  /** Saves the updated attempt counters of invocations. The map is keyed by invocation key. */
  | { readonly type: 'attempt'; readonly invocations: ReadonlyMap<string, Invocation> }
  | ({ readonly type: 'suspend' } & Suspension);

/** A fault outside a step. It suspends the actor only if its `source` still runs. An invocation is named by its key. */
export type Suspension = UserCodeFault & {
  readonly source: 'actor' | 'invocations' | { readonly key: string };
};

/** Describes a failure of user code that is not an exception, such as a missed deadline or an executor crash. */
export type UserCodeFault = { readonly reason: string; readonly stack?: string | undefined };

export function isCreation({ type }: Cause): boolean {
  return type === 'create' || type === 'import';
}

/** Reports whether a trigger is background maintenance: recovery, reindexing or background migration. */
export function isInspection(cause: { readonly type: Cause['type'] }): boolean {
  return cause.type === 'recover' || cause.type === 'index' || 'onlyToStart' in cause;
}

/** Returns the encoded event of a request or a message, and an empty text for other triggers. */
export function eventTextOf(cause: Cause | Edit): string {
  if (cause.type === 'send') return cause.event;
  if (cause.type !== 'message') return '';
  return cause.checked?.kind === 'valid' ? cause.checked.event : cause.message.event;
}

/** Returns the encoded input with which a request or a message creates a missing actor, if it has one. */
export function inputTextOf(cause: Cause | Edit): string | undefined {
  if (cause.type !== 'message') return 'input' in cause ? cause.input : undefined;
  return cause.checked?.kind === 'valid' ? cause.checked.input : cause.message.input;
}

/** Reports whether a value is a valid event. The check is needed because user code can send anything. */
export function hasType(event: unknown): event is AnyEventObject {
  return typeof (event as Partial<AnyEventObject> | null | undefined)?.type === 'string';
}
