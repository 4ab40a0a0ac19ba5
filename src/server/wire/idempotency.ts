import { ERROR } from '../../../machines/error-codes.ts';
import { canonical, type Json, lengthOf, OMITTED } from '../../../machines/util/index.ts';
import { escapeKey, MAX_RESULTS } from '../../client/wire/idempotency.ts';
import { hash } from '../../core/util/index.ts';
import type { OutboxMessage } from './actor-changes.ts';
import type { BackupRecord } from './backup.ts';
import { type IdempotencyKey, isPlainKey, type Outcome } from './operations.ts';
import { DELETED_VIEW } from './stored-actors.ts';

/** The rules for idempotency records that the Raft store and the PostgreSQL store share, and their form in a backup. */

/** The result of a request, which a store keeps so that each retry of the request gets the same response. */
export type StoredResult = {
  /** The index at which the request was applied. */
  readonly index: number;
  readonly outcome: Outcome;
  /** A hash of the request. It detects a different request that reuses the idempotency key. */
  readonly hash: number;
  /** The actor whose data `outcome` holds, as `type/id`. Deleting that actor erases the outcome. */
  readonly actor?: string | undefined;
};

/** A `StoredResult` as snapshots and backups hold it. */
export type EncodedResult = readonly [index: number, outcome: Outcome, hash: number, actor?: string];
/** The results of one client, by their request numbers, as snapshots and backups hold them. */
export type EncodedResults = readonly (readonly [number: number, result: EncodedResult])[];

type NumberedResult = StoredResult & { readonly number: number };
type ClientRecord = Extract<BackupRecord, { requests: string }>;

/**
 * How long a store keeps a record. `plain` is the default for a key that the caller has chosen, and outlasts the
 * retries of webhook providers. `unstated` is for such a key in a log entry without a retention, as formats up to 25
 * write it. `internal` is for numbered keys and for counts of attempts.
 * `least` outlasts the copies that nodes forward, and `most` is a century.
 */
export const RETENTION_MS = {
  plain: 7 * 24 * 3_600_000,
  unstated: 24 * 3_600_000,
  internal: 3_600_000,
  least: 60_000,
  most: 36_525 * 24 * 3_600_000,
} as const;
/** A stored result includes the view of its actor only if the view has at most this many characters. */
export const MAX_VIEW_LENGTH = 2048;
/** Only this many results of one client include a view. */
const MAX_VIEWS = 1000;
/**
 * All results of a client are one record, which must fit into a message between nodes and into a part of a restore.
 * A result that is longer than this, not counting its view, moves to an overflow record of its own.
 */
const MAX_INLINE_LENGTH = { first: 100_000, later: 160 } as const;
/** Replaces the outcome of a result that has moved to an overflow record. */
export const OVERFLOWED = { type: 'send_ok', view: OMITTED, emitted: OMITTED } as const;

/** What remains of a result after its actor was deleted. A retry still learns whether its request was applied. */
export const ERASED = {
  step: { type: 'send_ok', view: DELETED_VIEW, emitted: '[]' },
  refusal: {
    type: 'error',
    code: ERROR.abort,
    text: 'the actor has refused this request, and was deleted later',
    refusal: { value: null, accepts: [] },
  },
} as const satisfies Record<string, Outcome>;

export function encodeResult({ index, outcome, hash, actor }: StoredResult): EncodedResult {
  return actor === undefined ? [index, outcome, hash] : [index, outcome, hash, actor];
}

export function decodeResult([index, outcome, hash, actor]: EncodedResult): StoredResult {
  return { index, outcome, hash, actor };
}

/** Whether an outcome has data of its actor: a snapshot, or the state and the error message of a refusal. */
export function hasActorData(outcome: Outcome, exists: () => boolean): boolean {
  return (
    outcome.type === 'send_ok' || (outcome.type === 'error' && outcome.refusal !== undefined && exists())
  );
}

/** The key of an external event; null if it has none. The SQL function `send` builds the same client id. */
export function keyOfMessage({ to, idempotencyKey }: OutboxMessage): IdempotencyKey | null {
  if (idempotencyKey === undefined) return null;
  return scopeToTarget({ clientId: escapeKey(idempotencyKey), number: 0, ackedBelow: 0 }, to);
}

/**
 * Makes a plain idempotency key valid only for the actor or the key that the request is for. A numbered key stays as it
 * is, because a client numbers its requests across all actors and keys.
 */
export function scopeToTarget(key: IdempotencyKey, target: string): IdempotencyKey {
  return isPlainKey(key) ? { ...key, clientId: `${target}\n${key.clientId}` } : key;
}

/**
 * Empties the view of an outcome if it is too large to store. A retry then reads the view from the actor's history.
 * @param storedCount how many results of this client are stored already
 */
export function trimOutcome(outcome: Outcome, storedCount: number): Outcome {
  if (outcome.type !== 'send_ok') return outcome;
  if (storedCount < MAX_VIEWS && outcome.view.length <= MAX_VIEW_LENGTH) return outcome;
  return { ...outcome, view: OMITTED };
}

/**
 * Whether a result is short enough for the record of its client. Otherwise it needs an overflow record.
 * @param storedCount how many results of this client are stored already
 */
export function fitsInline({ outcome, actor = '' }: StoredResult, storedCount: number): boolean {
  const limit = (storedCount === 0 ? MAX_INLINE_LENGTH.first : MAX_INLINE_LENGTH.later) - actor.length;
  if (outcome.type === 'send_ok') return outcome.emitted.length <= limit;
  if (outcome.type === 'txn_ok') return outcome.result.length <= limit;
  return outcome.type !== 'error' || lengthOf(outcome as Json) <= limit;
}

export function isOverflowed([, outcome]: EncodedResult): boolean {
  return outcome.type === 'send_ok' && outcome.emitted === '';
}

/** The name of an overflow record. That record has the same form as a client's, so sweeps and backups treat both alike. */
export function overflowName(clientId: string, number: number): string {
  return `\n${number}\n${clientId}`;
}

/** The backup records for the results of one client. They keep to the limits of the Raft store, so both stores load them. */
export function encodeClientRecords(
  clientId: string,
  ackedBelow: number,
  results: readonly NumberedResult[],
  retentionMs: number,
): readonly ClientRecord[] {
  const records: { requests: string; floor: number; results: EncodedResults }[] = [];
  const lastDropped = results.at(-MAX_RESULTS - 1)?.number ?? -1;
  const inline = results.slice(-MAX_RESULTS).map((stored, position) => {
    const { number, index, outcome, hash } = stored;
    const result = encodeResult({ ...stored, outcome: trimOutcome(outcome, position) });
    if (fitsInline(stored, position)) return [number, result] as const;
    records.push({ requests: overflowName(clientId, number), floor: 0, results: [[number, result]] });
    return [number, encodeResult({ index, outcome: OVERFLOWED, hash })] as const;
  });
  records.push({ requests: clientId, floor: Math.max(ackedBelow, lastDropped + 1), results: inline });
  return records.map((record) => ({ ...record, retentionMs })) as unknown as ClientRecord[];
}

/** Reads a backup record of a client, or an overflow record. Results that have moved to an overflow record are left out. */
export function decodeClientRecord({ requests, floor, results }: ClientRecord): {
  readonly clientId: string;
  readonly ackedBelow: number;
  readonly results: readonly NumberedResult[];
} {
  return {
    clientId: requests.replace(/^\n\d+\n/, ''),
    ackedBelow: floor,
    results: (results as unknown as EncodedResults)
      .filter(([, result]) => !isOverflowed(result))
      .map(([number, result]) => ({ number, ...decodeResult(result) })),
  };
}

/**
 * Hashes the value of a key, an event or an input, to detect an idempotency key that is reused for other data. It
 * ignores the order of fields, which a retry may have lost, for example in a `jsonb` column.
 */
export function hashPayload(payload: Json): number {
  return hash(0, canonical(payload));
}

/** The error for a request that reuses the idempotency key of a different request. */
export function buildReusedKeyError({ clientId }: IdempotencyKey): Outcome {
  const key = JSON.stringify(clientId.split('\n').at(-1));
  const text = `the idempotency key ${key} belongs to an earlier, different request: repeat that one unchanged, or use a new key`;
  return { type: 'error', code: ERROR.abort, text };
}
