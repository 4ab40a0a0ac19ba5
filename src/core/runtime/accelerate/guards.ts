import type { UserFunction } from '../../xstate/layout.ts';
import type { Place, ValueSlot } from './operations.ts';

/**
 * A test is one call of a user's function during the evaluation of a guard. The function is either a predicate, or it
 * computes the params of a predicate. A named guard, `and`, `or` and `not` all resolve to a sequence of such calls.
 */
export type Test = {
  readonly call: UserFunction;
  /** The params to pass to the predicate, or a `ValueSlot` that stands for them if an earlier call computes them. */
  readonly params: unknown;
  readonly computes: boolean;
  /** A faster form of the predicate that takes only context and event (its `pureGuard` property), or null. */
  readonly pure: UserFunction | null;
};

/**
 * The callbacks that stand in for the user's guard functions while the accelerator records a step. XState calls them
 * instead, so the recorder sees which function is needed next, and decides its result.
 */
export type Questions = {
  /** Stands in for a call of a predicate, and returns the result that the recorder has chosen for it. */
  ask(predicate: UserFunction, params: unknown): boolean;
  /** Stands in for a function that computes a guard's params, and returns a placeholder for those params. */
  compute(params: UserFunction): ValueSlot;
};

type Guards = { readonly [name: string]: unknown };
/**
 * A guard that XState's `and`, `or`, `not` or `stateIn` has built. `check` evaluates it, and `guards` are its operands.
 */
type Combined = UserFunction & { readonly check?: unknown; readonly guards?: readonly unknown[] };

/**
 * Returns a copy of a guard in which every predicate of the user is replaced by a call of `questions`. XState still
 * handles names, params, `and`, `or`, `not` and `stateIn`.
 *
 * @throws CannotAccelerate when a name has no implementation, or the kind of guard is unknown
 */
export function questioning(guard: unknown, guards: Guards, questions: Questions, place: Place): unknown {
  if (guard === undefined) return undefined;
  if (typeof guard === 'string') {
    if (guards[guard] === undefined)
      place.refuse(`the guard "${guard}" has no implementation`, 'add it to the guards of `setup`');
    return guard;
  }
  if (typeof guard === 'function') {
    const { check, guards: inner } = guard as Combined;
    if (check === undefined)
      return (_args: unknown, params: unknown) => questions.ask(guard as UserFunction, params);
    if ('stateValue' in guard) return guard;
    if (inner === undefined)
      place.refuse("a guard has a `check` that is not XState's own", 'use a plain function');
    const changed = () => {};
    return Object.assign(changed, guard, {
      guards: (inner as readonly unknown[]).map((one) => questioning(one, guards, questions, place)),
    });
  }
  const { type, params } = guard as { readonly type: string; readonly params?: unknown };
  if (guards[type] === undefined)
    place.refuse(`the guard "${type}" has no implementation`, 'add it to the guards of `setup`');
  if (typeof params !== 'function') return guard;
  return { ...guard, params: () => questions.compute(params as UserFunction) };
}
