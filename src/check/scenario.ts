import type { SendOperation, SettleOperation } from '../../machines/operations.ts';
import { type ActorEvent, endOfPromise, type PromiseResult } from '../actors/actor-state.ts';
import { partsOf } from '../actors/machine-actors.ts';
import { atAnotherTime } from '../host/clock.ts';
import { type Roles, Scenario, type ScenarioOptions } from '../scenario/scenario.ts';
import {
  actorIn,
  actorsIn,
  applied,
  failureIn,
  isFinding,
  observe,
  secondRunDiffers,
  typeOf,
  type World,
} from '../scenario/world.ts';
import { TIMER } from './machine-actor.ts';
import type { Model, Sent } from './model.ts';

/** An event changes several durable actors at once. So for the search, all of them together are one actor. */
const CLUSTER = 'cluster';

/** Its shared state is the number of events that clients have sent. */
type ScenarioModel = Model<World, Sent<ActorEvent>, number>;

/**
 * Says how durable actors are used, and what must hold for them. Export it beside your machines: `actorum sim --actors`,
 * `actorum test --actors` and `actorum check` then use the same events and properties. See docs/test-your-actors.md.
 *
 * @returns a model, which `check` and `replay` take, too
 * @throws UsageError when an option names an actor or a promise that does not exist, or a machine cannot be replicated
 */
export function scenario<const A extends Roles>(
  options: ScenarioOptions<A>,
): ScenarioModel & { readonly scenario: ScenarioOptions<A> } {
  return { ...modelOf(new Scenario(options as unknown as ScenarioOptions)), scenario: options };
}

/** Every order of the events of clients, the ends of timers, and the results of promises. */
export function modelOf(scenario: Scenario): ScenarioModel {
  const copy = scenario.copy(null);
  const roles = new Map([...copy.names].map(([role, name]) => [name, role]));
  const roleOf = (name: string) => roles.get(name) ?? name;
  const { maxEvents, isGuessed } = scenario;
  const outcome = (local: World) => ({ local, sent: [], note: null });
  return {
    actors: [CLUSTER],
    symmetries: [new Map()],
    shared: 0,
    bounds: `${maxEvents} ${isGuessed ? `guessed events, out of ${copy.events.map(({ event }) => JSON.stringify(event)).join(', ')}` : 'events of clients (maxEvents)'}`,
    builtIn: [
      'the machines are deterministic, as far as these events show',
      ...(isGuessed ? [] : ['no actor fails']),
    ],
    start: () => outcome({}),
    step(_cluster, world, { to, event }) {
      // Time and index stand still, so that equal states are equal data.
      const step = applied(scenario, world, operationOf(world, copy.names.get(to) ?? to, event), 1);
      const [difference, failure] = [secondRunDiffers(scenario, world, step, atAnotherTime), failureIn(step)];
      if (difference !== null) throw new Error(difference);
      if (isFinding(scenario, failure)) throw new Error(failure);
      return step.changes.length === 0
        ? []
        : [outcome({ ...world, ...observe(scenario, world, step.changes) })];
    },
    timeouts: (_cluster, world) =>
      Object.entries(world).flatMap(([name, { state }]) => {
        const { standIns } = typeOf(scenario, name);
        const timers = Object.keys(state.timers ?? {}).map((id) => ({ type: TIMER, id }));
        const results = Object.entries(state.invoked ?? {}).flatMap(
          ([child, { src }]) =>
            standIns?.resultsOf(child, src).map((result) => endOfPromise(child, result)) ?? [],
        );
        return [...timers, ...results].map((event) => ({ to: roleOf(name), event }));
      }),
    // Clients send at least one event, and may stop at any time after it.
    intrusions: (count) =>
      (count < maxEvents ? copy.events : []).map(({ to, event }) => ({
        to: CLUSTER,
        event: { to: roleOf(to), event },
        shared: count + 1,
        isCertain: count === 0,
      })),
    record: (count) => count,
    view: (world) => world,
    show: () => '',
    split: (world) =>
      Object.fromEntries(
        [...roles.keys(), ...Object.keys(world)].map((name) => [
          roleOf(name),
          { snapshot: typeOf(scenario, name).snapshotOf(actorIn(scenario, world, name).state) },
        ]),
      ),
    isRepeatable: () => false,
    properties: scenario.properties.map(({ kind, name, holds }) => ({
      kind,
      name,
      holds: ({ actors }) => holds(actorsIn(scenario, actors[CLUSTER] as World, copy), []),
    })),
  };
}

function operationOf(world: World, name: string, event: ActorEvent): SendOperation | SettleOperation {
  const [actor, id] = partsOf(name);
  const common = { actor, id, nowMs: 0 };
  if (event.type === TIMER) {
    const timer = String(event.id);
    return {
      type: 'settle',
      ...common,
      what: { timer, dueMs: world[name]?.state.timers?.[timer]?.dueMs ?? 0 },
    };
  }
  if (!event.type.startsWith('xstate.')) return { type: 'send', ...common, event };
  const { type: _, actorId, ...result } = event;
  return {
    type: 'settle',
    ...common,
    what: { promise: String(actorId), since: 1, ...(result as PromiseResult) },
  };
}
