import type { AnyEventObject } from 'xstate';
import type { Json } from '../../../../machines/json.ts';
import { fromJson } from '../../../../machines/parse-json.ts';
import type { Model, Sent } from '../../../tools/model-check/model.ts';
import { Timers } from '../../../tools/paths/timers.ts';
import { endOfInvocation } from '../../actors/executor/attempts.ts';
import { listInvocations, parseDetails } from '../../actors/model/record.ts';
import { plainText } from '../../actors/model/values.ts';
import type { Cause } from '../../actors/step/cause.ts';
import { holdsMessage, writesOf } from '../../actors/step/result.ts';
import { step } from '../../actors/step/step.ts';
import type { OutboxMessage } from '../../wire/actor-changes.ts';
import { CREATE, type Roles, Scenario, type ScenarioOptions } from './scenario.ts';
import {
  argumentsIn,
  failureText,
  firstStateOf,
  isFinding,
  observe,
  requestsOf,
  type ScenarioWorld,
  STILL,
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
    step(_cluster, world, { to, event }) {
      const text = JSON.stringify(event);
      const isOwn = /^(xstate|actorum)\./.test(event.type) && event.type !== CREATE.type;
      const found = (isOwn ? pendingIn(scenario, world, roleOf) : requests()).find(
        (one) => one.to === to && JSON.stringify(one.event) === text,
      );
      const pending = found ?? (isOwn ? null : request(copy.names.get(to) ?? to, event));
      const next = pending && after(scenario, world, pending);
      return next === null ? [] : [outcome(next)];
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
    view: (world) => world,
    show: () => '',
    split: ({ actors }) =>
      Object.fromEntries(
        [...roles.keys(), ...Object.keys(actors)].map((name) => [
          roleOf(name),
          { snapshot: snapshotIn(scenario, name, (actors[name] ?? firstStateOf(scenario, name)).row) },
        ]),
      ),
    isRepeatable: () => false,
    properties: scenario.properties.map(({ kind, name, holds }) => ({
      kind: kind as Exclude<typeof kind, 'eventuallyAlways'>,
      name,
      holds: ({ actors }) => holds(...argumentsIn(scenario, actors[CLUSTER]!, copy)),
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
        const type = `xstate.${'output' in result ? 'done' : 'error'}.actor.${child.id}`;
        const cause = {
          type: 'invocation',
          from: child.key,
          to: [name, child.key],
          event: endOfInvocation(result),
        } as const;
        add(
          name,
          {
            type,
            ...(fromJson(plainText(result)) as { readonly output?: Json; readonly error?: Json }),
            actorId: child.id,
          },
          cause,
        );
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

function linkOf({ from, to }: OutboxMessage): string {
  return JSON.stringify([from, to]);
}

/** The world after a step; null if nothing changes. @throws Error when the step fails, and that is a finding */
function after(
  scenario: Scenario,
  world: ScenarioWorld,
  { name, cause }: PendingEvent,
): ScenarioWorld | null {
  const before = world.actors[name];
  const started = new Map<string, number>();
  const onTimer = (key: string, delayMs: number) => void started.set(key, delayMs);
  const result = step(scenario.types, name, before?.row ?? null, cause, { ...STILL, onTimer });
  const { row, emitted = '[]', sent = [] } = writesOf(result);
  const { failure, event } = result;
  if (isFinding(scenario, failure?.text)) throw new Error(failureText(failure.text, event as object));
  const taken = cause.type === 'message' && !holdsMessage(result) ? cause.message : null;
  if (row == null && taken === null) return null;
  // The order between different senders and receivers makes no difference, so it must not make states differ.
  const outbox = [...world.outbox.filter((one) => one !== taken), ...sent.map((one) => ({ ...one, id: '' }))];
  outbox.sort((a, b) => (linkOf(a) < linkOf(b) ? -1 : linkOf(a) > linkOf(b) ? 1 : 0));
  if (row == null) return { ...world, outbox };
  // Only properties ask about the past, and it multiplies the states.
  const observed =
    scenario.guess === null
      ? observe(scenario, name, before, row, emitted)
      : { row, visited: [], emitted: {} };
  // The row lists its timers by due time, which is the order of those that have started together.
  const keys = (parseDetails(row).timers ?? []).map(({ key }) => key);
  const timers = [
    ...(before?.timers ?? []).filter(({ id }) => keys.includes(id) && !started.has(id)),
    ...keys.filter((id) => started.has(id)).map((id) => ({ id, delayMs: started.get(id)! })),
  ];
  return { actors: { ...world.actors, [name]: { ...observed, timers } }, outbox };
}
