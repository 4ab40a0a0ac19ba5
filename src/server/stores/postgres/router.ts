import { Subject } from 'rxjs';
import { ERROR } from '../../../../machines/error-codes.ts';
import { fromJson } from '../../../../machines/util/index.ts';
import { type Line, monotonicMs, NamedTimers, wallMs } from '../../../core/platform/index.ts';
import { TransientMap } from '../../../core/util/index.ts';
import type { StoreResponse } from '../../actors/actor-service.ts';
import { nameOf } from '../../actors/model/record.ts';
import type { ReplyCallback } from '../../actors/owner/idempotency.ts';
import type { Owner } from '../../actors/owner/owner.ts';
import type { TcpTransport } from '../../transport/tcp.ts';
import { scopeToTarget } from '../../wire/idempotency.ts';
import type { ActorOperation, IdempotencyKey, Outcome } from '../../wire/operations.ts';
import { ForwardedRequests } from '../forwarded-requests.ts';
import { LoadShedder } from '../load-shedder.ts';
import { ProgressRelay } from '../progress-relay.ts';
import type { Database } from './database.ts';
import { partitionOf } from './rows.ts';
import type { Topology, Worker, WorkerEvent } from './worker.ts';

/** The messages that workers exchange over TCP. */
type Message =
  | {
      readonly type: 'request';
      readonly number: number;
      readonly op: ActorOperation;
      /** The time that the caller has left. */
      readonly timeoutMs: number;
      readonly forwardKey: IdempotencyKey;
    }
  | { readonly type: 'answer'; readonly number: number; readonly outcome: Outcome; readonly index: number }
  /** The reply to a forwarded request when the receiving worker does not own the actor. That attempt had no effect. */
  | { readonly type: 'moved'; readonly number: number }
  /**
   * A best-effort notification. `rebalance` asks the receiver to recheck its share of the partitions, and `outbox` asks
   * it to fetch its new messages and permits.
   */
  | { readonly type: 'rebalance' | 'outbox' };

/** A pending client request that this worker has received. */
type Call = {
  readonly number: number;
  readonly name: string;
  readonly op: ActorOperation;
  /** The idempotency key that all resends of this request share. Null until the request is first forwarded. */
  forwardKey: IdempotencyKey | null;
  readonly endMs: number;
  /** The time until which the caller waits. It is never after `endMs`. */
  readonly deadlineMs: number;
  /** Whether the caller has named a deadline. Such a caller retries by itself, and gives up on a silent worker. */
  readonly hasDeadline: boolean;
  readonly resolve: (response: StoreResponse) => void;
  /** The worker process that the request was last sent to, or null while the actor has no reachable owner. */
  at: string | null;
  sentMs: number;
  /**
   * The number of delivery attempts that may have taken effect. Attempts known to have been rejected are not counted.
   */
  copies: number;
  /** The worker processes to which this request has been sent so far. */
  readonly receivers: Set<string>;
};

/**
 * The request timeout, including time spent waiting for the actor to get an owner. It is longer than a failover takes
 * with the default lease.
 */
const REQUEST_MS = 5000;
/** A request without an owner is refused this long before its caller's deadline, so that the refusal arrives in time. */
const REFUSAL_MARGIN_MS = 400;
const TICK_MS = 20;
/** A forwarded request is resent after this long without a response, because the transport may drop messages. */
const RESEND_MS = 1000;

/**
 * Routes each request to the worker that owns the target actor, which may be this worker. Forwarded requests always
 * carry an idempotency key, so they can safely be resent when ownership changes.
 */
export class Router {
  topology: Pick<Topology, 'sessions' | 'owners'> = { sessions: [], owners: [] };
  /** The connections to the other workers. Null until their shared secret has been read from the database. */
  transport: TcpTransport | null = null;
  /** Emits the name of an actor when another worker has responded to a request for it. */
  readonly forwarded = new Subject<string>();
  readonly progress = new ProgressRelay(() => this.transport);
  readonly #own: string;
  readonly #worker: Worker;
  readonly #database: Database;
  readonly #timers = new NamedTimers();
  /** The pending client requests, keyed by request number, oldest first. */
  readonly #calls = new TransientMap<number, Call>();
  /** Maps each pending request that another worker has forwarded here to the name of its target actor. */
  readonly #served = new TransientMap<{ readonly from: string; readonly number: number }, string>();
  readonly #shedder = new LoadShedder(monotonicMs, REQUEST_MS);
  readonly #copies = new ForwardedRequests();
  /** The name of the worker process that owns each partition, indexed by partition number. */
  #routes: readonly (string | undefined)[] = [];
  #connected: ReadonlySet<string> = new Set();
  /** Since when each other worker process has had no connection to this one. */
  #lostAtMs: ReadonlyMap<string, number> = new Map();
  #latestNumber = 0;
  /** All requests numbered below this value have completed, so their idempotency records can be deleted. */
  #ackedBelow = 1;
  #isRefreshing = false;

  /** @param own the unique name of this worker's process */
  constructor(own: string, worker: Worker, database: Database) {
    this.#own = own;
    this.#worker = worker;
    this.#database = database;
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
  request(op: ActorOperation, timeoutMs?: number): Promise<StoreResponse> {
    return new Promise((respond) => {
      const name = nameOf(op.actor, op.id);
      const server = this.#routes[partitionOf(name)];
      const isOutage = this.#worker.outageReason !== null;
      const resolve =
        timeoutMs === undefined || isOutage
          ? respond
          : this.#shedder.admit(op, 0, timeoutMs, respond, server);
      if (resolve === null) return;
      const [number, nowMs] = [++this.#latestNumber, monotonicMs()];
      const call: Call = {
        number,
        name,
        op,
        forwardKey: null,
        endMs: nowMs + REQUEST_MS,
        deadlineMs: nowMs + Math.min(REQUEST_MS, timeoutMs ?? REQUEST_MS),
        hasDeadline: Number.isFinite(timeoutMs),
        resolve,
        at: null,
        sentMs: 0,
        copies: 0,
        receivers: new Set(),
      };
      this.#calls.set(number, call);
      if (isOutage && call.hasDeadline) this.#timeOut(call);
      else this.#dispatch(call);
    });
  }

  /** Handles a batch of messages from another worker. */
  receive(lines: readonly Line[], from: string): void {
    for (const { text } of this.progress.take(lines)) {
      const message = fromJson(text) as Message;
      if (message.type === 'request') this.#serve(from, message);
      else if (message.type === 'answer') this.#onResponse(message);
      else if (message.type === 'moved') this.#onMoved(from, message.number);
      else if (message.type === 'outbox') this.#worker.fetchMessages();
      else if (message.type === 'rebalance') this.#worker.rebalance();
    }
  }

  /** Stops routing, and fails all pending requests. */
  close(): void {
    this.#timers.clearAll();
    for (const call of this.#calls.values()) this.#giveUp(call, 'this worker has stopped');
  }

  #dispatch(call: Call): void {
    const { number, name, op } = call;
    const { owner } = this.#worker;
    const timeoutMs = call.deadlineMs - monotonicMs();
    if (owner !== null && this.#worker.holds(name)) {
      call.at = this.#own;
      call.copies += 1;
      call.receivers.add(this.#own);
      const reply: ReplyCallback = (outcome, index) => this.#end(number, outcome, index);
      return submit(owner, op, call.forwardKey, reply, timeoutMs);
    }
    const to = this.#routes[partitionOf(name)];
    call.at = to !== undefined && this.#connected.has(to) ? to : null;
    if (call.at === null) return;
    // Client-supplied keys cannot contain a newline, so this key cannot collide with them.
    call.forwardKey ??= { clientId: `${this.#own}\n`, number, ackedBelow: this.#ackedBelow };
    call.sentMs = monotonicMs();
    call.copies += 1;
    call.receivers.add(call.at);
    this.#send(call.at, { type: 'request', number, op, timeoutMs, forwardKey: call.forwardKey });
  }

  #serve(from: string, { number, op, timeoutMs, forwardKey }: Extract<Message, { type: 'request' }>): void {
    const name = nameOf(op.actor, op.id);
    const { owner } = this.#worker;
    if (owner === null || !this.#worker.holds(name)) return this.#send(from, { type: 'moved', number });
    const request = { from, number };
    const forwarded = { sender: from, number, floor: forwardKey.ackedBelow };
    const reply = this.#copies.admit(forwarded, (outcome, index) => {
      this.#served.delete(request);
      this.#send(from, { type: 'answer', number, outcome, index });
    });
    if (reply === null) return;
    this.#served.set(request, name);
    submit(owner, op, forwardKey, reply, timeoutMs);
  }

  #onResponse({ number, outcome, index }: Extract<Message, { type: 'answer' }>): void {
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
    // A "temporarily unavailable" error is not stored, so only the worker that returned it rejects resends. If the
    // request was also sent to another worker, it may still succeed there. Report a timeout then: the outcome is
    // unknown.
    const hasOtherCopy = call?.copies !== 1 && call?.receivers.size !== 1;
    const isInDoubt =
      outcome.type === 'error' && outcome.code === ERROR.temporarilyUnavailable && hasOtherCopy;
    call?.resolve({
      outcome: isInDoubt && index !== null ? { ...outcome, code: ERROR.timeout } : outcome,
      index,
    });
    this.#calls.delete(number);
  }

  #giveUp({ number, copies }: Call, text: string, scope: { readonly isPartial?: true } = {}): void {
    const code = copies === 0 ? ERROR.temporarilyUnavailable : ERROR.timeout;
    this.#end(number, { type: 'error', code, text, ...scope }, null);
  }

  /** Unless this worker itself is out of service, it goes on serving the actors of the other owners. */
  #timeOut(call: Call): void {
    const isPartial = this.#worker.outageReason === null && call.at !== this.#own;
    this.#giveUp(call, this.#explainTimeout(call), isPartial ? { isPartial } : {});
  }

  #onWorker(event: WorkerEvent): void {
    if (event.type === 'topology') this.#follow(event.topology);
    else if (event.type === 'progress') this.progress.publish(event.progress);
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
    this.#copies.abandon();
    for (const request of this.#served.keys()) {
      if (!inDoubt.has(this.#served.get(request)!))
        this.#send(request.from, { type: 'moved', number: request.number });
      this.#served.delete(request);
    }
    for (const call of this.#calls.values()) {
      if (call.at !== this.#own) continue;
      call.at = null;
      if (!inDoubt.has(call.name)) call.copies -= 1;
      else if (call.op.idempotencyKey === undefined && call.forwardKey === null)
        this.#giveUp(call, 'the database has not confirmed the commit');
    }
  }

  #follow(topology: Topology): void {
    const { sessions, owners } = topology;
    this.topology = topology;
    const processes = new Map(sessions.map(({ session, process }) => [session, process]));
    this.#routes = owners.map((session) => processes.get(session ?? ''));
    const others = sessions.filter(({ process }) => process !== this.#own);
    this.transport?.keep(Object.fromEntries(others.map(({ process, address }) => [process, address])));
    this.#advance();
  }

  #tick(): void {
    this.#timers.set('tick', TICK_MS, () => this.#tick());
    if (!this.#advance() || this.#isRefreshing || this.transport === null) return;
    this.#isRefreshing = true;
    // Ignore a failed refresh. The next call to `#tick` retries it, and `Worker` already logs database outages.
    this.#database
      .call<Topology>('topology')
      .then((topology) => this.#follow(topology))
      .catch(() => {})
      .finally(() => {
        this.#isRefreshing = false;
      });
  }

  /**
   * Fails the requests that have timed out, and resends those that are still in flight or whose actor has moved. Returns
   * true if any request is still waiting for its actor to get a reachable owner.
   */
  #advance(): boolean {
    const nowMs = monotonicMs();
    this.#connected = new Set(
      this.transport?.peers().flatMap(({ id, isConnected }) => (isConnected ? id : [])),
    );
    const lost = this.topology.sessions.filter(
      ({ process }) => process !== this.#own && !this.#connected.has(process),
    );
    this.#lostAtMs = new Map(lost.map(({ process }) => [process, this.#lostAtMs.get(process) ?? nowMs]));
    this.#ackedBelow = this.#calls.keys().next().value ?? this.#latestNumber + 1;
    let isWaiting = false;
    for (const call of this.#calls.values()) {
      const { name, at, sentMs, endMs } = call;
      if (nowMs > endMs || this.#isStranded(call, nowMs)) this.#timeOut(call);
      else if (at !== this.#own) {
        const isOnItsWay = at === this.#routes[partitionOf(name)] && this.#connected.has(at);
        if (!isOnItsWay || nowMs > sentMs + RESEND_MS) this.#dispatch(call);
        isWaiting ||= call.at === null;
      }
    }
    return isWaiting;
  }

  /**
   * Whether a request that cannot have been applied should be refused now, while its caller still listens. An owner
   * that stays unreachable for longer than a failover takes is alive, and a request that waited for it would only hold
   * its place in the client's window.
   */
  #isStranded({ name, hasDeadline, copies, deadlineMs }: Call, nowMs: number): boolean {
    if (!hasDeadline || copies > 0) return false;
    const lostAtMs = this.#lostAtMs.get(this.#routes[partitionOf(name)] ?? '') ?? nowMs;
    const isOwnerCutOff = nowMs - lostAtMs > REQUEST_MS;
    return isOwnerCutOff || this.#worker.outageReason !== null || nowMs > deadlineMs - REFUSAL_MARGIN_MS;
  }

  #explainTimeout({ name, at }: Call): string {
    const process = at ?? this.#routes[partitionOf(name)];
    const other = this.topology.sessions.find((one) => one.process === process && process !== this.#own);
    if (this.#worker.outageReason !== null) return this.#worker.outageReason;
    if (other !== undefined)
      return `the worker ${other.worker} at ${other.address} owns the actor, and does not respond`;
    return at === null
      ? 'no worker owns the actor yet'
      : `the step was not committed within ${REQUEST_MS} ms`;
  }

  #tellAll(processes: readonly (string | undefined)[], type: 'rebalance' | 'outbox'): void {
    for (const to of new Set(processes)) if (to !== undefined && to !== this.#own) this.#send(to, { type });
  }

  #send(to: string, message: Message): void {
    this.transport?.send(to, JSON.stringify(message));
  }
}

function submit(
  owner: Owner,
  op: ActorOperation,
  forwardKey: IdempotencyKey | null,
  reply: ReplyCallback,
  timeoutMs: number,
): void {
  const key = op.idempotencyKey && scopeToTarget(op.idempotencyKey, nameOf(op.actor, op.id));
  owner.request(op, key ?? forwardKey, reply, wallMs() + timeoutMs, forwardKey);
}
