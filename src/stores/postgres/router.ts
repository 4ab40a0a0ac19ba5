import { Subject } from 'rxjs';
import { lengthen } from '../../../machines/long-strings.ts';
import {
  type ActorOperation,
  decodeIdempotencyKey,
  ERROR,
  encodeIdempotencyKey,
  type IdempotencyKey,
  type Outcome,
} from '../../../machines/operations.ts';
import type { Answer } from '../../actors/actor-service.ts';
import { nameOf } from '../../actors/record.ts';
import { monotonicMs, NamedTimers } from '../../host/clock.ts';
import type { Line } from '../../host/lines.ts';
import { scopeToTarget } from '../../protocol/idempotency.ts';
import type { TcpTransport } from '../../transport/tcp.ts';
import { TransientMap } from '../../util/transient-map.ts';
import type { Database } from './database.ts';
import { partitionOf } from './rows.ts';
import type { Topology, Worker, WorkerEvent } from './worker.ts';

/** What workers send each other. */
type Message =
  | { readonly type: 'request'; readonly number: number; readonly op: ActorOperation }
  | { readonly type: 'answer'; readonly number: number; readonly outcome: Outcome; readonly index: number }
  /** This copy of the request was not applied, because the worker does not own its actor. */
  | { readonly type: 'moved'; readonly number: number }
  /** A hint to the receiver: check its share of the partitions now, or fetch its messages from the outbox. */
  | { readonly type: 'rebalance' | 'outbox' };

/** A request of a client of this worker. */
type Call = {
  readonly number: number;
  readonly name: string;
  op: ActorOperation;
  readonly endMs: number;
  readonly resolve: (answer: Answer) => void;
  /** The process to which the request was last sent; null while it waits for an owner. */
  at: string | null;
  sentMs: number;
  /** How many copies of the request were sent and may have been applied. */
  copies: number;
};

/** Requests wait this long for an owner and its answer. That is longer than a takeover takes by default. */
const REQUEST_MS = 5000;
const TICK_MS = 20;
/** The transport may lose a message, so a request without an answer is sent again. */
const RESEND_MS = 1000;

/**
 * Takes each request to the owner of its actor: the one in this process, or another worker. A forwarded request has an
 * idempotency key, so it can safely be sent again when the owner changes.
 */
export class Router {
  topology: Pick<Topology, 'sessions' | 'owners'> = { sessions: [], owners: [] };
  /** Emits the name of an actor when another worker has answered a request for it. */
  readonly forwarded = new Subject<string>();
  readonly #own: string;
  readonly #worker: Worker;
  readonly #database: Database;
  readonly #transport: TcpTransport;
  readonly #timers = new NamedTimers();
  /** The open requests of this worker's clients, by number, oldest first. */
  readonly #calls = new TransientMap<number, Call>();
  /** The requests from other workers that the local owner has not answered yet, each with the name of its actor. */
  readonly #served = new TransientMap<{ readonly from: string; readonly number: number }, string>();
  /** The process of each partition, and the processes with an open connection. */
  #routes: readonly (string | undefined)[] = [];
  #connected: ReadonlySet<string> = new Set();
  #latestNumber = 0;
  /** No open call has a lower number. */
  #ackedBelow = 1;
  #isRefreshing = false;

  /** @param own the name of this process */
  constructor(own: string, worker: Worker, database: Database, transport: TcpTransport) {
    this.#own = own;
    this.#worker = worker;
    this.#database = database;
    this.#transport = transport;
    worker.events.subscribe((event) => this.#onWorker(event));
    this.#tick();
  }

  get openRequests(): number {
    return this.#calls.size;
  }

  isMember(process: string): boolean {
    return this.topology.sessions.some((one) => one.process === process);
  }

  /** @see ActorService.request */
  request(op: ActorOperation): Promise<Answer> {
    return new Promise((resolve) => {
      const [number, name, endMs] = [
        ++this.#latestNumber,
        nameOf(op.actor, op.id),
        monotonicMs() + REQUEST_MS,
      ];
      const call: Call = { number, name, op, endMs, resolve, at: null, sentMs: 0, copies: 0 };
      this.#calls.set(number, call);
      this.#dispatch(call);
    });
  }

  /** Takes messages that have arrived together from another worker. */
  receive(lines: readonly Line[], from: string): void {
    for (const { text, strings = [] } of lines) {
      const message = JSON.parse(strings.length === 0 ? text : lengthen({ text, strings })) as Message;
      if (message.type === 'request') this.#serve(from, message.number, message.op);
      else if (message.type === 'answer') this.#onAnswer(message);
      else if (message.type === 'moved') this.#onMoved(from, message.number);
      else if (message.type === 'outbox') this.#worker.fetchMessages();
      else if (message.type === 'rebalance') this.#worker.rebalance();
    }
  }

  /** Reads who owns the partitions now. @throws DatabaseFailure */
  async refresh(): Promise<Router['topology']> {
    this.#follow(await this.#database.call<Topology>('topology'));
    return this.topology;
  }

  /** Answers all open requests with an error. */
  close(): void {
    this.#timers.clearAll();
    for (const call of this.#calls.values()) this.#giveUp(call, 'this worker has stopped');
  }

  #dispatch(call: Call): void {
    const { number, name, op } = call;
    const { owner } = this.#worker;
    if (owner !== null && this.#worker.holds(name)) {
      call.at = this.#own;
      call.copies += 1;
      return owner.request(op, scopeKey(op, name), (outcome, index) => this.#end(number, outcome, index));
    }
    const to = this.#routes[partitionOf(name)];
    call.at = to !== undefined && this.#connected.has(to) ? to : null;
    if (call.at === null) return;
    // Give the request a key, so that it can be sent again. The line break keeps that key apart from the keys of
    // clients.
    if (op.once === undefined) {
      const key = { clientId: `${this.#own}\n`, number, ackedBelow: this.#ackedBelow };
      call.op = { ...op, once: encodeIdempotencyKey(key) };
    }
    call.sentMs = monotonicMs();
    call.copies += 1;
    this.#send(call.at, { type: 'request', number, op: call.op });
  }

  #serve(from: string, number: number, op: ActorOperation): void {
    const name = nameOf(op.actor, op.id);
    const { owner } = this.#worker;
    if (owner === null || !this.#worker.holds(name)) return this.#send(from, { type: 'moved', number });
    const request = { from, number };
    this.#served.set(request, name);
    owner.request(op, scopeKey(op, name), (outcome, index) => {
      this.#served.delete(request);
      this.#send(from, { type: 'answer', number, outcome, index });
    });
  }

  #onAnswer({ number, outcome, index }: Extract<Message, { type: 'answer' }>): void {
    const call = this.#calls.get(number);
    if (call !== undefined) this.forwarded.next(call.name);
    this.#end(number, outcome, index);
  }

  #onMoved(from: string, number: number): void {
    const call = this.#calls.get(number);
    if (call === undefined) return;
    call.copies -= 1;
    if (call.at === from) call.at = null;
  }

  #end(number: number, outcome: Outcome, index: number | null): void {
    const call = this.#calls.get(number);
    // A temporary refusal has no idempotency record, so another copy of the request may still be applied. Report a
    // timeout then.
    const isInDoubt =
      outcome.type === 'error' && outcome.code === ERROR.temporarilyUnavailable && call?.copies !== 1;
    call?.resolve({
      outcome: isInDoubt && index !== null ? { ...outcome, code: ERROR.timeout } : outcome,
      index,
    });
    this.#calls.delete(number);
  }

  #giveUp({ number, copies }: Call, text: string): void {
    this.#end(
      number,
      { type: 'error', code: copies === 0 ? ERROR.temporarilyUnavailable : ERROR.timeout, text },
      null,
    );
  }

  #onWorker(event: WorkerEvent): void {
    if (event.type === 'topology') this.#follow(event.topology);
    else if (event.type === 'adopted') this.#advance();
    else if (event.type === 'abandoned') this.#onAbandoned(event.inDoubt);
    else if (event.type === 'rebalance')
      this.#tellAll(
        this.topology.sessions.map(({ process }) => process),
        event.type,
      );
    else if (event.type === 'sent')
      this.#tellAll(
        [...event.partitions].map((one) => this.#routes[one]),
        'outbox',
      );
  }

  #onAbandoned(inDoubt: ReadonlySet<string>): void {
    for (const request of this.#served.keys()) {
      if (!inDoubt.has(this.#served.get(request) as string))
        this.#send(request.from, { type: 'moved', number: request.number });
      this.#served.delete(request);
    }
    for (const call of this.#calls.values()) {
      if (call.at !== this.#own) continue;
      call.at = null;
      if (!inDoubt.has(call.name)) call.copies -= 1;
      else if (call.op.once === undefined) this.#giveUp(call, 'the database has not confirmed the commit');
    }
  }

  #follow(topology: Topology): void {
    const { sessions, owners } = topology;
    this.topology = topology;
    const processes = new Map(sessions.map(({ session, process }) => [session, process]));
    this.#routes = owners.map((session) => processes.get(session ?? ''));
    const others = sessions.filter(({ process }) => process !== this.#own);
    this.#transport.keep(Object.fromEntries(others.map(({ process, address }) => [process, address])));
    this.#advance();
  }

  #tick(): void {
    this.#timers.set('tick', TICK_MS, () => this.#tick());
    if (!this.#advance() || this.#isRefreshing) return;
    this.#isRefreshing = true;
    // Ignore a failure here, because the worker logs the faults of the database.
    this.refresh()
      .catch(() => {})
      .finally(() => {
        this.#isRefreshing = false;
      });
  }

  /**
   * Ends the calls that are overdue, and sends the others to their present owners. @returns whether a call still lacks
   * an owner
   */
  #advance(): boolean {
    const nowMs = monotonicMs();
    this.#connected = new Set(
      this.#transport.peers().flatMap(({ id, isConnected }) => (isConnected ? id : [])),
    );
    this.#ackedBelow = this.#calls.keys().next().value ?? this.#latestNumber + 1;
    let isWaiting = false;
    for (const call of this.#calls.values()) {
      const { name, at, sentMs, endMs } = call;
      if (nowMs > endMs) this.#giveUp(call, this.#explainTimeout(call));
      else if (at !== this.#own) {
        const isOnItsWay = at === this.#routes[partitionOf(name)] && this.#connected.has(at);
        if (!isOnItsWay || nowMs > sentMs + RESEND_MS) this.#dispatch(call);
        isWaiting ||= call.at === null;
      }
    }
    return isWaiting;
  }

  #explainTimeout({ name, at }: Call): string {
    const process = at ?? this.#routes[partitionOf(name)];
    const other = this.topology.sessions.find((one) => one.process === process && process !== this.#own);
    if (this.#worker.outageReason !== null) return this.#worker.outageReason;
    if (other !== undefined)
      return `the worker ${other.worker} at ${other.address} owns the actor, and does not answer`;
    return at === null
      ? 'no worker owns the actor yet'
      : `the step was not committed within ${REQUEST_MS} ms`;
  }

  #tellAll(processes: readonly (string | undefined)[], type: 'rebalance' | 'outbox'): void {
    for (const to of new Set(processes)) if (to !== undefined && to !== this.#own) this.#send(to, { type });
  }

  #send(to: string, message: Message): void {
    this.#transport.send(to, JSON.stringify(message));
  }
}

function scopeKey({ once }: ActorOperation, name: string): IdempotencyKey | null {
  return once === undefined ? null : scopeToTarget(decodeIdempotencyKey(once), name);
}
