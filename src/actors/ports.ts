import type { Notice } from '../protocol/notice.ts';
import type { ActorStep } from '../runtime/chart-actor.ts';
import type { Timers } from '../runtime/ports.ts';
import type { Measurement } from './actor-monitor.ts';
import type { ActorTypes } from './actor-types.ts';
import type { Executor } from './executor/executor.ts';

/** The dependencies of an `Owner`, the object that runs durable actors in this process. */
export type OwnerHost = {
  /** With an executor process, these machines have only the structure of the user's, and none of their code. */
  readonly types: ActorTypes;
  readonly executor: Executor;
  readonly timers: Timers;
  /** The maximum number of invoked promises that run concurrently; the rest wait. Defaults to `MAX_PROMISES`. */
  readonly maxPromises?: number | undefined;
  /** Takes observations for the metrics. */
  readonly measure?: ((measurement: Measurement) => void) | undefined;
  /**
   * Reports whether another process has a different machine for this actor type, as during a rolling deploy. A request
   * that this code cannot serve may then succeed later. Omitted if only one process runs actors at a time.
   */
  hasOtherCode?(type: string): boolean;
  /**
   * Reports whether the data must not grow now. All steps then wait; `pause` and deletions go on. Omitted if the store
   * cannot measure its space.
   */
  lacksSpace?(): boolean;
  /** Returns the wall-clock time in Unix milliseconds. All actor timers use this clock. */
  wallMs(): number;
  /** Schedules a call to `Owner.work`. The call must happen later, never from inside another `Owner` method. */
  wake(): void;
  notify(notice: Notice): void;
  /** Returns the callback that reports committed steps to the live inspector, or null if no observer is attached. */
  observer(): ((step: ActorStep) => void) | null;
};

/** A request's step must start within this share of the time for which its client waits. The rest is for the commit. */
export const START_SHARE = 0.9;

/** By default, a planned stop waits this long for running promises, in milliseconds. */
export const STOP_TIMEOUT_MS = 10_000;

/** Counts of outstanding work, exported as metrics. */
export type Backlog = {
  /**
   * The number of running and waiting invocations, keyed by the name of the invoked logic, such as `order/charge`.
   * Entries remain in the map when their counts drop to zero.
   */
  readonly sources: ReadonlyMap<string, { readonly running: number; readonly waiting: number }>;
  /** The numbers of actor-to-actor messages that wait for their receivers, and of dead letters. */
  readonly outbox: { readonly waiting: number; readonly undelivered: number };
};
