import { useEffect, useState } from 'preact/hooks';
import { BehaviorSubject, EMPTY, fromEvent, merge, repeat, Subject, startWith, switchMap } from 'rxjs';
import { parseJson } from '../../../machines/util/index.ts';
import { RICH_JSON } from '../../client/wire/rich-json.ts';
import { abortable, aborts, messageOf } from '../../core/util/index.ts';
import { silences } from '../../tools/ui/inspect/page/silence.ts';
import { setClock } from './clock.ts';
import { encoded } from './places.ts';

/** Requests to the node that has served this page. */

const POLL_MS = 1000;
/** The token lasts as long as the tab, and no other tab can read it. */
const TOKEN = `actorum token ${location.pathname}`;

/** Asks for the richer encoding. */
export const RICH = { headers: { accept: RICH_JSON } };

export class Refused extends Error {
  /** 0 without a response. */
  readonly status: number;
  readonly body: object;
  /** The request was a change, and its outcome is unknown. */
  readonly mayBeApplied: boolean;

  constructor(status: number, text: string, body: object = {}, mayBeApplied = false) {
    super(text);
    this.status = status;
    this.body = body;
    this.mayBeApplied = mayBeApplied;
  }
}

/** Why `actorum dev` could not load the latest code; null if it could. */
export const codeProblem = new BehaviorSubject<string | null>(null);
/** Emits when the page has changed something, so that all parts read again. */
const changes = new Subject<void>();
/** Emits for each response of the node. */
const responses = new Subject<void>();

export function hasToken(): boolean {
  return sessionStorage.getItem(TOKEN) !== null;
}

export function setToken(token: string | null): void {
  if (token === null) sessionStorage.removeItem(TOKEN);
  else sessionStorage.setItem(TOKEN, token);
  changes.next();
}

type Options = { method?: string; body?: string; headers?: Record<string, string>; signal?: AbortSignal };

/** @param path without a slash at its start, because the node may be mounted below a prefix */
export function open(path: string, { headers, ...options }: Options = {}): Promise<Response> {
  const token = sessionStorage.getItem(TOKEN);
  const authorization = token === null ? {} : { authorization: `Bearer ${token}` };
  return fetch(`../${path}`, { ...options, headers: { ...headers, ...authorization } });
}

/**
 * A request may take any time while the node responds to others. It is given up when the node falls silent.
 * @throws Refused
 */
export async function request<T>(path: string, options?: Options): Promise<T> {
  return (await requestWithStatus<T>(path, options)).body;
}

export async function requestWithStatus<T>(
  path: string,
  { signal, ...options }: Options = {},
): Promise<{ readonly status: number; readonly body: T }> {
  const isChange = options.method !== undefined;
  const controller = new AbortController();
  const ending = merge(aborts(signal), silences(responses)).subscribe(() => controller.abort());
  const [response, text] = await open(path, { ...options, signal: controller.signal })
    .then(async (opened) => [opened, await opened.text()] as const)
    .catch(() => {
      throw new Refused(0, 'the node is not responding', {}, isChange);
    })
    .finally(() => ending.unsubscribe());
  responses.next();
  // Only after a response, because a new read would wait for a silent node from the start.
  if (isChange) changes.next();
  setClock(response.headers.get('date'));
  if (path === 'charts')
    codeProblem.next(decodeURIComponent(response.headers.get('actorum-problem') ?? '') || null);
  const body = (parseJson(text) ?? null) as
    | (T & { readonly text?: unknown; readonly applied?: unknown })
    | null;
  if (response.ok && body !== null) return { status: response.status, body };
  // A response without a text is not the node's, but that of a proxy.
  const problem = body?.text ?? `the response has the status ${response.status}`;
  const isUnknown =
    body?.applied === undefined ? response.ok || response.status >= 500 : body.applied !== false;
  throw new Refused(response.status, String(problem), body ?? {}, isChange && isUnknown);
}

export function actorPathOf(type: string, id: string): string {
  return `actors/${encoded(type)}/${encoded(id)}`;
}

export type Polled<T> = {
  /** The latest response. It stays during an outage. */
  readonly value?: T | undefined;
  readonly error?: Refused;
};

/**
 * Reads once a second, or each `pollMs`, while the page is visible, and after each change.
 * @param read gets its previous result
 * @param key another one discards the result, and starts again
 */
export function usePolled<T>(
  key: string,
  read: (signal: AbortSignal, before?: T) => Promise<T>,
  pollMs = POLL_MS,
): Polled<T> {
  const [polled, setPolled] = useState<Polled<T> & { readonly key: string }>();
  useEffect(() => {
    let value: T | undefined;
    const once = abortable(async (signal): Promise<Polled<T>> => {
      try {
        return { value: await read(signal, value) };
      } catch (thrown) {
        const error = thrown instanceof Refused ? thrown : new Refused(0, messageOf(thrown));
        return { value: error.status >= 400 && error.status < 429 ? undefined : value, error };
      }
    });
    const subscription = merge(changes, fromEvent(document, 'visibilitychange'))
      .pipe(
        startWith(null),
        switchMap((_, count) =>
          document.hidden && count > 0 ? EMPTY : once.pipe(repeat({ delay: pollMs })),
        ),
      )
      .subscribe((result) => {
        ({ value } = result);
        setPolled({ ...result, key });
      });
    return () => subscription.unsubscribe();
  }, [key]);
  return polled?.key === key ? polled : {};
}

/** Polls one path. */
export function useResponse<T>(path: string, pollMs?: number): Polled<T> {
  return usePolled(path, (signal) => request<T>(path, { signal }), pollMs);
}
