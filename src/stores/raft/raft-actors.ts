import { Subject } from 'rxjs';
import { type ActorChange, type ActorRow, bytesOf } from '../../../machines/durable/changes.ts';
import { encodeChange } from '../../../machines/durable/encoding.ts';
import {
  decodeIdempotencyKey,
  type IdempotencyKey,
  type Outcome,
  type ReadActorOperation,
  type StepLogOperation,
} from '../../../machines/operations.ts';
import type { Entry, OwnerRequest } from '../../../machines/raft/events.ts';
import type { Result } from '../../../machines/requests/events.ts';
import { DueTimers } from '../../actors/due-timers.ts';
import { Owner } from '../../actors/owner.ts';
import type { Backlog, OwnerHost } from '../../actors/ports.ts';
import { ABSENT, buildReadOutcome, showActor } from '../../actors/reads.ts';
import { nameOf } from '../../actors/record.ts';
import { showAsStored } from '../../actors/step.ts';
import type { StepLogPage } from '../../actors/step-log.ts';
import type { ActorStore, Loaded } from '../../actors/store.ts';
import { scopeToTarget } from '../../protocol/idempotency.ts';
import type { RaftReplica } from '../../replica/raft/raft-replica.ts';
import { unlessDamaged } from '../../replica/raft/state-items.ts';
import { type ActorHooks, STEP_LOG } from '../../replica/raft/state-machine.ts';
import type { Streams } from '../../replica/replica.ts';
import { emit, listen } from '../../runtime/chart-actor.ts';

/**
 * The most requests that wait while a new leader commits the entries of earlier terms. Further requests are dropped,
 * and their nodes send them again.
 */
const MAX_EARLY = 20_000;

/** The state that this node keeps while it runs the actors as the leader of one term. */
type Ownership = {
  readonly term: number;
  readonly owner: Owner;
  readonly timers: DueTimers<string>;
  /** Entries that wait to be appended. The log refuses them during a leadership transfer. */
  unappended: Entry[];
  /** One callback for each appended entry, in order. Those before `next` have been called. */
  callbacks: ((index: number) => void)[];
  next: number;
};

/**
 * Durable actors on Raft. The leader owns all actors, and its term is the fencing token. It appends each change as an
 * entry of that term, and Raft commits a prefix of these entries, or none. All nodes apply the committed changes.
 */
export class RaftActors implements ActorHooks {
  /** The committed changes of all actors, on every node. */
  readonly commits = new Subject<{ readonly change: ActorChange; readonly index: number }>();
  readonly #replica: RaftReplica;
  readonly #host: OwnerHost;
  readonly #nonce: string;
  /** The term that this node leads; null if it does not lead. */
  #ledTerm: number | null = null;
  #early: OwnerRequest[] = [];
  #ownership: Ownership | null = null;
  /** Earlier ownerships that still have invocations to stop. */
  #closing: ReturnType<Owner['close']>[] = [];
  #results: Result[] = [];
  /**
   * Counts the starts and ends of restores. It is part of the epoch, because each begins a new ownership in the same
   * term.
   */
  #restores = 0;

  /** @param nonce a random string that is unique to this start of this node */
  constructor(id: string, replica: RaftReplica, streams: Streams, host: OwnerHost, nonce: string) {
    this.#replica = replica;
    this.#host = host;
    this.#nonce = nonce;
    replica.state.actors = this;
    listen(streams.leaderChanges, ({ leader, term }) => this.#lead(leader === id ? term : null));
    listen(replica.failures, () => this.#lead(null));
    listen(streams.applied, () => this.#answer());
    listen(replica.ownerRequests, ({ term, requests }) => {
      if (term !== this.#ledTerm) return;
      if (this.#ownership !== null) this.#submit(this.#ownership.owner, requests);
      else if (this.#early.length < MAX_EARLY) this.#early.push(...requests);
    });
  }

  /** Whether this node has no uncommitted work as the owner. */
  get isIdle(): boolean {
    return this.#ownership?.owner.isIdle ?? true;
  }

  /** Null unless this node is the owner. */
  get backlog(): Backlog | null {
    return this.#ownership?.owner.backlog ?? null;
  }

  /** Runs the owner's pending work. It is not re-entrant, and the caller must end the replica's turn afterwards. */
  work(): void {
    if (this.#closing.length > 0) {
      for (const one of this.#closing) one.work();
      this.#closing = this.#closing.filter(({ hasWork }) => hasWork);
      this.#host.wake();
    }
    const { appliedTerm, isRestoring } = this.#replica.state;
    if (this.#ownership === null && this.#ledTerm === appliedTerm && !isRestoring)
      this.#beginOwnership(appliedTerm);
    const ownership = this.#ownership;
    if (ownership === null) return;
    ownership.owner.work();
    if (ownership.unappended.length === 0) return;
    if (this.#replica.append(ownership.term, ownership.unappended)) ownership.unappended = [];
    else this.#host.timers.set('actor commits', 20, this.#host.wake);
  }

  /** @see Owner.release */
  release(): void {
    this.#ownership?.owner.release();
  }

  /** Ends the ownership permanently, and stops its invocations. */
  close(): void {
    this.#lead(null);
    for (const one of this.#closing.splice(0)) while (one.hasWork) one.work();
  }

  /**
   * Called when the first entry of a term is applied. A new leader then has the results of all earlier terms, and can
   * start to run the actors.
   */
  onTerm(term: number): void {
    if (term === this.#ledTerm) this.#host.wake();
  }

  /** A restore replaces all actors, so the ownership ends. The next one begins in the same term. */
  onRestore(): void {
    this.#restores += 1;
    this.#endOwnership();
  }

  onCommit(change: ActorChange, index: number, term: number): void {
    if (this.commits.observed) emit(this.commits, { change, index });
    const ownership = this.#ownership;
    if (ownership?.term !== term) return;
    if (change.row !== undefined) ownership.timers.follow(change.name, change.row?.dueMs ?? null);
    ownership.callbacks[ownership.next++]?.(index);
    if (2 * ownership.next >= ownership.callbacks.length)
      Object.assign(ownership, { callbacks: ownership.callbacks.slice(ownership.next), next: 0 });
  }

  /** Serves a linearizable read, after a quorum has confirmed that this node leads. */
  read(op: ReadActorOperation | StepLogOperation): Outcome {
    if (op.type === 'step_log') return { type: 'read_ok', value: this.#readStepLog(op) };
    return this.readActor(op, (name, row) => {
      const shown = showActor(this.#host, name, row);
      if (shown.fault !== undefined) this.#ownership?.owner.reportUnreadable(name, shown.fault);
      return shown;
    }) as Outcome;
  }

  /**
   * Reads an actor from this node's state. The caller must ensure that the state is recent enough. Returns null if the
   * actor needs a migration.
   */
  readActor(
    { actor, id }: ReadActorOperation,
    show = (name: string, row: ActorRow) => showAsStored(this.#host.types, name, row),
  ): Outcome | null {
    const name = nameOf(actor, id);
    const stored = this.#replica.state.tables.get(name);
    if (stored === null) return ABSENT;
    const shown = show(name, stored.row);
    return shown && buildReadOutcome(shown, stored, this.#host.wallMs());
  }

  #readStepLog({ from, to, nowMs }: StepLogOperation): StepLogPage {
    const { state } = this.#replica;
    const through = Math.min(to, state.appliedIndex);
    const entries: string[] = [];
    for (let index = from; index <= through; index += 1) {
      const stored = state.items.get<readonly [number, string]>(STEP_LOG + index);
      if (stored !== undefined) entries.push(stored[1]);
    }
    return { entries, through, nowMs };
  }

  #lead(term: number | null): void {
    if (term === this.#ledTerm) return;
    this.#ledTerm = term;
    this.#early = [];
    this.#endOwnership();
  }

  #endOwnership(): void {
    if (this.#ownership !== null) this.#closing.push(this.#ownership.owner.close());
    this.#ownership = null;
    this.#host.wake();
  }

  #beginOwnership(term: number): void {
    const timers = new DueTimers<string>();
    const owner = new Owner(this.#createStore(term, timers), this.#host);
    this.#ownership = { term, owner, timers, unappended: [], callbacks: [], next: 0 };
    this.#submit(owner, this.#early.splice(0));
  }

  #submit(owner: Owner, requests: readonly OwnerRequest[]): void {
    for (const { origin, number, op } of requests) {
      owner.request(op, buildIdempotencyKey({ origin, number, op }), (outcome, index) =>
        this.#results.push({ origin, number, index, outcome }),
      );
    }
  }

  #answer(): void {
    if (this.#results.length > 0) this.#replica.report(this.#results.splice(0));
  }

  /** Creates the store for one ownership. If a read meets damaged data, the node stops, and the read never calls back. */
  #createStore(term: number, timers: DueTimers<string>): ActorStore {
    const { state } = this.#replica;
    const { tables } = state;
    const findResult = (name: string, key: IdempotencyKey | null): Loaded['storedResult'] => {
      const found = key && state.idempotency.find(key);
      if (found === null || found === 'expired') return found;
      const { index, outcome, hash } = found;
      if (outcome.type !== 'send_ok' || outcome.view !== '') return found;
      // The view was too large for the idempotency record. The history may still have it.
      const [entry] = tables.history(name, index - 1).steps();
      return { index, outcome: { ...outcome, view: entry?.index === index ? entry.step.view : '' }, hash };
    };
    const epoch = `${this.#nonce}${term.toString(36)}${this.#restores === 0 ? '' : `_${this.#restores}`}`;
    return {
      epochOf: () => epoch,
      load: (name, key, done) =>
        unlessDamaged(() => {
          const { row = null, index = 0 } = tables.get(name) ?? {};
          done({ row, index, storedResult: findResult(name, key) });
        }),
      commit: (changes, done) => {
        const { unappended, callbacks } = this.#ownership as Ownership;
        for (const change of changes) {
          unappended.push(buildEntry(change, term));
          callbacks.push(done);
        }
      },
      scan: (done) => unlessDamaged(() => done(tables.toRecover(), tables.outbox())),
      dueTimers: (nowMs, limit, done) =>
        unlessDamaged(() => done(...timers.take(nowMs, limit, tables.timers(timers.position)))),
      finished: (type, beforeMs, limit, done) =>
        unlessDamaged(() => {
          const groups = tables.groups(nameOf(type, '')).filter(({ status }) => status === 'done');
          const oldest = tables.oldest(groups, null, limit).filter(({ sinceMs }) => sinceMs <= beforeMs);
          done(
            oldest.map(({ id }) => ({
              name: nameOf(type, id),
              index: tables.get(nameOf(type, id))?.index ?? 0,
            })),
          );
        }),
    };
  }
}

function buildEntry(change: ActorChange, term: number): Entry {
  return { term, op: encodeChange(change), origin: null, number: 0, bytes: bytesOf(change) };
}

/**
 * Builds the idempotency key of a request. Nodes resend requests after a lost message or a change of leader, so a
 * request without a key gets one from its origin. That key contains a line break, so no client's key can collide with
 * it.
 */
function buildIdempotencyKey({ origin, number, op }: OwnerRequest): IdempotencyKey {
  const { once } = op;
  if (once === undefined)
    return { clientId: `${origin.node}\n${origin.incarnation}`, number, ackedBelow: origin.floor };
  return scopeToTarget(decodeIdempotencyKey(once), nameOf(op.actor, op.id));
}
