import {
  type ActorChange,
  type ActorRow,
  bytesOf,
  type CommitOperation,
  type OutboxMessage,
} from '../../machines/durable/changes.ts';
import type { Once, Outcome, ReadActorOperation, TrailOperation } from '../../machines/operations.ts';
import type { Entry, OwnerRequest } from '../../machines/raft/events.ts';
import type { Result } from '../../machines/requests/events.ts';
import type { RaftReplica } from '../replica/raft/raft-replica.ts';
import { ACTOR, type ActorHooks, OUTBOX, TRAIL } from '../replica/raft/state-machine.ts';
import type { Streams } from '../replica/replica.ts';
import { listen } from '../runtime/chart-actor.ts';
import { DueQueue } from '../util/due-queue.ts';
import { Owner } from './owner.ts';
import type { OwnerHost } from './ports.ts';
import type { TrailPage } from './recent-steps.ts';
import { detailsOf, failedView, nameOf } from './record.ts';
import { type Shown, show, showAsStored, titleOf } from './step.ts';
import type { ActorStore } from './store.ts';

/** The queue of timers is rebuilt when its outdated items exceed the others by this many. */
const MAX_OUTDATED = 10_000;
/** The most requests that wait while a new leader commits the entries of earlier terms. Nodes repeat the others. */
const MAX_EARLY = 20_000;

/** One term of this node as the owner. */
type Ownership = {
  readonly term: number;
  readonly owner: Owner;
  /** Entries that the log has not taken yet, because the leader is handing over. */
  unappended: Entry[];
  /** The callback for each entry that is not committed yet, from `next` on. */
  callbacks: ((index: number) => void)[];
  next: number;
};

/**
 * Durable actors on Raft. The leader is the owner of all actors, and its term is the fence: it appends each change as an
 * entry of that term, and Raft commits a prefix of these entries, or none. All nodes copy the committed changes.
 */
export class RaftActors implements ActorHooks {
  readonly #replica: RaftReplica;
  readonly #host: OwnerHost;
  readonly #nonce: string;
  /** Every node knows the timers and the unfinished work, so the next leader need not read all actors. */
  readonly #dueMs = new Map<string, number>();
  readonly #timers = new DueQueue<string>();
  /** The actors that have left `#timers`, and were not written since. */
  readonly #reported = new Set<string>();
  readonly #unfinished = new Set<string>();
  readonly #outbox = new Map<string, OutboxMessage>();
  /** The term that this node leads; null if it does not lead. */
  #ledTerm: number | null = null;
  #early: OwnerRequest[] = [];
  #ownership: Ownership | null = null;
  /** Earlier ownerships that still have invocations to stop. */
  #closing: ReturnType<Owner['close']>[] = [];
  #results: Result[] = [];

  /** @param nonce differs between the starts of all nodes of all clusters */
  constructor(id: string, replica: RaftReplica, streams: Streams, host: OwnerHost, nonce: string) {
    this.#replica = replica;
    this.#host = host;
    this.#nonce = nonce;
    replica.registers.actors = this;
    listen(streams.leaderChanges, ({ leader, term }) => this.#lead(leader === id ? term : null));
    listen(replica.failures, () => this.#lead(null));
    listen(streams.applied, () => this.#answer());
    listen(replica.ownerRequests, ({ term, requests }) => {
      if (term !== this.#ledTerm) return;
      if (this.#ownership !== null) this.#take(this.#ownership.owner, requests);
      else if (this.#early.length < MAX_EARLY) this.#early.push(...requests);
    });
  }

  /** Whether this node has no uncommitted work as the owner. */
  get isIdle(): boolean {
    return this.#ownership?.owner.isIdle ?? true;
  }

  /** Lets the owner work. Call it outside of any other call, and end the turn of the replica afterwards. */
  work(): void {
    if (this.#closing.length > 0) {
      for (const one of this.#closing) one.work();
      this.#closing = this.#closing.filter(({ hasWork }) => hasWork);
      this.#host.wake();
    }
    if (this.#ownership === null && this.#ledTerm === this.#replica.registers.appliedTerm)
      this.#own(this.#ledTerm);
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

  /** Ends the ownership for good, and stops its invocations. */
  close(): void {
    this.#lead(null);
    for (const one of this.#closing.splice(0)) while (one.hasWork) one.work();
  }

  /** A new leader first applies the entries of earlier terms. Only then has it all results. */
  onTerm(term: number): void {
    if (term === this.#ledTerm) this.#host.wake();
  }

  onCommit({ name, row, sent = [], taken = [] }: CommitOperation, index: number, term: number): void {
    if (row !== undefined) this.#index(name, row);
    for (const message of sent) this.#outbox.set(message.id, message);
    for (const id of taken) this.#outbox.delete(id);
    const ownership = this.#ownership;
    if (ownership?.term !== term) return;
    ownership.callbacks[ownership.next++]?.(index);
    if (2 * ownership.next >= ownership.callbacks.length)
      Object.assign(ownership, { callbacks: ownership.callbacks.slice(ownership.next), next: 0 });
  }

  onRestore(): void {
    for (const part of [this.#dueMs, this.#timers, this.#reported, this.#unfinished, this.#outbox])
      part.clear();
    const messages: (readonly [index: number, place: number, message: OutboxMessage])[] = [];
    for (const [name, [index, value]] of this.#replica.registers.entries()) {
      if (name.startsWith(ACTOR)) this.#index(name.slice(ACTOR.length), value as ActorRow);
      else if (name.startsWith(OUTBOX)) messages.push([index, ...(value as [number, OutboxMessage])]);
    }
    for (const [, , message] of messages.sort((a, b) => a[0] - b[0] || a[1] - b[1]))
      this.#outbox.set(message.id, message);
  }

  /** Serves a read that this node has confirmed as the leader. */
  read(op: ReadActorOperation | TrailOperation): Outcome {
    if (op.type === 'trail') return { type: 'read_ok', value: this.#trail(op) };
    return this.readActor(op, (name, row) => {
      const { types, sandbox } = this.#host;
      const stored = showAsStored(types, name, row);
      if (stored !== null && (row[1] === '' || detailsOf(row).children === undefined)) return stored;
      const context = { nowMs: this.#host.wallMs(), epoch: '', token: 'read', log() {}, sendLater() {} };
      const reason = `${titleOf(name)} cannot be read: its migration has passed its deadline of ${sandbox.deadlineMs} ms`;
      let shown: Shown | undefined;
      sandbox.run(() => {
        shown = sandbox.as(name, () => show(types, name, row, context));
      });
      return shown ?? { view: failedView(row[0], reason), takes: [] };
    }) as Outcome;
  }

  /** An actor in the state of this node; null if it takes the user's code to show it. The caller checks the index. */
  readActor(
    { actor, id }: ReadActorOperation,
    present = (name: string, row: ActorRow) => showAsStored(this.#host.types, name, row),
  ): Outcome | null {
    const name = nameOf(actor, id);
    const stored = this.#replica.registers.entries().get(ACTOR + name);
    if (stored === undefined) return { type: 'look_ok', view: null, takes: [] };
    const shown = present(name, stored[1] as ActorRow);
    return shown && { type: 'look_ok', ...shown, written: stored[0] };
  }

  #trail({ from, to, nowMs }: TrailOperation): TrailPage {
    const { registers } = this.#replica;
    const through = Math.min(to, registers.appliedIndex);
    const entries: string[] = [];
    for (let index = from; index <= through; index += 1) {
      const stored = registers.entries().get(TRAIL + index);
      if (stored !== undefined) entries.push(stored[1] as string);
    }
    return { entries, through, nowMs };
  }

  #lead(term: number | null): void {
    if (term === this.#ledTerm) return;
    if (this.#ownership !== null) this.#closing.push(this.#ownership.owner.close());
    this.#ownership = null;
    this.#ledTerm = term;
    this.#early = [];
    this.#host.wake();
  }

  #own(term: number): void {
    for (const name of this.#reported) this.#timers.add(this.#dueMs.get(name) as number, name);
    this.#reported.clear();
    const owner = new Owner(this.#storeFor(term), this.#host);
    this.#ownership = { term, owner, unappended: [], callbacks: [], next: 0 };
    this.#take(owner, this.#early.splice(0));
  }

  #take(owner: Owner, requests: readonly OwnerRequest[]): void {
    for (const { origin, number, op } of requests) {
      owner.request(op, keyOf({ origin, number, op }), (outcome, index) =>
        this.#results.push({ origin, number, index, outcome }),
      );
    }
  }

  #answer(): void {
    if (this.#results.length > 0) this.#replica.report(this.#results.splice(0));
  }

  #storeFor(term: number): ActorStore {
    const { registers } = this.#replica;
    return {
      epoch: `${this.#nonce}${term.toString(36)}`,
      load(name, once, done) {
        const [index = 0, row = null] = registers.entries().get(ACTOR + name) ?? [];
        const found = once && registers.repeats.find(once);
        const first =
          typeof found === 'object' && found ? { index: found[0], outcome: found[1], hash: found[2] } : found;
        done({ row: row as ActorRow | null, index, first });
      },
      commit: (changes, done) => {
        const { unappended, callbacks } = this.#ownership as Ownership;
        for (const change of changes) {
          unappended.push(entryOf(change, term));
          callbacks.push(done);
        }
      },
      scan: (done) => done([...this.#unfinished], [...this.#outbox.values()]),
      dueTimers: (nowMs, limit, done) => {
        const names: string[] = [];
        for (
          let ms = this.#timers.firstDueMs;
          ms !== undefined && ms <= nowMs;
          ms = this.#timers.firstDueMs
        ) {
          if (names.length >= limit) break;
          const name = this.#timers.takeFirst() as string;
          if (this.#dueMs.get(name) !== ms || this.#reported.has(name)) continue;
          this.#reported.add(name);
          names.push(name);
        }
        done(names, this.#timers.firstDueMs ?? null);
      },
    };
  }

  #index(name: string, row: ActorRow | null): void {
    if (row?.[3]) this.#unfinished.add(name);
    else this.#unfinished.delete(name);
    const dueMs = row?.[2] ?? null;
    const wasReported = this.#reported.delete(name);
    if (dueMs === null) this.#dueMs.delete(name);
    else if (wasReported || dueMs !== this.#dueMs.get(name)) {
      this.#dueMs.set(name, dueMs);
      this.#timers.add(dueMs, name);
    }
    if (this.#timers.size > 2 * this.#dueMs.size + MAX_OUTDATED)
      this.#timers.retain((one, ms) => this.#dueMs.get(one) === ms);
  }
}

function entryOf(change: ActorChange, term: number): Entry {
  return { term, op: { type: 'commit', ...change }, origin: null, number: 0, bytes: bytesOf(change) };
}

/**
 * The idempotency key of a request. Its node repeats it after a lost message or a change of leader, so a request without a
 * key gets one from its origin. No key of a client has a line break.
 */
function keyOf({ origin, number, op }: OwnerRequest): Once {
  const { once } = op;
  if (once === undefined)
    return { series: `${origin.node}\n${origin.incarnation}`, number, floor: origin.floor };
  // A client numbers its requests across all actors. Any other key belongs to its actor.
  return once.number === 0 && once.floor === 0
    ? { ...once, series: `${nameOf(op.actor, op.id)}\n${once.series}` }
    : once;
}
