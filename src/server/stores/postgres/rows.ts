import { createHash } from 'node:crypto';
import { fromJson, type JsonText } from '../../../../machines/util/index.ts';
import { fmix32, hash } from '../../../core/util/index.ts';
import { damagedRow } from '../../actors/model/record.ts';
import {
  type ActorChange,
  type ActorRow,
  type ActorSummary,
  measureMessage,
  type OutboxMessage,
  outcomeOfChange,
  type StoredStep,
} from '../../wire/actor-changes.ts';
import {
  decodeListing,
  decodeRow,
  decodeStep,
  type EncodedListing,
  encodeListing,
} from '../../wire/actor-encoding.ts';
import type { BackupRecord } from '../../wire/backup.ts';
import {
  decodeClientRecord,
  hasActorData,
  keyOfMessage,
  RETENTION_MS,
  type StoredResult,
  trimOutcome,
} from '../../wire/idempotency.ts';
import { diffEntries } from '../../wire/index-entries.ts';
import type { Outcome } from '../../wire/operations.ts';
import {
  DELETED_VIEW,
  groupKey,
  isSameSummary,
  type StoredActor,
  timeField,
} from '../../wire/stored-actors.ts';
import { type LoadedText, type LongText, loadLongText, writeLongText } from './long-texts.ts';
import { SEPARATOR } from './schema.ts';

/** Converts between in-memory actor data and the rows of the tables of the schema. */

export const PARTITIONS = 256;

/** The signed 32-bit hash of an actor name. Workers compare and persist it, so it must never change. */
export function hashName(name: string): number {
  return fmix32(hash(0, name));
}

/** Maps an actor name to its partition. Partition numbers are persisted, so this mapping must never change. */
export function partitionOf(name: string): number {
  return hashName(name) & (PARTITIONS - 1);
}

// biome-ignore-start lint/suspicious/noControlCharactersInRegex: these are the characters in question.
const MAYBE_UNFIT = /[\0\x01\ud800-\udfff]/;
const UNFIT = /[\0\x01]|\p{Surrogate}/gu;
const ESCAPED = /\x01(?:[01]|d...)/g;
// biome-ignore-end lint/suspicious/noControlCharactersInRegex: see above.

/**
 * Escapes the characters that PostgreSQL text cannot store (U+0000 and lone surrogates), and the escape character
 * U+0001. Each is replaced by U+0001 followed by its code in hex.
 */
export function toText(text: string): string {
  return MAYBE_UNFIT.test(text)
    ? text.replace(UNFIT, (unit) => `\x01${unit.charCodeAt(0).toString(16)}`)
    : text;
}

export function fromText<Text extends string>(text: Text): Text {
  if (!text.includes('\x01')) return text;
  return text.replace(ESCAPED, (code) => String.fromCharCode(Number.parseInt(code.slice(1), 16))) as Text;
}

/**
 * The maximum length of an actor type name. PostgreSQL limits an index entry to 2,704 bytes, and an escaped actor id
 * can use up to 2,048 of them.
 */
export const MAX_TYPE_BYTES = 512;
const MAX_KEY_LENGTH = 200;

/**
 * Encodes a client id as the `key` and `series` columns of the `requests` table. A short id is stored directly in
 * `key`. A long id is stored in `series`, with its hash in `key`.
 */
export function encodeClientId(clientId: string): { readonly key: string; readonly series: string | null } {
  const text = toText(clientId);
  if (text.length <= MAX_KEY_LENGTH) return { key: text, series: null };
  return { key: `\x01#${createHash('sha256').update(text).digest('base64')}`, series: text };
}

/**
 * An actor as stored in the `actor_rows` table. `born` is the commit index at which the actor was created. `key`
 * identifies the actor's type and summary (state, status, version), and groups actors for counting.
 */
export type PostgresActor = StoredActor & {
  readonly born: number;
  readonly key: string;
  /** How its texts are stored, if they are long. */
  readonly longView?: LongText | undefined;
  readonly longDetails?: LongText | undefined;
  /** Set if `row` only stands for damaged texts. These columns are written back, because a repair needs them. */
  readonly damaged?: StateColumns | undefined;
};

/** The columns of `actor_rows` that hold an actor's state. A text that has a base is a delta from it. */
type StateColumns = {
  readonly dueMs: number | null;
  readonly needsRecovery: boolean;
  readonly view: string;
  readonly viewBase: number | null;
  readonly details: string;
  readonly detailsBase: number | null;
  readonly longLength: number;
};

/** A row of `actor_rows` with its whole texts. A long text that is damaged is null. */
export type ActorColumns = {
  readonly name: string;
  readonly index: number;
  readonly born: number;
  readonly first_step: number;
  readonly next_step: number;
  readonly since_ms: number;
  readonly due_ms: number | null;
  readonly needs_recovery: boolean;
  readonly summary: string;
  readonly view: JsonText | null;
  readonly details: string | null;
  readonly listing: string;
};

/** An existing actor as the SQL function `load_actors` returns it. */
export type LoadedColumns = ActorColumns & {
  readonly long_view: LoadedText | null;
  readonly long_details: LoadedText | null;
};

export function decodeActor(columns: LoadedColumns): PostgresActor {
  const {
    index,
    born,
    first_step: firstStep,
    next_step: nextStep,
    since_ms: sinceMs,
    summary: key,
  } = columns;
  const row = decodeRowColumns(columns);
  const actor = { row, index, sinceMs, firstStep, nextStep, born, key };
  const { view, details, long_view: longView, long_details: longDetails } = columns;
  if (view === null || details === null) return { ...actor, damaged: keepState(columns) };
  if (longView === null && longDetails === null) return actor;
  return {
    ...actor,
    longView: longView ? loadLongText(longView) : undefined,
    longDetails: longDetails ? loadLongText(longDetails) : undefined,
  };
}

/** Returns the columns as they are stored. The lengths of the bases stand in for those of the texts. */
function keepState(columns: LoadedColumns): StateColumns {
  const [viewBase = null, viewBytes = 0, view = columns.view] = columns.long_view ?? [];
  const [detailsBase = null, detailsBytes = 0, details = columns.details] = columns.long_details ?? [];
  return {
    dueMs: columns.due_ms,
    needsRecovery: columns.needs_recovery,
    view: view!,
    viewBase,
    details: details!,
    detailsBase,
    longLength: viewBytes + detailsBytes,
  };
}

function encodeState({ row, longView, longDetails }: PostgresActor): StateColumns {
  return {
    dueMs: row.dueMs,
    needsRecovery: row.needsRecovery,
    view: longView?.column ?? toText(row.view),
    viewBase: longView?.base ?? null,
    details: longDetails?.column ?? toText(row.details),
    detailsBase: longDetails?.base ?? null,
    longLength: (longView ? row.view.length : 0) + (longDetails ? row.details.length : 0),
  };
}

export function decodeRowColumns(
  columns: Pick<ActorColumns, 'view' | 'details' | 'listing'> & Partial<ActorColumns>,
): ActorRow {
  const listing = decodeListing(fromJson(columns.listing) as EncodedListing);
  if (columns.view === null || columns.details === null) return damagedRow(listing);
  return {
    view: fromText(columns.view),
    details: fromText(columns.details),
    dueMs: columns.due_ms ?? null,
    needsRecovery: columns.needs_recovery ?? false,
    ...listing,
  };
}

export function decodeStepColumns({ cause, view, emitted }: StoredStep): StoredStep {
  return { cause: fromText(cause), view: fromText(view), emitted: fromText(emitted) };
}

/**
 * Encodes a response for the `outcome` column of an idempotency record. In a `send_ok` response, `emitted` and `view`
 * are already JSON strings, so they are concatenated with a length prefix instead of being JSON-encoded again.
 */
function encodeOutcome(outcome: Outcome): string {
  if (outcome.type !== 'send_ok') return JSON.stringify(outcome);
  return `${outcome.emitted.length} ${toText(outcome.emitted)}${toText(outcome.view)}`;
}

export function decodeOutcome(column: string): Outcome {
  if (column.startsWith('{')) return fromJson(column) as Outcome;
  const [length, text] = [Number.parseInt(column, 10), fromText(column.slice(column.indexOf(' ') + 1))];
  return {
    type: 'send_ok',
    view: text.slice(length) as JsonText,
    emitted: text.slice(0, length) as JsonText,
  };
}

/** Returns the `type/` prefix of an actor name of the form `type/id`. */
const prefixOf = (name: string) => name.slice(0, name.indexOf('/') + 1);

type Count = { readonly type: string; readonly summary: ActorSummary; readonly count: number };

/**
 * The fields of several rows, flattened into one array in the order that the SQL function `write` expects. Null is sent
 * as an empty string.
 */
type List = (string | number | boolean | null)[];

const GARBAGE_DELAYS = { outcomes: '0', bases: '0', steps: '1 minute', tombstone: '1 hour' } as const;

/** Collects the rows that one transaction writes. */
export class RowWrites {
  /** Maps the name of each modified actor to its latest state, or to null if the actor was deleted. */
  readonly #actors = new Map<string, PostgresActor | null>();
  /** The row of each modified actor before this transaction; null if it did not exist. */
  readonly #originals = new Map<string, ActorRow | null>();
  readonly #counts = new Map<string, Count>();
  readonly #steps: List = [];
  readonly #appended: List = [];
  readonly #garbage: List = [];
  readonly #requests: List = [];
  readonly #sent: List = [];
  readonly #taken: List = [];
  readonly #kept: List = [];
  /** The actors whose outbox messages are discarded, and which ones. `Outbox` delivers none of them until the commit. */
  readonly #discarded: List = [];

  /** Adds one actor write to the transaction. Returns the actor's new state, or null if it no longer exists. */
  apply(change: ActorChange, index: number, before: PostgresActor | null): PostgresActor | null {
    const { name, row, sent, taken, kept, discarded, request } = change;
    if (sent !== undefined)
      for (const [position, message] of sent.entries()) this.#send(message, index, position);
    if (taken !== undefined) for (const id of taken) this.#taken.push(toText(id));
    if (kept !== undefined)
      for (const id of kept) this.#kept.push(toText(id), change.isRefused ? 'refused' : 'unknown');
    if (discarded !== undefined) this.#discarded.push(toText(name), discarded);
    if (request !== undefined) {
      const { clientId, number } = request.idempotencyKey;
      const outcome = trimOutcome(outcomeOfChange(change), 0);
      const { hash, retentionMs = RETENTION_MS.internal } = request;
      const actor = hasActorData(outcome, () => before !== null) ? name : undefined;
      this.#remember(clientId, number, { index, outcome, hash, actor }, retentionMs);
    }
    if (row === undefined || (row === null && before === null)) return before;
    const after =
      row === null ? this.#delete(name, index, before!) : this.#advance(change, row, index, before);
    this.#put(name, before, after);
    return after;
  }

  /** Adds the rows needed to restore one backup record. */
  load(record: Exclude<BackupRecord, { key: unknown } | { lease: string }>): void {
    if ('actor' in record) {
      const { actor: name, index, since, steps } = record;
      const row = decodeRow(record.row);
      const [key, sinceMs] = [groupKey(prefixOf(name), row.summary), Number(timeField(since))];
      this.#put(name, null, { row, index, sinceMs, firstStep: steps[0], nextStep: steps[1], born: 0, key });
    } else if ('history' in record)
      this.#step(record.history, record.index, record.number, record.before, decodeStep(record.step));
    else if ('message' in record) this.#send(record.message, record.index, record.place);
    else {
      const { clientId, ackedBelow, results } = decodeClientRecord(record);
      const retentionMs = Math.min(record.retentionMs ?? RETENTION_MS.internal, RETENTION_MS.most);
      for (const result of results) this.#remember(clientId, result.number, result, retentionMs);
      const { key, series } = encodeClientId(clientId);
      if (ackedBelow > 0) this.#requests.push(key, series, -1, ackedBelow, 0, '', null, retentionMs);
    }
  }

  /**
   * Serializes the collected rows as arguments for the SQL function `write`.
   * @param shard the shard of the `summaries` table in which to update actor counts. Concurrent transactions must use
   * different shards
   */
  lists(shard: number): (string | null)[] {
    const [rows, deleted, counts]: [List, List, List] = [[], [], []];
    for (const [name, actor] of this.#actors) {
      if (actor === null) deleted.push(toText(name));
      else {
        const { row, index, born, firstStep, nextStep, sinceMs, key } = actor;
        const state = actor.damaged ?? encodeState(actor);
        rows.push(toText(name), partitionOf(name), index, born, firstStep, nextStep, sinceMs);
        rows.push(state.dueMs, state.needsRecovery, key, JSON.stringify(encodeListing(row)));
        rows.push(state.view, state.viewBase, state.details, state.detailsBase, state.longLength);
      }
    }
    for (const [key, { type, summary, count }] of this.#counts)
      if (count !== 0) counts.push(type, key, shard, count, toText(summary.status), JSON.stringify(summary));
    const messages = [this.#sent, this.#taken, this.#kept, this.#discarded];
    return [
      rows,
      deleted,
      counts,
      this.#steps,
      this.#garbage,
      this.#requests,
      ...messages,
      ...this.#listEntries(),
      this.#appended,
    ].map((list) => (list.length === 0 ? null : list.join(SEPARATOR)));
  }

  /** Returns the entries that this transaction removes from and adds to the table `index_entries`. */
  #listEntries(): readonly [removed: List, added: List] {
    const lists: [List, List] = [[], []];
    for (const [name, actor] of this.#actors) {
      const { removed, added } = diffEntries(name, this.#originals.get(name) ?? null, actor?.row ?? null);
      lists[0].push(...removed.map(toText));
      lists[1].push(...added.map(toText));
    }
    return lists;
  }

  #advance(change: ActorChange, row: ActorRow, own: number, before: PostgresActor | null): PostgresActor {
    const { name, timeMs, emitted, step } = change;
    const longView = this.#writeText(change, 'view', own, before?.row, before?.longView);
    const longDetails = this.#writeText(change, 'details', own, before?.row, before?.longDetails);
    if (before?.longDetails && before.longDetails.base !== longDetails?.base)
      this.#discard('bases', name, own);
    const { summary } = row;
    const was = before?.row.summary;
    const key =
      before !== null && isSameSummary(was, summary) ? before.key : groupKey(prefixOf(name), summary);
    let { index = own, born = own, sinceMs = 0, firstStep = 0, nextStep = 0 } = before ?? {};
    if (step !== undefined) {
      const { cause, limit } = step;
      if (was?.value !== summary.value) sinceMs = Math.ceil(timeMs);
      const number = nextStep++;
      // To save database writes, do not delete an old history row on every step. Delete them in batches instead, each a
      // quarter of the maximum history length.
      const [first, part] = [Math.max(firstStep, nextStep - limit), Math.ceil(limit / 4) || 1];
      if (Math.floor(first / part) > Math.floor(firstStep / part)) this.#discard('steps', name, own, first);
      firstStep = first;
      this.#step(
        name,
        own,
        number,
        before?.index ?? 0,
        { cause, view: row.view, emitted: emitted ?? '[]' },
        longView,
        isSameSummary(was, summary),
      );
    }
    if (emitted !== undefined) index = own;
    return {
      row,
      index,
      sinceMs,
      firstStep,
      nextStep,
      born,
      key,
      longView,
      longDetails,
      damaged: before?.damaged,
    };
  }

  /** Appends to the base of a text what a change has added. Returns undefined if the text is short. */
  #writeText(
    { name, row, delta }: ActorChange,
    field: 'view' | 'details',
    index: number,
    before: ActorRow | undefined,
    stored: LongText | undefined,
  ): LongText | undefined {
    const change = {
      field,
      before: before?.[field] ?? '',
      after: row![field],
      delta: delta?.[field],
    };
    const written = writeLongText(stored, change, index);
    if (written === undefined) return undefined;
    const { text, appended } = written;
    // No escaping is needed, because both texts consist of tabs and the output of `JSON.stringify`.
    if (appended !== '') this.#appended.push(toText(name), field, text.base, text.baseBytes, appended);
    return text;
  }

  #delete(name: string, index: number, before: PostgresActor): null {
    this.#step(name, index, -1, before.index, { cause: '{}', view: DELETED_VIEW, emitted: '[]' });
    this.#discard('steps', name, index, before.nextStep);
    if (before.longDetails !== undefined) this.#discard('bases', name, index);
    this.#discard('tombstone', name, index);
    this.#discard('outcomes', name, index);
    return null;
  }

  #put(name: string, before: PostgresActor | null, after: PostgresActor | null): void {
    if (!this.#actors.has(name)) this.#originals.set(name, before?.row ?? null);
    this.#actors.set(name, after);
    if (before?.key === after?.key) return;
    if (before !== null) this.#count(name, before, -1);
    if (after !== null) this.#count(name, after, 1);
  }

  #count(name: string, { key, row }: PostgresActor, by: number): void {
    const count = (this.#counts.get(key)?.count ?? 0) + by;
    this.#counts.set(key, { type: toText(prefixOf(name)), summary: row.summary, count });
  }

  #step(
    name: string,
    index: number,
    number: number,
    before: number,
    { cause, view, emitted }: StoredStep,
    longView?: LongText,
    keepsState = false,
  ): void {
    this.#steps.push(toText(name), index, number, before, toText(cause));
    if (longView === undefined) this.#steps.push(toText(view), null, null);
    else this.#steps.push(longView.column, longView.base, view.length);
    this.#steps.push(toText(emitted), keepsState);
  }

  /** Schedules garbage collection of an actor's data up to `index`. Of its steps, those from `firstStep` on stay. */
  #discard(
    kind: keyof typeof GARBAGE_DELAYS,
    name: string,
    index: number,
    firstStep: number | null = null,
  ): void {
    this.#garbage.push(toText(name), partitionOf(name), index, firstStep, kind, GARBAGE_DELAYS[kind]);
  }

  #remember(
    clientId: string,
    number: number,
    { index, outcome, hash, actor = '' }: StoredResult,
    retentionMs: number,
  ): void {
    const { key, series } = encodeClientId(clientId);
    this.#requests.push(key, series, number, index, hash, encodeOutcome(outcome), toText(actor), retentionMs);
  }

  #send(given: OutboxMessage, index: number, position: number): void {
    const { isDeadLetter, sentMs, ...message } = given;
    const { id, to } = message;
    this.#sent.push(toText(id), toText(to), partitionOf(to), index, position);
    this.#sent.push(measureMessage(given), isDeadLetter === true, JSON.stringify(message));
    this.#sent.push(toText(keyOfMessage(given)?.clientId ?? ''), toText(message.from), sentMs);
  }
}
