import type { IncomingHttpHeaders } from 'node:http';
import type { ActorService, FoundActor, PreparedStream } from '../actors/actor-service.ts';
import type { ActorType } from '../actors/actor-types.ts';
import { HttpError } from '../actors/errors.ts';
import { answerText, nameOf, viewText } from '../actors/record.ts';
import { formatSnapshot } from './actor-answers.ts';
import { type Ask, type Grant, isDenial, type Limit, UNLIMITED } from './authorization.ts';
import type { ActorCursors } from './cursors.ts';
import type { Cursor } from './headers.ts';
import { failure } from './route-helpers.ts';

/**
 * Decides what a client sees of an actor. Every snapshot leaves a node through this file, and its age decides the
 * permission, whatever the route is:
 *
 * | data                                                        | needs     |
 * | ----------------------------------------------------------- | --------- |
 * | the present snapshot, also in the answer to a change        | `read`    |
 * | its indexed fields, and whether they match a lookup         | `read`    |
 * | a step after an index that the client has seen              | `read`    |
 * | any other step, and what it has emitted                     | `history` |
 * | any other step of a deleted actor with the same id          | never     |
 * | any step of a deleted actor, once it has a successor        | never     |
 */

export type Caller = {
  readonly actors: ActorService;
  /** Calls the `authorize` hook; null if no hook applies to this caller. */
  readonly ask: Ask | null;
  /** Returns the caller's cursors for the actor `type/id`; null if no hook applies. */
  readonly openCursors: ((name: string) => Promise<ActorCursors>) | null;
  /** Whether the caller accepts `RICH_JSON`, which preserves dates, maps and similar values. */
  readonly isRich: boolean;
  /** The HTTP request headers; null for an in-process call through `startNode`. */
  readonly headers: IncomingHttpHeaders | null;
};

/** A snapshot on its way to a client. See `formatSnapshot` for the fields. */
export type Outgoing = { readonly text: string; readonly view?: string; readonly hasTakes?: boolean };

/** The permission of one client to see one actor's present snapshot (`read`), or its earlier steps (`history`). */
export class Permission {
  /** True if the hook has allowed all snapshots without a limit. Otherwise it is asked about each one. */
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
   * Asks the hook about the actor as it is now.
   * @throws HttpError 401 or 403 if the hook denies the action
   */
  async check(): Promise<this> {
    const { limit, dependsOnActor } = await this.#ask(null);
    this.isUnconditional = limit === null && !dependsOnActor;
    return this;
  }

  /**
   * Returns the JSON that the client gets for a snapshot. The result is no promise if the hook need not be asked.
   * @throws HttpError 401 or 403 if the hook denies this snapshot
   */
  show(snapshot: Outgoing): string | Promise<string> {
    if (this.isUnconditional) return this.format(snapshot, null);
    return this.findLimit(snapshot).then((limit) => this.format(snapshot, limit));
  }

  /** @throws HttpError 401 or 403 if the hook denies this snapshot */
  async findLimit({ text, view }: Outgoing): Promise<Limit | null> {
    return this.isUnconditional ? null : (await this.#ask(view ?? text)).limit;
  }

  format({ text, view, hasTakes }: Outgoing, limit: Limit | null): string {
    const machine = this.caller.isRich ? this.type.machine : null;
    return formatSnapshot({ machine, limit }, text, view, hasTakes);
  }

  /** Returns the client's cursors for this actor, or null if it needs none. Call this after the store has answered. */
  async openCursors(): Promise<ActorCursors | null> {
    return (await this.caller.openCursors?.(nameOf(this.type.name, this.id))) ?? null;
  }

  async #ask(snapshot: string | null): Promise<Grant> {
    const question = { action: this.#action, type: this.type.name, id: this.id };
    return (await this.caller.ask?.(question, snapshot)) ?? UNLIMITED;
  }
}

/** Resolves to null if the hook denies what `allowed` waits for. */
export async function unlessDenied<T>(allowed: T | Promise<T>): Promise<T | null> {
  try {
    return await allowed;
  } catch (error) {
    if (isDenial(error)) return null;
    throw error;
  }
}

/** Returns what a client sees of an actor in a list, or null if it may not see the actor. */
export async function showListed(
  { ask }: Caller,
  type: string,
  found: FoundActor,
): Promise<FoundActor | null> {
  const { actor, row } = found;
  const grant = ask === null ? UNLIMITED : await unlessDenied(ask({ action: 'read', type, id: actor.id }));
  if (grant === null) return null;
  const { limit } = grant;
  if (limit === null) return found;
  // A stored row cannot be redacted.
  if (row !== null) return null;
  const fields = Object.entries(actor.fields).filter(([name]) => limit.fields.includes(name));
  return { ...found, actor: { ...actor, fields: Object.fromEntries(fields) } };
}

/** What a client without `read` sees in the answer to its own change: the state value, the status and the index. */
const OUTCOME_ONLY: Limit = { context: '{"context":null}', show: [], fields: [] };

/**
 * Returns the answer to a change that has been applied, and the cursor of its snapshot. The change must not look like a
 * failure, so a hook that fails here counts as a denial. The next read reports that failure.
 * @param step `isPresent` says that `view` is not the result of this change, but the actor's present state
 */
export async function showOutcome(
  read: Permission,
  index: number,
  {
    view,
    emitted,
    isPresent,
  }: { readonly view: string; readonly emitted: string; readonly isPresent?: true },
): Promise<{ readonly body: string; readonly cursor?: string | undefined }> {
  const answerWith = (shown: string) => ({ text: answerText(index, shown, 'emitted', emitted), view: shown });
  if (read.isUnconditional) return { body: read.format(answerWith(view), null) };
  try {
    const body = await read.show(answerWith(view));
    return { body, cursor: (await read.openCursors())?.issue(index) };
  } catch (error) {
    if (!(error instanceof HttpError)) throw error;
    return {
      body: read.format(answerWith(isPresent ? viewText(null, 'active', 'null') : view), OUTCOME_ONLY),
    };
  }
}

/** Returns the error for a change that has failed. The text of a 409 may quote the actor's code, so it needs `read`. */
export async function showRefusal(read: Permission, error: HttpError): Promise<HttpError> {
  const { ask } = read.caller;
  if (ask === null || error.status !== 409) return error;
  const grant = await ask({ action: 'read', type: read.type.name, id: read.id }).catch(() => null);
  if (grant !== null && (grant.limit === null || grant.limit.show.includes('details'))) return error;
  const text = `${read.type.name} ${read.id} refuses this request`;
  return new HttpError(409, error.code, text, error.headers, error.details);
}

/** The steps at the start of a stream that the permission `read` does not cover. */
type Unseen = {
  /** Steps below this index belong to a deleted actor. */
  readonly first: number;
  /** Steps above this index need only `read`. It is the latest step or deletion, or 0 if the client resumes. */
  readonly last: number;
  /** That step without what it has emitted; null if the actor did not exist. */
  readonly present: string | null;
  readonly history: Permission | null;
};

/** Decides what a client sees of each step in a stream of one actor. */
export class StreamDisclosure {
  readonly #read: Permission;
  readonly #cursors: ActorCursors | null;
  readonly #unseen: Unseen | null;

  private constructor(read: Permission, cursors: ActorCursors | null, unseen: Unseen | null) {
    this.#read = read;
    this.#cursors = cursors;
    this.#unseen = unseen;
  }

  /**
   * Prepares the stream of the steps after `since`, or of the future ones.
   * @throws HttpError 410 if the store no longer has these steps
   */
  static async open(read: Permission, since: Cursor | null): Promise<[PreparedStream, StreamDisclosure]> {
    const stream = await read.caller.actors.watch(read.type.name, read.id, since?.index ?? null);
    const cursors = await read.openCursors();
    // Without a hook, each client may read everything. Only the index 0 then shows that it is no returning reader.
    const hasSeen = since === null || (cursors?.hasSeen(since) ?? since.index > 0);
    const unseen = await (hasSeen ? findPredecessor(read, since) : findUnseen(read, stream.index));
    return [stream, new StreamDisclosure(read, cursors, unseen)];
  }

  /**
   * Returns the JSON that the client gets for a step, or null to leave the step out. If the hook must be asked, returns
   * a function that does so.
   */
  decide(index: number, text: string): string | null | (() => Promise<string | null>) {
    const [read, unseen] = [this.#read, this.#unseen];
    if (unseen !== null && index < unseen.first) return null;
    if (isDeletion(text)) {
      // The hook has allowed the actor that has ended here, and not its successor.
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
        .catch((error) => (isDenial(error) ? 'denied' : Promise.reject(error)));
      if (limit === 'denied') return present === null ? null : this.#showCurrent(present);
      return limit === null ? unlessDenied(read.show({ text })) : history.format({ text }, limit);
    };
  }

  /** Returns the text with which the client can resume after `index`. */
  cursorOf(index: number): string {
    // A cursor grants `read` on all later steps. So a step that has needed `history` gets none.
    const isPast = this.#unseen !== null && index < this.#unseen.last;
    return this.#cursors === null || isPast ? String(index) : this.#cursors.issue(index);
  }

  #decideCurrent(text: string): string | (() => Promise<string | null>) {
    return this.#read.isUnconditional ? this.#read.format({ text }, null) : () => this.#showCurrent(text);
  }

  /** @throws HttpError 401 or 403 if the hook denies this snapshot, and the present one as well */
  async #showCurrent(text: string): Promise<string | null> {
    const shown = await unlessDenied(this.#read.show({ text }));
    if (shown === null) await this.#read.check();
    return shown;
  }
}

/** Whether the JSON of a step is that of a deletion. */
export function isDeletion(text: string): boolean {
  return text.startsWith('"value":null', text.indexOf(',') + 1);
}

/** The hook has judged the present actor. So a client that resumes gets no steps of one that has had its id before. */
async function findPredecessor(
  { caller, type, id }: Permission,
  since: Cursor | null,
): Promise<Unseen | null> {
  if (caller.ask === null || since === null) return null;
  const deleted = await caller.actors.findDeletion(type.name, id, since.index);
  if (deleted === 0) return null;
  const { outcome } = await caller.actors.read(type.name, id, null);
  if (outcome.type !== 'look_ok') throw failure(outcome);
  return outcome.view === null ? null : { first: deleted, last: 0, present: null, history: null };
}

async function findUnseen({ caller, type, id }: Permission, after: number): Promise<Unseen | null> {
  const findDeletion = () => caller.actors.findDeletion(type.name, id, after);
  if (caller.ask === null && (await findDeletion()) === 0) return null;
  const { outcome } = await caller.actors.read(type.name, id, null);
  if (outcome.type !== 'look_ok') throw failure(outcome);
  const { view, written = 0 } = outcome;
  // This comes after the read, so it cannot miss a deletion before the actor that the read has found.
  const deleted = await findDeletion();
  if (view === null || deleted > written)
    return caller.ask === null ? null : { first: deleted, last: deleted, present: null, history: null };
  const history = new Permission(caller, 'history', type, id);
  return {
    // The deletion itself shows nothing, and a client that returns must learn of it.
    first: after === 0 ? deleted + 1 : deleted,
    last: written,
    present: answerText(written, view, 'emitted', '[]'),
    history: written > after ? await unlessDenied(history.check()) : null,
  };
}
