import { isRequestType } from '../../machines/server/actor-requests.ts';

/** Why an actor refused an event, or how far a page of a bulk change has come. */
export type Refusal = Partial<Pick<RequestFailed, 'value' | 'accepts' | 'issues' | 'changed'>>;

/** A schema validation error in an event or input, with its path. */
export type Issue = { readonly path: readonly (string | number)[]; readonly message: string };

/** The details of a failed operation. */
export type FailureDetails = Pick<
  RequestFailed,
  'type' | 'key' | 'applied' | 'status' | 'node' | 'attempts'
> & {
  readonly refusal?: Refusal | undefined;
  readonly isTransient?: boolean;
  /** The actors that a bulk change has changed before its last request, which alone `applied` describes. */
  readonly changed?: number;
};

/** The error thrown by a failed operation. Check `applied` to see whether it may still have taken effect. */
export class RequestFailed extends Error {
  override readonly name = 'RequestFailed';
  /** The client method that failed, such as `get` or `put`. */
  readonly type: string;
  /** The key, the key prefix, or the actor's type and id, such as `order/o-17`. */
  readonly key: string;
  /**
   * `false`: the operation was not applied, and never will be. This is always the case for reads. `'unknown'`: it may
   * have been applied, or may be applied later. So it is for a bulk change that has changed any actor.
   */
  readonly applied: false | 'unknown';
  /** The HTTP status of the last response, such as 412 if the key has changed; undefined if there was no response. */
  readonly status: number | undefined;
  /** True if the client was still retrying when the operation ended. `status` may then come from a proxy. */
  readonly isTransient: boolean;
  /** The URL of the last node that was tried, if any. */
  readonly node: string | undefined;
  /** The number of attempts. */
  readonly attempts: number;
  /** If an actor refused an event: its current state value. */
  readonly value: unknown;
  /** If an actor refused an event: the event types that its current state accepts. */
  readonly accepts: readonly string[] | undefined;
  /** The validation errors, if an event or input did not match its schema (status 400). */
  readonly issues: readonly Issue[] | undefined;
  /** From a bulk change: the number of actors that it has changed for certain, over all its pages. */
  readonly changed: number | undefined;

  /** @param reason why the last attempt failed */
  constructor(details: FailureDetails, reason: string, options?: { readonly cause?: unknown }) {
    const { type, key, applied, node, attempts } = details;
    const operation = key === '' ? type : `${type} ${inBrief(key)}`;
    const where = node === undefined ? '' : ` at ${node}`;
    const tries = attempts === 1 ? '1 attempt' : `${attempts} attempts`;
    const isWrite =
      ['put', 'update', 'merge', 'delete', 'deletePrefix', 'transaction', 'revoke'].includes(type) ||
      isRequestType(type);
    const changed =
      details.changed === undefined ? undefined : details.changed + (details.refusal?.changed ?? 0);
    const meaning = describeOutcome(applied, changed);
    super(`${operation} failed${where} after ${tries}: ${reason}.${isWrite ? ` ${meaning}` : ''}`, options);
    this.type = type;
    this.key = key;
    this.applied = changed ? 'unknown' : applied;
    this.changed = changed;
    this.status = details.status;
    this.isTransient = details.isTransient ?? false;
    this.node = node;
    this.attempts = attempts;
    this.value = details.refusal?.value;
    this.accepts = details.refusal?.accepts;
    this.issues = details.refusal?.issues;
  }
}

function describeOutcome(applied: false | 'unknown', changed = 0): string {
  if (changed === 0)
    return applied === false ? 'It was not applied.' : 'It may have been applied, or may still be.';
  const actors = changed === 1 ? '1 actor' : `${changed} actors`;
  return `It has changed ${actors}, and ${applied === false ? 'no others' : 'may have changed more'}.`;
}

const SHOWN_LENGTH = 60;

/** A value in a text for people. Long values are cut. */
export function inBrief(value: unknown): string {
  const text = describe(value);
  return text.length <= SHOWN_LENGTH ? text : `${text.slice(0, SHOWN_LENGTH - 1)}…`;
}

/** Never throws, so that an error about an invalid argument is not replaced by one from `JSON.stringify`. */
function describe(value: unknown): string {
  if (typeof value === 'bigint') return `${value}n`;
  if (typeof value === 'number') return String(value);
  try {
    return JSON.stringify(value) ?? String(value);
  } catch {
    return 'an object that JSON cannot represent';
  }
}
