import { ERROR, isDefinite } from '../../../machines/error-codes.ts';
import { describeRefusedToken } from '../../client/wire/sessions.ts';
import type { ClusterFormat } from '../../core/wire/index.ts';

/** An error that is sent to the client as an HTTP response with the body `{code, text, applied}`. */
export class HttpError extends Error {
  override readonly name = 'HttpError';
  readonly status: number;
  /** The protocol error code. The codes are listed in docs/protocol.md. */
  readonly code: number;
  /** `false`: the request was not applied, and never will be. `unknown`: it may have been applied, or may still be. */
  readonly applied: false | 'unknown';
  readonly headers: { readonly [name: string]: string };
  /** Additional fields to include in the response body. */
  readonly details: object;

  constructor(
    status: number,
    code: number,
    text: string,
    headers: { readonly [name: string]: string } = {},
    details: object = {},
  ) {
    super(text);
    this.status = status;
    this.code = code;
    this.applied = isDefinite(code) ? false : 'unknown';
    this.headers = headers;
    this.details = details;
  }

  /** The JSON body of the HTTP response. */
  get body() {
    return { code: this.code, text: this.message, applied: this.applied, ...this.details } as const;
  }
}

/** The response header that tells the client to wait one second before retrying. */
const RETRY = { 'retry-after': '1' } as const;
const PARTIAL = { partial: true } as const;

export function malformed(text: string): HttpError {
  return new HttpError(400, ERROR.malformedRequest, text);
}

/** Returns the error for a request that this kind of store does not support. */
export function notSupported(text: string): HttpError {
  return new HttpError(400, ERROR.notSupported, text);
}

export function preconditionFailed(text: string): HttpError {
  return new HttpError(412, ERROR.preconditionFailed, text);
}

/** Returns the error for a watch stream that cannot resume, because the changes after `index` have been discarded. */
export function changesGone(index: number): HttpError {
  const text = `the changes after index ${index} are no longer known; read the current state, then watch from its Actorum-Index`;
  return new HttpError(410, ERROR.abort, text);
}

/** Returns the error for a session token that no node will ever accept. The client can continue with `newToken`. */
export function tokenRefused(problem: string, newToken: string): HttpError {
  return new HttpError(410, ERROR.abort, describeRefusedToken(problem), {}, { newToken });
}

/** Returns the error for a request that the node temporarily cannot serve. The request was not applied. */
export function unavailable(text: string, status: 429 | 503 = 503): HttpError {
  return new HttpError(status, ERROR.temporarilyUnavailable, text, RETRY);
}

/** Like `unavailable`, at a node that serves other requests. A client then delays only this one. */
export function partlyUnavailable(text: string): HttpError {
  return new HttpError(503, ERROR.temporarilyUnavailable, text, RETRY, PARTIAL);
}

/**
 * Refuses a request that a node of the previous release would misread, until the cluster has switched its format.
 * @param since the first format that has the feature
 * @param feature its name for the error, such as "a send with an input"
 * @throws HttpError 503. The request was not applied
 */
export function requireFormat({ current }: ClusterFormat, since: number, feature: string): void {
  if (current >= since) return;
  throw partlyUnavailable(
    `${feature} needs format ${since}, and the cluster still writes format ${current}; upgrade all nodes first (docs/upgrades.md)`,
  );
}

const STATUS: { readonly [code: number]: number } = {
  [ERROR.notSupported]: 400,
  [ERROR.malformedRequest]: 400,
  [ERROR.abort]: 409,
  [ERROR.keyDoesNotExist]: 404,
  [ERROR.preconditionFailed]: 412,
};

/** Converts a failed operation (rejected, or with an unknown outcome) into an `HttpError`. */
export function operationFailed({
  code,
  text,
  refusal,
  isBusy,
  isBlocked,
  isPartial,
  reason,
}: {
  readonly code: number;
  readonly text: string;
  readonly refusal?: object;
  readonly isBusy?: true;
  readonly isBlocked?: true;
  readonly isPartial?: true;
  readonly reason?: string;
}): HttpError {
  if (code === ERROR.temporarilyUnavailable) {
    // Without disk space, a node still serves reads and deletions.
    const lacksSpace = reason === 'diskFull' || reason === 'noRoomToDelete';
    if (!isBusy) return isPartial || lacksSpace ? partlyUnavailable(text) : unavailable(text);
    return new HttpError(429, code, text, RETRY, { overloaded: true, ...(isBlocked && { blocked: true }) });
  }
  if (!isDefinite(code)) return new HttpError(504, code, text, {}, isPartial ? PARTIAL : refusal);
  return new HttpError(STATUS[code] ?? 409, code, text, {}, refusal);
}
