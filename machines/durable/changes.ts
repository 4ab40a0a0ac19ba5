import type { Once, Outcome } from '../operations.ts';

/** What the owner of durable actors commits to its store. A store copies these data and never interprets the texts. */

/** A durable actor with its children, between two steps. `src/actors/record.ts` describes the texts. */
export type ActorRow = readonly [
  /** What clients see, as JSON: `{"value", "context", "status", "output"}`. */
  view: string,
  /** All that the owner needs besides the view, as JSON: version, children, timers. Empty for nothing. */
  details: string,
  /** When the next timer is due, in milliseconds since 1970; null without one. */
  dueMs: number | null,
  /** A new owner must load the actor, because it has open invocations or is suspended. */
  needsRecovery: boolean,
];

/** An event in the outbox: one top-level actor has sent it, and another one has not taken it yet. */
export type OutboxMessage = {
  /** No other message of the store ever has this id. */
  readonly id: string;
  /** The sender and the receiver, as `type/id`. */
  readonly from: string;
  readonly to: string;
  /** The `sessionId` of a child of the receiver; left out for the receiver itself. */
  readonly child?: string;
  /** The event, encoded by `src/actors/values.ts`. */
  readonly event: string;
};

/** The result of one step. A store commits all of it, or nothing. A change without content only proves ownership. */
export type ActorChange = {
  /** The actor, as `type/id`. */
  readonly name: string;
  /** The wall clock of the owner, in milliseconds since 1970. */
  readonly timeMs: number;
  /** Null deletes the actor. Left out if it stays as it is. */
  readonly row?: ActorRow | null;
  /** The events that the step has emitted, as a JSON list. A row without it is no step: the actor keeps its index. */
  readonly emitted?: string;
  /** Messages to add to the outbox, in order. */
  readonly sent?: readonly OutboxMessage[];
  /** The ids of messages to remove from the outbox. */
  readonly taken?: readonly string[];
  /** The idempotency record. Without an `outcome`, the answer consists of `row` and `emitted`. */
  readonly request?: { readonly once: Once; readonly hash: number; readonly outcome?: Outcome };
  /** The cause of the step, for the checker. Only clusters under test record it. */
  readonly cause?: string;
};

/** A change as an entry of the log. Only the leader of its term appends it, and no node forwards it. */
export type CommitOperation = ActorChange & { readonly type: 'commit' };

/** The answer to the request that has led to this change. */
export function outcomeOf({ request, row, emitted = '[]' }: ActorChange): Outcome {
  return request?.outcome ?? { type: 'send_ok', view: row?.[0] ?? '', emitted };
}

/** About how many bytes a change takes in a message. */
export function bytesOf({ name, row, emitted = '', sent = [], cause = '' }: ActorChange): number {
  let bytes = 200 + name.length + emitted.length + cause.length;
  for (const { from, to, event } of sent) bytes += 60 + from.length + to.length + event.length;
  return row == null ? bytes : bytes + row[0].length + row[1].length;
}
