import type { Resting } from '../../../../machines/server/index.ts';
import {
  fromJson,
  type Json,
  type JsonText,
  jsonObject,
  toJson,
  withoutTypes,
} from '../../../../machines/util/index.ts';
import { plainText } from '../../../client/wire/rich-json.ts';
import type { Rate, SlotLimit, WaitReason } from '../../../client/wire/waits.ts';
import { isObject } from '../../../core/util/index.ts';
import { storageFault } from '../../../core/wire/index.ts';
import type { ActorRow, ActorSummary, Listing } from '../../wire/actor-changes.ts';
import type { ActorView } from '../../wire/operations.ts';
import { type DataSource, readData, shareData, sharesData } from './child-data.ts';
import type { ContextCache } from './context-cache.ts';
import { ChildIndex, decodeDetails, encodeDetails } from './details.ts';
import type { Indexed } from './indexes.ts';
import type {
  ChildData,
  ChildRecord,
  DelayedEvents,
  Details,
  Invocation,
  TimerRecord,
} from './record-types.ts';
import { joinView, mark, splitView, TAG } from './tagged-json.ts';
import { type Codec, decodePlain, type Part, type Refs } from './values.ts';

/**
 * This file defines the storage format of an actor. If you change it so that earlier builds cannot read it, add a new
 * `FORMAT` in `src/core/wire/format.ts` (docs/storage.md#formats).
 */

export type * from './record-types.ts';

/** The state and the application data of a top-level actor. */
export type RootData = ChildData & { readonly value: Json; readonly status: ActorView['status'] };

/** The text of an output that is really null. It needs a mark, because a missing output is written as null, too. */
const NULL_OUTPUT = `${mark(`["${TAG.kind}","null",`)}null${mark(']')}`;

/**
 * Encodes the `RootData` of an actor. The context and the output are stored once, within the JSON that clients see.
 * @throws Unstorable if a value cannot be serialized
 */
export function encodeView(
  codec: Codec,
  { value, status, context, output }: ChildData,
  events: DelayedEvents | undefined,
  pathOf: (path: string) => string,
  refs?: Refs,
  cache?: ContextCache,
): Pick<ActorRow, 'view'> & Pick<Details, 'events'> {
  const parts: Part[] = [
    { name: 'context', value: context ?? null, isView: true },
    { name: 'output', value: output ?? null, isView: true },
  ];
  if (events !== undefined) parts.push({ name: '$events', value: events, isView: false });
  const options = { isTagged: output === null, previous: isObject(context) ? cache?.previous : undefined };
  const { texts, isTagged, cached, reusedLength = 0 } = codec.encodeParts(parts, pathOf, refs, options);
  const [contextText, outputText, eventsText] = texts as [JsonText, JsonText, string?];
  const head = toJson({ value, status }).slice(0, -1);
  const viewWith = (text: string) =>
    isTagged
      ? joinView([head, text, output === null ? NULL_OUTPUT : outputText, '}'])
      : (`${head},"context":${text},"output":${outputText}}` as JsonText);
  const view = viewWith(contextText);
  cache?.update(
    view,
    status === 'active',
    cached && { view, frame: viewWith('null'), context: cached },
    reusedLength,
  );
  return { view, events: eventsText };
}

/**
 * Decodes what `encodeView` has encoded.
 * @throws Error if the actor holds an instance of an unregistered class
 */
export function decodeView(
  codec: Codec,
  view: JsonText,
  { events }: Details,
  refs: Refs,
  cache?: ContextCache,
): RootData {
  const cached = cache?.find(view);
  const copies = cached && cache?.previous?.copies;
  const text = cached?.frame ?? view;
  const parts = splitView(text);
  if (parts === null) {
    const { value, status, context, output } = fromJson(text) as ActorView;
    const $events = events === undefined ? undefined : (fromJson(events) as DelayedEvents);
    // The output of a suspended actor is the reason for the suspension.
    return {
      value,
      status,
      context: cached ? codec.createReader().copy(cached.context, copies) : context,
      output: status === 'error' ? undefined : (output ?? undefined),
      $events,
    };
  }
  const [head, contextText, outputText] = parts;
  const { value, status } = fromJson(`${head}}`) as Pick<ActorView, 'value' | 'status'>;
  const reader = codec.createReader(refs);
  const context = cached ? reader.copy(cached.context, copies) : reader.read(contextText);
  const output = status === 'error' || outputText === 'null' ? undefined : reader.read(outputText);
  const $events = events === undefined ? undefined : (reader.read(events) as DelayedEvents);
  return { value, status, context, output, $events };
}

export function parseView(row: ActorRow): ActorView {
  return fromJson(withoutTypes(row.view)) as ActorView;
}

/** @param name the actor's name. With it, only the children that have changed since the last call are parsed */
export function parseDetails(row: ActorRow, name?: string): Details {
  return decodeDetails(row.details, name);
}

export function eventTypeOf({ type, id = '' }: TimerRecord): string {
  return type ?? id;
}

/** Returns an actor's state value without parsing its context. Parallel states are sorted by name. */
export function parseValue(row: ActorRow): Json {
  return fromJson(row.summary.value) as Json;
}

/** What `buildRow` needs besides the details. `value` is the canonical JSON of the state value. */
type RowParts = Pick<ActorRow, 'view'> & Pick<ActorSummary, 'value' | 'status'> & Partial<Indexed>;

/** Builds an actor's row, and derives everything that stores index. */
export function buildRow(
  { view, value, status, fields = {}, stamp = '' }: RowParts,
  details: Details,
  name?: string,
): ActorRow {
  const { version = '', suspended, isPaused } = details;
  const { timers = [], children = [] } = suspended === undefined && !isPaused ? details : {};
  const isRetrying = children.some(({ invocation }) => (invocation?.failures ?? 0) > 0);
  return {
    view,
    details: encodeDetails(details, name),
    dueMs: timers[0]?.dueMs ?? null,
    needsRecovery: suspended !== undefined || children.some(({ invocation }) => invocation !== undefined),
    summary: { value, status, version, stamp, isRetrying },
    fields,
  };
}

/** Returns a copy of the row in which the given details are replaced. */
export function withDetails(row: ActorRow, changes: Details, name?: string): ActorRow {
  return buildRow({ ...row, ...row.summary }, { ...parseDetails(row, name), ...changes }, name);
}

/** Serializes what clients see of an actor. The context comes after the state, so that streams need not parse it. */
export function viewText(value: unknown, status: string, context: unknown, output: unknown = null): JsonText {
  return toJson({ value, status, context, output });
}

/** Builds the response to an event. Streams send the same for each step. */
export function responseText(index: number, view: JsonText, emitted: JsonText): JsonText {
  return jsonObject({ index }, view, { emitted });
}

/** Returns a copy of the row that shows another status. For `error`, the output is the reason. */
export function withStatus(row: ActorRow, status: 'error' | 'paused', output: string | null): ActorRow {
  const view = replaceStatus(row.view, status, output);
  return { ...row, view, details: rebaseDetails(row, view), summary: { ...row.summary, status } };
}

function replaceStatus(view: JsonText, status: string, output: string | null): JsonText {
  const parts = splitView(view);
  if (parts === null) {
    const { value, context } = fromJson(view) as ActorView;
    return viewText(value, status, context, output);
  }
  const [head, context] = parts;
  const { value } = fromJson(`${head}}`) as Pick<ActorView, 'value' | 'status'>;
  const outputText = output === null ? 'null' : `"${mark(TAG.escape)}${toJson(output).slice(1)}`;
  return joinView([toJson({ value, status }).slice(0, -1), context, outputText, '}']);
}

/**
 * Returns the details of a row whose view is replaced. A child's data can be a delta from the view, and must then be
 * computed again.
 */
function rebaseDetails(row: ActorRow, view: JsonText): string {
  const details = parseDetails(row);
  if (!details.children?.some(sharesData)) return row.details;
  const before = { view: row.view, index: ChildIndex.of(details) };
  return encodeDetails({ ...details, children: shareData(details.children, view, before) });
}

export const DAMAGED_MESSAGE = 'its stored state has a wrong checksum; restore it from a backup or an export';
const DAMAGED_DETAILS = JSON.stringify({ isDamaged: true });

/** Reports whether a row only stands for an actor whose texts are damaged. No step may be based on it. */
export function isDamaged(row: ActorRow): boolean {
  return row.details === DAMAGED_DETAILS;
}

/** Returns the row that stands for an actor whose texts are damaged. It can only be listed, inspected and deleted. */
export function damagedRow({ summary, fields }: Listing): ActorRow {
  const view = viewText(fromJson(summary.value), 'error', null, DAMAGED_MESSAGE);
  return { view, details: DAMAGED_DETAILS, dueMs: null, needsRecovery: false, summary, fields };
}

/** Returns a copy of the row with its status set to `paused`. */
export function pausedRow(row: ActorRow): ActorRow {
  return withDetails(withStatus(row, 'paused', null), { isPaused: true });
}

type Limits = { readonly limit: SlotLimit | null; readonly rate?: Rate | undefined };
const NO_LIMITS: Limits = { limit: null };

/**
 * Returns diagnostic information about an actor (timers, invocations, children and error). See docs/http.md.
 * @param sinceMs the time at which the actor entered its current state, or 0 if unknown
 * @param limitsOf names the limits on the starts of a promise
 */
export function explainActor(
  row: ActorRow,
  sinceMs: number,
  nowMs: number,
  limitsOf: (children: ChildIndex, child: ChildRecord) => Limits = () => NO_LIMITS,
): JsonText {
  const details = parseDetails(row);
  const { version = null, timers = [], children = [], suspended, stack = null } = details;
  const machines = children.filter(({ value }) => value !== undefined);
  const index = ChildIndex.of(details);
  const contexts = decodeChildContexts(machines, { view: row.view, index });
  const idOf = (key?: string) => (key === undefined ? undefined : index.get(key)?.id);
  return toJson({
    version,
    since: sinceMs || null,
    timers: timers.map((timer) => ({
      key: timer.key,
      event: eventTypeOf(timer),
      due: timer.dueMs,
      child: idOf(timer.from),
    })),
    invocations: children.flatMap((child) => {
      const { id, src, key, invocation } = child;
      if (invocation === undefined) return [];
      const { kind, attempts, error = null, retryMs = null } = invocation;
      const since = Math.floor(invocation.sinceMs);
      const ageMs = Math.max(0, Math.round(nowMs - since));
      const reason = explainWait(row, invocation, nowMs);
      const limits = reason === 'slot' ? limitsOf(index, child) : NO_LIMITS;
      const waitsFor = limits.rate === undefined ? reason : 'rate';
      const concurrencyKey = invocation.concurrencyKey ?? null;
      const wait = { waiting: waitsFor !== null, waitsFor, ...limits, concurrencyKey };
      return { id, src, kind, key, since, ageMs, attempts, ...wait, error, retryAt: retryMs };
    }),
    children: machines.map(({ id, src, value, parent, hasEnded }, position) => ({
      id,
      src,
      value,
      context: contexts[position],
      parent: idOf(parent),
      ended: hasEnded,
    })),
    error: row.summary.status === 'error' ? { message: suspended ?? parseView(row).output, stack } : null,
  });
}

/** A paused or suspended actor runs nothing, whatever its invocations did before. */
function explainWait(
  { summary: { status } }: ActorRow,
  { kind, isWaiting, retryMs = 0 }: Invocation,
  nowMs: number,
): WaitReason | null {
  if (status === 'paused') return 'paused';
  if (status === 'error') return 'suspended';
  if (!isWaiting) return null;
  if (retryMs > nowMs) return 'retry';
  return kind === 'promise' ? 'slot' : 'restart';
}

/**
 * The size limit for all child contexts in a read response. Each key, value and string character counts as roughly
 * one unit. Contexts beyond the limit are omitted.
 */
const MAX_SHOWN_CONTEXT_SIZE = 100_000;

/** Decodes the children's contexts as plain JSON, stopping once their total size exceeds `MAX_SHOWN_CONTEXT_SIZE`. */
function decodeChildContexts(machines: readonly ChildRecord[], source: DataSource): readonly Json[] {
  const contexts: Json[] = [];
  let size = 0;
  for (const machine of machines) {
    const context = (decodePlain(readData(machine, source)) as ChildData | undefined)?.context ?? null;
    size += estimateJsonSize(context, MAX_SHOWN_CONTEXT_SIZE - size);
    if (size > MAX_SHOWN_CONTEXT_SIZE) return contexts;
    contexts.push(fromJson(plainText(context)) as Json);
  }
  return contexts;
}

/**
 * Estimates a value's size as JSON, and stops once it exceeds `limit`. The JSON can be far larger than the stored text,
 * because JSON repeats shared objects.
 */
function estimateJsonSize(root: unknown, limit: number): number {
  const values = [root];
  let size = 0;
  for (const value of values) {
    const isList = value instanceof Map || value instanceof Set;
    const children =
      typeof value !== 'object' ? [] : isList ? [...value] : Object.entries(value ?? {}).flat();
    size += typeof value === 'string' ? value.length : children.length;
    if (size > limit) break;
    for (const child of children) values.push(child);
  }
  return size;
}

/** Converts an encoded event to plain JSON without running user code. If that is too large, only its type is kept. */
export function explainEvent(text: string): JsonText {
  const isJson = text.startsWith('{');
  const event = (isJson ? fromJson(text) : decodePlain(text)) as { readonly type: string } | undefined;
  // Check the nesting depth too: an external event can be nested so deeply that `JSON.stringify` would throw.
  if (isJson && storageFault(event) === null) return text as JsonText;
  const limit = 4 * text.length;
  if (!isJson && event !== undefined && estimateJsonSize(event, limit) <= limit) return plainText(event);
  return toJson({ type: event?.type ?? '', truncated: true });
}

const STATE_BY_STATUS = {
  active: 'active',
  paused: 'paused',
  done: 'done',
  stopped: 'done',
  error: 'suspended',
} as const;

export function restingStateOf(row: ActorRow | null): Resting {
  return row === null ? 'absent' : STATE_BY_STATUS[row.summary.status];
}

/** Returns the actor's invocations that should be running. A suspended or paused actor has none. */
export function listInvocations(
  row: ActorRow | null,
  name?: string,
): readonly (ChildRecord & { invocation: Invocation })[] {
  if (row === null || !row.needsRecovery) return [];
  const { children = [], suspended } = parseDetails(row, name);
  return suspended === undefined
    ? (children.filter(({ invocation }) => invocation !== undefined) as never)
    : [];
}

/** Builds an actor's full name, such as `order/o-17`. Slashes are escaped in `type`, but left as they are in `id`. */
export function nameOf(type: string, id: string): string {
  return `${type.includes('/') || type.includes('%') ? type.replace(/[%/]/g, encodeURIComponent) : type}/${id}`;
}

export function splitName(name: string): readonly [type: string, id: string] {
  const slashIndex = name.indexOf('/');
  const type = name.slice(0, slashIndex);
  return [
    type.includes('%') ? type.replace(/%25|%2F/g, decodeURIComponent) : type,
    name.slice(slashIndex + 1),
  ];
}
