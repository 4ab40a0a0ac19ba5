import type { ActorStatus } from '../../../machines/server/actor-requests.ts';
import { type JsonText, lengthOf, OMITTED } from '../../../machines/util/index.ts';
import type { IdempotencyKey, Outcome } from './operations.ts';

/** What the owner of durable actors commits to its store. A store only copies these data, and indexes each row's summary. */

/** A durable actor with its children, between two steps. `src/server/actors/model/record.ts` describes the two texts. */
export type ActorRow = Listing & {
  /** What clients see, as JSON: `{"value", "context", "status", "output"}`. */
  readonly view: JsonText;
  /** What the owner needs besides the view, as JSON: version, children and timers. Empty if there is none of these. */
  readonly details: string;
  /** When the next timer is due, in milliseconds since 1970; null without a timer. */
  readonly dueMs: number | null;
  /** A new owner must load the actor, because it has open invocations or is suspended. */
  readonly needsRecovery: boolean;
};

/** A range of the old text, or literal text. */
export type DeltaPiece = readonly [from: number, to: number] | string;

/** Builds a text from an earlier one, and has the checksum of the result. See `src/server/wire/delta.ts`. */
export type TextDelta = readonly [checksum: number, pieces: readonly DeltaPiece[]];

/** How the texts of a row follow from those of the row before. A text has null if no delta would save space. */
export type RowDelta = { readonly view: TextDelta | null; readonly details: TextDelta | null };

/** What stores index and lists show. The step computes it, so that no store looks into the texts of a row. */
export type Listing = { readonly summary: ActorSummary; readonly fields: IndexedFields };

/**
 * The fields by which lists filter actors. `value` is the canonical JSON of the state value. `version` is empty if the
 * machine has none.
 */
export type ActorSummary = {
  readonly value: string;
  readonly status: ActorStatus;
  readonly version: string;
  /** Tells which code has computed the actor's indexed fields; empty without indexes. See `src/server/actors/model/indexes.ts`. */
  readonly stamp: string;
  /** The actor is active, and one of its open invocations has failed and gets another attempt. */
  readonly isRetrying: boolean;
};

export type FieldValue = string | number | boolean | null;
/** The values of an actor's `meta.indexes`, by their names. */
export type IndexedFields = { readonly [name: string]: FieldValue };

/** A step in the history of an actor. */
export type StoredStep = {
  /** The time, the cause and the event of the step, as a JSON object. */
  readonly cause: JsonText;
  /** The view of the actor after the step. */
  readonly view: JsonText;
  /** The events that the step emitted, as a JSON list. */
  readonly emitted: JsonText;
};

/** An event in the outbox: sent by one top-level actor, and not yet handled by another. */
export type OutboxMessage = {
  /** No other message of the store ever has this id. */
  readonly id: string;
  /** The sender and the receiver, as `type/id`. */
  readonly from: string;
  readonly to: string;
  /** When it was sent, in milliseconds since 1970. It precedes the receiver's timers that are not due before then. */
  readonly sentMs: number;
  /** The microseconds after `sentMs` of an external event, from 0 to 999. They order the invocations that it starts. */
  readonly sentMicros?: number;
  /** The `sessionId` of a child of the receiver; left out for the receiver itself. */
  readonly child?: string;
  /**
   * The key of the receiver's own invocation that has sent the event. The event is delivered only while that invocation
   * is open.
   */
  readonly invocation?: string;
  /** The event, encoded by `src/server/actors/model/values.ts`. */
  readonly event: string;
  /** The span of the step that has sent it, as in W3C Trace Context. */
  readonly traceparent?: string;
  /** An application has sent it, with the SQL function `send`. It is validated as a client's event is. */
  readonly isExternal?: true;
  /** The input with which an external event creates its receiver if that is missing, as JSON. */
  readonly input?: string;
  /** The plain idempotency key of an external event. */
  readonly idempotencyKey?: string;
  /** Marks a dead letter, which the receiver's code could not handle. Later messages overtake it. */
  readonly isDeadLetter?: true;
  /** The receiver's state has refused this dead letter, so only a `retry` delivers it again. */
  readonly isRefused?: true;
  /** That of the sender. An actor that this message creates takes it over. */
  readonly spelling?: KeySpelling;
};

/** How the derived keys of an actor from an earlier release write values. See `src/server/actors/model/spelling.ts`. */
export type KeySpelling = {
  /** The name of the implementation of Temporal. */
  readonly temporal?: string;
  /** Present if URLs were parsed as up to format 24. It lists stored ones that today's parser would confuse. */
  readonly urls?: readonly string[];
};

/** The message counts of one receiver's mailbox. */
export type MailboxCounts = {
  readonly to: string;
  /** The sending actor as `type/id`, or `sql/` and a transaction. Left out in a sum. */
  readonly sender?: string;
  /** The messages that wait for the receiver, and the total length of their events. */
  readonly waiting: number;
  readonly characters: number;
  /** The dead letters. */
  readonly deadLetters: number;
};

/** Selects the oldest waiting messages of a receiver, or its oldest dead letters. */
export type MessageQuery = {
  readonly to: string;
  readonly isDeadLetter: boolean;
  /** The id of a stored message. Only later ones are selected. */
  readonly after: string | null;
  readonly limit: number;
  /** A limit for the total length of the selected events. The message that reaches it is the last one selected. */
  readonly characters: number;
};

/** The length of a message's event and input. */
export function measureMessage({ event, input = '' }: OutboxMessage): number {
  return event.length + input.length;
}

/** The counts of one new message. */
export function countMessage(message: OutboxMessage): MailboxCounts {
  const { from: sender, to, isDeadLetter } = message;
  if (isDeadLetter) return { to, sender, waiting: 0, characters: 0, deadLetters: 1 };
  return { to, sender, waiting: 1, characters: measureMessage(message), deadLetters: 0 };
}

/**
 * The result of one step. A store commits all of it, or nothing. An empty change writes nothing, and only confirms that
 * the owner still owns the actor.
 */
export type ActorChange = {
  /** The actor, as `type/id`. */
  readonly name: string;
  /** The wall clock of the owner, in milliseconds since 1970. */
  readonly timeMs: number;
  /** Null deletes the actor. Left out if it stays as it is. */
  readonly row?: ActorRow | null;
  /** How `row` differs from the actor's previous row. A store may keep a delta in place of its text. */
  readonly delta?: RowDelta;
  /** The events that the step has emitted, as a JSON list. If a row comes without it, no step ran, and the actor keeps its index. */
  readonly emitted?: JsonText;
  /** For the history: the `cause` of a `StoredStep`, and how many steps to keep. Present with `emitted`. */
  readonly step?: { readonly cause: JsonText; readonly limit: number };
  /** Messages to add to the outbox, in order. */
  readonly sent?: readonly OutboxMessage[];
  /** The ids of messages to remove from the outbox. */
  readonly taken?: readonly string[];
  /** The ids of messages that become dead letters. */
  readonly kept?: readonly string[];
  /** Marks the messages in `kept` with `isRefused`. They may be dead letters already. */
  readonly isRefused?: true;
  /** Removes this actor's dead letters from the outbox, or all messages for it. */
  readonly discarded?: 'deadLetters' | 'all';
  /** The idempotency record. Without an `outcome`, the response consists of `row` and `emitted`. */
  readonly request?: {
    readonly idempotencyKey: IdempotencyKey;
    readonly hash: number;
    readonly outcome?: Outcome;
    /** How long the store must keep the record. Default: `RETENTION_MS.internal`. */
    readonly retentionMs?: number;
  };
  /** The cause of the step, for the checker. Only clusters under test record it. */
  readonly cause?: string;
};

/** The response to the request that has led to this change. */
export function outcomeOfChange({ request, row, emitted = '[]' }: ActorChange): Outcome {
  return request?.outcome ?? { type: 'send_ok', view: row?.view ?? OMITTED, emitted };
}

/**
 * The size that a deletion counts as. Its entry is tiny, but it removes a whole history, and only a checkpoint frees
 * that space. Counting it as larger makes the next checkpoint due sooner.
 */
const DELETION_BYTES = 2000;

/** About how many bytes a change takes in a message. */
export function bytesOf({ name, row, emitted = OMITTED, step, sent = [], cause = '' }: ActorChange): number {
  let bytes = 200 + name.length + emitted.length + (step?.cause.length ?? 0) + cause.length;
  for (const { from, to, event } of sent) bytes += 85 + from.length + to.length + event.length;
  if (row === null) return bytes + DELETION_BYTES;
  return row === undefined ? bytes : bytes + measureRow(row);
}

/** About how many characters a row has. */
export function measureRow({ view, details, summary, fields }: ActorRow): number {
  const indexed = summary.stamp === '' ? 0 : summary.stamp.length + lengthOf(fields);
  return view.length + details.length + summary.value.length + indexed;
}
