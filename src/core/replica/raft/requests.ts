import { Subject } from 'rxjs';
import type { SnapshotFrom } from 'xstate';
import type { EventOf } from '../../../../machines/chart.ts';
import { ERROR } from '../../../../machines/error-codes.ts';
import type { ClientResponse } from '../../../../machines/maelstrom/events.ts';
import type { Opaque } from '../../../../machines/operations.ts';
import type {
  AdminRequest,
  Entry,
  ForwardedOutcome,
  ForwardRequest,
  ForwardResponse,
  MessageBody,
  PeerMessage,
  RaftEffect,
} from '../../../../machines/raft/events.ts';
import { DEFAULT_LIMITS as RAFT_DEFAULTS } from '../../../../machines/raft/settings.ts';
import {
  createRequestContext,
  findRequestsOverLimit,
  groupRequests,
  type RequestContext,
} from '../../../../machines/requests/context.ts';
import type { RequestEvent, Result, SettledRead, Submission } from '../../../../machines/requests/events.ts';
import { outcomeMessages, requestMessages } from '../../../../machines/requests/forwarding.ts';
import { requestMachine } from '../../../../machines/requests/request.machine.ts';
import { sortOutcomes, transfersTo } from '../../../../machines/requests/responses.ts';
import { type ActorStep, createInbox, emit } from '../../runtime/chart-actor.ts';
import { createStepper } from '../../runtime/step.ts';
import { Incarnation } from './incarnation.ts';
import { LeaderLink, type LeaderLinkSettings, largeRequestBytes } from './leader-link.ts';

type RequestSnapshot = SnapshotFrom<typeof requestMachine>;

const stepper = createStepper(requestMachine);
/** The shared initial snapshot for all requests. Copying it is several times cheaper than starting the statechart. */
const initialSnapshot = stepper.start({
  first: 1,
  requests: [
    {
      client: '',
      msgId: null,
      op: { type: '' },
      kind: 'query',
      bytes: 0,
      reader: null,
      sinceMs: 0,
      minIndex: 0,
    },
  ],
}).snapshot;

export type RequestsSettings = LeaderLinkSettings & {
  readonly id: string;
  /** A number that identifies this run of the node. It must differ on every restart. */
  readonly incarnation: number;
  /** A request times out if it has no result this long after its arrival. */
  readonly deadlineMs: number;
  /** The maximum number of pending requests. Further requests are rejected. */
  readonly maxOpen: number;
  /** The maximum total size of pending large requests. Further large requests are rejected. */
  readonly maxOpenBytes: number;
  /** The size limit for one message of forwarded requests or results. A single larger one is sent by itself. */
  readonly maxMessageBytes: number;
};

/**
 * The part of a large request's deadline that is reserved for the leader. If less than this is left and the request
 * still waits to be forwarded, the node rejects it.
 */
const LEADER_MARGIN_MS = 180;

/** The default `RequestsSettings`. The deadline is just below the one second that a Maelstrom client waits. */
const DEFAULT_LIMITS = {
  deadlineMs: 880,
  retryMs: 300,
  maxForwardedBytes: 512 * 1024,
  maxOpen: 10_000,
  maxOpenBytes: 64 * 1024 * 1024,
  maxMessageBytes: 256 * 1024,
} as const;

/**
 * The deadline of a request: 2.2 election timeouts, and at least the default. A network that needs a longer election
 * timeout also needs longer for the four message delays of a forwarded write.
 */
export function requestDeadlineMs(electionTimeoutMs: number = RAFT_DEFAULTS.electionTimeoutMs): number {
  return Math.max(DEFAULT_LIMITS.deadlineMs, Math.round(2.2 * electionTimeoutMs));
}

/** The callbacks that `Requests` needs from its replica. */
type RequestsDependencies = {
  nowMs(): number;
  /** Schedules a call to `checkDeadlines` in `ms` milliseconds, replacing any call scheduled earlier. */
  setTimer(ms: number): void;
  /** Returns the approximate size of an outcome in bytes, for splitting results into messages. */
  readonly sizeOf: (outcome: Opaque) => number;
};

export type RequestsEvent =
  | { readonly type: 'submit'; readonly submissions: readonly Submission[] }
  | { readonly type: 'results.ready'; readonly results: readonly Result[] }
  | { readonly type: 'incarnation.applied'; readonly incarnation: number | null; readonly index: number }
  | EventOf<PeerMessage, 'forward.response' | 'forward.refusal'>
  | EventOf<RaftEffect, 'request.settled' | 'leader.changed'>;

export type Respond = { readonly type: 'respond'; readonly responses: readonly ClientResponse[] };

export type RequestsEffect =
  | Respond
  /** A message to send: requests for the leader, which may be this node, or the leader's results for a follower. */
  | {
      readonly type: 'forward';
      readonly to: string;
      readonly message: MessageBody<ForwardRequest | AdminRequest | ForwardResponse>;
    }
  /** The leader's result for a read-your-writes read that was redirected to it. */
  | { readonly type: 'read.settled'; readonly read: SettledRead };

/**
 * Tracks this node's pending client requests and forwards them to the leader. It forwards them again if the leader
 * changes or a message is lost. Retries are safe, because the state machine skips duplicates (Raft thesis, section
 * 6.3).
 *
 * Large requests are throttled by `LeaderLink`. Small requests of one kind that arrive together form a batch, which
 * shares one `request` statechart.
 */
export class Requests {
  readonly inbox = createInbox<RequestsEvent>((event) => this.#handleEvent(event, this.#deps.nowMs()));
  readonly outlet = new Subject<RequestsEffect>();
  readonly #deps: RequestsDependencies;
  readonly #settings: RequestsSettings;
  readonly #steps: Subject<ActorStep> | undefined;
  /** One statechart snapshot for each batch that still has pending requests, ordered by request number. */
  #pendingBatches: readonly RequestSnapshot[] = [];
  #nextRequestNumber = 1;
  /** The total size in bytes of all pending large requests. */
  #pendingLargeBytes = 0;
  #leader: string | null = null;
  readonly #leaderLink: LeaderLink;
  /** The current leader's term or, if there is no leader, the latest known term. */
  #term = 0;
  readonly #incarnation: Incarnation;
  /** The time at which the timer will fire; null if it is not set. */
  #timerDueMs: number | null = null;
  /** This field and the next three buffer the effects emitted by the request statecharts until they are executed. */
  #bufferedResponses: (readonly ClientResponse[])[] = [];
  #settledReads: SettledRead[] = [];
  #batchesToForward: RequestContext[] = [];
  #postponedReads: Submission[] = [];

  /** @param steps receives every statechart transition, for tracing */
  constructor(
    deps: RequestsDependencies,
    settings: Pick<RequestsSettings, 'id' | 'incarnation'> & Partial<RequestsSettings>,
    steps?: Subject<ActorStep>,
  ) {
    this.#deps = deps;
    const { deadlineMs = DEFAULT_LIMITS.deadlineMs } = settings;
    this.#settings = { ...DEFAULT_LIMITS, maxWaitMs: deadlineMs - LEADER_MARGIN_MS, ...settings };
    this.#incarnation = new Incarnation(settings.incarnation);
    this.#leaderLink = new LeaderLink(this.#settings);
    this.#steps = steps;
  }

  /** The time after which a request without a result times out. */
  get deadlineMs(): number {
    return this.#settings.deadlineMs;
  }

  /** The number of requests that are still waiting for a response. */
  get size(): number {
    return this.#pendingBatches.reduce((sum, { context }) => sum + context.open, 0);
  }

  #handleEvent(event: RequestsEvent, nowMs: number): void {
    switch (event.type) {
      case 'submit':
        return this.#submit(event.submissions, nowMs);
      case 'results.ready':
        return this.#handleResults(event.results, nowMs);
      case 'request.settled':
        return this.#handleResults([event], nowMs);
      case 'forward.response':
        return this.#handleResponse(event, nowMs);
      case 'forward.refusal':
      case 'incarnation.applied':
        return this.#followIncarnation(event.incarnation, event.index, nowMs);
      case 'leader.changed':
        return this.#changeLeader(event.leader, event.term, nowMs);
    }
  }

  /** Accepts a batch of client requests, and forwards them if a leader is known. */
  #submit(requests: readonly Submission[], nowMs: number): void {
    const { maxOpen, maxOpenBytes } = this.#settings;
    const refused = findRequestsOverLimit(
      requests,
      maxOpen - this.size,
      maxOpenBytes - this.#pendingLargeBytes,
    );
    const accepted = refused.size === 0 ? requests : requests.filter((request) => !refused.has(request));
    const startedBatches = groupRequests(accepted).map((group) => this.#startBatch(group));
    const newBatches =
      this.#leader === null
        ? startedBatches
        : startedBatches.map((snapshot) =>
            largeRequestBytes(snapshot.context) > 0
              ? snapshot
              : this.#step(snapshot, { type: 'forward.due', nowMs }),
          );
    this.#pendingBatches =
      this.#pendingBatches.length === 0 ? newBatches : this.#pendingBatches.concat(newBatches);
    for (const group of groupRequests([...refused]))
      this.#step(this.#startBatch(group), this.#createQueueFullEvent());
    this.#forwardLargeRequests(nowMs);
    this.#setTimer(newBatches, nowMs);
    this.#executeEffects();
  }

  #createQueueFullEvent(): RequestEvent {
    const text = 'too many requests are waiting at this node; try again later, or ask another node';
    return { type: 'queue.full', text };
  }

  /** Records a leader change, and forwards all pending requests to the new leader if there is one. */
  #changeLeader(leader: string | null, term: number, nowMs: number): void {
    this.#leader = leader;
    this.#term = term;
    if (leader === null) return;
    this.#leaderLink.resetForNewLeader(nowMs);
    // Any pending request to transfer leadership to the new leader has now succeeded.
    this.#stepAll((context) => {
      const outcomes = transfersTo(leader, context);
      return outcomes.length === 0 ? null : { type: 'outcomes.received', outcomes, servedBy: leader };
    });
    this.#stepAll((context) => (largeRequestBytes(context) > 0 ? null : { type: 'forward.due', nowMs }));
    this.#forwardLargeRequests(nowMs);
    this.#executeEffects();
  }

  /**
   * Records that `appliedIncarnation` is the incarnation (run) of this node that last had a request applied, as of log
   * index `index`. If this process does not know that incarnation, it starts a new one and forwards all pending writes
   * again.
   */
  #followIncarnation(appliedIncarnation: number | null, index: number, nowMs: number): void {
    const isNewIncarnation = this.#incarnation.observeApplied(appliedIncarnation, index);
    if (!isNewIncarnation || this.#leader === null || this.#pendingBatches.length === 0) return;
    this.#leaderLink.resetForNewLeader(nowMs);
    this.#stepAll((context) => {
      return context.kind === 'write' && largeRequestBytes(context) === 0
        ? { type: 'forward.due', nowMs }
        : null;
    });
    this.#forwardLargeRequests(nowMs);
    this.#executeEffects();
  }

  /**
   * Handles the results of operations executed on this node. Results of the node's own requests go to its clients. If
   * this node is the leader, it sends the other results to the nodes that forwarded the requests.
   */
  #handleResults(results: readonly Result[], nowMs: number): void {
    const { id, maxMessageBytes } = this.#settings;
    const isOwn = ({ origin }: Result) =>
      origin.node === id && this.#incarnation.includes(origin.incarnation);
    const ownResults = results.every(isOwn) ? results : results.filter(isOwn);
    this.#deliverOutcomes(ownResults, id, nowMs);
    if (this.#leader !== id || ownResults.length === results.length) return;
    const forwardedResults = results.filter(({ origin }) => origin.node !== id);
    const messages = outcomeMessages(forwardedResults, this.#term, maxMessageBytes, this.#deps.sizeOf);
    for (const { to, message } of messages) emit(this.outlet, { type: 'forward', to, message });
  }

  /** Handles the leader's response to forwarded requests. Ignores responses meant for an earlier run of this node. */
  #handleResponse({ from, term, incarnation, outcomes }: ForwardResponse, nowMs: number): void {
    if (!this.#incarnation.includes(incarnation)) return;
    // Ignore "temporarily unavailable" errors from an old leader. They are not in the log, so a newer leader may still
    // apply the request.
    const isBinding = ({ outcome }: ForwardedOutcome) =>
      outcome.type !== 'error' || outcome.code !== ERROR.temporarilyUnavailable;
    this.#deliverOutcomes(term >= this.#term ? outcomes : outcomes.filter(isBinding), from, nowMs);
  }

  /**
   * Times out requests that are past their deadline, and forwards lost requests again.
   * @param hint a possible cause, appended to the timeout error message
   * @param currentEntry the entry that this node has begun to apply. Its request gets a result, however long that takes
   */
  checkDeadlines(nowMs: number, hint = '', currentEntry: Entry | null = null): void {
    const { deadlineMs } = this.#settings;
    const leader = this.#leader;
    const problem = leader === null ? 'no leader was found' : `the leader ${leader} did not confirm it`;
    const text = `${problem} within ${deadlineMs} ms${hint}`;
    this.#timerDueMs = null;
    this.#stepAll((context) => {
      if (currentEntry !== null && this.#hasProposed(context, currentEntry)) return null;
      if (context.sinceMs + deadlineMs <= nowMs) return { type: 'deadline.passed', text };
      const isDue = leader !== null && this.#leaderLink.seemsLost(context, nowMs);
      return isDue ? { type: 'forward.due', nowMs } : null;
    });
    this.#forwardLargeRequests(nowMs);
    this.#setTimer(this.#pendingBatches, nowMs);
    this.#executeEffects();
  }

  #hasProposed({ first, requests }: RequestContext, { origin, number }: Entry): boolean {
    const isOwn = origin?.node === this.#settings.id && this.#incarnation.includes(origin.incarnation);
    return isOwn && number >= first && number < first + requests.length;
  }

  /** Fails all pending requests because this node has stopped. `text` is the error message. */
  fail(text: string): void {
    this.#stepAll(() => ({ type: 'node.failed', text }));
    this.#executeEffects();
  }

  /** Forwards queued large requests in order, until the limit on bytes in flight is reached. */
  #forwardLargeRequests(nowMs: number): void {
    if (this.#pendingLargeBytes === 0 || this.#leader === null) return;
    let hasCapacity = true;
    this.#stepAll((context) => {
      if (!hasCapacity || largeRequestBytes(context) === 0 || this.#leaderLink.wasForwarded(context))
        return null;
      if (context.forwardedMs === null && this.#leaderLink.hasWaitedTooLong(context, nowMs))
        return this.#createQueueFullEvent();
      hasCapacity = this.#leaderLink.reserveBytes(context, nowMs);
      return hasCapacity ? { type: 'forward.due', nowMs } : null;
    });
  }

  #deliverOutcomes(unorderedOutcomes: readonly ForwardedOutcome[], servedBy: string, nowMs: number): void {
    this.#leaderLink.recordResponse(unorderedOutcomes, nowMs);
    if (this.#pendingBatches.length === 0) return;
    const outcomes = sortOutcomes(unorderedOutcomes);
    let outcomeIndex = 0;
    this.#stepAll((context) => {
      const { first, requests } = context;
      const endNumber = first + requests.length;
      while (outcomeIndex < outcomes.length && outcomes[outcomeIndex]!.number < first) outcomeIndex += 1;
      const startIndex = outcomeIndex;
      while (outcomeIndex < outcomes.length && outcomes[outcomeIndex]!.number < endNumber) outcomeIndex += 1;
      if (startIndex === outcomeIndex) return null;
      this.#leaderLink.recordCompletion(context);
      const batchOutcomes =
        outcomeIndex - startIndex === outcomes.length ? outcomes : outcomes.slice(startIndex, outcomeIndex);
      return { type: 'outcomes.received', outcomes: batchOutcomes, servedBy };
    });
    if (this.#postponedReads.length > 0) {
      this.#pendingBatches = this.#pendingBatches.concat(
        this.#postponedReads.map((read) => this.#startBatch([read])),
      );
      this.#postponedReads = [];
    }
    this.#forwardLargeRequests(nowMs);
    this.#executeEffects();
  }

  /** Gives each request of a batch a sequence number, and creates the statechart that tracks the batch. */
  #startBatch(requests: readonly Submission[]): RequestSnapshot {
    const input = { first: this.#nextRequestNumber, requests };
    this.#nextRequestNumber += requests.length;
    const snapshot = stepper.at(initialSnapshot, createRequestContext({ input }));
    this.#pendingLargeBytes += largeRequestBytes(snapshot.context);
    this.#traceStep({ type: 'started' }, null, snapshot, []);
    return snapshot;
  }

  /** Sends each pending batch the event that `eventFor` returns for it, if any, and drops the batches that finish. */
  #stepAll(eventFor: (context: RequestContext) => RequestEvent | null): void {
    const pendingBatches: RequestSnapshot[] = [];
    for (const before of this.#pendingBatches) {
      const event = eventFor(before.context);
      const after = event === null ? before : this.#step(before, event);
      if (after.status === 'active') pendingBatches.push(after);
    }
    this.#pendingBatches = pendingBatches;
  }

  #step(before: RequestSnapshot, event: RequestEvent): RequestSnapshot {
    const { snapshot, effects } = stepper.step(before, event);
    this.#traceStep(event, before, snapshot, effects);
    if (snapshot.status !== 'active') this.#pendingLargeBytes -= largeRequestBytes(before.context);
    for (const effect of effects) {
      if (effect.type === 'forward') this.#batchesToForward.push(snapshot.context);
      else if (effect.type === 'respond') this.#bufferedResponses.push(effect.responses);
      else if (effect.type === 'reads.postponed') this.#postponedReads.push(...effect.reads);
      else this.#settledReads.push(...effect.reads);
    }
    return snapshot;
  }

  /** Executes the buffered effects of all request statecharts. Their receivers may re-enter this class. */
  #executeEffects(): void {
    const leader = this.#leader;
    const [responses, reads, messages] = [this.#bufferedResponses, this.#settledReads, this.#takeMessages()];
    if (responses.length > 0) this.#bufferedResponses = [];
    if (reads.length > 0) this.#settledReads = [];
    for (const read of reads) emit(this.outlet, { type: 'read.settled', read });
    const [first, ...otherResponses] = responses;
    if (first !== undefined)
      emit(this.outlet, {
        type: 'respond',
        responses: otherResponses.length === 0 ? first : responses.flat(),
      });
    if (leader !== null)
      for (const message of messages) emit(this.outlet, { type: 'forward', to: leader, message });
  }

  /** Builds the messages that carry the buffered requests to the leader, and clears the buffer. */
  #takeMessages(): ReturnType<typeof requestMessages> {
    if (this.#batchesToForward.length === 0) return [];
    // Send small requests first, so that they do not wait behind large ones.
    const isSmall = (context: RequestContext) => largeRequestBytes(context) === 0;
    const [small, large] = [
      this.#batchesToForward.filter(isSmall),
      this.#batchesToForward.filter((batch) => !isSmall(batch)),
    ];
    this.#batchesToForward = [];
    const { id, maxMessageBytes, incarnation } = this.#settings;
    // Compute `floor`: all requests numbered below it are finished and will never be forwarded again.
    const oldestBatch = this.#pendingBatches[0]?.context;
    const floor =
      oldestBatch === undefined
        ? this.#nextRequestNumber
        : oldestBatch.first + oldestBatch.requests.findIndex((request) => request !== null);
    const origin = this.#incarnation.createOrigin(id, floor);
    return [small, large].flatMap((batches) =>
      requestMessages(batches, this.#term, origin, maxMessageBytes, incarnation),
    );
  }

  /** Sets the timer for the next deadline or retry of these requests, unless it is already set to fire sooner. */
  #setTimer(snapshots: readonly RequestSnapshot[], nowMs: number): void {
    if (snapshots.length === 0) return;
    const { deadlineMs, retryMs } = this.#settings;
    const sinceMs = snapshots.reduce((first, { context }) => Math.min(first, context.sinceMs), nowMs);
    const ms = Math.max(1, Math.min(retryMs, sinceMs + deadlineMs - nowMs));
    if (this.#timerDueMs !== null && this.#timerDueMs <= nowMs + ms) return;
    this.#timerDueMs = nowMs + ms;
    this.#deps.setTimer(ms);
  }

  #traceStep(
    event: ActorStep['event'],
    before: RequestSnapshot | null,
    snapshot: RequestSnapshot,
    effects: ActorStep['effects'],
  ): void {
    if (!this.#steps?.observed) return;
    const actor = `request ${snapshot.context.first}`;
    emit(this.#steps, { actor, chart: stepper.machine.id, event, before, snapshot, effects });
  }
}
