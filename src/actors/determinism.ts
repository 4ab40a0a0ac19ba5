import type { AnyStateNode } from 'xstate';
import type { Json } from '../../machines/json.ts';
import type { ActorChange, ActorEvent, ActorState } from './actor-state.ts';
import type { MachineType } from './machine-type.ts';
import { copyOf, excerpt } from './plain.ts';

/** How often each event is tried in each state, and afterwards one of so many. */
const FIRST = 2;
const EVERY = 1000;
/** Clients can invent any number of events. The counts start again after this many. */
const MAX_PLACES = 10_000;

/** Runs a function while `Date` shows another time. */
export type AtAnotherTime = <T>(run: () => T) => T;

/**
 * Finds machines that come to different states with the same events, because they use the clock, random numbers or
 * variables outside of their context. On a cluster, their nodes would disagree. So an event is run twice before it enters
 * the log: the first times that a state gets it, and then now and again. `Audit` finds the cases that pass here.
 */
export class DeterminismCheck {
  readonly #atAnotherTime: AtAnotherTime;
  readonly #counts = new Map<string, number>();

  constructor(atAnotherTime: AtAnotherTime) {
    this.#atAnotherTime = atAnotherTime;
  }

  /** @returns what differs, and what to do; null if nothing was found */
  faultOf(type: MachineType, id: string, before: ActorState | null, event: ActorEvent): string | null {
    const value = before?.value ?? null;
    const place = `${type.name} ${event.type} ${JSON.stringify(value)}`;
    const count = this.#counts.get(place) ?? 0;
    if (count < FIRST || count % EVERY === 0) {
      const run = (): readonly ActorChange[] => {
        // With copies, because an action may modify the context or the event in place.
        const step = type.send(id, copyOf(before), copyOf(event), { index: 1, nowMs: 0 });
        if ('text' in step) return [];
        const sent = step.sent.map(({ to, event }) => ({ ...event, to }));
        return copyOf([[`${type.name}/${id}`, step.state, [...step.emitted, ...sent]]]);
      };
      const [once, again] = [run(), this.#atAnotherTime(run)];
      const found = differenceOf(once, again, 'in a second run');
      // Neither case counts, so the next such event is tried again.
      if (found !== null) return notDeterministic({ type, value, event: event.type }, found);
      if (once.length === 0) return null;
    }
    if (this.#counts.size >= MAX_PLACES) this.#counts.clear();
    this.#counts.set(place, count + 1);
    return null;
  }
}

/** An event, and the state value of the actor that got it; null for an actor that it created. */
export type Cause = { readonly type: MachineType; readonly value: Json; readonly event: string };

/** The message about a machine that is not deterministic. @param difference from `differenceOf` */
export function notDeterministic(cause: Cause, difference: string): string {
  return (
    `the machine ${cause.type.name} is not deterministic: after ${cause.event}, ${difference}.${suspectsOf(cause)} ` +
    'Put times and random values into the event, or let a promise (invoke) return them'
  );
}

/**
 * How two results of the same event differ, with both contexts; null if they are equal.
 * @param where the origin of the second result, such as `at n2`
 */
export function differenceOf(
  first: readonly ActorChange[],
  second: readonly ActorChange[],
  where: string,
): string | null {
  for (const name of new Set([...first, ...second].map(([one]) => one))) {
    const [a, b] = [first, second].map((changes) => {
      const [, state, emitted] = changes.find(([one]) => one === name) ?? [];
      return state && { ...state, emitted };
    });
    const actor = name.replace('/', ' ');
    if (a === undefined || b === undefined) {
      const [one, other] = [a, b].map((state) =>
        state ? `had the context ${excerpt(state.context)}` : 'did not change',
      );
      return `${actor} ${one} and, ${where}, ${other}`;
    }
    const found = firstDifference(a as Json, b as Json, '');
    if (found === null) continue;
    return (
      `${found.path} was ${excerpt(found.a, 60)} and, ${where}, ${excerpt(found.b, 60)}. ` +
      `The contexts of ${actor} were ${excerpt(a.context)} and ${excerpt(b.context)}`
    );
  }
  return null;
}

/** A sentence each about the actions and the guards that an event can lead to at first. */
function suspectsOf({ type, value, event }: Cause): string {
  const nodes: readonly AnyStateNode[] = type.nodesOf(value ?? {});
  const transitions = nodes.flatMap(({ transitions }) => transitions.get(event) ?? []);
  const actions = [
    ...(value === null ? nodes.flatMap(({ entry }) => entry) : []),
    ...transitions.flatMap(({ source, actions, target = [] }) => [
      ...(target.length === 0 ? [] : source.exit),
      ...actions,
      ...target.flatMap(({ entry }) => entry),
    ]),
  ];
  const sentence = (what: string, all: readonly unknown[]) => {
    const names = [...new Set(all.flatMap(nameOf))];
    return names.length === 0 ? '' : ` The ${what} are ${names.join(', ')}.`;
  };
  return (
    sentence('actions', actions) +
    sentence(
      'guards',
      transitions.flatMap(({ guard }) => guard ?? []),
    )
  );
}

function nameOf(action: unknown): readonly string[] {
  const { type = 'xstate.function' } =
    typeof action === 'string' ? { type: action } : (action as { type?: string });
  // XState adds these two for each `after`.
  return /^xstate\.(?:raise|cancel)$/.test(type) ? [] : [type.replace(/^xstate\./, 'an inline ')];
}

type Difference = { readonly path: string; readonly a: Json | undefined; readonly b: Json | undefined };

function firstDifference(a: Json | undefined, b: Json | undefined, path: string): Difference | null {
  if (a === b) return null;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return { path, a, b };
  const [one, other] = [a, b] as { readonly [name: string]: Json }[];
  for (const name of new Set([...Object.keys(a), ...Object.keys(b)])) {
    const found = firstDifference(one?.[name], other?.[name], path === '' ? name : `${path}.${name}`);
    if (found !== null) return found;
  }
  return null;
}
