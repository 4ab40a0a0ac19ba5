import type { ActorChange, ActorRow, StoredStep } from '../../machines/durable/changes.ts';
import { richText } from '../client/values.ts';
import type { ActorTypes } from './actor-types.ts';
import { listInvocations, splitName } from './record.ts';
import type { Cause, Edit, StepResult } from './step.ts';
import { REJECTED, RESOLVED } from './xstate-internals.ts';

/** The history of an actor: its latest steps, each committed together with the step. docs/http.md describes an item. */

/** By default a history keeps this many steps, or fewer if they would exceed this many characters. */
const DEFAULT_LIMIT = { steps: 100, characters: 4_000_000 } as const;
/** For a longer event, the history keeps only the type. No event from an HTTP request is this long. */
const MAX_EVENT_LENGTH = 1100 * 1024;

/**
 * Builds the entry that a step adds to the history. This may run the user's code, such as a `toJSON`.
 * @param before the row on which the step ran
 */
export function buildHistoryStep(
  types: ActorTypes,
  name: string,
  cause: Cause | Edit,
  before: ActorRow | null,
  { row, event, emitted = '' }: StepResult,
  timeMs: number,
): NonNullable<ActorChange['step']> {
  const limit = types.get(splitName(name)[0])?.historySteps ?? null;
  if (limit === 0) return { cause: '', limit };
  const from = cause.type === 'message' ? `,"from":${JSON.stringify(cause.message.from)}` : '';
  const text = `"time":${timeMs},"cause":"${cause.type}"${from},"event":${formatEvent(types, cause, before, event)}`;
  const fitting = DEFAULT_LIMIT.characters / (text.length + (row?.view.length ?? 0) + emitted.length);
  return { cause: text, limit: limit ?? Math.min(DEFAULT_LIMIT.steps, Math.ceil(fitting)) };
}

/** An item of a history as JSON. */
export function formatHistoryItem(index: number, { cause, view, emitted }: StoredStep): string {
  return `{"index":${index},${cause === '' ? '' : `${cause},`}${view.slice(1, -1)},"emitted":${emitted}}`;
}

function formatEvent(
  types: ActorTypes,
  cause: Cause | Edit,
  before: ActorRow | null,
  event: StepResult['event'],
): string {
  // Prefer the event's original text, because the machine may have modified the event object.
  const sent = cause.type === 'send' ? cause.event : cause.type === 'message' ? cause.message.event : '';
  const isPlain = sent.startsWith('{') && sent.length <= MAX_EVENT_LENGTH;
  if (isPlain) return sent.includes('"$types":') ? richText(JSON.parse(sent)) : sent;
  let shown: { readonly type: unknown } = { type: `actorum.${cause.type}` };
  try {
    shown = describeEvent(types, cause, before, event) ?? shown;
    const text = richText(shown);
    if (text.length <= MAX_EVENT_LENGTH) return text;
  } catch {
    // The event has a value that JSON cannot show.
  }
  return JSON.stringify({ type: typeof shown.type === 'string' ? shown.type : '', truncated: true });
}

/** The event as a user of XState would see it. Undefined for a step without an event. */
function describeEvent(
  { codec }: ActorTypes,
  cause: Cause | Edit,
  before: ActorRow | null,
  event: StepResult['event'],
): StepResult['event'] {
  if (cause.type === 'create')
    return { type: 'xstate.init', input: cause.input === undefined ? undefined : codec.decode(cause.input) };
  if (cause.type !== 'invocation' || (event?.type !== RESOLVED && event?.type !== REJECTED)) return event;
  const id = listInvocations(before).find(({ key }) => key === cause.from)?.id;
  return event.type === RESOLVED
    ? { type: `xstate.done.actor.${id}`, output: event.data }
    : { type: `xstate.error.actor.${id}`, error: event.data };
}
