import { type AnyStateMachine, fromCallback } from 'xstate';
import { build, configOf, isPlain, type StateConfig } from './config.ts';
import { statesOf, typeName } from './names.ts';

/** Machines of other projects start actors and timers, and have actions with side effects. Tests do without them. */

/** Whether a machine waits for nothing, and all its actions are pure functions made by `machines/chart.ts`. */
export function isPure({ root, implementations }: AnyStateMachine): boolean {
  const made = Object.entries(implementations.actions as { readonly [name: string]: object });
  const pure = new Set(
    made.filter(([, action]) => 'pureUpdate' in action || 'pureEffects' in action).map(([name]) => name),
  );
  // A user's machine may have no actions at all, and use history states, which our stepper lacks.
  if (pure.size === 0) return false;
  return statesOf(root).every(({ invoke, after, entry, exit, transitions, always = [] }) => {
    const actions = [...transitions.values(), always].flat().flatMap((transition) => transition.actions);
    const names = [...entry, ...exit, ...actions].map(typeName);
    return invoke.length + after.length === 0 && names.every((name) => name !== null && pure.has(name));
  });
}

/** A machine that takes the same transitions. Its actors do nothing, and so do its actions with side effects. */
export function withoutEffects<M extends AnyStateMachine>(machine: M): M {
  if (isPure(machine)) return machine;
  const { actions, actors } = machine.implementations;
  return build(inert(configOf(machine), '') as StateConfig, machine).provide({
    actions: Object.fromEntries(
      Object.entries(actions).map(([name, action]) => [name, inert(action, 'actions')]),
    ),
    actors: Object.fromEntries(Object.keys(actors).map((name) => [name, IDLE])),
  } as never) as M;
}

const IDLE = fromCallback(() => {});
const ACTIONS = ['actions', 'entry', 'exit'];

/** @param field the name of the field that contains this part of a config */
function inert(part: unknown, field: string): unknown {
  if (ACTIONS.includes(field) && typeof part === 'function' && !('resolve' in part)) return () => {};
  if (Array.isArray(part)) return part.map((one) => inert(one, field));
  if (typeof part !== 'object' || part === null) return part;
  if ('getInitialSnapshot' in part) return IDLE;
  if (!isPlain(part)) return part;
  return Object.fromEntries(Object.entries(part).map(([name, inner]) => [name, inert(inner, name)]));
}
