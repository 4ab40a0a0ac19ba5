import type { Subscription } from 'rxjs';
import { type KeyValue, rangeOfPrefix } from '../../../../machines/register/values.ts';
import { invariant } from '../../../../machines/util/assert.ts';
import { unlessCorrupt } from '../../../../src/core/replica/raft/index.ts';
import type { Prng } from '../../../../src/core/util/prng.ts';
import type { StoreResponse } from '../../../../src/server/actors/actor-service.ts';
import { observeContact } from '../../../../src/server/http/change-streams.ts';
import { LIMITS } from '../../../../src/server/http/limits.ts';
import type { KeyWatch } from '../../../../src/server/stores/raft/keys/watches.ts';
import type { NetworkNode } from '../../../../src/server/stores/raft/network-node.ts';
import { findStreamObstacle } from '../../../../src/server/stores/raft/readiness.ts';
import type { ClientOperation } from '../../../../src/server/wire/operations.ts';
import { transactionOf } from '../../../../src/server/wire/transactions.ts';
import { type Schedule, simulatedTimers } from '../../../../src/tools/simulator/schedule.ts';

const PREFIX = 'client/';
const LOCK = `${PREFIX}lock/`;
const LEDGER = `${PREFIX}ledger/`;

const TTL_MS = 15_000;
const RENEWAL_MS = 2000;
const PAUSE_MS = [10, 1000] as const;
const REQUEST_BYTES = 200;
/** The chance that a holder releases the lock in place of its next write. */
const RELEASE_SHARE = 0.3;

type Outcome = StoreResponse['outcome'];

/** What the clients of a run share. */
export type LeaseClientDependencies = {
  readonly schedule: Schedule;
  readonly prng: Prng;
  /** The nodes that accept connections now. */
  listNodes(): readonly NetworkNode[];
  /** Called for each response, before the client acts on it. */
  onResponse(node: NetworkNode, response: StoreResponse): void;
  /** Called when the client finds its key at the head of the lock's queue. */
  onLock(client: LeaseClient): void;
  /** Called when the lease has ended although the client kept renewing it. */
  onLostLease(client: LeaseClient): void;
};

type Connection = { readonly node: NetworkNode; readonly watch: KeyWatch; readonly contact: Subscription };

/**
 * A client that stays with one node, as those of etcd do. It has no timeouts, and moves only after an error or the end
 * of its stream. In each round it takes a lease, queues for a lock, and revokes the lease to release the lock. Meanwhile
 * it writes its key of a ledger. It learns of both the queue and the ledger only from its watch.
 */
export class LeaseClient {
  readonly name: string;
  /** When the open request was sent; null if there is none. */
  askedMs: number | null = null;
  /** How often it has connected to a node. */
  connections = 0;
  readonly #deps: LeaseClientDependencies;
  readonly #firstLease: number;
  /** The create revision of each key in the lock's queue, according to the watch. */
  readonly #queue = new Map<string, number>();
  /** The revisions that the watch has delivered. */
  readonly #delivered = new Set<number>();
  /** The revision at which the client last read the keys, because the history no longer had its next changes. */
  #listedRevision = 0;
  #connection: Connection | null = null;
  #revision = 0;
  #phase: 'granting' | 'queueing' | 'waiting' | 'holding' | 'revoking' = 'granting';
  #rounds = 0;
  #writes = 0;
  /** When the latest acknowledged grant or renewal was sent. */
  #renewedMs = 0;
  #isStopped = false;

  /** @param number distinguishes the clients of a run, from 1 */
  constructor(number: number, deps: LeaseClientDependencies) {
    this.name = `client ${number}`;
    this.#firstLease = number * 1e9;
    this.#deps = deps;
    this.#continueLater();
  }

  /** The name of the node that it is connected to. */
  get node(): string | undefined {
    return this.#connection?.node.id;
  }

  /** Whether its lease cannot have expired yet. */
  get trustsLease(): boolean {
    return this.#deps.schedule.nowMs < this.#renewedMs + TTL_MS;
  }

  get holdsLock(): boolean {
    return this.#phase === 'holding' && this.trustsLease;
  }

  hasSeen(revision: number): boolean {
    return revision <= this.#listedRevision || this.#delivered.has(revision);
  }

  /** Sends no further requests. The watch goes on. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Notices that its node has crashed, which resets the connection. Call it often. */
  checkConnection(): void {
    const node = this.#connection?.node;
    if (node !== undefined && !this.#deps.listNodes().includes(node)) this.#disconnect();
  }

  get #lease(): string {
    return String(this.#firstLease + this.#rounds);
  }

  #continueLater(): void {
    const { schedule, prng } = this.#deps;
    schedule.after(prng.between(...PAUSE_MS), () => {
      this.checkConnection();
      if (this.#connection === null) this.#connect();
      if (this.#connection !== null && this.askedMs === null && !this.#isStopped) this.#sendNext();
      this.#continueLater();
    });
  }

  #sendNext(): void {
    const { schedule, prng } = this.#deps;
    const id = this.#lease;
    if (this.#phase === 'holding' && prng.chance(RELEASE_SHARE)) this.#phase = 'revoking';
    if (this.#phase === 'granting') return this.#grant(id);
    if (this.#phase === 'revoking')
      return this.#ask({ type: 'lease', action: 'revoke', id }, () => this.#beginRound());
    if (schedule.nowMs >= this.#renewedMs + RENEWAL_MS) return this.#renew(id);
    if (this.#phase === 'queueing') return this.#enqueue(id);
    this.#takeLockIfFirst(id);
    this.#writes += 1;
    this.#ask({ type: 'write', key: LEDGER + this.name, value: this.#writes }, () => {});
  }

  #beginRound(): void {
    this.#rounds += 1;
    this.#phase = 'granting';
  }

  #grant(id: string): void {
    this.#ask({ type: 'lease', action: 'grant', id, ttlMs: TTL_MS }, (outcome, sentMs) => {
      // An earlier attempt was applied, at an unknown time.
      if (outcome.type === 'error') return this.#beginRound();
      this.#renewedMs = sentMs;
      this.#phase = 'queueing';
    });
  }

  #renew(id: string): void {
    this.#ask({ type: 'renew_leases', ids: [id] }, (outcome, sentMs) => {
      if (outcome.type !== 'renew_leases_ok' || outcome.ttlsMs[0] === 0) return this.#loseLease();
      this.#renewedMs = sentMs;
    });
  }

  #enqueue(id: string): void {
    const content = { value: this.name, encoding: null };
    const put = { type: 'put', key: LOCK + id, content, lease: id, returnsPrevious: false } as const;
    this.#ask(transactionOf(put), (outcome) => {
      if (outcome.type === 'error') return this.#loseLease();
      this.#phase = 'waiting';
    });
  }

  #loseLease(): void {
    invariant(!this.trustsLease, 'a lease lasts for its TTL after a renewal', () => ({ lease: this.#lease }));
    this.#deps.onLostLease(this);
    this.#beginRound();
  }

  #takeLockIfFirst(id: string): void {
    const own = this.#queue.get(LOCK + id);
    if (this.#phase !== 'waiting' || own === undefined) return;
    if (own > Math.min(...this.#queue.values())) return;
    this.#phase = 'holding';
    this.#deps.onLock(this);
  }

  /** @param done gets a result, or the verdict that a lease exists or does not. After another error, the client moves */
  #ask(op: ClientOperation, done: (outcome: Outcome, sentMs: number) => void): void {
    const connection = this.#connection!;
    const { schedule, onResponse } = this.#deps;
    const sentMs = schedule.nowMs;
    this.askedMs = sentMs;
    const take = (response: StoreResponse) => {
      if (this.#connection !== connection) return;
      this.askedMs = null;
      onResponse(connection.node, response);
      const { outcome } = response;
      const isFailure = outcome.type === 'error' && outcome.reason?.startsWith('lease') !== true;
      if (isFailure) this.#disconnect();
      else done(outcome, sentMs);
    };
    connection.node.serve(op, REQUEST_BYTES, (response) => schedule.after(0, () => take(response)));
  }

  #connect(): void {
    const { schedule, prng, listNodes } = this.#deps;
    const nodes = listNodes();
    const node = nodes.length === 0 ? null : prng.pick(nodes);
    if (node === null || findStreamObstacle(node) !== null) return;
    if (this.#revision < node.keys.history.floor && !this.#listAgain(node)) return;
    const leave = () => schedule.after(0, () => this.#connection === connection && this.#disconnect());
    const watch = node.keys.watches.open(rangeOfPrefix(PREFIX), this.#revision, {
      isReady: () => true,
      send: (changes) => {
        for (const { revision, key, current } of changes) this.#applyChange(revision, key, current);
      },
      onCompacted: leave,
    });
    const timers = simulatedTimers(schedule, (run) => run());
    const contact = observeContact(node, timers, 'contact', LIMITS.keepAliveMs).subscribe(
      (hasContact) => hasContact || leave(),
    );
    const connection = { node, watch, contact };
    this.#connection = connection;
    this.connections += 1;
    watch.resume();
  }

  #applyChange(revision: number, key: string, current: KeyValue | null): void {
    invariant(revision >= this.#revision, 'a watch delivers changes in order', () => ({ revision, key }));
    this.#revision = revision;
    this.#delivered.add(revision);
    if (current === null) this.#queue.delete(key);
    else if (key.startsWith(LOCK)) this.#queue.set(key, current.created);
  }

  /** Reads the lock's queue from a node. Returns false if its disk is corrupt. */
  #listAgain(node: NetworkNode): boolean {
    const items = unlessCorrupt(() => [...node.keys.scan(rangeOfPrefix(LOCK))]);
    if (items === null) return false;
    this.#queue.clear();
    for (const { key, created } of items) this.#queue.set(key, created);
    this.#revision = node.status().revision;
    this.#listedRevision = this.#revision;
    return true;
  }

  #disconnect(): void {
    this.#connection?.watch.cancel();
    this.#connection?.contact.unsubscribe();
    this.#connection = null;
    this.askedMs = null;
  }
}
