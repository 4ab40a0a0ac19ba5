import * as v from 'valibot';
import { parseJson } from '../../../machines/util/index.ts';
import {
  type ItemValidator,
  isCount,
  isFields,
  isIndexedValue,
  isKeyItem,
  isLeaseId,
  isListOf,
  isStorable,
  isWritable,
  REGISTER_ITEMS,
  shapeOf,
  shapesOfPages,
} from '../../core/wire/index.ts';
import { isTextDelta } from './delta.ts';
import type { RestoreOperation } from './operations.ts';

const count = v.custom<number>(isCount);
const summary = v.object({ value: v.string(), status: v.string(), version: v.string(), stamp: v.string() });
const typed = v.object({ type: v.string() });
const mailboxDates = v.tuple([v.number(), v.array(v.tuple([count, v.number()]))]);
/** The idempotency records of a client. */
const results = v.array(v.tuple([count, v.tuple([count, typed, v.number(), v.optional(v.string())])]));
const delta = v.nullable(v.custom(isTextDelta));
/** The fields of a history step after its number and its revision. */
const stepFields = [count, v.string(), v.union([v.string(), delta]), v.string(), count] as const;
const steps = v.array(v.strictTuple([count, count, ...stepFields]));
const basedText = v.nullable(v.tuple([count, delta]));
const actor = v.tuple([
  v.custom(isEncodedRow),
  v.number(),
  v.tuple([count, count, count, count]),
  steps,
  v.tuple([count, count, basedText, basedText]),
]);

/** Whether this is an `EncodedRow`. Nodes copy its texts without parsing them. */
export function isEncodedRow(value: unknown): boolean {
  if (!Array.isArray(value) || value.length !== 5 || !isEncodedListing(value[4])) return false;
  const [view, details, dueMs, needsRecovery] = value;
  const hasTexts = typeof view === 'string' && typeof details === 'string';
  return hasTexts && (dueMs === null || Number.isFinite(dueMs)) && typeof needsRecovery === 'boolean';
}

function isEncodedListing(listing: unknown): boolean {
  if (!Array.isArray(listing) || listing.length !== 6) return false;
  const [value, status, version, stamp, isRetrying, fields] = listing;
  if (![value, status, version, stamp].every((text) => typeof text === 'string')) return false;
  if (parseJson(value) === undefined || typeof isRetrying !== 'boolean' || !isFields(fields)) return false;
  return Object.values(fields).every((field) => field === null || typeof field !== 'object');
}

export function isOutboxMessage(value: unknown): boolean {
  if (!isFields(value) || typeof value.sentMs !== 'number') return false;
  const { id, from, to, event, child = '', invocation = '', idempotencyKey = '', input = '' } = value;
  return [id, from, to, event, child, invocation, idempotencyKey, input].every(
    (field) => typeof field === 'string',
  );
}

/** The schemas of the server's items, by the beginning of their names. */
const SCHEMAS: readonly (readonly [prefix: string, schema: v.GenericSchema])[] = [
  ['lease-clock', v.tuple([count, count])],
  ['lease-term/', v.tuple([count, count, count])],
  ['lease-count', v.tuple([count, count])],
  ['deleted-bytes', v.tuple([count, count])],
  [
    'changes/',
    v.tuple([
      count,
      v.array(count),
      v.pipe(v.array(v.string()), v.nonEmpty()),
      v.array(v.number()),
      v.array(count),
    ]),
  ],
  ['once/', v.tuple([count, count, results, count])],
  ['expiry/', v.tuple([count, v.array(v.string())])],
  ['retention/', v.tuple([count, v.tuple([count, v.nullable(count)])])],
  ['actors/', v.tuple([count, actor])],
  ['bases/', v.tuple([count, v.string()])],
  ['details/', v.tuple([count, v.string()])],
  ['blocks/', v.tuple([count, steps])],
  ['history/', v.tuple([count, v.tuple(stepFields)])],
  ['count/', v.tuple([count, v.tuple([count, summary])])],
  ['minutes', v.tuple([count, count])],
  ['outbox/', v.tuple([count, v.tuple([count, v.custom(isOutboxMessage)])])],
  ['waiting/', v.tuple([count, v.string()])],
  ['dead-letters/', v.tuple([count, v.string()])],
  ['keyed/', v.tuple([count, v.string()])],
  ['mailboxes/', v.tuple([count, v.tuple([v.string(), count, count, count, mailboxDates])])],
];

/** The items of `ServedState`. Those without a shape of their own are entries of indexes. */
export const SERVED_ITEMS: readonly ItemValidator[] = [
  ...REGISTER_ITEMS,
  ...shapesOfPages('lease-page'),
  ['replaced/', (item) => isListOf(item, (one) => one === null || isKeyItem(one))],
  ...SCHEMAS.map(([prefix, schema]) => shapeOf(prefix, schema)),
  ['', isIndexedValue],
];

/** The shapes of a `BackupRecord`, by its first field. */
const RECORDS = new Map<string | undefined, v.GenericSchema>([
  [
    'key',
    v.pipe(
      v.strictObject({
        key: v.unknown(),
        value: v.unknown(),
        index: count,
        created: v.optional(count),
        version: v.optional(count),
        lease: v.optional(v.string()),
        encoding: v.optional(v.string()),
      }),
      v.check((record) => isWritable(record)),
    ),
  ],
  ['lease', v.strictObject({ lease: v.custom(isLeaseId), ttlMs: count, owner: v.optional(v.string()) })],
  [
    'actor',
    v.strictObject({
      actor: v.string(),
      index: count,
      since: v.number(),
      steps: v.tuple([count, count]),
      row: v.custom(isEncodedRow),
    }),
  ],
  [
    'history',
    v.strictObject({
      history: v.string(),
      number: count,
      index: count,
      before: count,
      step: v.strictTuple([v.string(), v.string(), v.string()]),
    }),
  ],
  ['message', v.strictObject({ message: v.custom(isOutboxMessage), index: count, place: count })],
  [
    'requests',
    v.strictObject({ requests: v.string(), floor: count, results, retentionMs: v.optional(count) }),
  ],
]);

export function isRestoreOperation(op: unknown): op is RestoreOperation {
  if (!isFields(op) || typeof op.id !== 'string' || op.id === '') return false;
  // Leaves enough indexes for the writes after the restore.
  if (op.action === 'end') return isCount(op.parts) && isCount(op.floor) && op.floor < 2 ** 53 - 2 ** 48;
  if (op.action !== 'load') return op.action === 'abort';
  return isCount(op.part) && Array.isArray(op.records) && op.records.every(isBackupRecord);
}

function isBackupRecord(record: unknown): boolean {
  const shape = isFields(record) ? RECORDS.get(Object.keys(record)[0]) : undefined;
  return shape !== undefined && v.is(shape, record) && Object.values(record as object).every(isStorable);
}
