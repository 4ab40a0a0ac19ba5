import { type AnyEventObject, type AnyMachineSnapshot, type AnyStateMachine, pathToStateValue } from 'xstate';
import { withoutConsole } from '../../../core/platform/virtual-globals.ts';
import { asObject, isPrimitive } from '../../../core/util/index.ts';
import { decodeEvent, endedChildOf, isInternal } from '../../../core/xstate/events.ts';
import { activeStates, setupOf, statesOf } from '../../../core/xstate/index.ts';
import { BUILT_IN_FIELDS } from '../../../core/xstate/layout.ts';
import {
  createRecorder,
  eventsIn,
  FieldValues,
  listChildren,
  listUnimplemented,
  type NamedTransition,
  pendingOf,
  withPending,
} from '../../../tools/paths/index.ts';
import { Placeholder } from './placeholder.ts';

/** Examples of the data that a machine reads. */
export type Examples = {
  readonly inputs: readonly unknown[];
  readonly events: readonly AnyEventObject[];
  readonly outputs: { readonly [actor: string]: readonly unknown[] };
  readonly errors: { readonly [actor: string]: readonly unknown[] };
};

/** The placeholders of events: by type, or for the end of a child by its name. */
type Placeholders = { readonly [Option in 'events' | 'outputs' | 'errors']: Map<string, Placeholder> };

/** The probe goes on from each state value with this many contexts, until it reaches one of the other limits. */
const MAX_CONTEXTS = 20;
const MAX_MICROSTEPS = 5000;
const MAX_CHARACTERS = 2_000_000;
const MAX_STRINGS = 4;

/**
 * Infers examples of the data that a machine reads. Types do not exist at run time, so this steps the machine with placeholders,
 * and notes what it reads from them, also in later steps through its context.
 *
 * @param children machines that may get the same events, and whose invocations need examples, too
 * @param count the number of examples for each event. There are more if the machine compares a field with more strings
 */
export function inferExamples(
  machine: AnyStateMachine,
  children: readonly AnyStateMachine[],
  count: number,
): Examples {
  const input = new Placeholder();
  const placeholders: Placeholders = { events: new Map(), outputs: new Map(), errors: new Map() };
  withoutConsole(() => {
    probe(machine, input, placeholders);
    for (const child of children) probe(child, new Placeholder(), placeholders);
  });
  const source = sourceOf([machine, ...children]);

  function examplesOf(placeholder: Placeholder): unknown[] {
    const examples: unknown[] = [];
    for (let index = 0, needed = count; index < needed; index += 1) {
      const choose = (field: string) => {
        const strings = listComparedStrings(source, field, machine.events);
        needed = Math.max(needed, strings.length + 1);
        return strings.length === 0 ? (index % count) + 1 : (strings[index] ?? 'other');
      };
      examples.push(placeholder.toExample(choose));
    }
    return examples;
  }

  function byActor(
    events: Map<string, Placeholder>,
    field: string,
    isNeeded: (data: Placeholder) => boolean,
  ) {
    const entries = [...events].flatMap(([actor, { fields }]) => {
      const data = fields.get(field);
      return data !== undefined && isNeeded(data) ? [[actor, examplesOf(data)] as const] : [];
    });
    return Object.fromEntries(entries);
  }

  return {
    inputs: input.isUsed ? examplesOf(input) : [],
    events: [...placeholders.events].flatMap(([type, event]) =>
      event.isUsed ? examplesOf(event).map((data) => ({ type, ...Object(data) })) : [],
    ),
    outputs: byActor(placeholders.outputs, 'output', () => true),
    errors: byActor(placeholders.errors, 'error', ({ fields }) =>
      [...fields.keys()].some((field) => !(field in new Error())),
    ),
  };
}

/** Visits as much of a chart as it can. A placeholder does not satisfy every guard, so each is also forced both ways. */
function probe(machine: AnyStateMachine, input: Placeholder, placeholders: Placeholders): void {
  const tried = new Set<string>();
  let forced = new Map<NamedTransition, boolean>();
  let evaluated: (readonly [NamedTransition, boolean])[] = [];
  let microsteps = 0;
  const recorder = createRecorder(prepareForProbe(machine), {
    onMicrostep(taken) {
      microsteps += 1;
      for (const { name } of taken) tried.add(name);
    },
    onGuard(transition, actual) {
      const result = forced.get(transition) ?? actual;
      forced.delete(transition);
      tried.add(`${transition.name} ${result}`);
      evaluated.push([transition, result]);
      return result;
    },
  });
  const queue: { readonly state: AnyMachineSnapshot; readonly isNovel: boolean }[] = [];
  const values = new FieldValues();
  const contexts = new Map<string, Set<string>>();

  function take(step: () => { snapshot: AnyMachineSnapshot }, decisions: typeof evaluated = []): void {
    [forced, evaluated] = [new Map(decisions), []];
    const before = tried.size;
    try {
      const { snapshot } = step();
      const pending = pendingOf(snapshot);
      const place = JSON.stringify([snapshot.value, pending.timers.running.map(({ id }) => id)]);
      const known = contexts.get(place) ?? new Set();
      const { size } = known;
      if (size < MAX_CONTEXTS && values.characters < MAX_CHARACTERS)
        contexts.set(place, known.add(JSON.stringify(values.numbersOf(snapshot.context))));
      const isNovel = tried.size > before || decisions.length > 0 || queue.length === 0;
      if (isNovel || known.size > size) queue.push({ state: snapshot, isNovel });
    } catch {
      // The machine may reject a placeholder, or a forced guard may have protected this step.
    }
    for (const [transition, result] of evaluated) {
      const opposite = `${transition.name} ${!result}`;
      if (tried.has(opposite)) continue;
      tried.add(opposite);
      take(step, [...decisions, [transition, !result]]);
    }
  }

  const visited = new Set<unknown>();
  let context: AnyMachineSnapshot['context'];
  function explore(start: () => { snapshot: AnyMachineSnapshot }): void {
    take(start);
    for (const { state, isNovel } of queue) {
      if (microsteps > MAX_MICROSTEPS && !isNovel) continue;
      context = state.context;
      for (const node of activeStates(state)) visited.add(node);
      for (const event of eventsIn({ machine }, state))
        take(() => recorder.step(state, withPlaceholders(state, event, placeholders)));
    }
    queue.length = 0;
  }

  explore(() => ({ snapshot: withSpreadInput(recorder.start(input.value).snapshot, input, machine) }));
  // A step that throws may hide the states behind it.
  for (const node of statesOf(recorder.machine)) {
    if (visited.has(node) || node.type !== 'atomic') continue;
    const value = pathToStateValue(node.path);
    explore(() => ({ snapshot: recorder.machine.resolveState({ value, context: context ?? {} }) }));
  }
}

/** If a machine copies its whole input, takes the context fields that its source names, but lacks, from that input. */
function withSpreadInput(first: AnyMachineSnapshot, input: Placeholder, machine: AnyStateMachine) {
  if (!input.isSpread) return first;
  const context = { ...first.context };
  for (const [, field = ''] of sourceOf([machine]).matchAll(/\bcontext\d*\.(\w+)/g))
    if (!(field in context)) context[field] = asObject(input.value)[field];
  return withPending({ ...first, context }, pendingOf(first));
}

/** Adds the missing implementations, and makes each computed delay a number. XState would not wait for a placeholder. */
function prepareForProbe(machine: AnyStateMachine): AnyStateMachine {
  const delays = Object.entries(setupOf(machine).delays).map(([name, delay]) => [
    name,
    typeof delay === 'function'
      ? (...args: unknown[]) => Number(Reflect.apply(delay, undefined, args))
      : delay,
  ]);
  const lacking = listUnimplemented(machine);
  return machine.provide({
    guards: Object.fromEntries(lacking.guards.map((name) => [name, () => true])),
    delays: Object.fromEntries([...delays, ...lacking.delays.map((name) => [name, 1000])]),
  });
}

/** The event with placeholders for its data. */
function withPlaceholders(
  state: AnyMachineSnapshot,
  event: AnyEventObject,
  placeholders: Placeholders,
): AnyEventObject {
  const { type } = event;
  const extend = (option: keyof Placeholders, name: string, known: AnyEventObject) => {
    return placeholders[option].getOrInsertComputed(name, () => new Placeholder()).extend(known);
  };
  const id = endedChildOf(type);
  if (id === undefined) return isInternal(type) ? event : extend('events', type, event);
  const { name } = listChildren(state).find((one) => one.id === id) ?? { name: id };
  return extend(decodeEvent(type).kind === 'done' ? 'outputs' : 'errors', name, { type, actorId: id });
}

/** The source text of the functions in machines. */
function sourceOf(machines: readonly AnyStateMachine[]): string {
  const parts = new Set<unknown>(
    machines.flatMap((one) => [one.config, setupOf(one).actions, setupOf(one).guards]),
  );
  // XState's actions and guards are functions that have the user's functions as fields.
  for (const part of parts) {
    if (isPrimitive(part)) continue;
    for (const [name, inner] of Object.entries(part as object))
      if (![...BUILT_IN_FIELDS, 'src', 'meta', 'context'].includes(name)) parts.add(inner);
  }
  return [...parts].filter((part) => typeof part === 'function').join('\n');
}

/** The first few strings with which source code compares a field, as in `event.method === 'card'`. */
function listComparedStrings(
  source: string,
  field: string,
  eventTypes: readonly string[],
): readonly string[] {
  const comparisons = source.matchAll(/(?<!typeof [\w.?]*)\b(\w+) ?[=!]==? ?["']([^"'\\\n]+)["']/g);
  const strings = [...comparisons].flatMap(([, name, text]) =>
    name === field && !eventTypes.includes(text!) ? text! : [],
  );
  return [...new Set(strings)].slice(0, MAX_STRINGS);
}
