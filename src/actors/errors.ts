import { ERROR, isDefinite } from '../../machines/operations.ts';

/** A failed request: the status of the answer, and its body `{code, text, applied}`. */
export class HttpError extends Error {
  override readonly name = 'HttpError';
  readonly status: number;
  /** One of the codes of docs/protocol.md. */
  readonly code: number;
  /** `false`: the request was not applied, and never will be. `unknown`: it may have been applied, or may still be. */
  readonly applied: false | 'unknown';
  readonly headers: { readonly [name: string]: string };
  /** Further fields of the body. */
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

  /** The body of the answer. */
  get body() {
    return { code: this.code, text: this.message, applied: this.applied, ...this.details } as const;
  }
}

/** The client should wait for this many seconds before it repeats a request that was not applied. */
const RETRY = { 'retry-after': '1' } as const;

export function malformed(text: string): HttpError {
  return new HttpError(400, ERROR.malformedRequest, text);
}

/** The request belongs to another kind of store. */
export function notSupported(text: string): HttpError {
  return new HttpError(400, ERROR.notSupported, text);
}

export function preconditionFailed(text: string): HttpError {
  return new HttpError(412, ERROR.preconditionFailed, text);
}

/** A stream cannot resume at this index. */
export function changesGone(index: number): HttpError {
  const text = `the changes after index ${index} are no longer known; read the present state, then watch from its Actorum-Index`;
  return new HttpError(410, ERROR.abort, text);
}

/** The node cannot carry out the request at the moment. It was not applied. */
export function unavailable(text: string, status: 429 | 503 = 503): HttpError {
  return new HttpError(status, ERROR.temporarilyUnavailable, text, RETRY);
}

const STATUS: { readonly [code: number]: number } = {
  [ERROR.notSupported]: 400,
  [ERROR.malformedRequest]: 400,
  [ERROR.abort]: 409,
  [ERROR.keyDoesNotExist]: 404,
  [ERROR.preconditionFailed]: 412,
};

/** The error for an operation that the cluster has refused, or whose outcome is unknown. */
export function operationFailed({
  code,
  text,
  refusal,
}: {
  readonly code: number;
  readonly text: string;
  readonly refusal?: object;
}): HttpError {
  if (code === ERROR.temporarilyUnavailable) return unavailable(text);
  return new HttpError(STATUS[code] ?? (isDefinite(code) ? 409 : 504), code, text, {}, refusal);
}
