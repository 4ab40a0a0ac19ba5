import type { AnyEventObject } from 'xstate';
import type { JsonEvent } from '../../../../machines/operations.ts';
import { fromJson } from '../../../../machines/util/index.ts';
import type { Exported } from '../../../core/runtime/index.ts';
import { isInternal } from '../../../core/xstate/events.ts';
import { listEventTypes, listMachines } from '../../actors/model/actor-types.ts';
import { listInvocations, nameOf, parseDetails, parseValue } from '../../actors/model/record.ts';
import type { Cause } from '../../actors/step/cause.ts';
import { step } from '../../actors/step/step.ts';
import type { ActorRow } from '../../wire/actor-changes.ts';
import { type Bug, findBugs } from './bugs.ts';
import { type Examples, inferExamples } from './examples.ts';
import { Scenario } from './scenario.ts';
import { causeOfResult, failsWithAnyData, listUnseenStates, nodesIn, pathsOf, STILL } from './world.ts';

/** The walk through a machine goes on from each state value with this many contexts, and from this many states in all. */
const CONTEXTS = 20;
const MAX_STATES = 1000;
const EXAMPLES_PER_EVENT = 2;
/** The number of client events in a check, unless a known bug needs more. */
const MAX_EVENTS = 4;

/** What a walk through one machine has found. */
type Walk = {
  /** The number of state values that it has reached. */
  readonly reached: number;
  readonly unreached: readonly string[];
  /** The first error of each event that has thrown in every try. */
  readonly failures: readonly string[];
  readonly hasMoved: boolean;
  /** The bugs of the machine. Those that the walk has reached have its number of client events. */
  readonly bugs: readonly Bug[];
};

/** A scenario for machines that have none, with examples that are inferred from the data that they read. */
export function guessScenario(machines: readonly Exported[]): Scenario {
  const guesses = machines.map(guessExamples);
  const inputs = new Map<string, unknown>();
  const createScenario = (walks: readonly Walk[] = []) => {
    const failures = walks.flatMap((one) => one.failures);
    const bugs = walks.flatMap((one) => one.bugs);
    return new Scenario(
      {
        actors: Object.fromEntries(
          machines.map(({ name, machine }) => [name, { machine, input: inputs.get(name) }]),
        ),
        events: Object.fromEntries(
          guesses.flatMap(({ name, events }) => (events.length === 0 ? [] : [[name, events]])),
        ),
        maxEvents: Math.max(MAX_EVENTS, ...bugs.map(({ events }) => events)),
      },
      {
        outputs: Object.assign({}, ...guesses.map(({ outputs }) => outputs)),
        errors: Object.assign({}, ...guesses.map(({ errors }) => errors)),
        failures,
        bugs: bugs.map(({ message }) => message),
        unreached: walks.flatMap((one) => one.unreached),
        alwaysThrows: failures.length > 0 && !walks.some(({ hasMoved }) => hasMoved),
      },
    );
  };
  const plain = createScenario();
  const walks = guesses.map(({ name, events, inputs: [input] }) => {
    const bugs = findBugs(machines.find((one) => one.name === name)!.machine, name);
    const without = walk(plain, name, events, bugs);
    // A cluster gives `{ id }` to an actor that an event creates. If all events throw then, the user must hear of it.
    const needsInput =
      without.reached === 0 ||
      (without.failures.length > 0 &&
        (plain.types.get(name)!.isExplicit || without.hasMoved || events.length === 0));
    if (!needsInput || input === undefined) return without;
    inputs.set(name, input?.constructor === Object ? { ...input, id: name } : input);
    const withInput = walk(createScenario(), name, events, bugs);
    if (withInput.reached - withInput.failures.length > without.reached - without.failures.length)
      return withInput;
    inputs.delete(name);
    return without;
  });
  return createScenario(walks);
}

/** The examples of a machine as JSON, with at least one for each event that a client can send. */
function guessExamples({ name, machine }: Exported): Examples & { readonly name: string } {
  const inferred = inferExamples(machine, listMachines(machine).slice(1), EXAMPLES_PER_EVENT);
  const examples = fromJson(JSON.stringify(inferred)) as Examples;
  const events = machine.events
    .filter((type) => !isInternal(type) && !type.includes('*'))
    .flatMap((type) => {
      const own = examples.events.filter((event) => event.type === type);
      return own.length > 0 ? own : [{ type }];
    });
  const texts = new Set(events.map((event) => JSON.stringify(event)));
  return { ...examples, name, events: [...texts].map((text) => fromJson(text) as JsonEvent) };
}

/** Tries the examples on one durable actor. */
function walk(
  scenario: Scenario,
  type: string,
  events: readonly AnyEventObject[],
  suspected: readonly Bug[],
): Walk {
  const { types } = scenario;
  const { machine } = types.get(type)!;
  const name = nameOf(type, type);
  const rows: ActorRow[] = [];
  const visits = new Map<string, number>();
  /** Null once a try has not thrown. */
  const failures = new Map<string, string | null>();
  const confirmed = new Map<string, Bug>();
  /** The number of client events that lead to each row. */
  const distances = new Map<ActorRow | null, number>([[null, 0]]);
  const take = (before: ActorRow | null, cause: Cause, what: string): void => {
    const result = step(types, name, before, cause, STILL);
    const { failure } = result;
    const bug = suspected.find(({ message }) => failure?.text.includes(message));
    const distance = distances.get(before)! + (cause.type === 'send' ? 1 : 0);
    if (bug !== undefined && !confirmed.has(bug.message))
      confirmed.set(bug.message, { ...bug, events: distance });
    // The tools report these themselves.
    if (failure !== undefined && before !== null && (bug !== undefined || failsWithAnyData(failure.text)))
      return;
    if (failure === undefined || !failures.has(what)) failures.set(what, failure?.text ?? null);
    if (failure !== undefined || result.kind !== 'stepped') return;
    const { row } = result;
    distances.set(row, distance);
    const children = parseDetails(row).children?.map(({ value }) => value);
    const key = JSON.stringify([row.summary.value, children]);
    const count = visits.get(key) ?? 0;
    visits.set(key, count + 1);
    if (count < CONTEXTS && rows.length < MAX_STATES) rows.push(row);
  };
  take(null, { type: 'create' }, 'create');
  for (const row of rows) {
    if (row.summary.status !== 'active') continue;
    const accepted = listEventTypes(machine, parseValue(row));
    for (const event of events.filter((one) => accepted.includes(one.type)))
      take(row, { type: 'send', event: types.codec.encode(event, String) }, event.type);
    for (const { key, id = key } of parseDetails(row).timers ?? []) take(row, { type: 'timer', key }, id);
    for (const child of listInvocations(row)) {
      for (const result of scenario.listResults(child, machine))
        take(row, causeOfResult(name, child.key, result), `${child.id} ${'output' in result}`);
    }
  }
  const seen = new Set(rows.flatMap((row) => pathsOf(nodesIn(scenario, name, row))));
  return {
    reached: visits.size,
    unreached: listUnseenStates(types.get(type)!, seen),
    failures: [...failures.values()].filter((text) => text !== null),
    hasMoved: rows.length > 1,
    bugs: suspected.map((bug) => confirmed.get(bug.message) ?? bug),
  };
}
