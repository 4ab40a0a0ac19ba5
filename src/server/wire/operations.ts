import type { StoreOperation, StoreOutcome } from '../../../machines/conflict-store/operations.ts';
import type {
  CasOperation,
  DeleteOperation,
  ErrorOutcome,
  ReadOperation,
  RegisterOutcome,
  WriteOperation,
} from '../../../machines/operations.ts';
import type { AdminOperation, AdminOutcome } from '../../../machines/raft/index.ts';
import {
  type ActorRequest,
  type ActorStatus,
  isRequestType,
} from '../../../machines/server/actor-requests.ts';
import type { RywOutcome, RywReadOperation } from '../../../machines/session/index.ts';
import type { Json, JsonText } from '../../../machines/util/index.ts';
import type { KeyTransaction, RefusalReason } from './transactions.ts';

/** The operations of `actorum serve`, and their outcomes. Raft carries them without knowing them. */

/** Identifies a request that a client may retry. The request is applied once, and each retry gets the same outcome. */
export type IdempotencyKey = {
  /** The name of a client that numbers its requests. For a plain key it is the key itself, and both numbers are 0. */
  readonly clientId: string;
  readonly number: number;
  /** The client has a response for each request with a lower number, and never retries such a request. */
  readonly ackedBelow: number;
  /** How long the store keeps a plain key of a write of keys. Default: `RETENTION_MS.unstated`. */
  readonly retentionMs?: number;
};

/**
 * Whether the caller has chosen this key, as opposed to a client that numbers its requests. A refused request does not
 * use such a key up, so the caller can retry with it.
 */
export function isPlainKey({ number, ackedBelow }: IdempotencyKey): boolean {
  return number === 0 && ackedBelow === 0;
}

/** @inline */
type Idempotent = { readonly idempotencyKey?: IdempotencyKey };

/** Sets or deletes one key. */
export type KeyWriteOperation = (WriteOperation | DeleteOperation) & Idempotent;

/** What the leader adds to an operation on keys or leases as it appends it. */
export type Stamps = {
  /** The time of the lease clock; left out if the leader has not started that clock yet. */
  readonly nowMs?: number;
  /** In an expiry: the due time that renewals in the leader's memory have given the lease, or 0. */
  readonly leaderDueMs?: number;
  /** The operation is refused if it would raise the cluster's total of deleted bytes above this. */
  readonly deletionLimit?: number;
};

/** Changes a lease. `id` is a 64-bit integer in decimal. */
export type LeaseOperation = Idempotent &
  Stamps & { readonly type: 'lease'; readonly id: string } & (
    | {
        readonly action: 'grant';
        readonly ttlMs: number;
        /** The only user whom an `authorize` hook can allow to use the lease. */
        readonly owner?: string;
      }
    | { readonly action: 'revoke' | 'expire' }
  );
/** Renews any number of leases through the log. Without any, it only logs the time of the lease clock. */
export type RenewLeasesOperation = Stamps & {
  readonly type: 'renew_leases';
  readonly ids: readonly string[];
};
/** Renews leases in the leader's memory. Like a read, it needs a majority but no entry. */
export type KeepAliveOperation = { readonly type: 'keep_alive'; readonly ids: readonly string[] };
/** Asks the leader for a lease's remaining TTL. */
export type ReadLeaseOperation = { readonly type: 'read_lease'; readonly id: string };
/** Drops the history of keys before a revision, or all of it. */
export type CompactOperation = { readonly type: 'compact'; readonly revision: number | 'all' };
/** Removes deleted values that are still stored beside others, from this block of values on. */
export type PurgeOperation = { readonly type: 'purge'; readonly from: number };

/** The operations on keys and leases. */
export type KeyOperation =
  | ReadOperation
  | CasOperation
  | KeyWriteOperation
  | (KeyTransaction & Idempotent)
  | LeaseOperation
  | RenewLeasesOperation
  | KeepAliveOperation
  | ReadLeaseOperation
  | CompactOperation
  | PurgeOperation;

/**
 * A durable actor: its type, which is the name of its machine, and its id.
 * @inline
 */
type ActorAddress = { readonly actor: string; readonly id: string };

/** A request that changes a durable actor. It is not logged: the actor's owner executes it and commits the result. */
export type ActorOperation = Idempotent &
  ActorAddress & {
    /** The request applies only if the actor has this index. With 0, it must not exist. */
    readonly ifIndex?: number;
    /** The span of the request, as in W3C Trace Context. */
    readonly traceparent?: string;
    /**
     * The id of the client. Callers take turns, and requests without an id count as one caller. See
     * docs/design/overload.md#why-nodes-refuse-and-callers-queue.
     */
    readonly caller?: string;
    /** A hash of the event or input as the caller gave it. If set, it decides whether a request repeats an earlier one. */
    readonly payloadHash?: number;
    /** Another `payloadHash` that an earlier release may have stored for this request. */
    readonly formerPayloadHash?: number;
    /** Further ones. An owner of format 25 reads only the first. */
    readonly formerPayloadHashes?: readonly number[];
    /** The JSON of the actors that a bulk change has selected. A retry of this request gets it as a `txn_ok`. */
    readonly selection?: string;
  } & ActorRequest;

/** Reads the state of an actor. */
export type ReadActorOperation = ActorAddress & { readonly type: 'read_actor' };

/** An actor of one of the user's machines, as clients see it. */
export type ActorView = {
  readonly value: Json;
  readonly context: Json;
  readonly status: ActorStatus;
  /** The output of a machine that is done, or the reason for the status `error`; otherwise null. */
  readonly output: Json;
};

/**
 * Lets idempotency records expire. The leader sends it once a minute, and again while a sweep is in progress.
 * `minute` is the next number of the replicated clock, which counts these minutes.
 */
export type ExpireKeysOperation = { readonly type: 'expire_keys'; readonly minute: number };

/**
 * Frees what the idempotency records of these clients no longer need, if the disks have `bytes` for that. `finishes` is
 * the prefix of an actor type whose outdated keys are all removed. Since format 27.
 */
export type TrimKeysOperation = {
  readonly type: 'trim_keys';
  readonly clients: readonly string[];
  readonly bytes: number;
  readonly finishes?: string;
};

/** Limits the remaining life of the idempotency keys of the actor type with this prefix. Since format 27. */
export type RetainKeysOperation = {
  readonly type: 'retain_keys';
  readonly prefix: string;
  readonly minutes: number;
};

/** The types of a scrub and of its outcome, as logs and messages encode them. */
export const SCRUB = 'audit';
export const SCRUB_OK = 'audit_ok';

/** Makes each node verify and hash its state at this entry. */
export type ScrubOperation = { readonly type: typeof SCRUB };

/**
 * A part of a restore. Clients see nothing of it before its `end`. The parts of one restore have the same `id`, and each
 * may be repeated.
 */
export type RestoreOperation = {
  readonly type: 'restore';
  readonly id: string;
} /** Parts are numbered from 0. Part 0 needs an empty cluster. Each record is a `BackupRecord` of `backup.ts`. */ & (
  | { readonly action: 'load'; readonly part: number; readonly records: readonly Json[] }
  /** Makes all `parts` visible. Later writes get indexes above `floor`. */
  | { readonly action: 'end'; readonly parts: number; readonly floor: number }
  /** Removes some of what was loaded. The leader repeats it until nothing is left. */
  | { readonly action: 'abort' }
);

/** The operations that go through the log. */
export type LoggedOperation =
  | Exclude<KeyOperation, UnloggedOperation>
  | ExpireKeysOperation
  | TrimKeysOperation
  | RetainKeysOperation
  | ScrubOperation
  | RestoreOperation;

/** Reads and renewals in memory, which do not go through the log. */
export type UnloggedOperation = ReadOperation | ReadLeaseOperation | KeepAliveOperation | ReadActorOperation;

/** All operations. The store decides which of them a node accepts. */
export type ClientOperation =
  LoggedOperation | UnloggedOperation | ActorOperation | RywReadOperation | AdminOperation | StoreOperation;

/** Whether the owner of a durable actor carries out this operation. */
export function isForOwner(op: ClientOperation): op is ActorOperation {
  return isRequestType(op.type);
}

/**
 * What an owner has recorded about a step that may end its process: the step has `begun`, or its actor is `suspended`,
 * or it is `harmless`. A harmless step ran without a crash but changed nothing, as with a dead letter, so its later
 * attempts are not recorded.
 */
export type AttemptKind = 'begun' | 'suspended' | 'harmless';

/** The outcome of an operation, for the client. */
export type Outcome =
  | RegisterOutcome
  | AdminOutcome
  /** `result` is the JSON of a `TransactionResult`, or the `selection` of a bulk change. */
  | { readonly type: 'txn_ok'; readonly result: string }
  /** `ttlMs` is 0 if the lease has ended. `revision` is that of the latest change to a key. */
  | { readonly type: 'lease_ok'; readonly id: string; readonly ttlMs: number; readonly revision: number }
  /** The TTL of each lease in the request, or 0 if it has ended. */
  | { readonly type: 'renew_leases_ok'; readonly ttlsMs: readonly number[] }
  /** The TTL of each lease as in `renew_leases_ok`, or null for a lease whose renewal must go through the log. */
  | { readonly type: 'keep_alive_ok'; readonly ttlsMs: readonly (number | null)[] }
  | { readonly type: 'read_lease_ok'; readonly ttlMs: number; readonly remainingMs: number }
  | { readonly type: 'compact_ok' }
  /** `next` is the block at which a further `purge` continues; null after the last one. */
  | { readonly type: 'purge_ok'; readonly next: number | null }
  | { readonly type: 'expire_keys_ok' }
  | { readonly type: 'audit_ok' }
  | { readonly type: 'restore_ok' }
  /** An owner's record of a step that may end its process. No client gets it. */
  | { readonly type: 'step_attempt'; readonly kind: AttemptKind }
  | {
      readonly type: 'send_ok';
      /** The actor after the step, as the JSON of an `ActorView`. */
      readonly view: JsonText;
      /** The emitted events, as a JSON list. */
      readonly emitted: JsonText;
      /** The request is a retry whose original view is no longer stored, so `view` is the current one. */
      readonly isPresent?: true;
    }
  | {
      readonly type: 'read_actor_ok';
      /** The JSON of an `ActorView`; null for an actor that does not exist. */
      readonly view: JsonText | null;
      /** The event types that it currently accepts. */
      readonly accepts: readonly string[];
      /** A JSON object that explains the state: since when it lasts, timers, invocations and the error. */
      readonly details?: JsonText;
      /** A JSON object that lists its dead letters; left out without any. An actor that does not exist can have some. */
      readonly deadLetters?: JsonText;
      /** The index of its latest event; left out for an actor that does not exist. */
      readonly written?: number;
    }
  | (ErrorOutcome & {
      /** For the errors that etcd's clients tell apart. */
      readonly reason?: RefusalReason;
      /** The actor is receiving requests faster than it can handle them. */
      readonly isBusy?: true;
      /** With `isBusy`: the cause is no queue that moves, but a full receiver or a step that has ended the executor. */
      readonly isBlocked?: true;
      /** The outage affects only some actors, and the node serves the others. */
      readonly isPartial?: true;
      /** The state of an actor that refused an event, and the event types that it accepts. */
      readonly refusal?: { readonly value: Json; readonly accepts: readonly string[] };
    });

/** The outcomes of all operations. */
export type ClientOutcome = Outcome | RywOutcome | StoreOutcome;
