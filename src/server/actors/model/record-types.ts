import type { AnyEventObject } from 'xstate';
import type { Json } from '../../../../machines/util/index.ts';
import type { InvocationKind } from '../../../core/xstate/index.ts';
import type { KeySpelling, TextDelta } from '../../wire/actor-changes.ts';

/** The records in the `details` of an actor's row. `details.ts` encodes them, and `record.ts` builds and reads rows. */

export type { InvocationKind };

/** The fields that are stored for every machine (root or child), in addition to its state value and context. */
export type MachineRecord = {
  /** The machine's `version`. Omitted if the machine has none. */
  readonly version?: string | undefined;
  /** Maps the id of each history state to the ids of the states that it restores. */
  readonly history?: { readonly [id: string]: readonly string[] } | undefined;
  /** The ids of the active states, in order of entry. Stored only if that order affects behavior. */
  readonly order?: readonly string[] | undefined;
};

/** Describes a place in a machine that starts a timer or child: an `after`, an `invoke`, or an inline `spawnChild`. */
export type Declaration = {
  readonly kind: 'after' | 'invoke' | 'spawn';
  /** The id of the timer, the id of the invoked child, or the `src` of the spawned child. */
  readonly id: string;
  /** The path of the state that contains the declaration. Empty for the root state, and for a `spawnChild`. */
  readonly state: string;
  /** The delay of an `after` as written in the machine, or the explicit `id` of a child. */
  readonly name?: string | undefined;
  /** The name of the child's logic in `setup`, or `#` and the id of an inline machine. */
  readonly src?: string;
  /** A hash of the source text of the child's logic. Set only if that logic has no name. */
  readonly logic?: number;
  /** The sorted target states of the `after`, or of the invoke's `onDone`. For a `spawnChild`, its location. */
  readonly targets: readonly string[];
  /** The sorted names of the actions of an `after`. Omitted if none has a name. */
  readonly actions?: readonly string[] | undefined;
  /** A hash of the declaration's guards, actions and input. */
  readonly body: number;
  /** Set if `body` covers a function or a class instance. Equal hashes then do not prove equal behavior. */
  readonly hasCode?: true | undefined;
  /** A hash of what `logic` and `body` cover, except for the source of functions. No compiler changes it. */
  readonly shape: number;
  /** Set if a function calls a minified name. Many different functions then have the same hash. */
  readonly isOpaque?: true | undefined;
};

/** The stored form of an invoked or spawned child actor, at any depth. Parents are listed before their children. */
export type ChildRecord = MachineRecord & {
  /** The child's globally unique key. It serves as its XState `sessionId` and as the idempotency key of its work. */
  readonly key: string;
  readonly id: string;
  /** The parent's key. Omitted if the parent is the top-level actor. */
  readonly parent?: string | undefined;
  /**
   * The property name of this child in its parent's `snapshot.children`. Omitted if the parent no longer lists it, as
   * when another child without an id has replaced it (test/project/xstate-workarounds.test.ts).
   */
  readonly slot?: string | undefined;
  /** The name used to look up the child's actor logic. See `ActorTypes.findLogic`. */
  readonly src: string;
  readonly systemId?: string | undefined;
  /** Whether the child was started by a state's `invoke` rather than spawned. */
  readonly isInvoked: boolean;
  /** Whether the child reports every new snapshot to its parent (XState's `syncSnapshot`). */
  readonly isSynced: boolean;
  /** Whether the child has terminated and no longer accepts events. */
  readonly hasEnded: boolean;
  /** The child's state value. Present only if the child is a state machine. */
  readonly value?: Json | undefined;
  /** The key of the machine's declarations in `Details.declarations`. */
  readonly declared?: number | undefined;
  readonly invocation?: Invocation | undefined;
  /** The child's `ChildData`, encoded by `values.ts`, or a delta that builds it. See `child-data.ts`. */
  readonly data: string | TextDelta;
  /** The keys of the children that `data` refers to. A finished child is stored for as long as it has a ref. */
  readonly refs?: readonly string[] | undefined;
};

/** The application data of a child: the fields of its snapshot, such as `context`, `input` and `output`. */
export type ChildData = {
  readonly status: string;
  readonly $events?: DelayedEvents | undefined;
  /** The fields that could not be stored, each with the reason. */
  readonly $lost?: { readonly [field: string]: string };
  readonly [field: string]: unknown;
};

/**
 * The events of the timers that one machine has set, by timer key. They are encoded together with its context, so they
 * can share objects with it. An event that consists of its type is left out.
 */
export type DelayedEvents = { [key: string]: AnyEventObject };

/** The stored progress of an unfinished invocation, that is, an invoked promise, callback or observable. */
export type Invocation = {
  readonly kind: InvocationKind;
  /** The time at which the invocation was created, in Unix milliseconds. */
  readonly sinceMs: number;
  /** The epoch (leader term or lease) in which the invocation was created or last started. */
  readonly epoch: string;
  /** The total number of times the invocation has been started, across all processes. */
  readonly attempts: number;
  /** Set while the invocation is not running because it is waiting for a concurrency slot or for a retry. */
  readonly isWaiting?: true | undefined;
  /** The beginning of the concurrency key for which it waits. It is only shown: each owner computes the key again. */
  readonly concurrencyKey?: string | undefined;
  /** The number of attempts that failed or timed out and were retried. */
  readonly failures?: number | undefined;
  /** The error message of the latest failed attempt. */
  readonly error?: string | undefined;
  /** The time at which the next retry is due, in Unix milliseconds. */
  readonly retryMs?: number | undefined;
  /**
   * The number of consecutive earlier attempts during which the process crashed soon after starting the invocation. The
   * latest attempt is not included.
   */
  readonly crashes?: number | undefined;
  /** The W3C trace context of the step that created the invocation. */
  readonly traceparent?: string | undefined;
};

/** The stored form of a timer (a delayed event). See `DelayedEvents` for the payload. */
export type TimerRecord = {
  /** Identifies the timer. Unique within one actor. */
  readonly key: string;
  /** The id that the machine passes to `cancel` to cancel this timer. */
  readonly id?: string | undefined;
  /** The type of the event. Omitted if it equals `id`, as for an `after`. */
  readonly type?: string | undefined;
  /** The time at which the timer fires, in Unix milliseconds. */
  readonly dueMs: number;
  /** The key of the child that set the timer. Omitted if the top-level actor set it. */
  readonly from?: string | undefined;
  /** The address of the actor that receives the event. Omitted if the sender scheduled the event for itself. */
  readonly to?: readonly string[] | undefined;
  /**
   * Set if a newer timer has reused this timer's id. As in XState, both fire, but only the newer one can be cancelled.
   * See test/project/xstate-workarounds.test.ts.
   */
  readonly isShadowed?: true;
};

/**
 * The parsed form of `ActorRow.details`. Empty fields are omitted to save space, as there may be millions of actors.
 */
export type Details = MachineRecord & {
  /** A hash of the machines that stored this row (`ActorTypes.fingerprint`). Omitted without timers or children. */
  readonly code?: number | undefined;
  /** Describes the `after`s and `invoke`s of the active states, for matching after a deploy. Omitted if none runs. */
  readonly declared?: readonly Declaration[] | undefined;
  /** The same for child machines, each list with its hash. All children in one state share an entry. */
  readonly declarations?: readonly (readonly [key: number, declared: readonly Declaration[]])[] | undefined;
  readonly children?: readonly ChildRecord[] | undefined;
  /** The pending timers, sorted by due time. */
  readonly timers?: readonly TimerRecord[] | undefined;
  /** The number of children spawned without an explicit id. Used to generate their ids. */
  readonly spawned?: number | undefined;
  /** The reason for the suspension, if the actor was suspended after an error. */
  readonly suspended?: string;
  /** The stack trace of the error that caused the suspension. */
  readonly stack?: string;
  readonly isPaused?: true;
  /** Omitted if the actor's derived keys are those of a new actor. */
  readonly spelling?: KeySpelling | undefined;
  /** The root's `DelayedEvents`. Like the view, whose objects they can share, they are tagged JSON or plain JSON. */
  readonly events?: string | undefined;
};
