import type { Json } from '../../machines/json.ts';
import type { ActorEvent, ActorState, ActorStep, PromiseResult, Refusal } from '../actors/actor-state.ts';
import { sourceOf } from '../actors/machine-digest.ts';
import type { MachineType } from '../actors/machine-type.ts';
import { copyOf } from '../actors/plain.ts';
import { UsageError } from '../kit/usage.ts';
import { errorsOf, Scenario } from './scenario.ts';
import { isFinding } from './world.ts';

/** The values for fields of events. The first two that the machine takes are used, and then its own strings. */
const SAMPLES: readonly Json[] = [1, 2, 'a', 'b', [], {}];
/** The walk through a machine goes on from each state value with this many contexts, and from this many states in all. */
const CONTEXTS = 20;
const MOST_STATES = 1000;
const NOW = { index: 1, nowMs: 0 };

type Fields = { [name: string]: Json };

/**
 * A scenario for machines that have none. Types of events do not exist at run time. So this walks through each machine,
 * notes which fields of events and outputs it reads, and fills them with samples.
 */
export function guessScenario(types: readonly MachineType[]): Scenario {
  const results: { [child: string]: PromiseResult[] } = {};
  const events = types.map((type) => [type.name, walk(type, results)] as const);
  const actors = Object.fromEntries(types.map(({ name, machine }) => [name, machine]));
  return new Scenario(
    {
      actors,
      events: Object.fromEntries(events.filter(([, some]) => some.length > 0)),
      results,
      maxEvents: 4,
    },
    true,
  );
}

/** Returns the events for a machine, and adds the results of its promises. */
function walk(type: MachineType, results: { [child: string]: PromiseResult[] }): readonly ActorEvent[] {
  const { name, machine } = type;
  const states = [firstStateOf(type)];
  const samples = [...SAMPLES, ...stringsIn(machine)];
  const visits = new Map<string, number>();
  const reach = (step: ActorStep | Refusal | null): boolean => {
    if (step === null || 'text' in step) return isFinding({ isGuessed: true }, step?.text ?? null);
    const key = JSON.stringify(step.state.value);
    const count = visits.get(key) ?? 0;
    visits.set(key, count + 1);
    if (count < CONTEXTS && states.length < MOST_STATES) states.push(copyOf(step.state));
    return step.state.status !== 'error';
  };
  const isSent = (event: string) => !event.startsWith('xstate.') && !event.includes('*');
  const events = new Map<string, readonly Fields[]>(
    machine.events.filter(isSent).map((event) => [event, [{}]]),
  );
  for (const state of states) {
    const before = (): ActorState => copyOf(state);
    for (const event of type.takes(state).filter(isSent)) {
      const found = fieldsFor({ type: event }, samples, (one) =>
        reach(type.send(name, before(), one as ActorEvent, NOW)),
      );
      // Another state may have read other fields.
      if (found.length >= (events.get(event)?.length ?? 1))
        events.set(
          event,
          found.map((fields, i) => ({ ...events.get(event)?.[i], ...fields })),
        );
    }
    for (const [timer, { dueMs }] of Object.entries(state.timers ?? {}))
      reach(type.fire(name, before(), timer, dueMs, NOW));
    for (const [child, { since }] of Object.entries(state.invoked ?? {})) {
      const end = (result: PromiseResult) => reach(type.settle(name, before(), child, since, result, NOW));
      const [fields = {}] = fieldsFor({}, SAMPLES, (output) => end({ output }));
      results[child] ??= [
        { output: Object.keys(fields).length === 0 ? 1 : fields },
        ...errorsOf(machine, child),
      ];
      for (const result of results[child]) end(result);
    }
  }
  const texts = [...events].flatMap(([event, some]) =>
    some.map((fields) => JSON.stringify({ type: event, ...fields })),
  );
  return [...new Set(texts)].map((text) => JSON.parse(text) as ActorEvent);
}

function firstStateOf(type: MachineType): ActorState {
  try {
    return type.initialState(type.name);
  } catch (error) {
    const hint = 'export a scenario that gives it an id: { machine, id } (docs/test-your-actors.md)';
    throw new UsageError(`${type.name} cannot start with the id "${type.name}": ${String(error)}`, hint);
  }
}

/** The first few strings with which the functions of a machine compare something, other than types of events. */
function stringsIn(machine: MachineType['machine']): readonly string[] {
  const all = [...sourceOf(machine).matchAll(/[=!]= ?\\?["']([\w-]+)\\?["']/g)].map(([, text = '']) => text);
  return [...new Set(all)].filter((text) => !machine.events.includes(text)).slice(0, 4);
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
    const watched = new Proxy(fields, {
      get(target, field) {
        if (typeof field === 'string' && field !== 'toJSON' && !(field in target))
          target[field] = copyOf(sample);
        return Reflect.get(target, field);
      },
    });
    if (works(watched)) found.push(fields);
    if (Object.keys(fields).length === Object.keys(known).length) break;
  }
  return found;
}
