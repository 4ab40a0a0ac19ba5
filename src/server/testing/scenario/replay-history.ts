import type { AnyEventObject } from 'xstate';
import { canonical, type Json } from '../../../../machines/util/index.ts';
import { revive } from '../../../client/wire/rich-json.ts';
import { createSeededReadings, type Readings, withReadings } from '../../../core/platform/virtual-globals.ts';
import { machinesIn } from '../../../core/runtime/index.ts';
import { hash } from '../../../core/util/index.ts';
import { decodeEvent, endedChildOf, INIT } from '../../../core/xstate/events.ts';
import { ActorTypes } from '../../actors/model/actor-types.ts';
import {
  buildRow,
  encodeView,
  eventTypeOf,
  listInvocations,
  nameOf,
  parseDetails,
  parseView,
} from '../../actors/model/record.ts';
import type { Cause } from '../../actors/step/cause.ts';
import { UNCHANGED, writesOf } from '../../actors/step/result.ts';
import { step } from '../../actors/step/step.ts';
import type { ActorRow } from '../../wire/actor-changes.ts';
import { type Attempt, matchHistory } from './random-values.ts';
import { causeOfResult, STILL } from './world.ts';

/** The parts of an item of an actor's history (docs/http.md) that a replay needs, as plain JSON or in the richer encoding. */
export type RecordedStep = {
  /** In milliseconds since 1970. */
  readonly time: number;
  readonly cause: string;
  readonly event: AnyEventObject;
  /** What the step handled before `event`, such as the creation of its actor. */
  readonly earlierEvents?: readonly AnyEventObject[] | undefined;
  /** The state after the step. The cause `replace` sets it. Other steps take their random values from it. */
  readonly value?: unknown;
  readonly context?: unknown;
  readonly $types?: unknown;
};

export type ReplayOptions = {
  /**
   * The time zone of the node that has run the steps, such as `Asia/Tokyo`. The process has it during each step, which
   * does not work in a worker thread. Default: the zone of this process.
   */
  readonly timeZone?: string;
  /** The starting state, for a history whose first steps are lost or ran on an earlier version. It has no timers or children. */
  readonly from?: Pick<RecordedStep, 'value' | 'context' | '$types'> & {
    /** The version that has stored this state, or `''` for none. The first step migrates it. Default: the machine's. */
    readonly version?: string;
    /** Default: `active`. */
    readonly status?: 'active' | 'done';
  };
};

export type HistoryReplay = {
  /**
   * Takes the next step.
   * @returns the actor after it, as plain JSON
   * @throws Error when the machine throws, or refuses the event
   */
  step(recorded: RecordedStep): {
    readonly value: Json;
    readonly context: Json;
    readonly status: string;
    readonly output: Json;
  };
};

/**
 * Replays the history of a durable actor in this process, with the function that steps it on a node. Guards, actions and
 * child machines run. Invocations do not: their results come from the history. Timers fire when the history says so,
 * and the clock shows the time of each step. A step that does not lead to its recorded state runs again with other random
 * numbers, and the values that depend on those are taken from the record, also for its children and delayed events.
 *
 * @param machines the exports of the modules that a node gets as `--actors`
 * @throws Error when they have no machine of this type
 * @example
 * const actor = replayHistory({ order }, 'order', 'o-17');
 * for (const item of await cluster.actor('order', 'o-17').history()) console.log(actor.step(item).value);
 */
export function replayHistory(
  machines: object,
  type: string,
  id: string,
  { from, timeZone }: ReplayOptions = {},
): HistoryReplay {
  const types = new ActorTypes(machinesIn({ ...machines }, type));
  const { version } = types.get(type) ?? {};
  if (version === undefined)
    throw new Error(`there is no machine "${type}"; the machines are ${types.names.join(', ') || 'missing'}`);
  const name = nameOf(type, id);
  let candidates: readonly ActorRow[] = [];
  if (from !== undefined) {
    const { context = null } = revived(from);
    const { status = 'active', version: stored = version } = from;
    const data = { value: from.value, status, context };
    const { view } = encodeView(types.codec, data, undefined, (path) => `from${path}`);
    const value = canonical(from.value as Json);
    candidates = [buildRow({ view, value, status }, stored ? { version: stored } : {})];
  }
  let steps = 0;
  return {
    step(recorded) {
      steps += 1;
      const attempt = (before: ActorRow | null, seed: number, all: readonly ActorRow[]) =>
        attemptStep(types, name, { before, all }, recorded, steps, seed);
      candidates = inTimeZone(timeZone, () => matchHistory(attempt, candidates, recorded));
      const [row] = candidates;
      if (row === undefined)
        throw new Error(`${name} does not exist after ${recorded.event.type}; give the option "from"`);
      const { value, context, status, output } = parseView(row);
      return { value, context, status, output };
    },
  };
}

function inTimeZone<T>(timeZone: string | undefined, run: () => T): T {
  const { TZ: own } = process.env;
  if (timeZone === undefined || timeZone === own) return run();
  process.env.TZ = timeZone;
  try {
    return run();
  } finally {
    if (own === undefined) delete process.env.TZ;
    else process.env.TZ = own;
  }
}

/** Takes a recorded step, with its earlier events. Only the wall clock is known, so the other sources come from the seed. */
function attemptStep(
  types: ActorTypes,
  name: string,
  { before, all }: { readonly before: ActorRow | null; readonly all: readonly ActorRow[] },
  { earlierEvents = [], ...recorded }: RecordedStep,
  number: number,
  seed: number,
): Attempt {
  const seeded = createSeededReadings(recorded.time, () => hash(number, String(seed)));
  let hasDrawn = false;
  let uptimeMs = 0;
  const read: Readings = (source) => {
    hasDrawn ||= source !== 'Date.now()';
    if (source !== 'performance.now()') return seeded(source);
    // The monotonic clock moves during a real step, so a loop may wait for it.
    uptimeMs += 1 + seed;
    return uptimeMs;
  };
  // The history names a child by its id. If that is random and was never revealed, any such child may be meant.
  const guessChild = (open: readonly OpenChild[]) => {
    const unnamed = open.filter(({ id }) =>
      all.some((other) => !listInvocations(other).some((child) => child.id === id)),
    );
    return unnamed.length > 1 ? unnamed[Math.trunc(unnamed.length * read('crypto'))] : unnamed[0];
  };
  let row = before;
  for (const [index, event] of [...earlierEvents, recorded.event].entries()) {
    const context = { ...STILL, nowMs: recorded.time, epoch: '0', token: `${index}-${number}` };
    let result = UNCHANGED;
    for (const cause of causesOf(types, name, row, { ...recorded, event }, guessChild)) {
      result = withReadings(read, () => step(types, name, row, cause, context));
      if (writesOf(result).row !== undefined || result.failure !== undefined) break;
    }
    const { failure } = result;
    if (failure !== undefined) {
      const error = Object.assign(new Error(failure.text), failure.stack && { stack: failure.stack });
      return { row: null, hasDrawn, failure: error };
    }
    // The replay may have run a recorded migration earlier, or may have begun with the current version.
    if (result.kind === 'refused' && recorded.cause !== 'migrate')
      return { row: null, hasDrawn, refusal: new Error(result.error.text) };
    row = writesOf(result).row ?? row;
  }
  return { row, hasDrawn };
}

type OpenChild = ReturnType<typeof listInvocations>[number];

/** The causes that a recorded step may have had. The first one that changes the actor counts. */
function causesOf(
  { codec }: ActorTypes,
  name: string,
  row: ActorRow | null,
  { cause, event: written, ...state }: RecordedStep,
  guessChild: (open: readonly OpenChild[]) => OpenChild | undefined,
): readonly Cause[] {
  const [event, { value, context }] = [revived(written), revived(state)];
  const encoded = (given: unknown) => codec.encode(given, (path) => `event${path}`);
  const send = { type: 'send', event: encoded(event) } as const;
  switch (event.type === INIT ? 'create' : cause) {
    case 'create':
      if (event.type === 'actorum.import') return [{ type: 'import', state: encoded(event.state) }];
      return [{ type: 'create', ...(event.input !== undefined && { input: encoded(event.input) }) }];
    case 'replace':
      return [{ type: 'replace', state: encoded({ value, context }) }];
    case 'migrate':
      return [{ type: 'migrate' }];
    case 'timer':
    case 'fire': {
      const { timers = [] } = row === null ? {} : parseDetails(row);
      const timer = timers.find((one) => eventTypeOf(one) === event.type);
      return [timer === undefined ? send : { type: 'fire', timer: timer.key }];
    }
    case 'invocation': {
      const open = listInvocations(row);
      const id = endedChildOf(event.type);
      const ended =
        id === undefined ? undefined : (open.find((child) => child.id === id) ?? guessChild(open));
      if (ended !== undefined) {
        const result =
          decodeEvent(event.type).kind === 'done' ? { output: event.output } : { error: event.error };
        return [causeOfResult(name, ended.key, result)];
      }
      // The history does not say which callback has sent the event.
      const parents = open
        .filter(({ invocation }) => invocation.kind !== 'promise')
        .map(({ parent }) => parent);
      return [undefined, ...parents].map((parent) => ({
        type: 'invocation',
        from: null,
        to: parent === undefined ? [name] : [name, parent],
        event,
      }));
    }
    case 'send':
      return [send];
    case 'message':
      return [{ type: 'message', message: { id: '', from: '', to: name, sentMs: 0, event: send.event } }];
    // A pause, a suspension and their ends change neither the state value nor the context.
    default:
      return [];
  }
}

/** A copy with its dates and maps. */
function revived<T extends object>(given: T): T {
  return '$types' in given ? revive(structuredClone(given)) : given;
}
