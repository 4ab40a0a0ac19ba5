import type { AnyEventObject, AnyStateMachine } from 'xstate';
import { fromJson, type Json } from '../../../../machines/json.ts';
import type { Exported } from '../../../runtime/introspection/machines.ts';
import { copyOf } from '../../../runtime/plain-data.ts';
import { endOfInvocation } from '../../actors/executor/attempts.ts';
import { type ActorType, ActorTypes, listEventTypes, listMachines } from '../../actors/model/actor-types.ts';
import type { InvocationResult } from '../../actors/model/environment.ts';
import { listInvocations, nameOf, parseDetails, parseValue } from '../../actors/model/record.ts';
import { type Cause, step } from '../../actors/step/step.ts';
import type { ActorRow } from '../../wire/actor-changes.ts';
import { createSimulatedEnvironment } from './environment.ts';
import { errorsOf, Scenario } from './scenario.ts';
import { STILL } from './world.ts';

/** An object that has every field that is read, each again such an object. */
const DEEP = {};
/** The values for fields of events. The first two that the machine takes are used, and then its own strings. */
const SAMPLES: readonly Json[] = [1, 2, 'a', 'b', [], {}, DEEP];
/** The walk through a machine goes on from each state value with this many contexts, and from this many states in all. */
const CONTEXTS = 20;
const MAX_STATES = 1000;

type Fields = { [name: string]: Json };
type Results = { [child: string]: InvocationResult[] };

/** What a walk through one machine has found. */
type Walk = {
  readonly events: readonly AnyEventObject[];
  readonly results: Results;
  /** The number of state values that it has reached. */
  readonly reached: number;
  /** The first error of each event that has thrown in every try. */
  readonly failures: readonly string[];
  readonly hasMoved: boolean;
};

/**
 * A scenario for machines that have none. Types of events do not exist at run time. So this walks through each machine,
 * notes which fields of its input, its events and the outputs of its promises it reads, and fills them with samples.
 */
export function guessScenario(machines: readonly Exported[]): Scenario {
  let input: Fields | undefined;
  const types = new ActorTypes(
    machines,
    createSimulatedEnvironment({ defaultInput: (_name, id) => input ?? { id } }),
  );
  const walks = types.all.map((type) => {
    const walkWith = (fields?: Fields) => {
      input = fields;
      return walk(types, type);
    };
    let best = { ...walkWith(), input: undefined as Fields | undefined };
    // A cluster gives `{ id }` to an actor that an event creates. If all events throw then, the user must hear of it.
    const needsInput =
      best.reached === 0 ||
      (best.failures.length > 0 && (type.isExplicit || best.hasMoved || best.events.length === 0));
    for (const sample of needsInput ? SAMPLES : []) {
      const fields: Fields = { id: type.name };
      const other = walkWith(watched(fields, sample));
      if (other.reached - other.failures.length > best.reached - best.failures.length)
        best = { ...other, input: fields };
    }
    return { ...best, type };
  });
  const failures = walks.flatMap((one) => one.failures);
  const actors = walks.map(({ type: { name, machine }, input }) => [
    name,
    input ? { machine, input } : machine,
  ]);
  const events = walks.flatMap(({ type, events }) => (events.length === 0 ? [] : [[type.name, events]]));
  return new Scenario(
    {
      actors: Object.fromEntries(actors),
      events: Object.fromEntries(events),
      results: Object.assign({}, ...walks.map(({ results }) => results)),
      maxEvents: 4,
    },
    { failures, alwaysThrows: failures.length > 0 && !walks.some(({ hasMoved }) => hasMoved) },
  );
}

function walk(types: ActorTypes, { name: type, machine }: ActorType): Walk {
  const name = nameOf(type, type);
  const samples = [...SAMPLES, ...stringsIn(machine)];
  const rows: ActorRow[] = [];
  const visits = new Map<string, number>();
  const results: Results = {};
  /** Null once a try has not thrown. */
  const failures = new Map<string, string | null>();
  let steps = 0;
  const take = (before: ActorRow | null, cause: Cause, what: string): boolean => {
    const result = step(types, name, before, cause, STILL);
    const { failure } = result;
    if (failure === undefined || !failures.has(what)) failures.set(what, failure?.text ?? null);
    // The tools report this with any data.
    if (failure !== undefined) return failure.text.includes(' cannot be stored: ');
    if (result.kind !== 'stepped') return false;
    const { row } = result;
    const children = parseDetails(row).children?.map(({ value }) => value);
    const key = JSON.stringify([row.summary.value, children]);
    const count = visits.get(key) ?? 0;
    visits.set(key, count + 1);
    if (count < CONTEXTS && rows.length < MAX_STATES) rows.push(row);
    steps += 1;
    return true;
  };
  const isSent = (event: string) => !event.startsWith('xstate.') && !event.includes('*');
  const events = new Map<string, readonly Fields[]>(
    machine.events.filter(isSent).map((event) => [event, [{}]]),
  );
  take(null, { type: 'create' }, 'create');
  for (const row of rows) {
    if (row.summary.status !== 'active') continue;
    for (const event of listEventTypes(machine, parseValue(row)).filter(isSent)) {
      // This cause passes the event as it is, so that the reads of its fields show.
      const send = (one: Fields) =>
        take(row, { type: 'invocation', from: null, to: [name], event: one as never }, event);
      const found = fieldsFor({ type: event }, samples, send);
      // Another state may have read other fields.
      if (found.length >= (events.get(event)?.length ?? 1))
        events.set(
          event,
          found.map((fields, i) => ({ ...events.get(event)?.[i], ...fields })),
        );
    }
    for (const { key, id = key } of parseDetails(row).timers ?? []) take(row, { type: 'timer', key }, id);
    for (const { key, id, invocation } of listInvocations(row)) {
      if (invocation.kind !== 'promise') continue;
      const end = (result: InvocationResult) =>
        take(
          row,
          { type: 'invocation', from: key, to: [name, key], event: endOfInvocation(result) },
          `${id} ${'output' in result}`,
        );
      const outputs = fieldsFor({}, samples, (output) => end({ output })).filter(
        (one) => Object.keys(one).length > 0,
      );
      // The machine may use the output as a whole, such as a list.
      const whole = () => [1, [], 'a'].find((output) => end({ output })) ?? 1;
      results[id] ??= [
        ...(outputs.length > 0 ? outputs : [whole()]).map((output) => ({ output })),
        ...errorsOf(machine, id),
      ];
      for (const result of results[id]) end(result);
    }
  }
  const texts = [...events].flatMap(([event, some]) =>
    some.map((fields) => JSON.stringify({ type: event, ...fields })),
  );
  return {
    events: [...new Set(texts)].map((text) => fromJson(text)),
    results,
    reached: visits.size,
    failures: [...failures.values()].filter((text) => text !== null),
    hasMoved: steps > 1,
  };
}

/** The first few strings with which the functions of a machine compare something, other than types of events. */
function stringsIn(root: AnyStateMachine): readonly string[] {
  const parts = new Set<unknown>(
    listMachines(root).flatMap(({ config, implementations: { actions, guards } }) => [
      config,
      actions,
      guards,
    ]),
  );
  const found = new Set<string>();
  // XState's actions and guards are functions that have the user's functions as fields.
  for (const part of parts) {
    if (typeof part === 'function')
      for (const [, text = ''] of String(part).matchAll(/[=!]= ?["']([\w-]+)["']/g)) found.add(text);
    if (Object(part) !== part) continue;
    for (const [name, inner] of Object.entries(part as object))
      if (!['resolve', 'retryResolve', 'execute', 'check', 'src', 'meta'].includes(name)) parts.add(inner);
  }
  return [...found].filter((text) => !root.events.includes(text)).slice(0, 4);
}

/** The fields, which get a sample for each missing one that is read. */
function watched(fields: Fields, sample: Json): Fields {
  const deep = new Map<string, Fields>();
  return new Proxy(fields, {
    get(target, field) {
      if (typeof field === 'string' && !['toJSON', 'then'].includes(field) && !(field in target)) {
        target[field] = copyOf(sample);
        if (sample === DEEP) deep.set(field, watched(target[field] as Fields, DEEP));
      }
      return deep.get(field as string) ?? Reflect.get(target, field);
    },
  });
}

/** Objects with all fields that `works` reads, and with which it returns true. */
function fieldsFor(
  known: Fields,
  samples: readonly Json[],
  works: (fields: Fields) => boolean,
): readonly Fields[] {
  const found: Fields[] = [];
  for (const sample of samples) {
    if (found.length >= 2 && SAMPLES.includes(sample)) continue;
    const fields = { ...known };
    if (works(watched(fields, sample))) found.push(fields);
    if (Object.keys(fields).length === Object.keys(known).length) break;
  }
  return found;
}
