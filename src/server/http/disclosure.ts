import type { IncomingHttpHeaders } from 'node:http';
import type { JsonEvent } from '../../../machines/operations.ts';
import { fromJson, type JsonText, toJson, withoutTypes } from '../../../machines/util/index.ts';
import type { ActorService, FoundActor, PreparedStream } from '../actors/actor-service.ts';
import type { ActorType } from '../actors/model/actor-types.ts';
import { nameOf, responseText, viewText } from '../actors/model/record.ts';
import type { ProgressEvent } from '../actors/owner/ports.ts';
import { HttpError } from '../util/http-error.ts';
import { formatSnapshot, parseHead } from './actor-responses.ts';
import type { AuditEntry } from './audit-log.ts';
import { type Ask, type Grant, isDenial, isForbidden, type Limit, UNLIMITED } from './authorization.ts';
import type { ActorCursors } from './cursors.ts';
import type { Cursor } from './headers.ts';
import { failure } from './route-helpers.ts';

/**
 * This file decides what a client may see of an actor. Every snapshot passes through it before it leaves the node. The
 * `authorize` action that a client needs depends on the age of the data, and not on the route:
 *
 * - `read`: the current snapshot (also in the response to a write), its indexed fields, and matches on them.
 * - `read`: the steps after an index that the client has already seen.
 * - `history`: any other step, and the events that it has emitted.
 * - Never shown: other steps of a deleted actor, and all of its steps once a new actor has the same id.
 */

export type Caller = {
  /** Until when it waits, on the monotonic clock; Infinity without a deadline. If omitted, overload does not refuse it. */
  readonly deadlineMs?: number | undefined;
  /** @see ActorOperation.caller */
  readonly id?: string | undefined;
  readonly actors: ActorService;
  /** Calls the `authorize` hook; null if no hook applies to this caller. */
  readonly ask: Ask | null;
  /** Returns the functions that sign and verify this caller's stream cursors for an actor; null if no hook applies. */
  readonly openCursors: ((name: string) => Promise<ActorCursors>) | null;
  /** Whether the caller accepts `RICH_JSON`, which preserves dates, maps and similar values. */
  readonly isRich: boolean;
  /** The HTTP request headers; null for an in-process call through `startNode`. */
  readonly headers: IncomingHttpHeaders | null;
  /** Awaits an operation, and writes it to the audit log; null for an in-process call. */
  readonly audit: (<T>(entry: AuditEntry, operation: Promise<T>) => Promise<T>) | null;
};

/** An actor's snapshot as JSON, before it is redacted for a client. `formatSnapshot` describes the fields. */
export type Outgoing = { readonly text: JsonText; readonly view?: JsonText; readonly hasAccepts?: boolean };

/** One client's permission to see an actor's current snapshot (`read`) or its earlier steps (`history`). */
export class Permission {
  /** True if the client may see every snapshot in full. Otherwise the `authorize` hook is called for each snapshot. */
  isUnconditional: boolean;
  readonly caller: Caller;
  readonly type: ActorType;
  readonly id: string;
  readonly #action: 'read' | 'history';

  constructor(caller: Caller, action: 'read' | 'history', type: ActorType, id: string) {
    this.caller = caller;
    this.type = type;
    this.id = id;
    this.#action = action;
    this.isUnconditional = caller.ask === null;
  }

  /**
   * Calls the `authorize` hook for the actor's current state.
   * @throws HttpError 401 or 403 if the hook denies the action
   */
  async check(): Promise<this> {
    const { limit, dependsOnActor } = await this.#ask(null);
    this.isUnconditional = limit === null && !dependsOnActor;
    return this;
  }

  /**
   * Returns a snapshot's JSON, redacted for the client. It is synchronous unless the `authorize` hook must be called.
   * @throws HttpError 401 or 403 if the hook denies this snapshot
   */
  show(snapshot: Outgoing): JsonText | Promise<JsonText> {
    if (this.isUnconditional) return this.format(snapshot, null);
    return this.findLimit(snapshot).then((limit) => this.format(snapshot, limit));
  }

  /** Returns how this snapshot must be redacted, or null for not at all. Throws 401 or 403 if it is denied. */
  async findLimit({ text, view }: Outgoing): Promise<Limit | null> {
    return this.isUnconditional ? null : (await this.#ask(view ?? text)).limit;
  }

  format({ text, view, hasAccepts }: Outgoing, limit: Limit | null): JsonText {
    const machine = this.caller.isRich ? this.type.machine : null;
    return formatSnapshot({ machine, limit }, text, view, hasAccepts);
  }

  /** Returns the cursor functions for this client and actor, or null if no hook applies. Call only after a read. */
  async openCursors(): Promise<ActorCursors | null> {
    return (await this.caller.openCursors?.(nameOf(this.type.name, this.id))) ?? null;
  }

  async #ask(snapshot: string | null): Promise<Grant> {
    const question = { action: this.#action, type: this.type.name, id: this.id };
    return (await this.caller.ask?.(question, snapshot)) ?? UNLIMITED;
  }
}

/** Awaits `allowed`, and returns null instead of throwing if it fails with 403. */
export async function unlessForbidden<T>(allowed: T | Promise<T>): Promise<T | null> {
  try {
    return await allowed;
  } catch (error) {
    if (isForbidden(error)) return null;
    throw error;
  }
}

/** Redacts an actor in a list for the client. Returns null if the client may not read the actor. */
export async function showListed(
  { ask }: Caller,
  type: string,
  found: FoundActor,
): Promise<FoundActor | null> {
  const { actor, row } = found;
  const grant = ask === null ? UNLIMITED : await unlessForbidden(ask({ action: 'read', type, id: actor.id }));
  if (grant === null) return null;
  const { limit } = grant;
  if (limit === null) return found;
  // Hide the actor if its raw row was requested, because a row cannot be redacted.
  if (row !== null) return null;
  const fields = Object.entries(actor.fields).filter(([name]) => limit.fields.includes(name));
  return { ...found, actor: { ...actor, fields: Object.fromEntries(fields) } };
}

/** The redaction for a client that may write an actor but not read it. It sees the state value, status and index. */
const OUTCOME_ONLY: Limit = { context: '{"context":null}', show: [], fields: [] };

/**
 * Returns the response body and the stream cursor for a successful write. The write must not look failed, so if the
 * `authorize` hook throws or denies `read`, the response is only redacted.
 * @param step `isPresent` means that `view` is the actor's current state, and not the result of this write
 */
export async function showOutcome(
  read: Permission,
  index: number,
  {
    view,
    emitted,
    isPresent,
  }: { readonly view: JsonText; readonly emitted: JsonText; readonly isPresent?: true },
): Promise<{ readonly body: string; readonly cursor?: string | undefined }> {
  const responseWith = (shown: JsonText) => ({ text: responseText(index, shown, emitted), view: shown });
  if (read.isUnconditional) return { body: read.format(responseWith(view), null) };
  try {
    const body = await read.show(responseWith(view));
    return { body, cursor: (await read.openCursors())?.issue(index) };
  } catch (error) {
    if (!(error instanceof HttpError)) throw error;
    return {
      body: read.format(responseWith(isPresent ? viewText(null, 'active', null) : view), OUTCOME_ONLY),
    };
  }
}

/** Redacts the error of a rejected write. A 409 message may reveal the actor's data, so it requires `read` access. */
export async function showRefusal(read: Permission, error: HttpError): Promise<HttpError> {
  const { ask } = read.caller;
  if (ask === null || error.status !== 409) return error;
  const grant = await ask({ action: 'read', type: read.type.name, id: read.id }).catch(() => null);
  if (grant !== null && (grant.limit === null || grant.limit.show.includes('details'))) return error;
  const text = `${read.type.name} ${read.id} refuses this request`;
  return new HttpError(409, error.code, text, error.headers, error.details);
}

/** The old steps at the start of a stream, which the client may not see with only the `read` permission. */
type Unseen = {
  /** Steps below this index are never sent, because they belong to a deleted actor with the same id. */
  readonly first: number;
  /** The index of the actor's latest step or deletion. Later steps need only `read`. It is 0 for a resuming client. */
  readonly last: number;
  /** The snapshot at `last` without its emitted events, which `read` allows. Null if the actor did not exist. */
  readonly present: JsonText | null;
  readonly history: Permission | null;
};

type ProgressAccess = 'all' | 'type' | 'nothing';

/** Decides which steps a client may see in the watch stream of one actor, and redacts them. */
export class StreamDisclosure {
  readonly #read: Permission;
  readonly #cursors: ActorCursors | null;
  readonly #unseen: Unseen | null;
  /** What the client may see of the progress events that follow the step `index`. */
  #progress: { readonly index: number; readonly shown: ProgressAccess } | null = null;
  /** Progress events that follow an earlier step than this need the `history` permission. */
  #firstReadable = 0;

  private constructor(read: Permission, cursors: ActorCursors | null, unseen: Unseen | null) {
    this.#read = read;
    this.#cursors = cursors;
    this.#unseen = unseen;
  }

  /**
   * Prepares a stream of the steps after `since`, or of all future steps if `since` is null.
   * @throws HttpError 410 if the store no longer has those steps
   */
  static async open(read: Permission, since: Cursor | null): Promise<[PreparedStream, StreamDisclosure]> {
    const stream = await read.caller.actors.watch(read.type.name, read.id, since?.index ?? null);
    const cursors = await read.openCursors();
    // Without an `authorize` hook there are no signed cursors, so assume that a client has seen any index above 0.
    const hasSeen = since === null || (cursors?.hasSeen(since) ?? since.index > 0);
    const unseen = await (hasSeen ? findPredecessor(read, since) : findUnseen(read, stream.index));
    return [stream, new StreamDisclosure(read, cursors, unseen)];
  }

  /**
   * Returns a step's JSON, redacted for the client, or null to skip the step. If the `authorize` hook must be called
   * first, returns an async function that produces this result.
   */
  decide(index: number, text: JsonText): JsonText | null | (() => Promise<JsonText | null>) {
    const [read, unseen] = [this.#read, this.#unseen];
    if (unseen !== null && index < unseen.first) return null;
    if (isDeletion(text)) {
      // The permission applied to the deleted actor. A new actor with the same id must be authorized again.
      read.isUnconditional = read.caller.ask === null;
      return read.format({ text }, null);
    }
    if (unseen === null || index > unseen.last) return this.#decideCurrent(text);
    const { history } = unseen;
    const present = index === unseen.last ? unseen.present : null;
    if (history === null) return present === null ? null : this.#decideCurrent(present);
    if (history.isUnconditional && read.isUnconditional) return read.format({ text }, null);
    return async () => {
      const limit = await history
        .findLimit({ text })
        .catch((error) => (isForbidden(error) ? 'denied' : Promise.reject(error)));
      if (limit === 'denied') return present === null ? null : this.#showCurrent(present);
      return limit === null ? unlessForbidden(read.show({ text })) : history.format({ text }, limit);
    };
  }

  /** Like `decide`, for a progress event. The client sees it as if the step before it had emitted it. */
  decideProgress({ index, event }: ProgressEvent): ReturnType<StreamDisclosure['decide']> {
    const read = this.#read;
    const format = (shown: ProgressAccess) => {
      if (shown === 'nothing') return null;
      if (shown === 'type') return toJson({ type: (fromJson(event) as JsonEvent).type });
      return read.caller.isRich ? event : withoutTypes(event);
    };
    if (this.#unseen !== null && index < Math.max(this.#unseen.first, this.#unseen.last)) return null;
    const needsHistory = index < this.#firstReadable;
    if (read.isUnconditional && !needsHistory) return format('all');
    if (this.#progress?.index === index) return format(this.#progress.shown);
    return async () => {
      const isHidden = needsHistory && !(await allowsPastProgress(read, index));
      this.#progress = { index, shown: isHidden ? 'nothing' : await findProgressAccess(read, index) };
      return format(this.#progress.shown);
    };
  }

  /**
   * Prepares the stream for progress events from before the request. Those that precede the step at which the stream
   * begins need the `history` permission. The actor may have replaced a deleted one, whose steps `readStep` cannot find.
   * @param start the index after which the stream begins
   */
  async guardPastProgress(start: number): Promise<void> {
    const { caller, type, id } = this.#read;
    if (caller.ask === null) return;
    const { outcome } = await caller.actors.read(type.name, id, null);
    if (outcome.type !== 'read_actor_ok') throw failure(outcome);
    this.#firstReadable = Math.min(outcome.written || start, start);
  }

  /** Returns the cursor from which the client can resume the stream after `index`. */
  cursorOf(index: number): string {
    // Do not sign the index of an old step: its cursor would give access to later steps without `history` permission.
    const isPast = this.#unseen !== null && index < this.#unseen.last;
    return this.#cursors === null || isPast ? String(index) : this.#cursors.issue(index);
  }

  #decideCurrent(text: JsonText): JsonText | (() => Promise<JsonText | null>) {
    return this.#read.isUnconditional ? this.#read.format({ text }, null) : () => this.#showCurrent(text);
  }

  /** Redacts a step, or returns null if it is denied. Throws 401 or 403 if the actor's current state is denied too. */
  async #showCurrent(text: JsonText): Promise<JsonText | null> {
    const shown = await unlessForbidden(this.#read.show({ text }));
    if (shown === null) await this.#read.check();
    return shown;
  }
}

async function findProgressAccess(read: Permission, index: number): Promise<ProgressAccess> {
  const text = await readStep(read, index);
  if (text === null) return 'nothing';
  const access = read
    .findLimit({ text })
    .then((limit): ProgressAccess => (limit === null || limit.show.includes('emitted') ? 'all' : 'type'));
  return (await unlessForbidden(access)) ?? 'nothing';
}

async function allowsPastProgress({ caller, type, id }: Permission, index: number): Promise<boolean> {
  // An anonymous client may be allowed to read, and get a 401 only for the history.
  const access = await findProgressAccess(new Permission(caller, 'history', type, id), index).catch(
    (error) => (isDenial(error) ? 'nothing' : Promise.reject(error)),
  );
  return access === 'all';
}

/** Reads an actor's view after the step `index`. Returns null if the store no longer has it. */
async function readStep({ caller, type, id }: Permission, index: number): Promise<JsonText | null> {
  const { outcome } = await caller.actors.read(type.name, id, index);
  if (outcome.type !== 'read_actor_ok') throw failure(outcome);
  if (outcome.written === index) return outcome.view;
  const history = await caller.actors.history(type.name, id, { after: index - 1, limit: 1 }, index);
  const entry = history?.items[0];
  return entry?.index === index ? entry.step.view : null;
}

/** Reports whether a step's JSON describes the deletion of the actor. */
export function isDeletion(text: JsonText): boolean {
  return parseHead(text).value === null;
}

/** For a resuming client, finds the steps to hide because they belong to a deleted actor with the same id. */
async function findPredecessor(
  { caller, type, id }: Permission,
  since: Cursor | null,
): Promise<Unseen | null> {
  if (caller.ask === null || since === null) return null;
  const deleted = await caller.actors.findDeletion(type.name, id, since.index);
  if (deleted === 0) return null;
  const { outcome } = await caller.actors.read(type.name, id, null);
  if (outcome.type !== 'read_actor_ok') throw failure(outcome);
  return outcome.view === null ? null : { first: deleted, last: 0, present: null, history: null };
}

async function findUnseen({ caller, type, id }: Permission, after: number): Promise<Unseen | null> {
  const findDeletion = () => caller.actors.findDeletion(type.name, id, after);
  if (caller.ask === null && (await findDeletion()) === 0) return null;
  const { outcome } = await caller.actors.read(type.name, id, null);
  if (outcome.type !== 'read_actor_ok') throw failure(outcome);
  const { view, written = 0 } = outcome;
  // Look for a deletion after the read, so that a deletion just before the read cannot be missed.
  const deleted = await findDeletion();
  if (view === null || deleted > written)
    return caller.ask === null ? null : { first: deleted, last: deleted, present: null, history: null };
  // An anonymous client may be allowed to read, and get a 401 only for the history.
  const checkHistory = () =>
    new Permission(caller, 'history', type, id)
      .check()
      .catch((error) => (isDenial(error) ? null : Promise.reject(error)));
  return {
    // Send the deletion itself to a returning client: it reveals no data, and the client must learn of it.
    first: after === 0 ? deleted + 1 : deleted,
    last: written,
    present: responseText(written, view, '[]'),
    history: written > after ? await checkHistory() : null,
  };
}
