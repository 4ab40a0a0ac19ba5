import type { AnyEventObject } from 'xstate';
import { fromJson, type Json } from '../../../../machines/util/index.ts';
import { withReadings } from '../../../core/platform/virtual-globals.ts';
import { childEventType } from '../../../core/xstate/events.ts';
import type { Model, Sent } from '../../../tools/model-check/index.ts';
import { Timers } from '../../../tools/paths/index.ts';
import { hasSameHash } from '../../../tools/search/digest.ts';
import { listInvocations, parseDetails } from '../../actors/model/record.ts';
import { plainText } from '../../actors/model/values.ts';
import type { Cause } from '../../actors/step/cause.ts';
import { CREATE, type Roles, Scenario, type ScenarioOptions } from './scenario.ts';
import { linkOf, Successors, withoutReadValues } from './successors.ts';
import { Variations } from './variations.ts';
import {
  argumentsIn,
  causeOfResult,
  firstStateOf,
  requestsOf,
  type ScenarioWorld,
  snapshotIn,
  typeOf,
} from './world.ts';

/** The actors share an outbox, and properties relate them. So for the search, all of them together are one actor. */
const CLUSTER = 'cluster';
/** The end of a delay. */
const TIMER = 'actorum.timer';
/** The arrival of an event from another actor. */
const MESSAGE = 'actorum.message';

/** The model that `scenario` builds for `check`. Its shared state is the number of events that clients have sent. */
export type ScenarioModel = Model<ScenarioWorld, Sent<AnyEventObject>, number>;

/** Something that can happen to an actor: as a trace shows it, and as the cause of a step. */
type PendingEvent = Sent<AnyEventObject> & { readonly name: string; readonly cause: Cause };

/**
 * Describes how durable actors are used, and which properties must hold. Export it alongside your machines, so that
 * `actorum sim FILE` and `actorum check` share it. See docs/test-your-actors.md.
 *
 * @example
 * export default scenario({
 *   actors: { order },
 *   events: { order: [{ type: 'PAY', amount: 5 }] },
 *   properties: [always('paid at most once', ({ order }) => order.timesEmitted('paid') <= 1)],
 * });
 * @returns a model, which `check` and `replay` take, too
 * @throws UsageError when an option names an actor or a promise that does not exist
 */
export function scenario<const A extends Roles>(
  options: ScenarioOptions<A>,
): ScenarioModel & { readonly scenario: ScenarioOptions<A> } {
  return { ...modelOf(new Scenario(options as unknown as ScenarioOptions)), scenario: options };
}

/** Every order of the events of clients, the events between actors, the ends of timers, and the results of promises. */
export function modelOf(scenario: Scenario): ScenarioModel {
  const copy = scenario.copy(null);
  const roles = new Map([...copy.names].map(([role, name]) => [name, role]));
  const roleOf = (name: string) => roles.get(name) ?? name;
  const { maxEvents, guess, types } = scenario;
  const outcome = (local: ScenarioWorld) => ({ local, sent: [], note: null });
  const request = (name: string, event: AnyEventObject): PendingEvent => ({
    name,
    to: roleOf(name),
    event: fromJson(plainText(event)) as AnyEventObject,
    cause:
      event.type === CREATE.type
        ? { type: 'create' }
        : { type: 'send', event: types.codec.encode(event, String) },
  });
  // This runs the machines. `actorum serve` loads a scenario, too, and must not.
  let known: readonly PendingEvent[] | undefined;
  const requests = () => (known ??= requestsOf(scenario).map(({ to, event }) => request(to, event)));
  const variations = new Variations();
  const successors = new Successors(scenario, variations);
  const listAfter = (world: ScenarioWorld, { to, event }: Sent<AnyEventObject>) => {
    const text = JSON.stringify(event);
    const isOwn = /^(xstate|actorum)\./.test(event.type) && event.type !== CREATE.type;
    const found = (isOwn ? pendingIn(scenario, world, roleOf) : requests()).find(
      (one) => one.to === to && JSON.stringify(one.event) === text,
    );
    const pending = found ?? (isOwn ? null : request(copy.names.get(to) ?? to, event));
    return pending === null ? [] : successors.list(world, pending.name, pending.cause);
  };
  const evaluate = ({ holds }: Scenario['properties'][number], world: ScenarioWorld) => {
    const given = argumentsIn(scenario, world, copy);
    return withReadings(variations.createClocks(world.clock?.nowMs ?? 0), () => holds(...given));
  };
  // States that differ only in their timestamps and random ids count as one, unless a property tells them apart.
  const view = (world: ScenarioWorld) =>
    world.randomWords === undefined
      ? world
      : [withoutReadValues(world), scenario.properties.map((one) => Boolean(evaluate(one, world)))];
  return {
    actors: [CLUSTER],
    symmetries: [new Map()],
    shared: 0,
    bounds: `${maxEvents} ${
      guess === null
        ? 'client events (maxEvents)'
        : `guessed events, out of ${[CREATE, ...copy.events.map(({ event }) => event)]
            .slice(copy.events.length === 0 ? 0 : 1)
            .map((one) => plainText(one))
            .join(', ')}`
    }`,
    builtIn: [guess === null ? 'no actor fails' : 'every state can be stored'],
    start: () => outcome({ actors: {}, outbox: [] }),
    step: (_cluster, world, sent) =>
      listAfter(world, sent).flatMap(({ world: next, failure, note }) => {
        if (failure !== null) throw new Error(note === '' ? failure : `${failure} (${note.trim()})`);
        return next === null ? [] : [outcome(next)];
      }),
    readings: {
      listUnvaried: () => variations.listUnvaried(),
      isDecisive: (world, sent) =>
        new Set(listAfter(world, sent).map(({ getCourse }) => getCourse())).size > 1,
      describe(world, sent, after) {
        const all = listAfter(world, sent);
        const found = all.find((one) => one.world !== null && hasSameHash(view(one.world), view(after)));
        return (found ?? all.find(({ failure }) => failure !== null))?.note ?? '';
      },
    },
    timeouts: (_cluster, world) => pendingIn(scenario, world, roleOf).map(({ to, event }) => ({ to, event })),
    // Clients send at least one event, and may stop at any time after it.
    externalEvents: (count) =>
      (count < maxEvents ? requests() : []).map(({ to, event }) => ({
        to: CLUSTER,
        event: { to, event },
        shared: count + 1,
        isCertain: count === 0,
      })),
    record: (count) => count,
    view,
    show: () => '',
    split: ({ actors }) =>
      Object.fromEntries(
        [...roles.keys(), ...Object.keys(actors)].map((name) => [
          roleOf(name),
          { snapshot: snapshotIn(scenario, name, (actors[name] ?? firstStateOf(scenario, name)).row) },
        ]),
      ),
    isRepeatable: () => false,
    properties: scenario.properties.map((property) => ({
      kind: property.kind as Exclude<typeof property.kind, 'eventuallyAlways'>,
      name: property.name,
      holds: ({ actors }) => evaluate(property, actors[CLUSTER]!),
    })),
  };
}

/** Lists the pending timers, messages and results. */
function pendingIn(
  scenario: Scenario,
  { actors, outbox }: ScenarioWorld,
  roleOf: (name: string) => string,
): PendingEvent[] {
  const all: PendingEvent[] = [];
  const add = (name: string, event: AnyEventObject, cause: Cause) => {
    const text = JSON.stringify(event);
    const equal = all.filter(
      (one) => one.name === name && JSON.stringify({ ...one.event, number: undefined }) === text,
    );
    all.push({
      name,
      to: roleOf(name),
      cause,
      event: equal.length === 0 ? event : { ...event, number: equal.length + 1 },
    });
  };
  for (const [name, { row, timers: running = [] }] of Object.entries(actors)) {
    const { timers = [], suspended } = parseDetails(row);
    // Only the order of the starts is known. Sums of delays decide nothing, because an outage makes timers late.
    const zone = running.reduce((earlier, timer) => earlier.start(timer).wait(), Timers.NONE);
    for (const { key, id = key } of suspended === undefined ? timers : [])
      if (zone.canFire(key)) add(name, { type: TIMER, id }, { type: 'timer', key });
    for (const child of listInvocations(row)) {
      for (const result of scenario.listResults(child, typeOf(scenario, name).machine)) {
        const type = childEventType('output' in result ? 'done' : 'error', child.id);
        const data = fromJson(plainText(result)) as { readonly output?: Json; readonly error?: Json };
        add(name, { type, ...data, actorId: child.id }, causeOfResult(name, child.key, result));
      }
    }
  }
  for (const message of outbox) {
    if (outbox.find((one) => linkOf(one) === linkOf(message)) !== message) continue;
    const event = fromJson(plainText(scenario.types.codec.decode(message.event)));
    add(message.to, { type: MESSAGE, from: roleOf(message.from), event }, { type: 'message', message });
  }
  return all;
}
