import type { Rate } from '../../../client/wire/waits.ts';
import type { Counters } from '../model/sources.ts';

/** Asks to start an attempt within the `concurrency` and the `rate` of a source, or of one of its concurrency keys. */
export type PermitRequest = {
  /** The actor, as `type/id`, and the key of its invocation. */
  readonly name: string;
  readonly key: string;
  readonly counters: Counters;
  readonly concurrencyKey: string | undefined;
  readonly concurrency: number;
  readonly rate: Rate | undefined;
  /** A time in Unix milliseconds. The request with the lowest rank is granted first. */
  readonly rank: number;
  /**
   * The store orders all requests by its own clock. It replaces the rank of a request that joins the queue `now`, and
   * converts one from the `owner`'s clock, unless the request has a place already.
   */
  readonly clock: 'now' | 'owner' | 'store';
};

export type PermitListener = {
  /** Whether actors that the owner has taken over may have invocations that it has not requested permits for yet. */
  isRecovering(): boolean;
  onGranted(name: string, key: string): void;
};

/**
 * Counting semaphores that all owners of a cluster share. An invocation of a source with a `concurrency` or a `rate` needs
 * a permit before it competes for the slots of its own process. A request keeps its place when its actor changes owners, until
 * the next owner has recovered the actor.
 */
export type Permits = {
  listen(listener: PermitListener): void;
  /**
   * Joins the queue, unless the invocation is in it already. The request is stored before any later commit.
   * @returns whether the invocation has its permit. Otherwise `onGranted` is called later
   */
  request(request: PermitRequest): boolean;
  /**
   * Says whether the attempt of a permit with a rate may begin. This is stored before any later commit. Only such a permit
   * counts as a start when it is released, or when its owner is gone.
   */
  setUsed(name: string, key: string, isUsed: boolean): void;
  /** Begins the period for which the permit's start counts against its rate. Otherwise `release` begins it. */
  beginPeriod(name: string, key: string): void;
  /** Returns the invocation's permit, or withdraws its request. Does nothing if it has neither. */
  release(name: string, key: string): void;
  /** Must be called when `isRecovering` has become false. */
  onRecovered(): void;
};
