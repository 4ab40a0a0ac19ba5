import { parseToken, type SessionToken } from '../../machines/session/token.ts';
import type { Json } from '../../machines/util/json.ts';
import { parseJson } from '../../machines/util/parse-json.ts';
import { parseDate, wallClockMs } from './platform.ts';
import type { ClusterRequest } from './request.ts';
import { inBrief, type Refusal } from './request-failed.ts';
import { parseEtag, WRITTEN } from './wire/etags.ts';
import { SESSION, STAMP } from './wire/sessions.ts';

/** What the responses of a node mean, and the errors without a response. */

/** The header of the session: a read shows the state at this index or later. */
export const INDEX = 'actorum-index';

/** The conflict store names its mode in this header of each response about keys. */
export const MODE = 'actorum-mode';

/** A request that was carried out. */
export type ServedReply = {
  readonly status: number;
  readonly body: Json;
  /** The index of the log at which the request was applied or read. */
  readonly index: number;
  /** Where a stream of the actor can begin: `index`, with a signature if the node has an `authorize` hook. */
  readonly cursor?: string | undefined;
  /** From the read of a key: the index of its latest write. 0 if it does not exist, and for other requests. */
  readonly written: number;
  /** `lww` or `vv` from the conflict store, which has no indexes: they are 0. Null from other stores. */
  readonly mode: string | null;
  /** The session token of the conflict store; empty for a read. */
  readonly token?: string;
  /** The signed timestamp of a write to the conflict store in mode `lww`. */
  readonly stamp?: string | null;
  /** The node may not have seen the session's token. */
  readonly stale?: true;
};

/** A complete response: of an HTTP request, or of one call of a batch. */
export type RawResponse = {
  readonly status: number;
  /** @param name in lower case */
  header(name: string): string | null;
  /** Undefined if `text` is not JSON. */
  readonly body: Json | undefined;
  readonly text: string;
};

export function toRawResponse({ status, headers }: Response, text: string): RawResponse {
  return { status, header: (name) => headers.get(name), body: parseJson(text), text };
}

/** An attempt that failed. */
export type FailedAttempt = {
  readonly reason: string;
  readonly status?: number;
  readonly applied: false | 'unknown';
  /** Whether another attempt may succeed. */
  readonly isTransient: boolean;
  /** How long the node asks the client to wait. */
  readonly pauseMs?: number;
  /** The queue for this kind of request is too long. Other nodes share it, and other requests may pass. */
  readonly isOverloaded?: boolean;
  /** That overload is no queue that moves: only this actor cannot go on, and possibly for long. */
  readonly isBlocked?: boolean;
  /** The response did not fit into its batch. */
  readonly isTooLarge?: boolean;
  /** The node works, but has not seen the session's token. */
  readonly isBehind?: boolean;
  /** The node works, but reaches no majority for a write. */
  readonly isCutOff?: boolean;
  /** The outage affects only some requests, such as those for one worker's actors. */
  readonly isPartial?: boolean;
  /** The cluster has refused the session's token for good, and the session continues with this one. */
  readonly newToken?: SessionToken;
  /** No response has come in time. */
  readonly isSilence?: boolean;
  /** Why an actor does not take an event. */
  readonly refusal?: Refusal;
};

const KEY_DOES_NOT_EXIST = 20;

/** Statuses that depend on the node or on the moment: another attempt may succeed. */
const TRANSIENT_STATUSES: ReadonlySet<number> = new Set([408, 429, 500, 502, 503, 504]);

/** Interprets a complete response. */
export function classify(request: ClusterRequest, response: RawResponse): ServedReply | FailedAttempt {
  const { status, header, body, text } = response;
  const isRead = request.method === 'GET';
  const unusable = (reason: string): FailedAttempt => {
    return { reason, status, applied: isRead ? false : 'unknown', isTransient: true };
  };
  const mode = header(MODE);
  const readsKey = isRead && request.path.startsWith('/kv/');
  const isMissing =
    status === 404 && isRead && ((header(INDEX) ?? mode) !== null || (readsKey && isMissingKey(body)));
  if (status >= 300 && !isMissing) return refusal(request, response);
  if (body === undefined) return unusable(`the response is not JSON: ${inBrief(text)}`);
  if (mode !== null)
    return { status, body, index: 0, written: 0, mode, token: header(SESSION) ?? '', stamp: header(STAMP) };
  // The body of a key is the user's value, which may have a field `index` of its own.
  const index = (isRead ? parseIndex(header(INDEX)) : null) ?? (readsKey ? null : indexIn(body));
  if (index === null) {
    return unusable(
      `the response has no index, so it is not from an Actorum node, or a proxy has removed its Actorum-* headers: ${inBrief(text)}`,
    );
  }
  const written = readsKey && !isMissing ? findWritten(response) : 0;
  if (written === null)
    return unusable(
      'the response has neither Actorum-Written nor an ETag; configure the proxy to forward them',
    );
  return {
    status,
    body,
    index,
    cursor: header('actorum-cursor') ?? undefined,
    written,
    mode,
  };
}

function isMissingKey(body: Json | undefined): boolean {
  const { code, applied } = (body ?? {}) as { readonly code?: unknown; readonly applied?: unknown };
  return code === KEY_DOES_NOT_EXIST && applied === false;
}

/** Returns the index of the latest write to a key that exists; null if the response does not show it. */
function findWritten({ header }: RawResponse): number | null {
  // A proxy that forwards only the headers that it knows leaves just the tag.
  return parseIndex(header(WRITTEN)) ?? parseEtag(header('etag') ?? '');
}

/** Returns the pause that `Retry-After` asks for, in milliseconds. It has seconds or a date, and is NaN if it has neither. */
function readRetryAfter({ header }: RawResponse): number {
  const text = header('retry-after') ?? '';
  // A date refers to the clock of the server.
  return /^[\d.]+$/.test(text)
    ? 1000 * Number(text)
    : parseDate(text) - (parseDate(header('date') ?? '') || wallClockMs());
}

/**
 * Interprets a response that is no success. Only a node's error is definite, and each has the field `applied`. Any other
 * response comes from a proxy, which may have passed the request on, and may have a route again soon.
 */
export function refusal(request: ClusterRequest, response: RawResponse): FailedAttempt {
  const { status, body } = response;
  const fields = (body ?? {}) as { readonly [name: string]: Json };
  const { text, applied, value, accepts, issues, filling, overloaded, behind, newToken } = fields;
  const isFromNode = applied === false || applied === 'unknown';
  const isCertain = request.method === 'GET' || applied === false;
  const pauseMs = status === 429 || status === 503 ? readRetryAfter(response) : 0;
  const failure = {
    status,
    applied: isCertain ? false : 'unknown',
    ...(pauseMs > 0 ? { pauseMs } : {}),
  } as const;
  if (!isFromNode) {
    const reason = `${status} from a server that is not an Actorum node; check the URL and the proxy`;
    return { ...failure, reason, isTransient: true };
  }
  return {
    ...failure,
    reason: `${status}${typeof text === 'string' ? ` ${text.replace(/\.$/, '')}` : ''}`,
    // No other node has an index that is being filled, and the fill can take minutes.
    isTransient: TRANSIENT_STATUSES.has(status) && filling === undefined,
    ...(overloaded === true ? { isOverloaded: true } : {}),
    ...(fields.blocked === true ? { isBlocked: true } : {}),
    ...(fields.tooLarge === true ? { isTooLarge: true } : {}),
    ...(behind === true ? { isBehind: true } : {}),
    ...(fields.cutOff === true ? { isCutOff: true } : {}),
    ...(fields.partial === true ? { isPartial: true } : {}),
    ...(typeof newToken === 'string' ? { newToken: parseToken(newToken) ?? 0 } : {}),
    ...(Array.isArray(accepts) ? { refusal: { value, accepts: accepts as string[] } } : {}),
    ...(typeof fields.changed === 'number' ? { refusal: { changed: fields.changed } } : {}),
    ...(Array.isArray(issues) ? { refusal: { issues: issues as never } } : {}),
  };
}

/** Errors of Node that occur before anything was sent: there is no server, or its certificate is wrong. */
const NOT_SENT_REASONS =
  /^(?:ECONNREFUSED|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT|.*(?:CERT|SIGNATURE).*)$/;
const UNTRUSTED_CA_REASONS = /SELF_SIGNED|UNABLE_TO_/;

/** Interprets an error of `fetch`, which has Node's error as its `cause`. */
export function networkFailure(request: ClusterRequest, error: unknown): FailedAttempt {
  const { code, message } = (causeOf(error) ?? {}) as { readonly code?: unknown; readonly message?: unknown };
  const name = String(code);
  const isCertain = request.method === 'GET' || NOT_SENT_REASONS.test(name);
  let reason = String(message || error);
  if (name === 'ECONNREFUSED') reason = 'no server is listening at that address; `actorum serve` starts one';
  if (UNTRUSTED_CA_REASONS.test(name))
    reason += '; start this program with NODE_EXTRA_CA_CERTS=ca.pem, the CA of the nodes';
  return { reason, applied: isCertain ? false : 'unknown', isTransient: true };
}

function causeOf(error: unknown): unknown {
  const { cause, errors } = (error ?? {}) as {
    readonly cause?: unknown;
    readonly errors?: readonly unknown[];
  };
  // `localhost` has several addresses: Node reports an error for each.
  return cause === undefined ? (errors?.[0] ?? error) : causeOf(cause);
}

function indexIn(body: Json): number | null {
  const { index } = (body ?? {}) as { readonly index?: unknown };
  return typeof index === 'number' ? parseIndex(String(index)) : null;
}

function parseIndex(text: string | null): number | null {
  return /^\d+$/.test(text ?? '') && Number.isSafeInteger(Number(text)) ? Number(text) : null;
}

/** Returns the media type of a response in lower case, without its parameters. */
export function mediaTypeOf({ headers }: Response): string | undefined {
  return headers.get('content-type')?.split(/[;,]/, 1)[0]?.trim().toLowerCase();
}
