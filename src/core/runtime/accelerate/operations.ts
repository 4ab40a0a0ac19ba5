import { ACTIONS } from '../../xstate/events.ts';
import { isBuiltIn, type UserFunction } from '../../xstate/layout.ts';

/** The accelerator throws this error if a machine uses an XState feature that it cannot replay exactly. */
export class CannotAccelerate extends Error {
  override readonly name = 'CannotAccelerate';
  /** Says which feature is unsupported, and which state uses it. */
  readonly problem: string;
  readonly alternative: string;

  constructor(problem: string, alternative: string) {
    super(`${problem}; ${alternative}`);
    this.problem = problem;
    this.alternative = alternative;
  }
}

/**
 * The advice in the error for a chart that uses XState's timers or child actors. The stepper runs a chart without an
 * XState actor, so it supports neither.
 */
export const INSTEAD = {
  ofTimers:
    'emit the effect "timer.set" and handle its event instead, as the raft chart does with setElectionTimer and election.timeout',
  ofActors: 'emit an effect instead, and let the code that runs the chart send the result as an event',
} as const;

/** A location in a machine's config, such as one action of one state. Errors use it to say where a problem is. */
export class Place {
  /** Whether the machine runs in an actor, which can have timers and children. */
  readonly hasActor: boolean;
  readonly #machine: string;
  readonly #where: string;

  constructor(machine: string, where: string, hasActor: boolean) {
    this.hasActor = hasActor;
    this.#machine = machine;
    this.#where = where;
  }

  /** Returns the location of a part of this one, such as the entry actions of a state. */
  at(part: string): Place {
    return new Place(this.#machine, `${this.#where}, ${part}`, this.hasActor);
  }

  /**
   * Rejects the machine, because the feature at this location cannot be replayed exactly.
   * @throws CannotAccelerate always. Its message names the location, the feature and the alternative
   */
  refuse(why: string, alternative: string): never {
    throw new CannotAccelerate(
      `the stepper cannot run the chart "${this.#machine}": ${this.#where}: ${why}`,
      alternative,
    );
  }
}

/**
 * These constants are the values of `MicrostepOperation.kind`:
 * - `PATCH` and `EFFECTS` call the pure function of an action that updates the context or emits effects (see `Marks`).
 * - `ASSIGN` runs any other `assign`, `BUILT_IN` another action of XState, and `CUSTOM` a user's function.
 * - `OUTPUT` computes the output of a final state, and `DONE` queues the event that XState raises for a final state.
 */
export const PATCH = 0;
export const EFFECTS = 1;
export const ASSIGN = 2;
export const BUILT_IN = 3;
/**
 * This kind of operation marks the start or the end of the entry into a state that invokes actors. At the start,
 * `params` holds the ids of those actors.
 */
export const INVOKING = 4;
const CUSTOM = 5;
export const OUTPUT = 6;
export const DONE = 7;

/**
 * A placeholder in a recorded step for a value that a user's function must compute on every replay: an output, or the
 * params of a guard. `index` is its position among the computed values.
 */
export class ValueSlot {
  readonly index: number;

  constructor(index: number) {
    this.index = index;
  }
}

/** The recorded form of an event that XState raises itself. A `ValueSlot` in its output is filled in on each replay. */
export type EventTemplate = { readonly type: string; readonly output?: unknown };

/**
 * One instruction of a recorded microstep, such as running an action or computing an output. All kinds have the same
 * fields, so that V8 gives them one object shape and runs them fast.
 */
export type MicrostepOperation = {
  readonly kind: number;
  /** The name of the action, as XState's inspectors see it. */
  readonly type: string;
  /** The pure function of a `PATCH` or `EFFECTS` operation. For `OUTPUT`, the function or value in the config. */
  readonly does: unknown;
  /** The action: an object or function made by XState (ASSIGN, BUILT_IN), or a user's function. */
  readonly action: unknown;
  readonly params: unknown;
  readonly paramsOf: UserFunction | null;
  readonly place: Place | null;
  readonly event: EventTemplate | null;
};

export function operationOf(
  kind: number,
  type: string,
  given: Partial<MicrostepOperation>,
): MicrostepOperation {
  const { does, action, params, paramsOf = null, place = null, event = null } = given;
  return { kind, type, does, action, params, paramsOf, place, event };
}

/** The types of XState's built-in actions that work without a running actor, provided that they have no delay. */
const SIMPLE: readonly unknown[] = [ACTIONS.emit, ACTIONS.log, ACTIONS.raise, ACTIONS.sendTo];

/** An action as a config or a call of `enqueue` refers to it: by name, as a function, or by name with params. */
export type ActionReference = string | UserFunction | { readonly type: string; readonly params?: unknown };

type Actions = { readonly [name: string]: unknown };

/**
 * Converts an XState action into the operation that the accelerator runs when it replays a step.
 *
 * @param isRequired whether a name without an implementation is an error; otherwise it does nothing, as in XState
 * @throws CannotAccelerate when the action cannot be replayed exactly
 */
export function compileAction(
  reference: ActionReference,
  actions: Actions,
  place: Place,
  isRequired: boolean,
): MicrostepOperation {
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

function compile(
  action: UserFunction | undefined,
  type: string,
  params: unknown,
  place: Place,
): MicrostepOperation {
  const paramsOf = typeof params === 'function' ? (params as UserFunction) : null;
  const given = { action, params: paramsOf === null ? params : undefined, paramsOf, place };
  if (action === undefined || !isBuiltIn(action)) return operationOf(CUSTOM, type, given);
  // Recognize the kind of action by its fields. Comparing its `resolve` function with XState's would fail for an action
  // from another installed copy of XState.
  const { pureUpdate, pureEffects, type: name, delay } = action as Marks & { delay?: unknown };
  if ('assignment' in action) {
    const isPure = pureUpdate !== undefined && paramsOf === null;
    return isPure ? operationOf(PATCH, type, { does: pureUpdate, action }) : operationOf(ASSIGN, type, given);
  }
  if (place.hasActor) return operationOf(BUILT_IN, type, given);
  if (pureEffects !== undefined && paramsOf === null)
    return operationOf(EFFECTS, type, { does: pureEffects, action });
  if (!('collect' in action) && !SIMPLE.includes(name))
    place.refuse(`${name} is not supported`, name === ACTIONS.cancel ? INSTEAD.ofTimers : INSTEAD.ofActors);
  if (delay !== undefined) place.refuse('its event is delayed', INSTEAD.ofTimers);
  return operationOf(BUILT_IN, type, given);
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
