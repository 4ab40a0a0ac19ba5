import { useEffect, useRef, useState } from 'preact/hooks';
import { BehaviorSubject, Subject } from 'rxjs';
import { canonical, fromJson, type Json, parseJson } from '../../../machines/util/index.ts';
import { randomBits } from '../../client/platform.ts';
import { RICH_JSON } from '../../client/wire/rich-json.ts';
import { messageOf } from '../../core/util/index.ts';
import type { Register } from '../wire/register-view.ts';
import { Refused, request, requestWithStatus } from './api.ts';
import { nowMs } from './clock.ts';
import { encoded } from './places.ts';

/**
 * The requests that change data. Each press of a button is a new request. One whose outcome is unknown stays in a list,
 * even across a reload, until the user retries that very request or dismisses it.
 */

const UNSETTLED = `actorum unsettled changes ${location.pathname}`;
/** A node remembers an idempotency key for seven days. */
const MAX_RETRY_AGE_MS = 6 * 86_400_000;

/** What the user has seen of a key. A change replaces only this. */
export type SeenKey = {
  readonly chart: string;
  readonly versions: readonly { readonly value: Json; readonly index?: number | undefined }[];
  readonly context?: string | undefined;
  readonly lease?: string | undefined;
};

export type Change = {
  readonly id: string;
  /** What it does, such as `Pause order o-17`. */
  readonly title: string;
  readonly sentMs: number;
  readonly method: string;
  readonly path: string;
  readonly headers: Record<string, string>;
  readonly body?: string;
  /** For the conflict store, which has no idempotency keys: the key, and the fingerprint of what the user has seen. */
  readonly unkeyed?: { readonly key: string; readonly seen: string };
};

/** A change without a known outcome, and why the page does not know it. */
export type Unsettled = Change & { readonly reason: string };

/** The changes that the page offers to retry. */
export const unsettled = new BehaviorSubject<readonly Unsettled[]>(
  (parseJson(sessionStorage.getItem(UNSETTLED) ?? '[]') ?? []) as readonly Unsettled[],
);
/** The changes that wait for their response. A reload would lose it. */
const underway = new Map<string, Unsettled>();

function store(): void {
  const offered = unsettled.value.filter(({ id }) => !underway.has(id));
  try {
    sessionStorage.setItem(UNSETTLED, JSON.stringify([...offered, ...underway.values()]));
  } catch (error) {
    // The open page still offers a change that is too large for the storage.
    if ((error as Error).name !== 'QuotaExceededError') throw error;
  }
}

/** Removes changes from the list. */
export function dismiss(...changes: readonly Change[]): void {
  unsettled.next(unsettled.value.filter(({ id }) => !changes.some((change) => change.id === id)));
  store();
}

/** Whether the list has taken over the request that has failed with this error. */
export function isUnsettled(error: unknown): error is Refused {
  return error instanceof Refused && error.mayBeApplied;
}

async function send<T>(change: Change): Promise<{ readonly status: number; readonly body: T }> {
  const { id, method, path, headers, body } = change;
  underway.set(id, { ...change, reason: 'the page was reloaded before the response' });
  store();
  try {
    return await requestWithStatus<T>(path, { method, headers, ...(body !== undefined && { body }) });
  } catch (error) {
    if (isUnsettled(error) && !unsettled.value.some((other) => other.id === id))
      unsettled.next([...unsettled.value, { ...change, reason: error.message }]);
    throw error;
  } finally {
    underway.delete(id);
    store();
  }
}

function fingerprintOf({ context, versions }: SeenKey): string {
  return canonical([context ?? null, versions.map(({ value }) => value)]);
}

/**
 * Repeats a change, so that it has been applied once. A refusal leaves it in the list, because it says nothing about
 * the first attempt.
 * @throws Error with the reason
 */
export async function retry(change: Change): Promise<void> {
  if (nowMs() - change.sentMs > MAX_RETRY_AGE_MS)
    throw new Error('The node may have forgotten this request, so nothing was sent. Check the data.');
  if (!(await hasArrived(change))) await send(change);
  dismiss(change);
}

/** Reads whether the conflict store has a change. A second write would add a sibling, or overwrite a later value. */
async function hasArrived({ unkeyed, body }: Change): Promise<boolean> {
  if (unkeyed === undefined) return false;
  const register = await request<Register>(`registers/${encoded(unkeyed.key)}`);
  if (fingerprintOf(register) === unkeyed.seen) return false;
  const values = register.versions.map(({ value }) => canonical(value));
  if (body === undefined ? values.length === 0 : values.includes(canonical(fromJson(body) as Json)))
    return true;
  throw new Error('Another client has changed this key since, so nothing was sent. Check its new value.');
}

function newChange(title: string, method: string, path: string, body: string | undefined) {
  const id = `console.${Array.from({ length: 4 }, () => randomBits().toString(36)).join('.')}`;
  return { id, title, sentMs: nowMs(), method, path, ...(body !== undefined && { body }) };
}

/**
 * Sends a change of actors.
 * @param title what it does, such as `Pause order o-17`
 * @param body JSON, which may have `$types`
 * @param ifIndex only if this is still the latest step of the actor
 */
export async function change<T>(
  title: string,
  method: string,
  path: string,
  body?: string,
  ifIndex?: number,
): Promise<T> {
  const fields = newChange(title, method, path, body);
  const headers = {
    'idempotency-key': fields.id,
    ...(ifIndex !== undefined && { 'if-match': `"${ifIndex}"` }),
    ...(body !== undefined && { 'content-type': RICH_JSON }),
  };
  return (await send<T>({ ...fields, headers })).body;
}

export type ChangedKey = {
  /** The key as the change has left it, without the siblings that the user has not seen. */
  readonly result: SeenKey;
  /** The conflict store has kept the change, but no majority has confirmed it. */
  readonly underReplicated: boolean;
};

/**
 * Writes or deletes a key. Except in mode lww, it replaces only the versions that the user has `seen`. A write keeps
 * the lease.
 * @param body the value as JSON; without it, the key is deleted
 */
export async function changeKey(key: string, seen: SeenKey, body?: string): Promise<ChangedKey> {
  const [verb, method] = body === undefined ? ['Delete', 'DELETE'] : ['Write', 'PUT'];
  const lease = method === 'PUT' ? seen.lease : undefined;
  const path = `kv/${encoded(key)}${lease === undefined ? '' : `?lease=${lease}`}`;
  const fields = newChange(`${verb} the key ${key}`, method, path, body);
  const isLinear = seen.chart === 'linear-register';
  const headers: Record<string, string> = isLinear ? { 'idempotency-key': fields.id } : {};
  const [version] = seen.versions;
  if (seen.context !== undefined) headers['actorum-context'] = seen.context;
  else if (version?.index !== undefined) headers['if-match'] = `"${version.index}"`;
  else if (isLinear) headers['if-none-match'] = '*';
  const response = await send<{ context?: string; index?: number }>({
    ...fields,
    headers,
    ...(!isLinear && { unkeyed: { key, seen: fingerprintOf(seen) } }),
  });
  const { context, index } = response.body;
  const versions = body === undefined ? [] : [{ value: fromJson(body) as Json, index }];
  return {
    result: { chart: seen.chart, versions, context, lease },
    underReplicated: response.status === 202,
  };
}

/** Emits when any action of the page begins. */
const beginnings = new Subject<void>();

/** Runs one action at a time, and keeps the text of its outcome. */
export function useAction() {
  const [state, setState] = useState<{
    isBusy?: true;
    problem?: string;
    note?: string;
    isConflict?: boolean;
  }>({});
  // The state disables a button only at the next render.
  const isRunning = useRef(false);
  useEffect(() => {
    // The user's next action, in any form, settles a conflict.
    const subscription = beginnings.subscribe(() => setState((now) => (now.isConflict ? {} : now)));
    return () => subscription.unsubscribe();
  }, []);
  /**
   * @param act gets a function that shows a note on the progress or the result
   * @param conflict the text for a change that was based on an outdated state; it says what to do
   */
  const run = async (act: (tell: (note: string) => void) => Promise<unknown>, conflict?: string) => {
    if (isRunning.current) return;
    isRunning.current = true;
    let note = {};
    beginnings.next();
    setState({ isBusy: true });
    try {
      await act((text) => {
        note = { note: text };
        setState({ isBusy: true, ...note });
      });
      setState(note);
    } catch (error) {
      const isConflict = error instanceof Refused && error.status === 412;
      setState(
        isUnsettled(error) ? {} : { problem: (isConflict && conflict) || messageOf(error), isConflict },
      );
    }
    isRunning.current = false;
  };
  return {
    ...state,
    isBusy: state.isBusy === true,
    run,
    dismiss: () => setState(({ problem: _, ...rest }) => rest),
  };
}
