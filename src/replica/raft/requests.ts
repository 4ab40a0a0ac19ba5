import type { Subject } from 'rxjs';
import type { SnapshotFrom } from 'xstate';
import type { ClientResponse } from '../../../machines/maelstrom/events.ts';
import { ERROR, type ForwardedOutcome } from '../../../machines/operations.ts';
import type {
  AdminRequest,
  Entry,
  ForwardRequest,
  ForwardResponse,
  MessageBody,
} from '../../../machines/raft/events.ts';
import {
  beyondLimits,
  createRequestContext,
  groupsOf,
  type RequestContext,
} from '../../../machines/requests/context.ts';
import type { RequestEvent, Result, SettledRead, Submission } from '../../../machines/requests/events.ts';
import { outcomeMessages, requestMessages } from '../../../machines/requests/forwarding.ts';
import { requestMachine } from '../../../machines/requests/request.machine.ts';
import { inOrder, transfersTo } from '../../../machines/requests/responses.ts';
import { type ActorStep, emit } from '../../runtime/chart-actor.ts';
import { createStepper } from '../../runtime/step.ts';
import { Incarnation } from './incarnation.ts';
import { LeaderLink, type LeaderLinkSettings, largeBytes } from './leader-link.ts';

type Snapshot = SnapshotFrom<typeof requestMachine>;

const stepper = createStepper(requestMachine);
/** The shared initial snapshot for all requests. Copying it is several times cheaper than starting the statechart. */
const arrived = stepper.start({
  first: 1,
  requests: [
    {
      client: '',
      msgId: null,
      op: { type: 'read', key: null },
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

const LIMITS = {
  deadlineMs: 880,
  retryMs: 300,
  maxWaitMs: 700,
  maxForwardedBytes: 512 * 1024,
  maxOpen: 10_000,
  maxOpenBytes: 64 * 1024 * 1024,
  maxMessageBytes: 256 * 1024,
} as const;

/** The callbacks that `Requests` needs from its replica. */
export type RequestsHost = {
  /** Schedules a call to `checkTimes` in `ms` milliseconds, replacing any call scheduled earlier. */
  setTimer(ms: number): void;
  respond(responses: readonly ClientResponse[]): void;
  /** Delivers the leader's result for a read-your-writes read that was redirected to the leader. */
  settleRead(read: SettledRead): void;
  /** Sends a message to a node, which may be this one. */
  send(to: string, message: MessageBody<ForwardRequest | AdminRequest | ForwardResponse>): void;
};

/**
 * Tracks this node's pending client requests and forwards them to the leader. It forwards them again if the leader
 * changes or a message is lost. Retries are safe, because the state machine skips duplicates (Raft thesis, section
 * 6.3).
 *
 * Large requests are throttled by `LeaderLink`. Small requests of one kind that arrive together form a batch, which
 * shares one `request` statechart.
 */
export class Requests {
  readonly #host: RequestsHost;
  readonly #settings: RequestsSettings;
  readonly #steps: Subject<ActorStep> | undefined;
  /** One statechart snapshot for each batch that still has pending requests, ordered by request number. */
  #open: readonly Snapshot[] = [];
  #nextNumber = 1;
  /** The total size in bytes of all pending large requests. */
  #largeBytes = 0;
  #leader: string | null = null;
  readonly #link: LeaderLink;
  /** The current leader's term or, if there is no leader, the latest known term. */
  #term = 0;
  readonly #incarnation: Incarnation;
  /** The time at which the timer will fire; null if it is not set. */
  #timeoutMs: number | null = null;
  /** This field and the next three buffer the effects emitted by the request statecharts until they are executed. */
  #responses: (readonly ClientResponse[])[] = [];
  #reads: SettledRead[] = [];
  #forwards: RequestContext[] = [];
  #postponed: Submission[] = [];

  /** @param steps receives every statechart transition, for tracing */
  constructor(
    host: RequestsHost,
    settings: Pick<RequestsSettings, 'id' | 'incarnation'> & Partial<RequestsSettings>,
    steps?: Subject<ActorStep>,
  ) {
    this.#host = host;
    this.#settings = { ...LIMITS, ...settings };
    this.#incarnation = new Incarnation(settings.incarnation);
    this.#link = new LeaderLink(this.#settings);
    this.#steps = steps;
  }

  /** The time after which a request without a result times out. */
  get deadlineMs(): number {
    return this.#settings.deadlineMs;
  }

  /** The number of requests that are still waiting for a response. */
  get size(): number {
    return this.#open.reduce((sum, { context }) => sum + context.open, 0);
  }

  /** Accepts a batch of client requests, and forwards them if a leader is known. */
  submit(requests: readonly Submission[], nowMs: number): void {
    const { maxOpen, maxOpenBytes } = this.#settings;
    const refused = beyondLimits(requests, maxOpen - this.size, maxOpenBytes - this.#largeBytes);
    const accepted = refused.size === 0 ? requests : requests.filter((request) => !refused.has(request));
    const started = groupsOf(accepted).map((group) => this.#start(group));
    const forwarded =
      this.#leader === null
        ? started
        : started.map((snapshot) =>
            largeBytes(snapshot.context) > 0
              ? snapshot
              : this.#step(snapshot, { type: 'forward.due', nowMs }),
          );
    this.#open = this.#open.length === 0 ? forwarded : this.#open.concat(forwarded);
    for (const group of groupsOf([...refused])) this.#step(this.#start(group), this.#queueFull());
    this.#forwardLarge(nowMs);
    this.#setTimer(forwarded, nowMs);
    this.#carryOut();
  }

  #queueFull(): RequestEvent {
    const text = 'too many requests are waiting at this node; try again later, or ask another node';
    return { type: 'queue.full', text };
  }

  /** Records a leader change, and forwards all pending requests to the new leader if there is one. */
  changeLeader(leader: string | null, term: number, nowMs: number): void {
    this.#leader = leader;
    this.#term = term;
    if (leader === null) return;
    this.#link.change(nowMs);
    // Any pending request to transfer leadership to the new leader has now succeeded.
    this.#stepAll((context) => {
      const outcomes = transfersTo(leader, context);
      return outcomes.length === 0 ? null : { type: 'outcomes.received', outcomes, servedBy: leader };
    });
    this.#stepAll((context) => (largeBytes(context) > 0 ? null : { type: 'forward.due', nowMs }));
    this.#forwardLarge(nowMs);
    this.#carryOut();
  }

  /**
   * Records that `latest` is the incarnation (run) of this node that last had a request applied, as of log index
   * `index`. If this process does not know that incarnation, it starts a new one and forwards all pending writes again.
   */
  followIncarnation(latest: number | null, index: number, nowMs: number): void {
    const isNew = this.#incarnation.follow(latest, index);
    if (!isNew || this.#leader === null || this.#open.length === 0) return;
    this.#link.change(nowMs);
    this.#stepAll((context) => {
      return context.kind === 'write' && largeBytes(context) === 0 ? { type: 'forward.due', nowMs } : null;
    });
    this.#forwardLarge(nowMs);
    this.#carryOut();
  }

  /**
   * Handles the results of operations executed on this node. Results of the node's own requests go to its clients. If
   * this node is the leader, it sends the other results to the nodes that forwarded the requests.
   */
  takeResults(results: readonly Result[], nowMs: number): void {
    const { id, maxMessageBytes } = this.#settings;
    const isOwn = ({ origin }: Result) =>
      origin.node === id && this.#incarnation.includes(origin.incarnation);
    const own = results.every(isOwn) ? results : results.filter(isOwn);
    this.#settle(own, id, nowMs);
    if (this.#leader !== id || own.length === results.length) return;
    const others = results.filter(({ origin }) => origin.node !== id);
    for (const { to, message } of outcomeMessages(others, this.#term, maxMessageBytes)) {
      this.#host.send(to, message);
    }
  }

  /** Handles the leader's response to forwarded requests. Ignores responses meant for an earlier run of this node. */
  takeResponse({ from, term, incarnation, outcomes }: ForwardResponse, nowMs: number): void {
    if (!this.#incarnation.includes(incarnation)) return;
    // Ignore "temporarily unavailable" errors from an old leader. They are not in the log, so a newer leader may still
    // apply the request.
    const isBinding = ({ outcome }: ForwardedOutcome) =>
      outcome.type !== 'error' || outcome.code !== ERROR.temporarilyUnavailable;
    this.#settle(term >= this.#term ? outcomes : outcomes.filter(isBinding), from, nowMs);
  }

  /**
   * Times out requests that are past their deadline, and forwards lost requests again.
   * @param hint a possible cause, appended to the timeout error message
   * @param applying the entry that this node has begun to apply. Its request gets a result, however long that takes
   */
  checkTimes(nowMs: number, hint = '', applying: Entry | null = null): void {
    const { deadlineMs } = this.#settings;
    const leader = this.#leader;
    const who = leader === null ? 'no leader was found' : `the leader ${leader} did not confirm it`;
    const text = `${who} within ${deadlineMs} ms${hint}`;
    this.#timeoutMs = null;
    this.#stepAll((context) => {
      if (applying !== null && this.#hasProposed(context, applying)) return null;
      if (context.sinceMs + deadlineMs <= nowMs) return { type: 'deadline.passed', text };
      const isDue = leader !== null && this.#link.hasLost(context, nowMs);
      return isDue ? { type: 'forward.due', nowMs } : null;
    });
    this.#forwardLarge(nowMs);
    this.#setTimer(this.#open, nowMs);
    this.#carryOut();
  }

  #hasProposed({ first, requests }: RequestContext, { origin, number }: Entry): boolean {
    const isOwn = origin?.node === this.#settings.id && this.#incarnation.includes(origin.incarnation);
    return isOwn && number >= first && number < first + requests.length;
  }

  /** Fails all pending requests because this node has stopped. `text` is the error message. */
  fail(text: string): void {
    this.#stepAll(() => ({ type: 'node.failed', text }));
    this.#carryOut();
  }

  /** Forwards queued large requests in order, until the limit on bytes in flight is reached. */
  #forwardLarge(nowMs: number): void {
    if (this.#largeBytes === 0 || this.#leader === null) return;
    let hasCapacity = true;
    this.#stepAll((context) => {
      if (!hasCapacity || largeBytes(context) === 0 || this.#link.wasForwarded(context)) return null;
      if (context.forwardedMs === null && this.#link.isTooLate(context, nowMs)) return this.#queueFull();
      hasCapacity = this.#link.reserveBytes(context, nowMs);
      return hasCapacity ? { type: 'forward.due', nowMs } : null;
    });
  }

  #settle(unordered: readonly ForwardedOutcome[], servedBy: string, nowMs: number): void {
    this.#link.takeResponse(unordered, nowMs);
    if (this.#open.length === 0) return;
    const outcomes = inOrder(unordered);
    let next = 0;
    this.#stepAll((context) => {
      const { first, requests } = context;
      const end = first + requests.length;
      while (next < outcomes.length && (outcomes[next] as ForwardedOutcome).number < first) next += 1;
      const from = next;
      while (next < outcomes.length && (outcomes[next] as ForwardedOutcome).number < end) next += 1;
      if (from === next) return null;
      this.#link.noteResponse(context);
      const own = next - from === outcomes.length ? outcomes : outcomes.slice(from, next);
      return { type: 'outcomes.received', outcomes: own, servedBy };
    });
    if (this.#postponed.length > 0) {
      this.#open = this.#open.concat(this.#postponed.map((read) => this.#start([read])));
      this.#postponed = [];
    }
    this.#forwardLarge(nowMs);
    this.#carryOut();
  }

  /** Gives each request of a batch a sequence number, and creates the statechart that tracks the batch. */
  #start(requests: readonly Submission[]): Snapshot {
    const input = { first: this.#nextNumber, requests };
    this.#nextNumber += requests.length;
    const snapshot = stepper.at(arrived, createRequestContext({ input }));
    this.#largeBytes += largeBytes(snapshot.context);
    this.#report({ type: 'started' }, null, snapshot, []);
    return snapshot;
  }

  /** Sends each pending batch the event that `eventFor` returns for it, if any, and drops the batches that finish. */
  #stepAll(eventFor: (context: RequestContext) => RequestEvent | null): void {
    const open: Snapshot[] = [];
    for (const before of this.#open) {
      const event = eventFor(before.context);
      const after = event === null ? before : this.#step(before, event);
      if (after.status === 'active') open.push(after);
    }
    this.#open = open;
  }

  #step(before: Snapshot, event: RequestEvent): Snapshot {
    const { snapshot, effects } = stepper.step(before, event);
    this.#report(event, before, snapshot, effects);
    if (snapshot.status !== 'active') this.#largeBytes -= largeBytes(before.context);
    for (const effect of effects) {
      if (effect.type === 'forward') this.#forwards.push(snapshot.context);
      else if (effect.type === 'respond') this.#responses.push(effect.responses);
      else if (effect.type === 'reads.postponed') this.#postponed.push(...effect.reads);
      else this.#reads.push(...effect.reads);
    }
    return snapshot;
  }

  /** Executes the buffered effects of all request statecharts. The host callbacks may re-enter this class. */
  #carryOut(): void {
    const leader = this.#leader;
    const [responses, reads, messages] = [this.#responses, this.#reads, this.#messages()];
    if (responses.length > 0) this.#responses = [];
    if (reads.length > 0) this.#reads = [];
    for (const read of reads) this.#host.settleRead(read);
    const [first, ...more] = responses;
    if (first !== undefined) this.#host.respond(more.length === 0 ? first : responses.flat());
    if (leader !== null) for (const message of messages) this.#host.send(leader, message);
  }

  /** Builds the messages that carry the buffered requests to the leader, and clears the buffer. */
  #messages(): ReturnType<typeof requestMessages> {
    if (this.#forwards.length === 0) return [];
    // Send small requests first, so that they do not wait behind large ones.
    const isSmall = (context: RequestContext) => largeBytes(context) === 0;
    const [small, large] = [this.#forwards.filter(isSmall), this.#forwards.filter((one) => !isSmall(one))];
    this.#forwards = [];
    const { id, maxMessageBytes, incarnation } = this.#settings;
    // Compute `floor`: all requests numbered below it are finished and will never be forwarded again.
    const oldest = this.#open[0]?.context;
    const floor =
      oldest === undefined
        ? this.#nextNumber
        : oldest.first + oldest.requests.findIndex((request) => request !== null);
    const origin = this.#incarnation.origin(id, floor);
    return [small, large].flatMap((some) =>
      requestMessages(some, this.#term, origin, maxMessageBytes, incarnation),
    );
  }

  /** Sets the timer for the next deadline or retry of these requests, unless it is already set to fire sooner. */
  #setTimer(snapshots: readonly Snapshot[], nowMs: number): void {
    if (snapshots.length === 0) return;
    const { deadlineMs, retryMs } = this.#settings;
    const sinceMs = snapshots.reduce((first, { context }) => Math.min(first, context.sinceMs), nowMs);
    const ms = Math.max(1, Math.min(retryMs, sinceMs + deadlineMs - nowMs));
    if (this.#timeoutMs !== null && this.#timeoutMs <= nowMs + ms) return;
    this.#timeoutMs = nowMs + ms;
    this.#host.setTimer(ms);
  }

  #report(
    event: ActorStep['event'],
    before: Snapshot | null,
    snapshot: Snapshot,
    effects: ActorStep['effects'],
  ): void {
    if (!this.#steps?.observed) return;
    const actor = `request ${snapshot.context.first}`;
    emit(this.#steps, { actor, chart: stepper.machine.id, event, before, snapshot, effects });
  }
}
