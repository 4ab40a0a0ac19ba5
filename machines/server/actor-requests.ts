/**
 * This module declares the requests that change a durable actor. Their types, their validation, the HTTP routes, the
 * OpenAPI description and the commands are all derived from its tables.
 */

export const STATUSES = ['active', 'paused', 'done', 'stopped', 'error'] as const;
/** @useDeclaredType */
export type ActorStatus = (typeof STATUSES)[number];

type Definition = {
  /** The field that holds the data of the request, if it has any. */
  readonly payload?: { readonly field: string; readonly isRequired: boolean };
  /** Whether the request can add data. If it can, a cluster with a full disk refuses it. */
  readonly canGrow: boolean;
};

/**
 * The repairs: the requests that an operator can apply to one actor or to many. `help` is the help text of a repair.
 * `done` is the verb with which a report of its result begins, as in "paused" followed by the actors.
 */
export const REPAIRS = {
  retry: {
    canGrow: true,
    done: 'retried',
    help: 'resume a suspended actor, and redeliver its dead letters',
  },
  pause: {
    canGrow: false,
    done: 'paused',
    help: 'pause an actor: it refuses events, and its timers and invocations are put on hold',
  },
  resume: { canGrow: true, done: 'resumed', help: 'resume a paused or suspended actor' },
  replace: {
    payload: { field: 'state', isRequired: true },
    canGrow: true,
    done: 'replaced',
    help: 'set the state value, the context or both, without running any actions',
  },
  fire: {
    payload: { field: 'timer', isRequired: false },
    canGrow: true,
    done: 'fired a timer of',
    help: 'fire a timer now, by default the next one',
  },
  discard: { canGrow: false, done: 'discarded the dead letters of', help: 'delete the dead letters' },
  migrate: {
    canGrow: false,
    done: 'migrated',
    help: 'rewrite an actor for the current version, so that old migrations can be removed. Earlier versions can then no longer load it',
  },
} as const satisfies Record<string, Definition & { readonly done: string; readonly help: string }>;

/** The requests that change an actor, each with its payload field. */
export const REQUEST_TABLE = {
  send: { payload: { field: 'event', isRequired: true }, canGrow: true },
  create: { payload: { field: 'input', isRequired: false }, canGrow: true },
  import: { payload: { field: 'state', isRequired: true }, canGrow: true },
  remove: { canGrow: false },
  ...REPAIRS,
} as const;

export type Repair = keyof typeof REPAIRS;
/** @useDeclaredType */
export type RequestType = keyof typeof REQUEST_TABLE;
export const REPAIR_NAMES = Object.keys(REPAIRS) as readonly Repair[];
export const REQUESTS: Record<RequestType, Definition> = REQUEST_TABLE;

/** The type of the payload that an entry of `REQUEST_TABLE` declares: an object with one required or optional field. */
export type RequestPayload<Entry, Value> = Entry extends {
  payload: { field: infer Field extends string; isRequired: infer IsRequired };
}
  ? IsRequired extends true
    ? { readonly [_ in Field]: Value }
    : { readonly [_ in Field]?: Value }
  : unknown;

/**
 * A request that changes an actor, with its payload. The payload is the key of a timer, or a value that
 * `src/server/actors/model/values.ts` has encoded. A `send` may also have an `input`, with which the actor is created
 * if it does not exist.
 */
export type ActorRequest<Value = string> = {
  [Type in RequestType]: { readonly type: Type } & RequestPayload<(typeof REQUEST_TABLE)[Type], Value> &
    (Type extends 'send' ? { readonly input?: Value } : unknown);
}[RequestType];

export function isRequestType(type: unknown): type is RequestType {
  return typeof type === 'string' && Object.hasOwn(REQUESTS, type);
}
