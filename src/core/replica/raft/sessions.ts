import { LRUCache } from 'lru-cache';
import type { Subject } from 'rxjs';
import type { SnapshotFrom } from 'xstate';
import { type SessionEvent, sessionMachine } from '../../../../machines/session/session.machine.ts';
import { type ActorStep, createInbox, emit, listen, VirtualActors } from '../../runtime/chart-actor.ts';
import { createStepper } from '../../runtime/step.ts';
import type { Respond } from './requests.ts';

const sessionStepper = createStepper(sessionMachine);
const freshSnapshot = sessionStepper.start(undefined).snapshot;
const trackingSnapshot: SnapshotFrom<typeof sessionMachine> = sessionStepper.machine.resolveState({
  value: 'tracking',
  context: freshSnapshot.context,
});

/**
 * The maximum length of a client name. A client with a longer name gets no session, so that each session uses a bounded
 * amount of memory.
 */
const MAX_NAME_LENGTH = 256;

/**
 * Tracks, for each client, the highest log index that this node has returned to it. The number of sessions is bounded,
 * and the least recently used session is evicted first.
 *
 * An evicted client still reads its own writes, because an unknown client is assumed to have seen the highest index of
 * any evicted session. At worst, its reads wait longer than necessary.
 */
export class Sessions {
  /** Receives the responses that are about to be sent to clients, and records their log indexes in the sessions. */
  readonly inbox = createInbox<Respond>(({ responses }) => {
    for (const { client, index } of responses) if (index !== null) this.recordShownIndex(client, index);
  });
  readonly actors: VirtualActors<
    typeof sessionMachine,
    { readonly client: string; readonly event: SessionEvent }
  >;
  readonly #capacity: number;
  /** Maps each client name to the highest index returned to that client. Only a response counts as a use. */
  readonly #shownIndexByClient: LRUCache<string, number>;
  #highestEvictedIndex = 0;

  /**
   * @param capacity the maximum number of sessions; with 0, all clients share a single index
   * @param steps receives every statechart transition, for tracing
   */
  constructor(capacity: number, steps?: Subject<ActorStep>) {
    this.#capacity = capacity;
    this.#shownIndexByClient = new LRUCache({
      // With `max`, the cache would allocate its whole capacity at once.
      maxSize: Math.max(1, capacity),
      sizeCalculation: () => 1,
      dispose: (index, _client, reason) => {
        if (reason === 'evict') this.#highestEvictedIndex = Math.max(this.#highestEvictedIndex, index);
      },
    });
    this.actors = new VirtualActors(
      sessionStepper,
      { name: ({ client }) => `session ${client}`, load: ({ client }) => this.#loadSnapshot(client) },
      steps,
    );
    listen(this.actors.outlet, ({ cause, effect }) =>
      this.#shownIndexByClient.set(cause.client, effect.index),
    );
  }

  /** The number of client sessions currently stored. */
  get size(): number {
    return this.#shownIndexByClient.size;
  }

  /** Reports whether this node has a session for the client. */
  hasSession(client: string): boolean {
    return this.#shownIndexByClient.has(client);
  }

  /** Returns the minimum log index that a read by this client must reflect. */
  tokenOf(client: string): number {
    return this.#shownIndexByClient.peek(client) ?? this.#highestEvictedIndex;
  }

  /** Records that the client is being sent a response that reflects log index `index`. */
  recordShownIndex(client: string, index: number): void {
    if (this.#capacity === 0 || client.length > MAX_NAME_LENGTH) {
      this.#highestEvictedIndex = Math.max(this.#highestEvictedIndex, index);
      return;
    }
    // A new session starts at the highest index of any evicted session, because this client may have been evicted earlier.
    this.#shownIndexByClient.set(client, this.tokenOf(client));
    const event: SessionEvent = { type: 'index.shown', index };
    emit(this.actors.inbox, { client, event });
  }

  #loadSnapshot(client: string): typeof trackingSnapshot {
    const lastSeenIndex = this.tokenOf(client);
    return lastSeenIndex === 0
      ? freshSnapshot
      : sessionStepper.at(trackingSnapshot, { lastSeenIndex, clock: null });
  }
}
