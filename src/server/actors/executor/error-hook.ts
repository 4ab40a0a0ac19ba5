import { splitName } from '../model/record.ts';
import { describeError } from '../model/values.ts';
import type { UserCodeFault } from '../step/cause.ts';
import type { ErrorOrigin, OnError, RunnerDependencies } from './ports.ts';

export function locateError(name: string, event: unknown, suspended: boolean): ErrorOrigin {
  const [type, id] = splitName(name);
  return { type, id, event: typeof event === 'string' ? event : undefined, suspended };
}

/** Builds the error for a failure in which nothing was thrown, with the stack of the user's code if that is known. */
export function faultToError({ reason, stack = '' }: UserCodeFault): Error {
  const frames = stack.match(/^ +at .*/gm) ?? [];
  return Object.assign(new Error(reason), { stack: [`Error: ${reason}`, ...frames].join('\n') });
}

/** Calls the hook after the current batch, under a deadline of its own. No actor is blamed for what it does. */
export function scheduleErrorHook(
  { onError, sandbox, defer }: RunnerDependencies,
  error: unknown,
  where: ErrorOrigin,
  warn: (text: string) => void,
  onInterruption: () => void,
): void {
  if (onError === undefined) return;
  const call = () => callErrorHook(onError, error, where, warn);
  const callWithDeadline = () => {
    const fault = sandbox.limit(() => void sandbox.as({ actor: '', id: 0 }, call));
    if (fault === null) return;
    warn(`the onError hook has failed: ${fault.reason}`);
    onInterruption();
  };
  defer(() => sandbox.isolate(callWithDeadline));
}

/** Never rejects. */
export async function callErrorHook(
  hook: OnError,
  error: unknown,
  where: ErrorOrigin,
  warn: (text: string) => void,
): Promise<void> {
  try {
    await hook(error, where);
  } catch (failure) {
    warn(`the onError hook has failed: ${describeError(failure)}`);
  }
}
