import type { Subject } from 'rxjs';
import type { SnapshotFrom } from 'xstate';
import type { ClientAnswer } from '../../../machines/maelstrom/events.ts';
import type { ForwardedOutcome } from '../../../machines/operations.ts';
import type {
  AdminRequest,
  ForwardRequest,
  ForwardResponse,
  MessageBody,
} from '../../../machines/raft/events.ts';
import { inOrder, transfersTo } from '../../../machines/requests/answers.ts';
import {
  beyondLimits,
  createRequestContext,
  groupsOf,
  type RequestContext,
} from '../../../machines/requests/context.ts';
import type { RequestEvent, Result, SettledRead, Submission } from '../../../machines/requests/events.ts';
import { outcomeMessages, requestMessages } from '../../../machines/requests/forwarding.ts';
import { requestMachine } from '../../../machines/requests/request.machine.ts';
import { type ActorStep, emit } from '../../runtime/chart-actor.ts';
import { createStepper } from '../../runtime/step.ts';
import { Incarnation } from './incarnation.ts';
import { LeaderLink, type LeaderLinkSettings, largeBytes } from './leader-link.ts';

type Snapshot = SnapshotFrom<typeof requestMachine>;

const stepper = createStepper(requestMachine);
/** All charts start from this snapshot, because entering the first state costs several times as much as a transition. */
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
  /** A number that no other start of this node has. */
  readonly incarnation: number;
  /** How long after its arrival a request is answered at the latest. */
  readonly deadlineMs: number;
  /** How many requests may be open at one time. The node refuses all others. */
  readonly maxOpen: number;
  /** The most bytes of large requests that may be open at one time. */
  readonly maxOpenBytes: number;
  /** The most bytes of requests or outcomes in one message, unless a single one is larger. */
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

/** The ports of `Requests`. */
export type RequestsHost = {
  /** Calls `checkTimes` in `ms` milliseconds. A later call replaces this one. */
  setTimer(ms: number): void;
  answer(answers: readonly ClientAnswer[]): void;
  /** Passes the leader's answer to the read-your-writes read (`ryw_read`) that has asked for it. */
  settleRead(read: SettledRead): void;
  /** Sends a message to a node, which may be this one. */
  send(to: string, message: MessageBody<ForwardRequest | AdminRequest | ForwardResponse>): void;
};

/**
 * The requests that have no outcome yet at this node. It forwards them to the leader, again after a change of leader
 * or a lost message. A request that is in the log twice is applied once (thesis section 6.3).
 *
 * Large requests wait for the answers to earlier ones. Requests that arrive together share one `request` chart.
 */
export class Requests {
  readonly #host: RequestsHost;
  readonly #settings: RequestsSettings;
  readonly #steps: Subject<ActorStep> | undefined;
  /** The snapshots of the charts with open requests, in the order of their request numbers. */
  #open: readonly Snapshot[] = [];
  #nextNumber = 1;
  /** The size of all large requests that are open. */
  #largeBytes = 0;
  #leader: string | null = null;
  readonly #link: LeaderLink;
  /** The term of the leader, or the latest term that is known. */
  #term = 0;
  readonly #incarnation: Incarnation;
  /** When the timer fires; null while it does not run. */
  #timeoutMs: number | null = null;
  /** What the charts have emitted since the last `#carryOut`. */
  #answers: (readonly ClientAnswer[])[] = [];
  #reads: SettledRead[] = [];
  #forwards: RequestContext[] = [];
  #postponed: Submission[] = [];

  /** @param steps emits each step; costs nothing without an observer */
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

  /** How many requests have no answer yet. */
  get size(): number {
    return this.#open.reduce((sum, { context }) => sum + context.open, 0);
  }

  /** Takes requests that arrived together, and forwards them if there is a leader. */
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

  /** Forwards all requests to a new leader. */
  changeLeader(leader: string | null, term: number, nowMs: number): void {
    this.#leader = leader;
    this.#term = term;
    if (leader === null) return;
    this.#link.change(nowMs);
    // If an operator has asked to transfer the leadership to this node, that request has now succeeded.
    this.#stepAll((context) => {
      const outcomes = transfersTo(leader, context);
      return outcomes.length === 0 ? null : { type: 'outcomes.received', outcomes, servedBy: leader };
    });
    this.#stepAll((context) => (largeBytes(context) > 0 ? null : { type: 'forward.due', nowMs }));
    this.#forwardLarge(nowMs);
    this.#carryOut();
  }

  /**
   * Learns which incarnation of this node the log has applied last, as of `index`. After a restart, that may be one
   * which this process does not know. The node then begins a new incarnation, and forwards all open writes again.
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
   * Takes the results of operations that this node has applied or served. A leader sends the results of forwarded
   * requests back to their nodes.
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

  /** Takes the leader's response to forwarded requests. It may be for an earlier incarnation of this node. */
  takeResponse({ from, incarnation, outcomes }: ForwardResponse, nowMs: number): void {
    if (this.#incarnation.includes(incarnation)) this.#settle(outcomes, from, nowMs);
  }

  /**
   * Ends requests whose deadline has passed, and forwards lost ones again. @param hint a possible reason for timeouts
   */
  checkTimes(nowMs: number, hint = ''): void {
    const { deadlineMs } = this.#settings;
    const leader = this.#leader;
    const who = leader === null ? 'no leader was found' : `the leader ${leader} did not confirm it`;
    const text = `${who} within ${deadlineMs} ms${hint}`;
    this.#timeoutMs = null;
    this.#stepAll((context) => {
      if (context.sinceMs + deadlineMs <= nowMs) return { type: 'deadline.passed', text };
      const isDue = leader !== null && this.#link.hasLost(context, nowMs);
      return isDue ? { type: 'forward.due', nowMs } : null;
    });
    this.#forwardLarge(nowMs);
    this.#setTimer(this.#open, nowMs);
    this.#carryOut();
  }

  /** Answers all requests with an error, because this node has stopped. `text` is the reason. */
  fail(text: string): void {
    this.#stepAll(() => ({ type: 'node.failed', text }));
    this.#carryOut();
  }

  /** Forwards the waiting large requests in order, until `LeaderLink` allows no more. */
  #forwardLarge(nowMs: number): void {
    if (this.#largeBytes === 0 || this.#leader === null) return;
    let hasRoom = true;
    this.#stepAll((context) => {
      if (!hasRoom || largeBytes(context) === 0 || this.#link.wasForwarded(context)) return null;
      if (context.forwardedMs === null && this.#link.isTooLate(context, nowMs)) return this.#queueFull();
      hasRoom = this.#link.reserveBytes(context, nowMs);
      return hasRoom ? { type: 'forward.due', nowMs } : null;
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
      this.#link.noteAnswered(context);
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

  /** Creates the chart for requests of one kind. */
  #start(requests: readonly Submission[]): Snapshot {
    const input = { first: this.#nextNumber, requests };
    this.#nextNumber += requests.length;
    const snapshot = stepper.at(arrived, createRequestContext({ input }));
    this.#largeBytes += largeBytes(snapshot.context);
    this.#report({ type: 'started' }, null, snapshot, []);
    return snapshot;
  }

  /** @param eventFor the event for a chart; null for none */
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
      else if (effect.type === 'answer') this.#answers.push(effect.answers);
      else if (effect.type === 'reads.postponed') this.#postponed.push(...effect.reads);
      else this.#reads.push(...effect.reads);
    }
    return snapshot;
  }

  /** Carries out the effects of all charts together. This may lead to further events. */
  #carryOut(): void {
    const leader = this.#leader;
    const [answers, reads, messages] = [this.#answers, this.#reads, this.#messages()];
    if (answers.length > 0) this.#answers = [];
    if (reads.length > 0) this.#reads = [];
    for (const read of reads) this.#host.settleRead(read);
    const [first, ...more] = answers;
    if (first !== undefined) this.#host.answer(more.length === 0 ? first : answers.flat());
    if (leader !== null) for (const message of messages) this.#host.send(leader, message);
  }

  /** The messages for the leader. */
  #messages(): ReturnType<typeof requestMessages> {
    if (this.#forwards.length === 0) return [];
    // Small requests do not wait behind large ones.
    const isSmall = (context: RequestContext) => largeBytes(context) === 0;
    const [small, large] = [this.#forwards.filter(isSmall), this.#forwards.filter((one) => !isSmall(one))];
    this.#forwards = [];
    const { id, maxMessageBytes, incarnation } = this.#settings;
    // Every request below this number has its answer, and is never forwarded again.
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

  /** Sets the timer for the next deadline or retry of these requests, unless it fires earlier. */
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
