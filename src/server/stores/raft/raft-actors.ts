import { Subject } from 'rxjs';
import { type Entry, type LeaderCall, lastIndex, leaderMark } from '../../../../machines/raft/index.ts';
import type { Result } from '../../../../machines/requests/index.ts';
import { OMITTED } from '../../../../machines/util/index.ts';
import type { NodeStreams } from '../../../core/replica/index.ts';
import { unlessCorrupt } from '../../../core/replica/raft/index.ts';
import { emit, listen } from '../../../core/runtime/index.ts';
import { isStorageError } from '../../../core/storage/index.ts';
import { advance, SLICE_BUDGET, type Sliced, TransientMap } from '../../../core/util/index.ts';
import { nameOf, splitName } from '../../actors/model/record.ts';
import { Owner } from '../../actors/owner/owner.ts';
import { type Backlog, MAX_SKEW_MS, type OwnerDependencies } from '../../actors/owner/ports.ts';
import {
  ABSENT,
  buildReadOutcome,
  SHOWN_DEAD_LETTERS,
  showActor,
  withDeadLetters,
} from '../../actors/owner/reads.ts';
import type { ActorStore, Loaded } from '../../actors/owner/store.ts';
import type { StopTimeout } from '../../actors/owner/wind-down.ts';
import { type Shown, showAsStored } from '../../actors/step/show.ts';
import { type ActorChange, bytesOf, countMessage } from '../../wire/actor-changes.ts';
import { encodeChange } from '../../wire/actor-encoding.ts';
import { measureDelta } from '../../wire/delta.ts';
import { scopeToTarget } from '../../wire/idempotency.ts';
import {
  type ActorOperation,
  type IdempotencyKey,
  isPlainKey,
  type Outcome,
  type ReadActorOperation,
} from '../../wire/operations.ts';
import { DueTimers } from '../due-timers.ts';
import { ForwardedRequests } from '../forwarded-requests.ts';
import { createStartLog } from './start-log.ts';
import type { ActorListing } from './state/actor-listing.ts';
import type { AppliedChange } from './state/actor-tables.ts';
import type { ActorHooks, ServedReplica } from './state/served-state.ts';

/**
 * The maximum number of requests that a new leader buffers until it has applied the entries of earlier terms. Further
 * requests are dropped, and the nodes that sent them retry.
 */
const MAX_EARLY = 20_000;
/**
 * A log entry with a delta is charged this fraction of the full text's size, because applying the delta processes the
 * whole text. This bounds the work per message, and the time to replay the log after a checkpoint.
 */
const REBUILT_SHARE = 1 / 32;

type RaftActorsDependencies = OwnerDependencies & {
  /** Monotonic time in milliseconds. */
  nowMs(): number;
  /** Whether a majority of the voters, counting this node, has about the same wall-clock time as this node. */
  hasTrustedClock(): boolean;
};

/** A request for an actor, and the time until which its caller waits, on the monotonic clock. */
type TimedRequest = { readonly request: LeaderCall; readonly deadlineMs: number };

/** Tells the owner of actors that need recovery, and of stored messages. */
type Report = Parameters<ActorStore['scan']>[0];

/** The state that this node keeps while it runs the actors as the leader of one term. */
type Ownership = {
  readonly term: number;
  readonly owner: Owner;
  readonly timers: DueTimers<string>;
  readonly requests: ForwardedRequests;
  /**
   * Entries not yet appended to the Raft log. They are retried if the append is rejected, as during a leadership
   * transfer.
   */
  unappended: Entry[];
  /**
   * The commit callback of each proposed entry, in log order. Callbacks at positions below `next` have already been
   * called.
   */
  callbacks: ((index: number) => void)[];
  next: number;
};

/**
 * Runs durable actors on Raft. The leader runs all actors, and its term serves as the fencing token. Each actor write
 * is appended as a log entry in that term, so Raft always commits a (possibly empty) prefix of the leader's writes.
 * Every node applies the committed writes.
 */
export class RaftActors implements ActorHooks {
  /** Emits each committed actor write with its log index, on followers as well as on the leader. */
  readonly commits = new Subject<{ readonly change: AppliedChange; readonly index: number }>();
  readonly #replica: ServedReplica;
  readonly #deps: RaftActorsDependencies;
  readonly #nonce: string;
  /** The term in which this node is currently the leader, or null if it is not the leader. */
  #ledTerm: number | null = null;
  #early: TimedRequest[] = [];
  #ownership: Ownership | null = null;
  /** Finds the unfinished work, and passes it to the owner. No actor runs before that has ended. */
  #takeover: Sliced | null = null;
  #results: Result[] = [];
  /**
   * Each time the leader starts the actors, it needs a unique epoch string. A backup restore or a wrong clock restarts
   * them without changing the Raft term, so the epoch also includes this counter.
   */
  #restarts = 0;
  /** The log index up to which an earlier owner of the current term may have written. The next one must apply it first. */
  #inheritedIndex = 0;

  /** @param nonce a random string that differs each time the node starts */
  constructor(
    id: string,
    replica: ServedReplica,
    streams: NodeStreams,
    deps: RaftActorsDependencies,
    nonce: string,
  ) {
    this.#replica = replica;
    this.#deps = deps;
    this.#nonce = nonce;
    replica.stateMachine.actorHooks = this;
    listen(streams.leaderChanges, ({ leader, term }) => this.#lead(leader === id ? term : null));
    listen(replica.failures, () => this.#lead(null));
    listen(streams.applied, () => this.#reportResults());
    listen(replica.calls, ({ term, requests }) => {
      // A node that wins an election forwards its own open requests to itself before it announces the change.
      const { snapshot } = replica.raft;
      if (term === snapshot.context.term && snapshot.matches('leader')) this.#lead(term);
      if (term !== this.#ledTerm) return;
      const endMs = deps.nowMs() + replica.requests.deadlineMs;
      const timed = requests.map((request) => ({ request, deadlineMs: endMs - request.ageMs }));
      if (this.#ownership !== null && this.#takeover === null) this.#submit(this.#ownership, timed);
      else if (this.#early.length < MAX_EARLY) this.#early.push(...timed);
    });
  }

  /** True if this node has no uncommitted actor work, or is not running the actors at all. */
  get isIdle(): boolean {
    return this.#ownership?.owner.isIdle ?? true;
  }

  /**
   * Statistics on pending invocations and outbox messages. Null unless this node is the leader that runs the actors.
   */
  get backlog(): Backlog | null {
    return this.#ownership?.owner.backlog ?? null;
  }

  /** Why this node runs no actors although it is the leader; otherwise null. */
  get obstacle(): string | null {
    if (this.#ledTerm === null) return null;
    if (this.#deps.hasTrustedClock()) return this.#deps.executor.problem;
    return `no majority of the voters has a clock within ${MAX_SKEW_MS} ms of this node's; synchronize the clocks`;
  }

  /**
   * Runs pending actor work and appends the resulting writes to the log. Not re-entrant. The caller must call
   * `replica.endTurn` afterwards to flush the writes.
   */
  work(): void {
    this.#reportResults();
    if (this.#ledTerm === null) return;
    if (!this.#deps.hasTrustedClock()) return this.#interrupt();
    const { appliedTerm, appliedIndex } = this.#replica.state;
    const { isRestoring } = this.#replica.stateMachine;
    if (appliedIndex < this.#inheritedIndex) return;
    if (this.#ownership === null && this.#ledTerm === appliedTerm && !isRestoring)
      this.#takeover ??= this.#takeOver(appliedTerm);
    this.#continueTakeover();
    const ownership = this.#ownership;
    if (ownership === null || this.#takeover !== null) return;
    ownership.owner.work();
    if (ownership.unappended.length === 0) return;
    if (this.#replica.append(ownership.term, ownership.unappended)) ownership.unappended = [];
    else this.#deps.timers.set('actor commits', 20, this.#deps.wake);
  }

  /** Lets the promises run out before a shutdown. Returns true while it must wait for any. */
  windDown(timeout: StopTimeout): boolean {
    const owner = this.#ownership?.owner;
    owner?.windDown({ partOf: () => 0, ...timeout });
    return owner !== undefined && owner.listAwaited(timeout).length > 0;
  }

  /** Prepares for a graceful shutdown, so that it is not counted as a crash of the running invocations. */
  release(): void {
    this.#ownership?.owner.release();
  }

  /** Permanently stops running actors on this node, and cancels their running invocations. */
  close(): void {
    this.#lead(null);
  }

  /**
   * Called when the first entry of a term is applied. At that point a new leader has applied all entries of earlier
   * terms, so it can start running the actors.
   */
  onTerm(term: number): void {
    if (term === this.#ledTerm) this.#deps.wake();
  }

  /**
   * Called when a backup restore starts or ends. A restore replaces all actors, so the leader stops running them. It
   * starts them again in the same term once the restore is over.
   */
  onRestore(): void {
    this.#restarts += 1;
    this.#endOwnership();
  }

  onCommit(change: AppliedChange, index: number, term: number): void {
    if (this.commits.observed) emit(this.commits, { change, index });
    const ownership = this.#ownership;
    if (ownership?.term !== term) return;
    if (change.row !== undefined) ownership.timers.follow(change.name, change.row?.dueMs ?? null);
    ownership.callbacks[ownership.next++]?.(index);
    if (2 * ownership.next >= ownership.callbacks.length)
      Object.assign(ownership, { callbacks: ownership.callbacks.slice(ownership.next), next: 0 });
  }

  /**
   * Serves a linearizable read. Must be called only after a quorum has confirmed that this node is still the leader.
   */
  read(op: ReadActorOperation, result: Omit<Result, 'outcome'>): Outcome | null {
    const outcome = this.readActor(op);
    if (outcome !== null) return outcome;
    const name = nameOf(op.actor, op.id);
    const { stateMachine } = this.#replica;
    function* find(view: ActorListing) {
      return {
        index: stateMachine.revision,
        stored: view.get(name),
        absent: yield* addDeadLetters(view, name, ABSENT),
      };
    }
    this.#search(({ index, stored, absent }) => {
      const respond = (outcome: Outcome) => {
        this.#results.push({ ...result, index, outcome });
        this.#deps.wake();
      };
      if (stored === null) return respond(absent);
      showActor(this.#deps, name, stored.row, (shown) => {
        if ('fault' in shown) this.#ownership?.owner.reportUnreadable(name, shown.fault as string);
        respond('code' in shown ? shown : { ...absent, ...this.#describe(shown, { ...stored, name }) });
      });
    }, find);
    return null;
  }

  /**
   * Reads an actor from local state. The caller must ensure that this state is recent enough. Returns null if the actor
   * must first be migrated to the current version of its machine, or if finding its dead letters takes more than a slice.
   */
  readActor({ actor, id }: ReadActorOperation): Outcome | null {
    const name = nameOf(actor, id);
    const stored = this.#replica.stateMachine.actorTables.get(name);
    if (stored === null) return this.#addDeadLetters(name, ABSENT);
    const shown = showAsStored(this.#deps.types, name, stored.row);
    return shown && this.#addDeadLetters(name, this.#describe(shown, { ...stored, name }));
  }

  #describe(shown: Shown, stored: Parameters<typeof buildReadOutcome>[2]): Outcome {
    const isRateUsedUp = (key: string) => this.#ownership?.owner.isRateUsedUp(stored.name, key);
    return buildReadOutcome(this.#deps, shown, stored, this.#deps.wallMs(), isRateUsedUp);
  }

  #addDeadLetters(to: string, outcome: Outcome): Outcome | null {
    const { actorTables } = this.#replica.stateMachine;
    if (actorTables.outbox.countsOf(to).deadLetters === 0) return outcome;
    const read = actorTables.view((view) => addDeadLetters(view, to, outcome));
    const { value = null } = advance(read, SLICE_BUDGET);
    // Closes the view of an unfinished read.
    read.return(outcome);
    return value;
  }

  #lead(term: number | null): void {
    if (term === this.#ledTerm) return;
    this.#ledTerm = term;
    this.#inheritedIndex = 0;
    this.#early = [];
    this.#endOwnership();
  }

  /** Stops the actors within a term. Steps that are not in the log yet are discarded, as they may have a wrong time. */
  #interrupt(): void {
    if (this.#ownership === null) return;
    this.#restarts += 1;
    this.#inheritedIndex = lastIndex(this.#replica.raft.snapshot.context.log);
    this.#endOwnership();
  }

  #endOwnership(): void {
    this.#ownership?.owner.close();
    this.#ownership = null;
    this.#takeover = null;
    this.#deps.wake();
  }

  #continueTakeover(): void {
    const takeover = this.#takeover;
    if (takeover === null) return;
    if (unlessCorrupt(() => advance(takeover, SLICE_BUDGET))?.done) this.#takeover = null;
    else this.#deps.wake();
  }

  *#takeOver(term: number): Sliced {
    const { actorTables } = this.#replica.stateMachine;
    const names = yield* actorTables.listActorsToRecover();
    const mailboxes = yield* actorTables.outbox.listMailboxes();
    const timers = new DueTimers<string>();
    const { store, report } = this.#createStore(term, timers);
    const owner = new Owner(store, this.#deps);
    const ownership: Ownership = {
      term,
      owner,
      timers,
      requests: new ForwardedRequests(),
      unappended: [],
      callbacks: [],
      next: 0,
    };
    this.#ownership = ownership;
    report(names, []);
    for (const mailbox of mailboxes) {
      report([], [mailbox]);
      yield 1;
    }
    this.#submit(ownership, this.#early.splice(0));
  }

  #submit({ owner, requests }: Ownership, timed: readonly TimedRequest[]): void {
    const toWallMs = this.#deps.wallMs() - this.#deps.nowMs();
    for (const { request, deadlineMs } of timed) {
      const { origin, number } = request;
      const op = request.op as ActorOperation;
      const forwarded = { sender: `${origin.node} ${origin.incarnation}`, number, floor: origin.floor };
      const reply = requests.admit(forwarded, (outcome, index) =>
        this.#results.push({ origin, number, index, outcome }),
      );
      if (reply === null) continue;
      const forwardKey = buildForwardKey(request);
      const key = op.idempotencyKey && scopeToTarget(op.idempotencyKey, nameOf(op.actor, op.id));
      owner.request(op, key ?? forwardKey, reply, deadlineMs + toWallMs, forwardKey);
    }
  }

  #reportResults(): void {
    if (this.#results.length > 0) this.#replica.reportResults(this.#results.splice(0));
  }

  /**
   * Creates the `ActorStore` that the leader uses during `term`. If a read finds corrupt data, the node stops and the
   * read's callback is never called.
   */
  #createStore(term: number, timers: DueTimers<string>): { store: ActorStore; report: Report } {
    const { stateMachine } = this.#replica;
    const { actorTables } = stateMachine;
    const findResult = (name: string, key: IdempotencyKey | null): Loaded['storedResult'] => {
      const found = key && stateMachine.idempotency.find(key);
      if (found === null || found === 'expired') return found;
      const { index, outcome, hash } = found;
      if (outcome.type !== 'send_ok' || outcome.view !== OMITTED) return found;
      // The view (the actor's state as clients see it) was too large to store in the idempotency record. Look for it in
      // the actor's history instead.
      const [entry] = actorTables.history(name, index - 1).steps();
      return {
        index,
        outcome: { ...outcome, view: entry?.index === index ? entry.step.view : OMITTED },
        hash,
      };
    };
    const epoch = `${this.#nonce}${term.toString(36)}${this.#restarts === 0 ? '' : `_${this.#restarts}`}`;
    let onScan: Report = () => {};
    /** The actors with an uncommitted write that replaces their deltas by a full text. Avoids doing that twice. */
    const rebasing = new Set<string>();
    /** The number of uncommitted idempotency records, by client id. */
    const recording = new TransientMap<string, number>();
    const countRecord = ({ clientId }: IdempotencyKey, by: number) => {
      const count = (recording.get(clientId) ?? 0) + by;
      if (count === 0) recording.delete(clientId);
      else recording.set(clientId, count);
    };
    // A numbered key does not qualify: writes of keys share its record, and they do not pass through here.
    const isNewKey = (key: IdempotencyKey) =>
      isPlainKey(key) && !recording.has(key.clientId) && !stateMachine.idempotency.has(key.clientId);
    const number = leaderMark(this.#replica.raft.snapshot.context);
    const propose = (given: ActorChange, done: (index: number) => void) => {
      const { unappended, callbacks } = this.#ownership!;
      const { name, sent } = given;
      const change = rebasing.has(name) ? given : actorTables.dropHeavyDeltas(given);
      if (change !== given) rebasing.add(name);
      const key = change.request?.idempotencyKey;
      unappended.push(buildEntry(change, term, number, key !== undefined && isNewKey(key)));
      if (key !== undefined) countRecord(key, 1);
      callbacks.push((index) => {
        if (change !== given) rebasing.delete(name);
        if (key !== undefined) countRecord(key, -1);
        if (sent !== undefined) onScan([], sent.map(countMessage));
        done(index);
      });
    };
    const store: ActorStore = {
      epochOf: () => epoch,
      startLog: createStartLog(
        stateMachine.idempotency,
        (change) => store.commit([change], () => {}),
        this.#deps.wallMs,
      ),
      load: (name, key, done) =>
        unlessCorrupt(() => {
          const { row = null, index = 0 } = actorTables.get(name) ?? {};
          done({ row, index, storedResult: findResult(name, key) });
        }),
      findRefusal: (name, key) => unlessCorrupt(() => findResult(name, key)),
      commit: (changes, done) =>
        unlessCorrupt(() => {
          for (const change of changes) propose(change, done);
        }),
      scan: (done) => {
        onScan = done;
      },
      readMessages: (query, done) => this.#search(done, (view) => view.outbox.read(query)),
      dueTimers: (nowMs, limit, done) =>
        unlessCorrupt(() => done(...timers.take(nowMs, limit, actorTables.timers(timers.position)))),
      find: (type, select, after, limit, done) =>
        this.#search(done, function* (view) {
          const prefix = nameOf(type, '');
          const groups = yield* view.listGroups(prefix, select);
          const ids = yield* view.listIds(prefix, groups, after && splitName(after)[1], limit);
          return ids.map((id) => prefix + id);
        }),
      finished: (type, beforeMs, limit, done) =>
        this.#search(done, (view) => findFinished(view, type, beforeMs, limit)),
    };
    return { store, report: (names, arrivals) => onScan(names, arrivals) };
  }

  /** Runs a read in slices. It calls back only if the owner that has asked still runs the actors. */
  #search<T>(done: (found: T) => void, read: (view: ActorListing) => Sliced<T>): void {
    const { actorTables, keys } = this.#replica.stateMachine;
    const [term, restarts] = [this.#ledTerm, this.#restarts];
    const isWanted = () => term === this.#ledTerm && restarts === this.#restarts;
    function* search(): Sliced {
      const found = yield* actorTables.view(read);
      if (isWanted()) done(found);
    }
    keys.readSlicer.start(search(), (error) => {
      // In both cases the node has stopped.
      if (!isStorageError(error) && !keys.readSlicer.isStopped) throw error;
    });
  }
}

function* addDeadLetters({ outbox }: ActorListing, to: string, outcome: Outcome): Sliced<Outcome> {
  const { deadLetters } = outbox.countsOf(to);
  if (deadLetters === 0) return outcome;
  const oldest = yield* outbox.read({ to, isDeadLetter: true, after: null, ...SHOWN_DEAD_LETTERS });
  return withDeadLetters(outcome, oldest, deadLetters);
}

function* findFinished(view: ActorListing, type: string, beforeMs: number, limit: number) {
  const groups = yield* view.listGroups(nameOf(type, ''), ({ status }) => status === 'done');
  const oldest = (yield* view.listOldest(groups, null, limit)).filter(({ sinceMs }) => sinceMs <= beforeMs);
  return oldest.map(({ id }) => ({ name: nameOf(type, id), index: view.get(nameOf(type, id))?.index ?? 0 }));
}

function buildEntry(change: ActorChange, term: number, number: number, isNewKey: boolean): Entry {
  const { row, delta } = change;
  let bytes = bytesOf(change);
  for (const field of ['view', 'details'] as const) {
    const own = delta?.[field];
    if (row && own) bytes += measureDelta(own) - Math.floor((1 - REBUILT_SHARE) * row[field].length);
  }
  return { term, op: encodeChange(change, isNewKey), origin: null, number, bytes };
}

/**
 * Returns the idempotency key that all copies of a request share. Nodes resend requests after a lost message or a
 * leader change. These keys contain a newline, so they cannot collide with client-supplied keys.
 */
function buildForwardKey({ origin, number }: LeaderCall): IdempotencyKey {
  return { clientId: `${origin.node}\n${origin.incarnation}`, number, ackedBelow: origin.floor };
}
