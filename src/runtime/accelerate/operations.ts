import { assign, emit, enqueueActions, log, raise, sendTo } from 'xstate';
import type { BuiltIn, UserFunction } from './xstate.ts';

/** The error for a feature that cannot be replayed exactly. */
export class CannotAccelerate extends Error {
  override readonly name = 'CannotAccelerate';
  /** The feature, and the state that uses it. */
  readonly problem: string;
  readonly alternative: string;

  constructor(problem: string, alternative: string) {
    super(`${problem}; ${alternative}`);
    this.problem = problem;
    this.alternative = alternative;
  }
}

/** What a protocol chart does in place of the features that the stepper lacks. */
export const INSTEAD = {
  ofTimers:
    'emit the effect "timer.set" and handle its event instead, as the raft chart does with setElectionTimer and election.timeout',
  ofActors: 'emit an effect instead, and let the code that runs the chart send the result as an event',
} as const;

/** A place in a machine, for error messages. */
export class Place {
  readonly #machine: string;
  readonly #where: string;

  constructor(machine: string, where: string) {
    this.#machine = machine;
    this.#where = where;
  }

  /** A place within this one. */
  at(part: string): Place {
    return new Place(this.#machine, `${this.#where}, ${part}`);
  }

  /** @throws CannotAccelerate that names this place, the feature that cannot be replayed exactly, and its alternative */
  refuse(why: string, alternative: string): never {
    throw new CannotAccelerate(
      `the stepper cannot run the chart "${this.#machine}": ${this.#where}: ${why}`,
      alternative,
    );
  }
}

/** The kinds of operations. */
export const PATCH = 0;
export const EFFECTS = 1;
export const ASSIGN = 2;
export const ENQUEUE = 3;
export const BUILT_IN = 4;
const CUSTOM = 5;
export const OUTPUT = 6;
export const DONE = 7;

/** A placeholder for a value that a function of the user computes in each step: an output, or the params of a guard. */
export class Slot {
  readonly index: number;

  constructor(index: number) {
    this.index = index;
  }
}

/** An internal event of XState, as recorded. Its output may be a `Slot`. */
export type EventTemplate = { readonly type: string; readonly output?: unknown };

/** One operation of a microstep. All operations have the same fields, so that V8 can run them fast. */
export type Operation = {
  readonly kind: number;
  /** The name that inspectors see. */
  readonly type: string;
  /** PATCH, EFFECTS: the pure function. OUTPUT: the configured output, a function or a value. */
  readonly does: unknown;
  /** The action: an object or function made by XState (ASSIGN, ENQUEUE, BUILT_IN), or a user's function. */
  readonly action: unknown;
  readonly params: unknown;
  readonly paramsOf: UserFunction | null;
  /** ASSIGN: throws an error that names the place, because spawning is not supported. */
  readonly spawn: (() => never) | null;
  readonly event: EventTemplate | null;
};

export function operationOf(kind: number, type: string, given: Partial<Operation>): Operation {
  const [does, action, params, paramsOf, spawn, event] = [undefined, undefined, undefined, null, null, null];
  return { kind, type, does, action, params, paramsOf, spawn, event, ...given };
}

/** XState's own resolvers. They identify the actions that XState made, and carry them out. */
const RESOLVERS = {
  assign: builtIn(assign({})).resolve,
  emit: builtIn(emit({ type: 'any' })),
  enqueueActions: builtIn(enqueueActions(() => {})).resolve,
  log: builtIn(log()),
  raise: builtIn(raise({ type: 'any' })),
  sendTo: builtIn(sendTo('any', { type: 'any' })),
} as const;

const SIMPLE: ReadonlySet<unknown> = new Set(
  [RESOLVERS.emit, RESOLVERS.log, RESOLVERS.raise, RESOLVERS.sendTo].map(({ resolve }) => resolve),
);

/** An action in a config or in a call of `enqueue`. */
export type ActionReference = string | UserFunction | { readonly type: string; readonly params?: unknown };

type Actions = { readonly [name: string]: unknown };

/**
 * Converts an action into an operation.
 *
 * @param isRequired whether a name without an implementation is an error; otherwise it does nothing, as in XState
 * @throws CannotAccelerate when the action cannot be replayed exactly
 */
export function compileAction(
  reference: ActionReference,
  actions: Actions,
  place: Place,
  isRequired: boolean,
): Operation {
  if (typeof reference === 'function') {
    return compile(reference, reference.name || '(anonymous)', undefined, place);
  }
  const name = typeof reference === 'string' ? reference : reference.type;
  const named = place.at(`action "${name}"`);
  const found = actions[name];
  if (found === undefined && isRequired)
    named.refuse('it has no implementation', 'add it to the actions of `setup`');
  if (found !== undefined && typeof found !== 'function')
    named.refuse('its implementation is not a function', 'define it with `update` or `effects`');
  const params = typeof reference === 'string' ? undefined : reference.params;
  return compile(found as UserFunction | undefined, name, params, named);
}

function compile(action: UserFunction | undefined, type: string, params: unknown, place: Place): Operation {
  const paramsOf = typeof params === 'function' ? (params as UserFunction) : null;
  const given = { action, params: paramsOf === null ? params : undefined, paramsOf };
  if (action === undefined || !('resolve' in action)) return operationOf(CUSTOM, type, given);
  const { pureUpdate, pureEffects, resolve, delay } = action as Marks & { resolve: unknown; delay?: unknown };
  if (resolve === RESOLVERS.assign) {
    if (pureUpdate !== undefined && paramsOf === null)
      return operationOf(PATCH, type, { does: pureUpdate, action });
    return operationOf(ASSIGN, type, {
      ...given,
      spawn: () => place.refuse('xstate.assign spawns an actor', INSTEAD.ofActors),
    });
  }
  if (resolve === RESOLVERS.enqueueActions) {
    if (pureEffects !== undefined && paramsOf === null)
      return operationOf(EFFECTS, type, { does: pureEffects, action });
    return operationOf(ENQUEUE, type, given);
  }
  if (!SIMPLE.has(resolve)) {
    const name = String((action as Marks).type);
    place.refuse(`${name} is not supported`, name === 'xstate.cancel' ? INSTEAD.ofTimers : INSTEAD.ofActors);
  }
  if (delay !== undefined) place.refuse('its event is delayed', INSTEAD.ofTimers);
  return operationOf(BUILT_IN, (action as unknown as BuiltIn).type, given);
}

/**
 * Optional marks on actions, which allow faster steps.
 *
 * - `pureUpdate` on an `assign`: a function of context and event that returns the same patch as the assignment.
 * - `pureEffects` on an `enqueueActions`: a function of context and event that returns the events which the action
 *   emits, in order. The action must have no other effect.
 */
export type Marks = {
  readonly type?: unknown;
  readonly pureUpdate?: unknown;
  readonly pureEffects?: unknown;
};

/** Casts an action that XState made to its internal type. */
function builtIn(action: unknown): BuiltIn {
  return action as BuiltIn;
}
