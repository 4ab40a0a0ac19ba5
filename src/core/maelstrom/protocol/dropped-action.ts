/**
 * This module detects a mistake in a user's chart: an action that is created but never run. `send`, `reply` and
 * `complete` send nothing themselves, and only return an XState action. A plain function that calls one of them drops
 * that action, and neither XState nor TypeScript reports it.
 */

/** The record of an action that was created during a step. `stack` shows where the user's code has created it. */
type Created = { readonly name: string; readonly stack?: string; hasRun: boolean };

/** The maximum number of created actions that are recorded. Each record needs a stack trace, which is expensive. */
const MAX_WATCHED = 2000;

/** The state is kept on `globalThis` under this key, so that the copies of this module in all bundles share it. */
const KEY = Symbol.for('actorum.plainAction');
const shared = globalThis as {
  [KEY]?: { isRunning: boolean; isHandling?: boolean; created?: Created[] | undefined };
};
shared[KEY] ??= { isRunning: false };

/**
 * The shared state of the detection. `isRunning` is true while a node runs an action that is a plain function, and
 * `isHandling` while it runs the function of `handle`. `created` collects actions for `listDroppedActions`.
 */
export const plainAction = shared[KEY];

/**
 * Records that `send`, `reply` or `complete` has created an action. The caller must set `hasRun` of the result when the
 * action runs.
 * @throws TypeError if a plain action or the function of `handle` has made the call, because it would drop the action.
 * The stack of the error points to that call
 */
export function noteCreation(name: string, creator: (...args: never[]) => unknown): Created {
  const { isRunning, isHandling, created } = plainAction;
  const action = { name, hasRun: false };
  if (created !== undefined && created.length < MAX_WATCHED) {
    Error.captureStackTrace?.(action, creator);
    created.push(action);
  }
  if (!isRunning && !isHandling) return action;
  const remedy =
    isHandling && name !== 'complete'
      ? `Take it from the argument of handle(), as in ({ context, ${name} }) => …`
      : `Write actions: ${name}(…), or enqueue(${name}(…)) in enqueueActions`;
  const error = new TypeError(`${name}() returns an action, which this function drops. ${remedy}`);
  Error.captureStackTrace?.(error, creator);
  throw error;
}

/** Runs the function of `handle`. Meanwhile, creating an action throws, because that function would drop it. */
export function runHandler<Result>(handler: () => Result): Result {
  plainAction.isHandling = true;
  try {
    return handler();
  } finally {
    plainAction.isHandling = false;
  }
}

/**
 * Replays the steps of a failed run, and returns a note for each call of `send`, `reply` or `complete` whose actions
 * never ran. The notes are only hints, because a correct chart may create an action that it does not need.
 */
export function listDroppedActions(takeSteps: () => void): string[] {
  const created: Created[] = [];
  plainAction.created = created;
  try {
    takeSteps();
  } finally {
    plainAction.created = undefined;
  }
  const describe = ({ name, stack = '' }: Created) => {
    const place = /[^/\\(]+:\d+:\d+/.exec(stack)?.[0].replace(/\?[^:]*/, '');
    return `${name}() at ${place} returned an action that never ran. In enqueueActions, write enqueue(${name}(…)).`;
  };
  const notes = new Set(created.filter(({ hasRun }) => !hasRun).map(describe));
  for (const action of created) if (notes.size > 0 && action.hasRun) notes.delete(describe(action));
  return [...notes];
}
