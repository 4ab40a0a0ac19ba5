import { isRequestType } from '../../machines/durable/requests.ts';

/** Why an actor does not take an event. */
export type Refusal = Partial<Pick<RequestFailed, 'value' | 'takes' | 'issues'>>;

/** What a schema has found wrong with an event or an input, and where. */
export type Issue = { readonly path: readonly (string | number)[]; readonly message: string };

/** The details of a failed operation. */
export type FailureDetails = Pick<
  RequestFailed,
  'type' | 'key' | 'applied' | 'status' | 'node' | 'attempts'
> & { readonly refusal?: Refusal | undefined; readonly isTransient?: boolean };

/** An operation that failed. `applied` tells whether it may have happened all the same. */
export class RequestFailed extends Error {
  override readonly name = 'RequestFailed';
  /** The method of the client that has failed, such as `get` or `put`. */
  readonly type: string;
  /** The key, the prefix of several keys, or the type and the id of an actor: `order/o-17`. */
  readonly key: string;
  /**
   * False: the operation did not happen, and never will. Reads change nothing, so this is always false for them.
   * `unknown`: the operation may have happened, or may still happen.
   */
  readonly applied: false | 'unknown';
  /** The HTTP status of the last answer, such as 412 if the key has changed; undefined without an answer. */
  readonly status: number | undefined;
  /** The operation has ended while it was still being repeated. `status` may then be that of a proxy. */
  readonly isTransient: boolean;
  /** The URL of the node that got the last attempt; undefined without one. */
  readonly node: string | undefined;
  /** The number of attempts. */
  readonly attempts: number;
  /** When an actor does not take an event: its state. */
  readonly value: unknown;
  /** When an actor does not take an event: the types of events that it takes in its state. */
  readonly takes: readonly string[] | undefined;
  /** When an event or an input does not fit its schema (status 400): what is wrong. */
  readonly issues: readonly Issue[] | undefined;

  /** @param reason why the last attempt failed */
  constructor(details: FailureDetails, reason: string, options?: { readonly cause?: unknown }) {
    const { type, key, applied, node, attempts } = details;
    const operation = key === '' ? type : `${type} ${inBrief(key)}`;
    const where = node === undefined ? '' : ` at ${node}`;
    const tries = attempts === 1 ? '1 attempt' : `${attempts} attempts`;
    const isWrite =
      ['put', 'delete', 'deletePrefix', 'transaction', 'revoke'].includes(type) || isRequestType(type);
    const meaning = applied === false ? 'It was not applied.' : 'It may have been applied, or may still be.';
    super(`${operation} failed${where} after ${tries}: ${reason}.${isWrite ? ` ${meaning}` : ''}`, options);
    this.type = type;
    this.key = key;
    this.applied = applied;
    this.status = details.status;
    this.isTransient = details.isTransient ?? false;
    this.node = node;
    this.attempts = attempts;
    this.value = details.refusal?.value;
    this.takes = details.refusal?.takes;
    this.issues = details.refusal?.issues;
  }
}

const SHOWN_LENGTH = 60;

/** A value in a text for people. Long values are cut. */
export function inBrief(value: unknown): string {
  const text = JSON.stringify(value) ?? String(value);
  return text.length <= SHOWN_LENGTH ? text : `${text.slice(0, SHOWN_LENGTH - 1)}…`;
}
