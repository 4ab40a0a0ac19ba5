import { excerpt, fromJson, type Json, sameJson, withoutTypes } from '../../../../machines/util/index.ts';
import { counted } from '../../../core/util/index.ts';
import { type HistoryEvent, operations, type RecordedOperation } from '../../../tools/histories/index.ts';
import type { Headline, HistoryVerdict } from '../../../tools/workloads/index.ts';
import { parseView } from '../../actors/model/record.ts';
import type { ActorRow } from '../../wire/actor-changes.ts';
import { MAX_VIEW_LENGTH } from '../../wire/idempotency.ts';
import { Finding, Replay, type StepLogEntry } from './replay.ts';
import type { Scenario } from './scenario.ts';

/** The value of a `send` in the history. All attempts to send an event have the same name. */
export type Sent = {
  readonly name: string;
  readonly event: Json;
  /** Its idempotency key is a plain one, so an attempt may be applied after another one was refused. */
  readonly isPlain?: boolean;
};
/** The value of a `watch`: the snapshots that a subscriber got, which are all of those after `after`, up to `through`. */
export type Watched = {
  readonly after: number;
  readonly through: number;
  readonly snapshots: readonly Json[];
};

/** The value of `commits`: all writes of actors that the simulator has observed, in order. */
export type StepLog = {
  readonly entries: readonly StepLogEntry[];
  /** The wall-clock time at the end of the run. */
  readonly nowMs: number;
};

/**
 * Checks a history of actors. The step log names an order of all steps. The history is linearizable (Herlihy and
 * Wing 1990, section 2.2) if each step ran on the result of the one before, if these steps give every response that the
 * clients got, and if the order agrees with real time. This takes linear time.
 */
export function checkActors(scenario: Scenario, history: readonly HistoryEvent[]): HistoryVerdict {
  const all = operations(history, false);
  const log = all.find(({ f }) => f === 'commits')?.completion?.value as StepLog | undefined;
  const nothing = { anomalies: [], contradictions: [], figures: [], details: {} };
  if (log === undefined) {
    return {
      ...nothing,
      valid: 'unknown',
      headlines: [
        { kind: 'fair', mark: 'UNKNOWN', text: 'the run has ended before its commits were recorded' },
      ],
    };
  }
  const replay = new Replay(scenario);
  try {
    for (const entry of log.entries) replay.apply(entry);
    const asked = all.filter((one) => (one.f === 'send' || one.f === 'read') && !isPlainRefusal(one));
    checkOrder(replay, asked);
    checkPlainRefusals(all);
    for (const operation of asked) checkResponse(replay, operation);
    for (const operation of all) if (operation.f === 'watch') checkWatch(replay, operation);
    replay.end(log.nowMs);
  } catch (error) {
    if (!(error instanceof Finding)) throw error;
    const { type, actor, message } = error;
    const headline: Headline = { kind: 'bad', mark: type.replaceAll('-', ' ').toUpperCase(), text: message };
    return {
      ...nothing,
      valid: false,
      headlines: [headline],
      anomalies: [{ type, key: actor, text: replay.storyOf(actor) }],
    };
  }
  const held = scenario.properties.filter(({ kind }) => kind !== 'sometimes').length;
  const text = `every response matches the machines, applied one event at a time${held === 0 ? '' : `; ${counted(held, 'property holds', 'properties hold')}`}`;
  const { counts, unseen, failure } = replay;
  const isEmpty = counts.events === 0;
  return {
    ...nothing,
    valid: isEmpty ? 'unknown' : true,
    headlines: [
      isEmpty
        ? { kind: 'fair', mark: 'UNKNOWN', text: 'no actor has taken an event' }
        : { kind: 'good', mark: 'LINEARIZABLE', text },
    ],
    figures: [
      [
        'actors',
        `${counted(replay.size, 'actor')} took ${counted(counts.events, 'event')} and refused ${counts.refused}; ${counted(counts.timers, 'timer')} fired, ${counted(counts.promises, 'promise')} ended${counts.messages === 0 ? '' : `, ${counted(counts.messages, 'event')} went between actors`}`,
      ],
      ...(unseen.length === 0 ? [] : [['not seen', unseen.join('; ')] as const]),
      ...(failure === null ? [] : [['guessed', `with guessed data, ${failure}`] as const]),
    ],
    details: { actors: counts, unseen },
  };
}

const nameOf = ({ invocation }: RecordedOperation) => (invocation.value as Sent).name;

/** Such an attempt has failed for certain, and has no record under its name. */
function isPlainRefusal({ f, invocation, completion }: RecordedOperation): boolean {
  return f === 'send' && (invocation.value as Sent).isPlain === true && completion?.value === 'refused';
}

/** Once a client knows that an event was applied, its repetitions get that response. */
function checkPlainRefusals(all: readonly RecordedOperation[]): void {
  const appliedByMs = new Map<string, number>();
  for (const operation of all) {
    if (operation.f !== 'send' || operation.outcome !== 'ok') continue;
    const end = appliedByMs.get(nameOf(operation)) ?? Number.POSITIVE_INFINITY;
    if (!isPlainRefusal(operation)) appliedByMs.set(nameOf(operation), Math.min(end, endOf(operation)));
    else if (end < operation.invocation.index) {
      const text = `${formatOperation(operation)} was refused, although it had been applied`;
      throw new Finding('not-linearizable', String(operation.key), text);
    }
  }
}

/** An operation in words. */
function formatOperation(operation: RecordedOperation): string {
  const { f, key, invocation } = operation;
  const what = f === 'send' ? `${excerpt((invocation.value as Sent).event)} for` : 'the read of';
  return `${what} ${key} (at ${invocation.node}, ${Math.round(invocation.timeMs)} ms)`;
}

/** No operation takes effect before one that had ended when it began, and no event is applied that could not be. */
function checkOrder(replay: Replay, asked: readonly RecordedOperation[]): void {
  const indexOf = (one: RecordedOperation) =>
    one.f === 'send' ? replay.requests.get(nameOf(one))?.index : one.completion?.shownIndex;
  const ended = asked.filter(({ outcome }) => outcome === 'ok').sort((a, b) => endOf(a) - endOf(b));
  const unexplained = new Map(replay.requests);
  let latest: { readonly index: number; readonly operation?: RecordedOperation } = { index: 0 };
  let position = 0;
  for (const operation of asked) {
    for (let one = ended[position]; one && endOf(one) < operation.invocation.index; one = ended[++position]) {
      const index = indexOf(one) ?? 0;
      if (index > latest.index) latest = { index, operation: one };
    }
    const index = indexOf(operation);
    if (index === undefined || operation.outcome === 'fail') continue;
    const isEvent = operation.f === 'send';
    // An event counts from the first attempt that may have been applied.
    if (isEvent && !unexplained.delete(nameOf(operation))) continue;
    if (latest.operation === undefined || index >= latest.index + (isEvent ? 1 : 0)) continue;
    const text = `${formatOperation(operation)} took effect at index ${index}, but began after ${formatOperation(latest.operation)} had ended with index ${latest.index}`;
    throw new Finding('not-linearizable', String(operation.key), text);
  }
  for (const { actor, index } of unexplained.values()) {
    throw new Finding(
      'not-linearizable',
      actor,
      `${actor} got an event at index ${index}, although every attempt to send it had failed for certain`,
    );
  }
}

const endOf = ({ completion }: RecordedOperation) => completion?.index ?? 0;

/** An actor after a step, as a client gets it. */
function snapshotOf(row: ActorRow, emitted: string) {
  return { ...parseView(row), emitted: fromJson(withoutTypes(emitted)) as Json };
}

function checkResponse(replay: Replay, operation: RecordedOperation): void {
  const { f, key, outcome, completion } = operation;
  if (outcome !== 'ok' || completion === undefined) return;
  const actor = String(key);
  const versions = replay.versionsOf(actor);
  let allowed: readonly Json[];
  if (f === 'read') {
    const version = versions.findLast(({ index }) => index <= (completion.shownIndex ?? 0));
    const view = version === undefined ? null : parseView(version.row);
    const { output } = (completion.value ?? {}) as { readonly output?: Json };
    // After a rollback, the leader shows an actor of a later version with an error.
    const isTooNew = view !== null && typeof output === 'string' && output.endsWith('deploy the later code');
    allowed = [isTooNew ? { ...view, status: 'error', output } : view];
  } else {
    const applied = replay.requests.get(nameOf(operation));
    if (applied?.actor !== actor) {
      throw new Finding(
        'lost-event',
        actor,
        `${formatOperation(operation)} was acknowledged, but the cluster does not have it`,
      );
    }
    const position = versions.findLastIndex(({ index }) => index === applied.index);
    const own = versions[position];
    // A repeated event for a large actor returns a later state.
    const isLarge = own !== undefined && own.row.view.length > MAX_VIEW_LENGTH;
    const shown = versions.slice(position, isLarge ? undefined : position + 1);
    allowed = own === undefined ? ['refused'] : shown.map(({ row }) => snapshotOf(row, own.emitted));
  }
  if (allowed.some((one) => sameJson(one, completion.value ?? null))) return;
  throw new Finding(
    'not-linearizable',
    actor,
    `${formatOperation(operation)} returned ${excerpt(completion.value)}, but the cluster has committed ${excerpt(allowed[0])}`,
  );
}

/** A subscriber sees every state, once and in order. */
function checkWatch(replay: Replay, { key, completion }: RecordedOperation): void {
  const actor = String(key);
  const { after, through, snapshots: got } = completion!.value as Watched;
  const wanted = replay
    .versionsOf(actor)
    .filter(({ index }) => index > after && index <= through)
    .map(({ index, row, emitted }) => ({ index, ...snapshotOf(row, emitted) }));
  for (let position = 0; position < Math.max(got.length, wanted.length); position += 1) {
    if (sameJson(got[position] ?? null, wanted[position] ?? null)) continue;
    throw new Finding(
      'missed-state',
      actor,
      `a subscriber of ${actor} got ${excerpt(got[position])} in place of ${excerpt(wanted[position])}`,
    );
  }
}
