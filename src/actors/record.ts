import { type ActorRow, headOf } from '../../machines/durable/changes.ts';
import type { Resting } from '../../machines/durable/durable-actor.machine.ts';
import { type Json, withoutTypes } from '../../machines/json.ts';
import type { ActorView } from '../../machines/operations.ts';
import { plainText, type Types, withTypes } from '../client/values.ts';
import { decodePlain } from './values.ts';

/**
 * The format of a stored actor. A change that earlier builds cannot read needs a new `FORMAT` in
 * `src/storage/superblock.ts`, and a fixture in `test/storage/formats/`.
 */

/** The kinds of children that do work outside of steps. */
export type InvocationKind = 'promise' | 'observable' | 'callback' | 'custom';

/** What is stored for the actor and for each child machine, besides state value and context. */
export type MachineRecord = {
  /** The `version` of the machine; left out without one. */
  readonly version?: string;
  /** The ids of the states to which each history state returns. */
  readonly history?: { readonly [id: string]: readonly string[] };
};

/** An invoked or spawned actor, at any depth. Parents come before their children. */
export type ChildRecord = MachineRecord & {
  /** Its `sessionId`, and the idempotency key of its work. No other child of any actor ever has the same. */
  readonly key: string;
  readonly id: string;
  /** The key of its parent; left out for the actor itself. */
  readonly parent?: string;
  /** Its name in the `children` of its parent; left out if the parent no longer lists it. */
  readonly slot?: string;
  /** The name of its logic: see `ActorTypes.findLogic`. */
  readonly src: string;
  readonly systemId?: string;
  /** The child was started by the `invoke` of a state, and not spawned. */
  readonly isInvoked?: true;
  /** The child sends each of its snapshots to its parent. */
  readonly isSynced?: true;
  /** The child has ended, and takes no events. */
  readonly hasEnded?: true;
  /** The state value of a machine. */
  readonly value?: Json;
  readonly invocation?: Invocation;
};

/** The progress of an open invocation: a promise, callback or observable that runs outside of steps. */
export type Invocation = {
  readonly kind: InvocationKind;
  /** When the step ran that invoked it, in milliseconds since 1970. */
  readonly sinceMs: number;
  /** The epoch of the owner that invoked it, or that started its latest attempt. */
  readonly epoch: string;
  /** How often it was started, by any owner. */
  readonly attempts: number;
  /** No attempt is under way: it waits for its first slot, or for a retry. */
  readonly isWaiting?: true | undefined;
  /** How many attempts were rejected or have timed out, and were retried. */
  readonly failures?: number | undefined;
  /** The error message of the latest failed attempt. */
  readonly error?: string | undefined;
  /** When its back-off ends, in milliseconds since 1970. */
  readonly retryMs?: number | undefined;
  /** How many owners in a row have crashed soon after they started it. The latest attempt is not counted yet. */
  readonly crashes?: number | undefined;
  /** The span of the step that invoked it. */
  readonly traceparent?: string | undefined;
};

/** A delayed event. The event itself is part of `data`. */
export type TimerRecord = {
  /** Unique among the timers of its actor. */
  readonly key: string;
  /** The id by which its sender can cancel it. */
  readonly id?: string;
  /** In milliseconds since 1970. */
  readonly dueMs: number;
  /** The key of the child that has set it; left out for the actor itself. */
  readonly from?: string;
  /** The address of the receiver; left out for the sender itself. */
  readonly to?: readonly string[];
  /** A later timer has the same id. As in XState, both fire, but only the later one can be cancelled. */
  readonly isShadowed?: true;
};

/** The `details` of an `ActorRow`. Empty fields are left out, because there may be millions of actors. */
export type Details = MachineRecord & {
  readonly children?: readonly ChildRecord[];
  /** In the order in which they fire. */
  readonly timers?: readonly TimerRecord[];
  /** How many children without an id the actor has spawned. */
  readonly spawned?: number;
  /** Why the actor is suspended. */
  readonly suspended?: string;
  /** The stack of the error that has suspended it. */
  readonly stack?: string;
  readonly isPaused?: true;
  /** The encoded `Data`. It leaves out the context if that is plain JSON, because the view has it then. */
  readonly data?: string;
};

/** The user's values. They are encoded together, so an object that occurs twice stays one object. */
export type Data = {
  context?: unknown;
  output?: unknown;
  /** The snapshot of each child, without the fields that are in its `ChildRecord`. */
  children?: { [field: string]: unknown }[];
  /** The event of each timer. */
  events?: unknown[];
};

export function parseView(row: ActorRow): ActorView {
  return JSON.parse(withoutTypes(row.view)) as ActorView;
}

export function parseDetails(row: ActorRow): Details {
  return row.details === '' ? {} : (JSON.parse(row.details) as Details);
}

/** Builds a row, and derives the fields that stores index. @param view the view as JSON */
export function buildRow(view: string, details: Details): ActorRow {
  const text = JSON.stringify(details);
  if (text === '{}') return { view, details: '', dueMs: null, needsRecovery: false };
  const isSuspended = details.suspended !== undefined;
  const runs = !isSuspended && details.isPaused === undefined;
  const dueMs = (runs ? details.timers?.[0]?.dueMs : null) ?? null;
  const isInvoking = runs && (details.children ?? []).some(({ invocation }) => invocation !== undefined);
  return { view, details: text, dueMs, needsRecovery: isSuspended || isInvoking };
}

/** The JSON text of a view. It begins with value and status, so that lists need not parse the context. */
export function viewText(value: unknown, status: string, context: string, output = 'null'): string {
  return `{"value":${JSON.stringify(value)},"status":"${status}","context":${context},"output":${output}}`;
}

/** What a stream shows of an actor that was deleted. */
export const DELETED_VIEW = viewText(null, 'stopped', 'null');

/** The body of an answer: the index, the fields of a view, and one more field with its value as JSON. */
export function answerText(index: number, view: string, field: string, value: string): string {
  // Streams buffer many of these texts. In V8, `join` makes one flat string, while `+` makes a tree that takes more
  // memory.
  return ['{"index":', index, ',', view.slice(1, -1), ',"', field, '":', value, '}'].join('');
}

/** The view with the status `error`, and the reason as its output. */
export function failedView(view: string, reason: string): string {
  return withStatus(view, 'error', reason);
}

function withStatus(view: string, status: string, output: string | null): string {
  const { value, context, $types = [] } = JSON.parse(view) as ActorView & { readonly $types?: Types };
  const types = $types.filter(([, field]) => field === 'context');
  return withTypes(viewText(value, status, JSON.stringify(context), JSON.stringify(output)), types);
}

/** The row with the status `paused`. */
export function pausedRow(row: ActorRow): ActorRow {
  return buildRow(withStatus(row.view, 'paused', null), { ...parseDetails(row), isPaused: true });
}

/**
 * What an operator needs to see why an actor is in its state, as JSON fields: see docs/http.md.
 * @param sinceMs when the actor entered its state value; 0 if that is not known
 */
export function explainActor(row: ActorRow, sinceMs: number, nowMs: number): string {
  const {
    version = null,
    timers = [],
    children = [],
    suspended,
    stack = null,
    data = '',
  } = parseDetails(row);
  // Read the timers' events only from plain JSON, because decoding other data can run the user's code.
  const events = timers.length > 0 && data.startsWith('{') ? (JSON.parse(data) as Data).events : [];
  const contexts = children.some(({ value }) => value !== undefined) ? decodeChildContexts(data) : [];
  const idOf = (key?: string) => children.find((child) => child.key === key)?.id;
  const { status } = headOf(row.view);
  return JSON.stringify({
    version,
    since: sinceMs || null,
    timers: timers.map(({ key, id, dueMs, from }, position) => ({
      key,
      event: (events?.[position] as { type?: string } | undefined)?.type ?? id ?? null,
      due: dueMs,
      child: idOf(from),
    })),
    invocations: children.flatMap(({ id, src, key, invocation }) => {
      if (invocation === undefined) return [];
      const { kind, sinceMs: since, attempts, isWaiting = false, error = null, retryMs = null } = invocation;
      const ageMs = Math.max(0, Math.round(nowMs - since));
      return { id, src, kind, key, since, ageMs, attempts, waiting: isWaiting, error, retryAt: retryMs };
    }),
    children: children.flatMap(({ id, src, value, parent, hasEnded = false }, position) =>
      value === undefined
        ? []
        : { id, src, value, context: contexts[position], parent: idOf(parent), ended: hasEnded },
    ),
    error: status === 'error' ? { message: suspended ?? parseView(row).output, stack } : null,
  }).slice(1, -1);
}

/** A read shows the contexts of an actor's children up to this total of values and characters. */
const MAX_SHOWN = 100_000;

/** The contexts of the children as plain JSON, as many as fit into `MAX_SHOWN`. */
function decodeChildContexts(data: string): readonly Json[] {
  const contexts: Json[] = [];
  let size = 0;
  for (const { context = null } of (decodePlain(data) as Data | undefined)?.children ?? []) {
    // Measure the context before converting it. JSON repeats a shared object wherever it occurs, so it can be far
    // longer than the stored text.
    const values: unknown[] = [context];
    for (const value of values) {
      const isList = value instanceof Map || value instanceof Set;
      const inner = typeof value !== 'object' ? [] : isList ? [...value] : Object.entries(value ?? {}).flat();
      size += typeof value === 'string' ? value.length : inner.length;
      if (size > MAX_SHOWN) return contexts;
      for (const one of inner) values.push(one);
    }
    contexts.push(JSON.parse(plainText(context)));
  }
  return contexts;
}

const RESTING = {
  active: 'active',
  paused: 'paused',
  done: 'done',
  stopped: 'done',
  error: 'suspended',
} as const;

export function restingStateOf(row: ActorRow | null): Resting {
  return row === null ? 'absent' : RESTING[headOf(row.view).status];
}

/** The children whose work should run. A suspended or paused actor has none. */
export function listInvocations(row: ActorRow | null): readonly (ChildRecord & { invocation: Invocation })[] {
  if (row === null || !row.needsRecovery) return [];
  const { children = [], suspended } = parseDetails(row);
  return suspended === undefined
    ? (children.filter(({ invocation }) => invocation !== undefined) as never)
    : [];
}

/** The name of an actor: `order/o-17`. A slash in the type is escaped; the id may have slashes. */
export function nameOf(type: string, id: string): string {
  return `${type.includes('/') || type.includes('%') ? type.replace(/[%/]/g, encodeURIComponent) : type}/${id}`;
}

export function splitName(name: string): readonly [type: string, id: string] {
  const cut = name.indexOf('/');
  const type = name.slice(0, cut);
  return [type.includes('%') ? type.replace(/%25|%2F/g, decodeURIComponent) : type, name.slice(cut + 1)];
}
