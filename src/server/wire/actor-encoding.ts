import { type JsonText, OMITTED } from '../../../machines/util/index.ts';
import type {
  ActorChange,
  ActorRow,
  ActorSummary,
  IndexedFields,
  Listing,
  StoredStep,
  TextDelta,
} from './actor-changes.ts';

/**
 * The compact forms in which the Raft log, snapshots and backups hold rows, steps and changes. All other code uses the
 * objects of `actor-changes.ts`. Do not change these forms: they are on the wire and on disk.
 */

export type EncodedRow = readonly [
  view: JsonText,
  details: string,
  dueMs: number | null,
  needsRecovery: boolean,
  listing: EncodedListing,
];

export type EncodedListing = readonly [
  value: string,
  status: ActorSummary['status'],
  version: string,
  stamp: string,
  isRetrying: boolean,
  fields: IndexedFields,
];

export type EncodedStep = readonly [cause: JsonText, view: JsonText, emitted: JsonText];

/** An `ActorChange` as a log entry. Only the leader of the entry's term appends it, and no node forwards it. */
export type CommitOperation = Omit<ActorChange, 'row' | 'delta' | 'step'> & {
  readonly type: 'commit';
  /** Each text that has a delta is empty. */
  readonly row?: EncodedRow | null;
  readonly delta?: readonly [view: TextDelta | null, details: TextDelta | null];
  readonly step?: readonly [cause: JsonText, limit: number];
  /** The leader has found that the key of `request` has no record yet, so no node has to search its disk for one. */
  readonly isNewKey?: true;
};

type Mutable<T> = { -readonly [Field in keyof T]: T[Field] };

export function encodeRow(row: ActorRow): EncodedRow {
  return [row.view, row.details, row.dueMs, row.needsRecovery, encodeListing(row)];
}

export function decodeRow([view, details, dueMs, needsRecovery, listing]: EncodedRow): ActorRow {
  const { summary, fields } = decodeListing(listing);
  return { view, details, dueMs, needsRecovery, summary, fields };
}

export function encodeListing({ summary, fields }: Listing): EncodedListing {
  return [summary.value, summary.status, summary.version, summary.stamp, summary.isRetrying, fields];
}

export function decodeListing([value, status, version, stamp, isRetrying, fields]: EncodedListing): Listing {
  return { summary: { value, status, version, stamp, isRetrying }, fields };
}

export function encodeStep({ cause, view, emitted }: StoredStep): EncodedStep {
  return [cause, view, emitted];
}

export function decodeStep([cause, view, emitted]: EncodedStep): StoredStep {
  return { cause, view, emitted };
}

export function encodeChange(change: ActorChange, isNewKey = false): CommitOperation {
  const { name, timeMs, row, emitted, step, sent, taken, kept, discarded, request, cause } = change;
  const op: Mutable<CommitOperation> = { type: 'commit', name, timeMs };
  if (row != null && change.delta !== undefined) {
    const { view, details } = change.delta;
    op.row = encodeRow({ ...row, view: view ? OMITTED : row.view, details: details ? '' : row.details });
    op.delta = [view, details];
  } else if (row !== undefined) op.row = row && encodeRow(row);
  if (emitted !== undefined) op.emitted = emitted;
  if (step !== undefined) op.step = [step.cause, step.limit];
  if (sent !== undefined) op.sent = sent;
  if (taken !== undefined) op.taken = taken;
  if (kept !== undefined) op.kept = kept;
  if (change.isRefused) op.isRefused = true;
  if (discarded !== undefined) op.discarded = discarded;
  if (request !== undefined) op.request = request;
  if (isNewKey) op.isNewKey = true;
  if (cause !== undefined) op.cause = cause;
  return op;
}

/** Each text of the row that has a delta stays empty. `ActorTables.apply` rebuilds it. */
export function decodeChange(op: CommitOperation): ActorChange {
  const { name, timeMs, row, emitted, step, sent, taken, kept, discarded, request, cause } = op;
  const change: Mutable<ActorChange> = { name, timeMs };
  if (row !== undefined) change.row = row && decodeRow(row);
  if (op.delta !== undefined) change.delta = { view: op.delta[0], details: op.delta[1] };
  if (emitted !== undefined) change.emitted = emitted;
  if (step !== undefined) change.step = { cause: step[0], limit: step[1] };
  if (sent !== undefined) change.sent = sent;
  if (taken !== undefined) change.taken = taken;
  if (kept !== undefined) change.kept = kept;
  if (op.isRefused) change.isRefused = true;
  if (discarded !== undefined) change.discarded = discarded;
  if (request !== undefined) change.request = request;
  if (cause !== undefined) change.cause = cause;
  return change;
}
