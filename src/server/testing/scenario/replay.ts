import type { JsonEvent } from '../../../../machines/operations.ts';
import { excerpt, fromJson } from '../../../../machines/util/index.ts';
import { createSeededReadings, withReadings } from '../../../core/platform/virtual-globals.ts';
import { eventText, stateText } from '../../../core/runtime/index.ts';
import { isUsageError } from '../../../core/util/index.ts';
import { childEventType, isAfter, REJECTED, RESOLVED } from '../../../core/xstate/events.ts';
import { knowsEvent } from '../../actors/model/actor-types.ts';
import {
  explainEvent,
  listInvocations,
  parseDetails,
  parseView,
  restingStateOf,
  splitName,
} from '../../actors/model/record.ts';
import { hashRow, type RecordedCause } from '../../actors/step/recorded-cause.ts';
import type { ActorChange, ActorRow, OutboxMessage } from '../../wire/actor-changes.ts';
import { type IdempotencyKey, isPlainKey } from '../../wire/operations.ts';
import { meaningOf, originalTimer } from './edits.ts';
import type { Copy, Property, Scenario } from './scenario.ts';
import {
  argumentsIn,
  failureText,
  isFinding,
  listUnseenStates,
  nodesIn,
  type Observed,
  observe,
  typeOf,
} from './world.ts';

/** What is wrong with a run. The message is one sentence. */
export class Finding extends Error {
  /** The type of the anomaly, such as `lost-timer`. */
  readonly type: string;
  /** The actor concerned, as `type/id`. */
  readonly actor: string;

  constructor(type: string, actor: string, message: string) {
    super(message);
    this.type = type;
    this.actor = actor;
  }
}

/** A committed write. `change.cause` is the JSON of a `RecordedCause`. */
export type StepLogEntry = {
  readonly index: number;
  /** The wall-clock time at which the first node has applied it. Left out while the nodes' clocks differ. */
  readonly storedMs?: number;
  readonly change: ActorChange & { readonly cause: string };
};

/** An actor after a step. */
export type ActorVersion = {
  readonly index: number;
  readonly row: ActorRow;
  /** As JSON. */
  readonly emitted: string;
  readonly before: ActorRow | null;
  readonly event: JsonEvent;
};

/** A copy of the scenario, with the properties that have held in it at some time. */
type Played = Copy & { readonly held: Set<Property> };

/** A timer, a promise or a message is lost if a healthy cluster leaves it open for so long. */
const OVERDUE_MS = 4000;
/** The least time between the end of all faults and the last reads: for an election, and for overdue timers. */
export const SETTLE_MS = 8000;
const STORY_LINES = 20;

/** The name of a request in histories. */
export const formatKey = ({ clientId, number }: IdempotencyKey) => `${clientId} ${number}`;

/**
 * Follows the changes of a step log, one at a time. It checks that each step ran on the committed state of its actor and had a
 * cause that was open, and checks the properties after each. It runs no machine, because machines need not be pure.
 */
export class Replay {
  /** The requests of clients, by their names. */
  readonly requests = new Map<string, { readonly index: number; readonly actor: string }>();
  readonly counts = { events: 0, refused: 0, timers: 0, promises: 0, messages: 0, kept: 0 };
  /** The first error of a machine with guessed events. */
  failure: string | null = null;
  readonly #scenario: Scenario;
  readonly #actors: { [name: string]: Observed } = {};
  readonly #outbox = new Map<string, OutboxMessage & { readonly storedMs: number | undefined }>();
  readonly #versions = new Map<string, ActorVersion[]>();
  readonly #copies = new Map<number | null, Played>();
  /** When an attempt of an invocation was last started or failed: in each actor, and in any. */
  readonly #attemptMs = new Map<string, number>();
  #anyAttemptMs = 0;
  /** The index at which each child or invocation got its key. */
  readonly #keyIndices = new Map<string, number>();

  constructor(scenario: Scenario) {
    this.#scenario = scenario;
  }

  /** The number of actors. */
  get size(): number {
    return this.#versions.size;
  }

  /** The states that no actor has reached, the events that none has taken, and the `sometimes` properties that have never held. */
  get unseen(): readonly string[] {
    const { types, properties } = this.#scenario;
    const actors = Object.entries(this.#actors);
    const states = types.all.flatMap((type) => {
      const seen = new Set(
        actors.flatMap(([actor, { visited }]) => (splitName(actor)[0] === type.name ? visited : [])),
      );
      return listUnseenStates(type, seen);
    });
    const copies = [...this.#copies.values()];
    const never = properties.filter(
      (one) => one.kind === 'sometimes' && !copies.some(({ held }) => held.has(one)),
    );
    const untaken = new Set(
      this.#scenario.copy(null).events.map(({ to, event }) => `${splitName(to)[0]} taking ${event.type}`),
    );
    for (const [actor, versions] of this.#versions)
      for (const { event } of versions) untaken.delete(`${splitName(actor)[0]} taking ${event.type}`);
    return [...states, ...untaken, ...never.map(({ name }) => `"${name}"`)];
  }

  versionsOf(actor: string): readonly ActorVersion[] {
    return this.#versions.get(actor) ?? [];
  }

  /** @throws Finding */
  apply({ index, storedMs, change }: StepLogEntry): void {
    const { name: actor, row, emitted, sent = [], taken = [], kept = [], timeMs } = change;
    const cause = fromJson(change.cause) as RecordedCause;
    const known = this.#actors[actor];
    const before = known?.row ?? null;
    if (cause.before !== hashRow(before)) {
      const text = `the step of ${actor} at index ${index} ran on a state that is not the committed one`;
      throw new Finding('wrong-state', actor, text);
    }
    this.#checkCause(actor, index, cause, before);
    if (cause.type === 'timer' && emitted !== undefined && timeMs < (before?.dueMs ?? 0))
      throw new Finding('early-timer', actor, `a timer of ${actor} fired before its time, at index ${index}`);
    if (storedMs !== undefined && emitted !== undefined && before?.dueMs != null)
      this.#checkTimerOrder(actor, index, cause, before.dueMs);
    if (before === null && row != null) checkCreation(actor, index, cause, change.step);
    if (before !== null && row != null) checkMeaning(actor, index, cause, before, row);
    if (cause.type === 'attempt') {
      this.#attemptMs.set(actor, timeMs);
      this.#anyAttemptMs = timeMs;
    }
    // The owner also counts the attempts of steps in idempotency records.
    if (cause.type !== 'attempt' && cause.type !== 'suspend') this.#checkRequest(change, index);
    if (row != null) this.#checkKeys(actor, index, before, row);
    if (row != null) checkOrphans(actor, index, row);
    for (const id of taken) this.#take(id, index, before !== null && emitted === undefined);
    this.counts.kept += kept.length;
    for (const id of kept) {
      const message = this.#outbox.get(id);
      if (message !== undefined) this.#outbox.set(id, { ...message, isDeadLetter: true });
    }
    for (const message of sent) this.#outbox.set(message.id, { ...message, storedMs });
    if (row != null) this.#actors[actor] = observe(this.#scenario, actor, known, row, emitted ?? '[]');
    if (row != null && emitted !== undefined) {
      if (known === undefined) this.#versions.set(actor, []);
      this.#versions.get(actor)?.push({ index, row, emitted, before, event: eventOf(cause, before) });
    }
    const { failure } = cause;
    // Simulated invocations run no code of the user, so only a step can give a reason to suspend an actor.
    if (cause.type === 'suspend' && row != null)
      throw new Finding(
        'wrongly-suspended',
        actor,
        `${actor} was suspended without a failed step: ${failure}`,
      );
    if (isFinding(this.#scenario, failure))
      throw new Finding('actor-failed', actor, failureText(failure, cause.event as object));
    if (this.#scenario.guess !== null) this.failure ??= failure ?? null;
    if (emitted !== undefined || taken.length > 0) this.#checkProperties(actor, timeMs);
  }

  /**
   * Checks what must have happened by the end.
   * @param nowMs the wall clock, after the cluster has been without faults for `SETTLE_MS`
   * @throws Finding
   */
  end(nowMs: number): void {
    const waiting = new Set<string>();
    const expect = (actor: string, sinceMs: number, type: string, text: string) => {
      waiting.add(actor);
      if (sinceMs < nowMs - OVERDUE_MS) throw new Finding(type, actor, text);
    };
    for (const [actor, { row }] of Object.entries(this.#actors)) {
      if (restingStateOf(row) === 'suspended') waiting.add(actor);
      else
        for (const { key, id = key, dueMs } of parseDetails(row).timers ?? [])
          expect(actor, dueMs, 'lost-timer', `the timer ${id} of ${actor} never fired`);
      for (const { id, invocation } of listInvocations(row)) {
        if (invocation.kind !== 'promise') continue;
        // A promise that waits for a slot is not lost while others still get one.
        const attemptMs = invocation.isWaiting ? this.#anyAttemptMs : (this.#attemptMs.get(actor) ?? 0);
        const sinceMs = Math.max(invocation.sinceMs, attemptMs);
        expect(actor, sinceMs, 'lost-promise', `the promise ${id} of ${actor} never ended`);
      }
    }
    // The sent events add up: each was taken by a step, waits for a suspended actor, or is unknown to the last code.
    for (const { from, to, child, event, sentMs, isDeadLetter } of this.#outbox.values()) {
      const isKnown = () =>
        child === undefined &&
        knowsEvent(typeOf(this.#scenario, to).machine, (fromJson(explainEvent(event)) as JsonEvent).type);
      if ((!isDeadLetter || isKnown()) && restingStateOf(this.#actors[to]?.row ?? null) !== 'suspended')
        expect(to, sentMs, 'lost-message', `an event of ${from} never reached ${to}`);
    }
    for (const { names, held } of this.#copies.values()) {
      const actors = [...names.values()];
      const open = this.#scenario.properties.find((one) => one.kind === 'eventually' && !held.has(one));
      if (open === undefined || actors.some((actor) => waiting.has(actor))) continue;
      const text = `"${open.name}" never happened, and no timer or promise is left`;
      throw new Finding('property-broken', actors[0]!, text);
    }
  }

  /** The latest events of an actor and of the others in its copy of the scenario, one line each. */
  storyOf(actor: string): string {
    const names = new Set([actor, ...this.#scenario.copy(this.#numberOf(actor)).names.values()]);
    const steps = [...names].flatMap((name) =>
      this.versionsOf(name).map((version) => ({ name, ...version })),
    );
    const rows = steps
      .sort((a, b) => a.index - b.index)
      .slice(-STORY_LINES)
      .map(({ name, index, row, before, event: { type, ...data } }) => {
        const nodes = before === null ? [] : nodesIn(this.#scenario, name, before);
        const owner = nodes.find(({ on }) => on.has(type));
        const { value, context } = parseView(row);
        const text = `${owner ? eventText(owner, type) : type} ${Object.keys(data).length === 0 ? '' : excerpt(data, 40)}`;
        return [`index ${index}`, name, text, `${stateText(value)} ${excerpt(context, 80)}`];
      });
    if (rows.length === 0) return `${actor} has taken no event before.`;
    const widths = [0, 1, 2].map((column) => Math.max(...rows.map((row) => row[column]?.length ?? 0)));
    const lines = rows.map(
      (row) => `  ${row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join('  ')}`,
    );
    return [
      `The ${steps.length > STORY_LINES ? `last ${STORY_LINES} ` : ''}events that led there:`,
      ...lines,
    ].join('\n');
  }

  /** The key of a child is its idempotency key, so no later child may get it. */
  #checkKeys(actor: string, index: number, before: ActorRow | null, row: ActorRow): void {
    const known = new Set(before === null ? [] : parseDetails(before).children?.map(({ key }) => key));
    for (const { key } of parseDetails(row).children ?? []) {
      if (known.has(key)) continue;
      const first = this.#keyIndices.get(key);
      if (first !== undefined) {
        const text = `two children of ${actor} got the key ${key}, at index ${first} and at index ${index}`;
        throw new Finding('reused-key', actor, text);
      }
      this.#keyIndices.set(key, index);
    }
  }

  /** A request has at most one record. A refusal leaves a plain key unused, and is recorded under the key of its node. */
  #checkRequest({ name: actor, request, row }: StepLogEntry['change'], index: number): void {
    if (request === undefined) return;
    const { idempotencyKey } = request;
    this.counts[row === undefined ? 'refused' : 'events'] += 1;
    if (row === undefined && isPlainKey(idempotencyKey))
      throw new Finding('lost-event', actor, `a refusal of ${actor} used up a plain key at index ${index}`);
    const isNodesKey = idempotencyKey.clientId.includes('\n');
    if (row === undefined && isNodesKey) return;
    const first = this.requests.get(formatKey(idempotencyKey));
    if (first !== undefined) {
      const text = `${actor} got the same request at index ${first.index} and at index ${index}`;
      throw new Finding('applied-twice', actor, text);
    }
    this.requests.set(formatKey(idempotencyKey), { index, actor });
  }

  /** A message may leave the outbox only with a step of its receiver, which the history shows. */
  #take(id: string, index: number, lacksStep: boolean): void {
    const message = this.#outbox.get(id);
    this.#outbox.delete(id);
    if (message === undefined || !lacksStep) return;
    const text = `an event of ${message.from} for ${message.to} was dropped at index ${index}`;
    throw new Finding('lost-message', message.to, text);
  }

  /** A timer, an invocation or a message must be open when it causes a step. */
  #checkCause(
    actor: string,
    index: number,
    { type, key, earlierKeys = [] }: RecordedCause,
    before: ActorRow | null,
  ): void {
    const late = (anomaly: string, what: string) =>
      new Finding(anomaly, actor, `${actor} took ${what} at index ${index}`);
    if (type === 'timer') {
      if (before === null || parseDetails(before).timers?.[0]?.key !== key)
        throw late('late-timer', 'a timer that was not its next one');
      this.counts.timers += 1;
    } else if (type === 'invocation' && key !== null) {
      const open = new Set(listInvocations(before).map((child) => child.key));
      for (const one of [...earlierKeys, String(key)]) {
        if (!open.delete(one)) throw late('late-result', `the end of ${one}, for which it no longer waited,`);
        this.counts.promises += 1;
      }
    } else if (type === 'message') {
      const message = this.#outbox.get(String(key));
      if (message === undefined) throw late('delivered-twice', 'an event that was not in the outbox');
      for (const first of this.#outbox.values()) {
        if (first === message) break;
        if (first.from === message.from && first.to === actor && !first.isDeadLetter)
          throw late('reordered', `an event of ${message.from} before an earlier one`);
      }
      this.counts.messages += 1;
    }
  }

  /** A timer follows the messages that were stored before it was due, and precedes those that were sent later. */
  #checkTimerOrder(actor: string, index: number, { type, key }: RecordedCause, dueMs: number): void {
    if (type !== 'timer' && type !== 'message') return;
    const waiting = [...this.#outbox.values()].filter(
      ({ to, isDeadLetter }) => to === actor && !isDeadLetter,
    );
    const early = waiting.find(({ sentMs, storedMs = dueMs }) => Math.max(sentMs, storedMs) < dueMs);
    if (type === 'timer' && early !== undefined)
      throw new Finding(
        'reordered',
        actor,
        `a timer of ${actor} overtook an event of ${early.from} at index ${index}`,
      );
    // A message may precede the timer for the sake of an earlier date behind it.
    const areAllLate = waiting.every(({ sentMs, storedMs = dueMs }) => Math.min(sentMs, storedMs) > dueMs);
    const [oldest] = waiting;
    if (areAllLate && oldest !== undefined && key === oldest.id)
      throw new Finding(
        'reordered',
        actor,
        `an event of ${oldest.from} overtook a timer of ${actor} at index ${index}`,
      );
  }

  /** The number of the copy that an actor belongs to. */
  #numberOf(actor: string): number | null {
    const number = this.#scenario.hasCopies ? /-(\d+)$/.exec(actor)?.[1] : undefined;
    return number === undefined ? null : Number(number);
  }

  #checkProperties(actor: string, timeMs: number): void {
    const { properties } = this.#scenario;
    const number = this.#numberOf(actor);
    const known = this.#copies.get(number);
    const copy = known ?? { ...this.#scenario.copy(number), held: new Set<Property>() };
    // Machines can create actors that are not part of the scenario.
    if (properties.length === 0 || (known === undefined && ![...copy.names.values()].includes(actor))) return;
    this.#copies.set(number, copy);
    const read = createSeededReadings(timeMs, () => 0);
    const now = { actors: this.#actors, outbox: [...this.#outbox.values()] };
    for (const world of known === undefined ? [{ actors: {}, outbox: [] }, now] : [now]) {
      const given = argumentsIn(this.#scenario, world, copy);
      for (const property of properties) {
        const { kind, name, holds } = property;
        try {
          if (withReadings(read, () => holds(...given))) copy.held.add(property);
          else if (kind === 'always') throw new Finding('property-broken', actor, `"${name}" does not hold`);
        } catch (error) {
          if (error instanceof Finding) throw error;
          const reason = isUsageError(error) ? `${error.message}; ${error.hint}` : String(error);
          throw new Finding('property-broken', actor, `"${name}" throws: ${reason}`);
        }
      }
    }
  }
}

/**
 * A client's event creates an actor only in a step that takes this event.
 * @throws Finding
 */
function checkCreation(actor: string, index: number, cause: RecordedCause, step: ActorChange['step']): void {
  if (
    cause.type !== 'send' ||
    (cause.event !== undefined && !(fromJson(step?.cause ?? '{}') as { readonly ignored?: boolean }).ignored)
  )
    return;
  throw new Finding('lost-event', actor, `${actor} was created without its event at index ${index}`);
}

/**
 * No child runs on after its machine has ended.
 * @throws Finding
 */
function checkOrphans(actor: string, index: number, row: ActorRow): void {
  const running = parseDetails(row).children?.filter(({ hasEnded }) => !hasEnded) ?? [];
  const keys = new Set(running.map(({ key }) => key));
  const orphan = running.find(({ parent }) =>
    parent === undefined ? restingStateOf(row) === 'done' : !keys.has(parent),
  );
  if (orphan === undefined) return;
  const text = `the child ${orphan.id} of ${actor} still runs at index ${index}, although its machine has ended`;
  throw new Finding('orphaned-child', actor, text);
}

/**
 * No deploy changes what a running timer or invocation stands for.
 * @throws Finding
 */
function checkMeaning(
  actor: string,
  index: number,
  { type, event }: RecordedCause,
  before: ActorRow,
  after: ActorRow,
): void {
  const due = parseDetails(before).timers?.[0]?.id;
  const hasFired = type === 'timer' && event !== undefined && isAfter(due);
  if (hasFired && ![null, originalTimer(event.type)].includes(originalTimer(due!)))
    throw new Finding(
      'changed-work',
      actor,
      `the timer ${due} of ${actor} fired as ${event.type} at index ${index}`,
    );
  const later = listMeanings(after);
  for (const [key, meaning] of listMeanings(before)) {
    if ((later.get(key) ?? meaning) === meaning) continue;
    throw new Finding(
      'changed-work',
      actor,
      `${key} of ${actor} went to another after or invoke at index ${index}`,
    );
  }
}

/** The meanings of the root's timers and invoked children, by their keys. */
function listMeanings(row: ActorRow): ReadonlyMap<string, string> {
  const { declared = [], timers = [], children = [] } = parseDetails(row);
  const own = [
    ...timers.filter(({ from }) => from === undefined),
    ...children.filter(({ parent }) => parent === undefined),
  ];
  return new Map(
    own.flatMap(({ key, id }) =>
      declared.filter((one) => one.id === id).map((one) => [key, meaningOf(one)] as const),
    ),
  );
}

/** The event of a step. The end of an invocation is named as its parent gets it. */
function eventOf({ type, key, event = { type } }: RecordedCause, before: ActorRow | null): JsonEvent {
  const { id } = listInvocations(before).find((child) => child.key === key) ?? {};
  if (event.type === RESOLVED) return { type: childEventType('done', id), output: event.data ?? null };
  return event.type === REJECTED ? { type: childEventType('error', id), error: event.data ?? null } : event;
}
