import type { Notice } from '../replica/notices.ts';
import type { ActorStep } from '../runtime/chart-actor.ts';
import type { Timers } from '../runtime/ports.ts';
import type { ActorTypes } from './actor-types.ts';

/** The ports of an owner. */
export type OwnerHost = {
  readonly types: ActorTypes;
  readonly sandbox: Sandbox;
  readonly timers: Timers;
  /** The most promises that run at once; `MAX_PROMISES` by default. */
  readonly maxPromises?: number | undefined;
  /** Milliseconds since 1970. This clock sets and fires all timers of the actors. */
  wallMs(): number;
  /** Asks for a call of `work` soon, from outside of any other call. */
  wake(): void;
  notify(notice: Notice): void;
  /** Takes committed steps for the live view; null while nothing observes them. */
  observer(): ((step: ActorStep) => void) | null;
};

/** Runs the user's code, so that its bugs do not stop the node. `src/actors/user-code.ts` has the one of real processes. */
export type Sandbox = {
  /** How long one step may take, in milliseconds. */
  readonly deadlineMs: number;
  /**
   * Runs a batch of steps, and interrupts it when one of them passes the deadline. No `catch` or `finally` runs then.
   * @param batch must not begin another step unless `hasTime` returns true
   * @param mayExit whether `process.exit` works. Only invocations have attempts that are counted; a step fails instead
   * @returns `stalled` if the deadline has passed, but the process has hardly run meanwhile
   */
  run(batch: (hasTime: () => boolean) => void, mayExit?: boolean): 'in time' | 'overdue' | 'stalled';
  /** Calls a function on behalf of an actor, which gets the blame for its later errors; null for the node itself. */
  as<T>(actor: string | null, call: () => T): T;
};

/** For virtual time, in which steps take no time. */
export const NO_SANDBOX: Sandbox = {
  deadlineMs: Number.POSITIVE_INFINITY,
  run(batch) {
    batch(() => true);
    return 'in time';
  },
  as: (_actor, call) => call(),
};
