import type { JsonEvent } from '../../../../machines/operations.ts';
import { fromJson, type JsonText, jsonList, jsonObject, toJson } from '../../../../machines/util/index.ts';
import { richText } from '../../../client/wire/rich-json.ts';
import { replaceObjects } from '../../../core/util/index.ts';
import { childEventType, INIT, REJECTED, RESOLVED } from '../../../core/xstate/events.ts';
import type { ActorChange, ActorRow, StoredStep } from '../../wire/actor-changes.ts';
import type { ActorTypes } from '../model/actor-types.ts';
import { ChildIndex } from '../model/details.ts';
import { isError, isHttpExchange, isRejection, selectFields } from '../model/error-fields.ts';
import { parseDetails, splitName } from '../model/record.ts';
import { isLongerThan, MAX_SHOWN_LENGTH } from '../model/values.ts';
import { type Cause, type Edit, eventTextOf, inputTextOf } from './cause.ts';
import { isPacked } from './import.ts';
import { type StepResult, writesOf } from './result.ts';

/**
 * This file builds the entries of an actor's history. Each entry is committed atomically with the step that it
 * describes. The entry format is documented in docs/http.md.
 */

/** The default history size per actor: 100 steps, or fewer if they would exceed the character limit. */
const DEFAULT_LIMIT = { steps: 100, characters: 4_000_000 } as const;

/**
 * Builds the history entry for a result, if it is a step. This may run user code, such as a `toJSON` method.
 * @param before the actor's row before the step
 * @param earlier the results that share this step's save, from `formatEvent`
 */
export function buildHistoryStep(
  types: ActorTypes,
  name: string,
  cause: Cause | Edit,
  before: ActorRow | null,
  result: StepResult,
  timeMs: number,
  earlier: readonly JsonText[] = [],
): ActorChange['step'] {
  const { row, emitted } = writesOf(result);
  if (row == null || emitted === undefined) return undefined;
  const limit = types.get(splitName(name)[0])?.historySteps ?? null;
  if (limit === 0) return { cause: '{}', limit };
  const input = before === null && cause.type !== 'create' ? inputTextOf(cause) : undefined;
  const earlierEvents =
    input !== undefined ? [formatEvent(types, name, { type: 'create', input }, null, undefined)] : earlier;
  const text = jsonObject({
    time: timeMs,
    cause: toJson(cause.type === 'import' ? 'create' : cause.type),
    from: cause.type === 'message' ? toJson(cause.message.from) : undefined,
    ignored: (result.kind === 'stepped' && result.isIgnored) || undefined,
    migratedFrom: formatEarlierVersion(before, row),
    earlierEvents: earlierEvents.length > 0 ? jsonList(earlierEvents) : undefined,
    event: formatEvent(types, name, cause, before, result.event),
  });
  const stepsWithinSizeLimit = DEFAULT_LIMIT.characters / (text.length + row.view.length + emitted.length);
  return { cause: text, limit: limit ?? Math.min(DEFAULT_LIMIT.steps, Math.ceil(stepsWithinSizeLimit)) };
}

/** Returns the version of `before` as JSON, if a migration has led from it to `after`. */
export function formatEarlierVersion(before: ActorRow | null, after: ActorRow): JsonText | undefined {
  const version = before?.summary.version;
  return version === undefined || version === after.summary.version ? undefined : toJson(version);
}

/** Serializes a history entry as JSON. */
export function formatHistoryItem(index: number, { cause, view, emitted }: StoredStep): JsonText {
  return jsonObject({ index }, cause, view, { emitted });
}

/** Returns an event as the history shows it. */
export function formatEvent(
  types: ActorTypes,
  name: string,
  cause: Cause | Edit,
  before: ActorRow | null,
  event: StepResult['event'],
): JsonText {
  // Prefer the event's original text, because the machine may have modified the event object.
  const originalText = eventTextOf(cause);
  const isPlain = originalText.startsWith('{') && originalText.length <= MAX_SHOWN_LENGTH;
  if (isPlain)
    return originalText.includes('"$types":')
      ? richText(fromJson(originalText) as JsonEvent)
      : (originalText as JsonText);
  let shown: { readonly type: unknown } = { type: `actorum.${cause.type}` };
  try {
    shown = describeEvent(types, name, cause, before, event) ?? shown;
    const text = isLongerThan(shown, MAX_SHOWN_LENGTH) ? null : richText(hideSecrets(types, shown));
    if (text !== null && text.length <= MAX_SHOWN_LENGTH) return text;
  } catch {
    // The event cannot be serialized as JSON. Fall through and record only its type.
  }
  return toJson({ type: typeof shown.type === 'string' ? shown.type : '', truncated: true });
}

/** Removes credentials from an event before it enters the history. Errors and HTTP responses can contain them. */
function hideSecrets<T>({ codec }: ActorTypes, event: T): T {
  return replaceObjects(event, (value) => {
    const cleaned = isError(value) || isRejection(value) ? codec.cleanErrors(value) : value;
    if (!isHttpExchange(cleaned) || isError(cleaned)) return cleaned;
    const names = Object.keys(cleaned).filter((name) => !name.startsWith('_'));
    return codec.cleanErrors(
      Object.fromEntries(selectFields(cleaned, names, (value) => codec.canStore(value))),
    );
  });
}

/**
 * Returns the step's event in the form that XState users know, such as `xstate.done.actor.*`, or undefined if it has
 * none.
 */
function describeEvent(
  { codec }: ActorTypes,
  name: string,
  cause: Cause | Edit,
  before: ActorRow | null,
  event: StepResult['event'],
): StepResult['event'] {
  if (cause.type === 'import' && isPacked(cause.state)) return { type: 'actorum.import', truncated: true };
  if (cause.type === 'import') return { type: 'actorum.import', state: codec.decode(cause.state) };
  if (cause.type === 'create')
    return { type: INIT, ...(cause.input !== undefined && { input: codec.decode(cause.input) }) };
  if (cause.type !== 'invocation' || (event?.type !== RESOLVED && event?.type !== REJECTED)) return event;
  const id = before && ChildIndex.of(parseDetails(before, name)).get(cause.from ?? '')?.id;
  return event.type === RESOLVED
    ? { type: childEventType('done', id), output: event.data }
    : { type: childEventType('error', id), error: event.data };
}
