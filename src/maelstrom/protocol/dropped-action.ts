/**
 * `send`, `reply` and `complete` only create actions. A plain function that calls one of them drops its result, and neither
 * XState nor TypeScript objects.
 */

/** An action that was created during a step, with the stack of its creator's caller. */
type Created = { readonly name: string; readonly stack?: string; hasRun: boolean };

/** Stacks are expensive. */
const MAX_WATCHED = 2000;

/** Each bundle has its own copy of this module, and they share the state. */
const KEY = Symbol.for('actorum.plainAction');
const shared = globalThis as {
  [KEY]?: { isRunning: boolean; isHandling?: boolean; created?: Created[] | undefined };
};
shared[KEY] ??= { isRunning: false };

/** Whether the code that runs now belongs to a plain function among the actions of a node. */
export const plainAction = shared[KEY];

/**
 * Call it when an action is created, and set `hasRun` of its result when the action runs.
 * @throws TypeError with the stack of the creator's caller, if that is a plain action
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

/** Runs the function of `handle`, which would also drop an action that it creates. */
export function runHandler<Result>(handler: () => Result): Result {
  plainAction.isHandling = true;
  try {
    return handler();
  } finally {
    plainAction.isHandling = false;
  }
}

/**
 * Takes the steps of a failed run, and names each call whose actions never ran. That is only a hint, because a correct
 * chart may create an action that it does not need.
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
