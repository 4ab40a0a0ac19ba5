import { Subject } from 'rxjs';
import { ERROR } from '../../../../machines/error-codes.ts';
import type { ClientRequest, ClientResponse } from '../../../../machines/maelstrom/events.ts';
import type { ErrorOutcome, ReadOutcome } from '../../../../machines/operations.ts';
import type { SettledRead, Submission } from '../../../../machines/requests/events.ts';
import type { RywOutcome, RywReadOperation } from '../../../../machines/session/operations.ts';
import { type RywReadEffect, rywReadMachine } from '../../../../machines/session/ryw-read.machine.ts';
import type { Json } from '../../../../machines/util/json.ts';
import { type ActorStep, ChartActor, createInbox, emit, listen } from '../../runtime/chart-actor.ts';
import type { Timers } from '../../runtime/ports.ts';
import { createStepper } from '../../runtime/step.ts';
import { READ_REFUSALS, type ReadObstacle } from './read-gate.ts';

/**
 * The applied index that a read is told while the node may not serve local reads (see `ReadGate`). It is below every
 * token, so the read waits, and goes to the leader if the node does not catch up in time.
 */
const BELOW_EVERY_TOKEN = -1;

const stepper = createStepper(rywReadMachine);

/**
 * The shared initial snapshot for all reads. Copying it is several times cheaper than starting the statechart each
 * time.
 */
const initialSnapshot = stepper.start({
  id: '',
  key: null,
  token: 0,
  preferFollower: false,
  sinceMs: 0,
  waitMs: 0,
  appliedIndex: 0,
  leads: false,
}).snapshot;

/**
 * A read-your-writes read. Its token is the minimum log index that the result must reflect. The token comes from the
 * request, or else from the client's session on this node.
 */
export type ReadRequest = ClientRequest & { readonly op: RywReadOperation };

/** The settings and callbacks that `Readers` needs from its replica. */
type ReadersDependencies = {
  readonly id: string;
  readonly waitMs: number;
  /** The maximum number of reads that may wait at once. Further reads are rejected. */
  readonly maxReaders: number;
  readonly timers: Timers;
  nowMs(): number;
  appliedIndex(): number;
  isLeader(): boolean;
  /** Why this node may not serve reads from its own state now; null if it may. */
  obstacle(): ReadObstacle | null;
  /**
   * Reads a key from the local state. Returns null if the data on disk is corrupt. In that case, `Readers.failAll` has
   * already sent the client an error.
   */
  serve(key: Json): ReadOutcome | null;
  /** Flushes pending responses and messages. Called after a timer has fired. */
  endTurn(): void;
};

export type ReadersEvent =
  | {
      readonly type: 'read.requested';
      readonly request: ReadRequest;
      readonly token: number;
      readonly isTokenComplete: boolean;
    }
  /** The node has applied entries, or may have become ready for local reads, so the waiting reads must be checked. */
  | { readonly type: 'state.advanced' }
  | { readonly type: 'leader.changed'; readonly leader: string | null }
  | { readonly type: 'read.settled'; readonly read: SettledRead };

export type ReadersEffect =
  /** A read has begun to wait for log entries, so the node should ask the leader to report commits without delay. */
  | { readonly type: 'commit.awaited' }
  /** A read must be forwarded to the leader. The leader's result comes back as the event `read.settled`. */
  | { readonly type: 'read.redirected'; readonly submission: Submission }
  | { readonly type: 'read.finished'; readonly response: ClientResponse };

type Reader = { readonly actor: ChartActor<typeof rywReadMachine>; readonly request: ReadRequest };

/** Manages the read-your-writes reads waiting on this node. Each read runs its own statechart until it finishes. */
export class Readers {
  readonly inbox = createInbox<ReadersEvent>((event) => this.#handleEvent(event));
  readonly outlet = new Subject<ReadersEffect>();
  readonly #deps: ReadersDependencies;
  readonly #steps: Subject<ActorStep>;
  readonly #waitingReaders = new Map<number, Reader>();
  #nextReaderNumber = 1;

  constructor(deps: ReadersDependencies, steps: Subject<ActorStep>) {
    this.#deps = deps;
    this.#steps = steps;
  }

  /** The number of reads that are waiting. */
  get size(): number {
    return this.#waitingReaders.size;
  }

  #handleEvent(event: ReadersEvent): void {
    switch (event.type) {
      case 'read.requested':
        return this.#begin(event.request, event.token, event.isTokenComplete);
      case 'state.advanced':
        return this.#advance(this.#deps.appliedIndex());
      case 'leader.changed':
        return this.#changeLeader(event.leader === this.#deps.id);
      case 'read.settled':
        return this.#settle(event.read);
    }
  }

  /**
   * Starts a read.
   * @param token the minimum log index that the result must reflect
   * @param isTokenComplete true if `token` is known to cover everything that the client has seen from this node
   */
  #begin(request: ReadRequest, token: number, isTokenComplete: boolean): void {
    const { id, waitMs, maxReaders } = this.#deps;
    const obstacle = this.#deps.obstacle();
    if (obstacle === 'notMember') return this.#refuse(request, `${id} ${READ_REFUSALS.notMember}`);
    if (this.#waitingReaders.size >= maxReaders) {
      const text = `${maxReaders} reads are waiting at this node already; try again later, or ask another node`;
      return this.#refuse(request, text);
    }
    const readerNumber = this.#nextReaderNumber;
    this.#nextReaderNumber += 1;
    const actor = new ChartActor(`ryw-read ${readerNumber}`, stepper, this.#steps);
    this.#waitingReaders.set(readerNumber, { actor, request });
    listen(actor.outlet, (effect) => this.#executeEffect(readerNumber, request, effect));
    const { key, preferFollower } = request.op;
    actor.resume(
      stepper.at(initialSnapshot, {
        id,
        key,
        token,
        preferFollower,
        sinceMs: this.#deps.nowMs(),
        waitMs,
        appliedIndex: obstacle === null ? this.#deps.appliedIndex() : BELOW_EVERY_TOKEN,
        leads: this.#deps.isLeader(),
        // If this is false, the read goes to the leader without waiting. That includes a node that is recovering its
        // log, which can take minutes.
        remembers: isTokenComplete && obstacle !== 'recovering',
        outcome: null,
        waitedMs: 0,
      }),
    );
    this.#sendEvent(readerNumber, { type: 'read.began' });
  }

  /**
   * Called when the log has been applied up to `index`. Wakes the reads that were waiting for that index or a lower
   * one.
   */
  #advance(index: number): void {
    if (this.#waitingReaders.size === 0 || this.#deps.obstacle() !== null) return;
    for (const [readerNumber, { actor }] of this.#waitingReaders) {
      if (actor.snapshot.context.token > index) continue;
      this.#sendEvent(readerNumber, { type: 'applied', index, nowMs: this.#deps.nowMs() });
    }
  }

  #changeLeader(isLeader: boolean): void {
    for (const readerNumber of [...this.#waitingReaders.keys()])
      this.#sendEvent(readerNumber, { type: 'leader.changed', leads: isLeader });
  }

  /** Completes a read that was forwarded to the leader, using the leader's result. */
  #settle({ reader, outcome, index, servedBy }: SettledRead): void {
    this.#sendEvent(reader, {
      type: 'leader.responded',
      outcome: outcome as ReadOutcome | ErrorOutcome,
      index,
      servedBy,
      nowMs: this.#deps.nowMs(),
    });
  }

  /** Fails all waiting reads, with `text` as the error message. */
  failAll(text: string): void {
    for (const { request } of this.#waitingReaders.values()) this.#refuse(request, text);
    this.endAll();
  }

  /** Ends all waiting reads. Called when the node shuts down and will apply no more log entries. */
  endAll(): void {
    for (const readerNumber of [...this.#waitingReaders.keys()])
      this.#sendEvent(readerNumber, { type: 'input.ended' });
  }

  #sendEvent(
    readerNumber: number,
    event: Parameters<ChartActor<typeof rywReadMachine>['inbox']['next']>[0],
  ): void {
    const reader = this.#waitingReaders.get(readerNumber);
    if (reader === undefined) return;
    emit(reader.actor.inbox, event);
    this.#removeIfDone(readerNumber);
  }

  #removeIfDone(readerNumber: number): void {
    if (this.#waitingReaders.get(readerNumber)?.actor.snapshot.status === 'done')
      this.#waitingReaders.delete(readerNumber);
  }

  #executeEffect(readerNumber: number, request: ReadRequest, effect: RywReadEffect): void {
    const { id, timers } = this.#deps;
    const timerName = `ryw-read ${readerNumber}`;
    switch (effect.type) {
      case 'timer.set':
        emit(this.outlet, { type: 'commit.awaited' });
        return timers.set(timerName, effect.ms, () => {
          this.#sendEvent(readerNumber, { type: 'wait.timeout' });
          this.#deps.endTurn();
        });
      case 'timer.clear':
        return timers.clear(timerName);
      case 'serve': {
        const index = this.#deps.appliedIndex();
        const value = this.#deps.serve(effect.key);
        if (value === null) return;
        const fields = {
          type: 'ryw_read_ok',
          servedBy: id,
          index,
          waitedMs: effect.waitedMs,
          reason: null,
        } as const;
        return this.#respond(request, { ...(value as Omit<ReadOutcome, 'type'>), ...fields });
      }
      case 'redirect': {
        const { key, minIndex, sinceMs } = effect;
        const { client, msgId, bytes } = request;
        const query = { op: { type: 'read', key }, kind: 'query' } as const;
        const submission = { client, msgId, bytes, ...query, reader: readerNumber, sinceMs, minIndex };
        return emit(this.outlet, { type: 'read.redirected', submission });
      }
      case 'respond':
        return this.#respond(request, effect.outcome);
    }
  }

  #refuse(request: ReadRequest, text: string): void {
    this.#respond(request, { type: 'error', code: ERROR.temporarilyUnavailable, text });
  }

  #respond({ client, msgId }: ReadRequest, outcome: RywOutcome | ErrorOutcome): void {
    const index = outcome.type === 'ryw_read_ok' ? outcome.index : null;
    emit(this.outlet, { type: 'read.finished', response: { client, msgId, outcome, index } });
  }
}
