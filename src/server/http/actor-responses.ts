import type { AnyStateMachine, EventObject } from 'xstate';
import {
  fromJson,
  type Json,
  type JsonText,
  jsonList,
  jsonObject,
  parseJson,
  toJson,
  withoutTypes,
} from '../../../machines/util/index.ts';
import { plainText, revive, richText } from '../../client/wire/rich-json.ts';
import { isFields } from '../../core/wire/index.ts';
import { CLUSTER_META, listEventTypes } from '../actors/model/actor-types.ts';
import { toRichJson } from '../actors/model/tagged-json.ts';
import { resolveStates } from '../actors/model/xstate.ts';
import type { ActorView } from '../wire/operations.ts';
import type { Limit } from './authorization.ts';

/** The client for which an actor snapshot is formatted: its response format, and the limit on what it may see. */

type Audience = {
  /**
   * The actor's machine if the client accepts `RICH_JSON`, a response format that also includes value types and the
   * state's tags and meta. Null if the client accepts only plain JSON.
   */
  readonly machine: AnyStateMachine | null;
  readonly limit: Limit | null;
};

/**
 * Returns the JSON of a snapshot, redacted and formatted for one client.
 * @param text the snapshot as JSON, with `index` as its first field: a read or write response, or a history entry
 * @param view the JSON of just the actor's state, which is cheaper to parse than a history entry
 * @param hasAccepts whether `text` already has the field `accepts`, which lists the event types that the actor accepts
 */
export function formatSnapshot(
  { machine, limit }: Audience,
  text: JsonText,
  view?: JsonText,
  hasAccepts = false,
): JsonText {
  if (machine === null) return withoutTypes(limit === null ? text : limitSnapshot(text, limit));
  const shown = limit === null ? toRichJson(text) : limitSnapshot(text, limit);
  const { value, status } = parseHead(view ?? text);
  const state = describeState(machine, value);
  return jsonObject(shown, state.fields, {
    meta: limit === null ? state.meta : undefined,
    redacted: limit === null ? undefined : toJson(true),
    accepts: hasAccepts || status !== 'active' ? undefined : state.accepts,
  });
}

export type Head = Pick<ActorView, 'value' | 'status'>;

/** Reads the state value and the status from the JSON of a snapshot, and avoids parsing the context that follows them. */
export function parseHead(text: string): Head {
  // A nested field of that name leaves a brace open. Then the short text is invalid, and the whole one is parsed.
  const start = withoutTypes(text.slice(0, text.indexOf(',"context":')));
  const head = (parseJson(`${start}}`) ?? fromJson(withoutTypes(text))) as Head;
  return { value: head.value, status: head.status };
}

type State = {
  readonly tags: readonly string[];
  readonly fields: JsonText;
  readonly meta: JsonText | undefined;
  readonly accepts: JsonText;
};

/**
 * The maximum number of state values cached per machine; a full cache is cleared. The cache needs a limit, because
 * parallel states can produce a huge number of combinations.
 */
const MAX_STATES = 1000;
const statesByMachine = new WeakMap<AnyStateMachine, Map<string, State>>();

/**
 * Returns the tags of a state value, and the JSON of its `tags`, `meta` and `accepts` (accepted event types).
 * These fields let a client implement `hasTag`, `getMeta` and `can` without having the machine definition.
 */
export function describeState(machine: AnyStateMachine, value: Json): State {
  const key = JSON.stringify(value);
  const states = statesByMachine.get(machine) ?? new Map<string, State>();
  const known = states.get(key);
  if (known !== undefined) return known;
  const nodes = value === null ? [] : (resolveStates(machine, value) ?? []);
  const tags = [...new Set(nodes.flatMap((node) => node.tags))];
  const metas = nodes.flatMap(({ id, meta, parent }) => {
    if (parent !== undefined || !isFields(meta)) return meta === undefined ? [] : [[id, meta]];
    const own = Object.entries(meta).filter(([name]) => !CLUSTER_META.includes(name));
    return own.length === 0 ? [] : [[id, Object.fromEntries(own)]];
  });
  const fields = jsonObject({ tags: tags.length === 0 ? undefined : toJson(tags) });
  const meta = metas.length === 0 ? undefined : plainText(Object.fromEntries(metas));
  const state = { tags, fields, meta, accepts: toJson(listEventTypes(machine, value)) };
  if (states.size === MAX_STATES) states.clear();
  statesByMachine.set(machine, states.set(key, state));
  return state;
}

/** The snapshot fields that cannot reveal the context. A client with limited access sees only these by default. */
const PUBLIC_FIELDS = [
  'index',
  'time',
  'cause',
  'ignored',
  'value',
  'status',
  'accepts',
  'version',
  'migratedFrom',
  'incompatible',
  'since',
];
const HIDDEN_ERROR = 'the actor is suspended';

/** A snapshot before it is redacted. Which fields it has depends on whether it is a read, a write or a history entry. */
type WholeSnapshot = {
  readonly [field: string]: unknown;
  readonly children?: readonly { context?: unknown }[];
  readonly deadLetters?: readonly { event: EventObject }[];
  readonly earlierEvents?: readonly EventObject[];
  readonly event?: EventObject;
  readonly emitted?: readonly EventObject[];
};

function limitSnapshot(text: JsonText, { context, show }: Limit): JsonText {
  const all = revive(fromJson(toRichJson(text)) as WholeSnapshot);
  const hasDetails = show.includes('details');
  const shown: { [field: string]: unknown } = hasDetails
    ? { ...all }
    : Object.fromEntries(PUBLIC_FIELDS.filter((name) => name in all).map((name) => [name, all[name]]));
  const limitEvent = (event: { readonly type: string }, isWhole: boolean) =>
    isWhole ? event : { type: event.type };
  shown.context = revive(fromJson(context) as { readonly context: unknown }).context;
  if (all.status === 'error') shown.output = hasDetails ? all.output : HIDDEN_ERROR;
  else shown.output = show.includes('output') ? all.output : null;
  // The `authorize` hook can redact only the parent's context, so remove the contexts of child actors entirely.
  for (const child of all.children ?? []) delete child.context;
  for (const letter of all.deadLetters ?? [])
    letter.event = limitEvent(letter.event, show.includes('events'));
  if ('timers' in all && !hasDetails) {
    const error = all.error && { message: HIDDEN_ERROR, stack: null };
    Object.assign(shown, { timers: [], invocations: [], children: [], error });
  }
  // Encode each event separately, so that each gets its own `$types` field, which lists its dates, maps and so on.
  // `withoutTypes` later removes these fields for clients that accept only plain JSON.
  const eventText = (event: { readonly type: string }, isWhole: boolean) =>
    richText(limitEvent(revive(event), isWhole));
  const { event: _, emitted: __, earlierEvents: ___, ...snapshot } = shown;
  return jsonObject(richText(snapshot), {
    earlierEvents:
      all.earlierEvents && jsonList(all.earlierEvents.map((one) => eventText(one, show.includes('events')))),
    event: all.event && eventText(all.event, show.includes('events')),
    emitted: all.emitted && jsonList(all.emitted.map((one) => eventText(one, show.includes('emitted')))),
  });
}
