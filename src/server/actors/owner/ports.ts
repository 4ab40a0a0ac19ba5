import type { JsonText } from '../../../../machines/util/index.ts';
import type { ProgressMark } from '../../../client/wire/progress.ts';
import type { ActorStep, Timers } from '../../../core/runtime/index.ts';
import type { Notice } from '../../../core/wire/index.ts';
import type { Executor } from '../executor/executor.ts';
import type { ActorTypes } from '../model/actor-types.ts';
import type { Measurement } from '../step/actor-monitor.ts';

/** The dependencies of an `Owner`, the object that runs durable actors in this process. */
export type OwnerDependencies = {
  /** The actor types. If an executor process runs the user's code, these are copies of the machines without code. */
  readonly types: ActorTypes;
  readonly executor: Executor;
  readonly timers: Timers;
  /** The maximum number of invoked promises that run concurrently; the rest wait. Defaults to `MAX_PROMISES`. */
  readonly maxPromises?: number | undefined;
  /** Sends a progress event to the actor's watchers. Omitted if the process has no clients that watch. */
  readonly publishProgress?: ((progress: EmittedProgress) => void) | undefined;
  /** Receives measurements for the metrics. */
  readonly measure?: ((measurement: Measurement) => void) | undefined;
  /**
   * Reports whether another process has a different machine for this actor type, as during a rolling deploy. A request
   * that this code cannot serve may then succeed later. Omitted if only one process runs actors at a time.
   */
  hasOtherCode?(type: string): boolean;
  /**
   * Reports whether a disk is almost full. If so, all steps wait, and only pauses and deletions run. Omitted if the
   * store cannot measure its free space.
   */
  lacksSpace?(): boolean;
  /** Reserves the disk space that records the deletion of an actor or its dead letters. False if a disk lacks it. */
  reserveDeletion?(name: string, type: 'remove' | 'discard'): boolean;
  /** Returns the wall-clock time in Unix milliseconds. All actor timers use this clock. */
  wallMs(): number;
  /** Schedules a call to `Owner.work`. The call must happen later, never from inside another `Owner` method. */
  wake(): void;
  notify(notice: Notice): void;
  /** Returns the callback that reports committed steps to the live inspector, or null if no observer is attached. */
  observer(): ((step: ActorStep) => void) | null;
};

/**
 * The default time that a graceful shutdown waits for running promises, in milliseconds. Docker kills a container ten
 * seconds after SIGTERM, and the handover, open connections and the executor's exit can each take another second.
 */
export const STOP_TIMEOUT_MS = 6000;

/** A node runs no actors while its wall clock differs by more than this from the database's, or from a majority's. */
export const MAX_SKEW_MS = 5000;

/** Counts of outstanding work, exported as metrics. */
export type Backlog = {
  /**
   * The number of running and waiting invocations, keyed by the name of the invoked logic, such as `order/charge`.
   * Entries remain in the map when their counts drop to zero.
   */
  readonly sources: ReadonlyMap<string, { readonly running: number; readonly waiting: number }>;
  /** The number of actor-to-actor messages waiting for delivery, and the number of dead letters. */
  readonly outbox: { readonly waiting: number; readonly deadLetters: number };
};

/** An event that a promise, callback or observable has emitted. It is sent to current watchers, and never stored. */
export type ProgressEvent = {
  /** The actor, as `type/id`. */
  readonly name: string;
  /** The index of the actor's latest committed step. Watchers get the event after that step, if they may read it. */
  readonly index: number;
  /** Grows with each event of the actor, also under its next owner. `ProgressRelay` assigns it. */
  readonly serial: number;
  /** The key of the invocation. Watchers do not get it, because `authorize` may hide it. */
  readonly key: string;
  readonly mark: ProgressMark;
  readonly event: JsonText;
};

export type EmittedProgress = Omit<ProgressEvent, 'serial'>;
