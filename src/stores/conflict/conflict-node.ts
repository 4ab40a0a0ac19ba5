import { map, type Observable, Subject } from 'rxjs';
import type { VersionVector } from '../../../machines/clocks/version-vector.ts';
import type { Mode, StoreOperation } from '../../../machines/conflict-store/operations.ts';
import { canonical } from '../../../machines/json.ts';
import { type ClientOutcome, ERROR } from '../../../machines/operations.ts';
import type { LwwEntry } from '../../../machines/register/lww-entry.ts';
import type { Versions } from '../../../machines/register/versions.ts';
import { afterThisTurn, monotonicMs, NamedTimers, wallMs } from '../../host/clock.ts';
import { freshSeed, randomId } from '../../host/entropy.ts';
import type { Line } from '../../host/lines.ts';
import { timed } from '../../host/timed-disk.ts';
import { keyValueProtocol } from '../../protocol/messages.ts';
import type { Notice } from '../../protocol/notice.ts';
import { ConflictStoreReplica } from '../../replica/gossip/conflict-store-replica.ts';
import { sortable } from '../../replica/raft/key-registers.ts';
import { type OpenedDisk, type StoreOptions, Streams } from '../../replica/replica.ts';
import { listen } from '../../runtime/chart-actor.ts';
import type { Tracer } from '../../trace/tracer.ts';
import type { PeerState, PeerTransport } from '../../transport/peer-transport.ts';
import { TransientMap } from '../../util/transient-map.ts';
import { PeerWire } from '../peer-wire.ts';
import { decodeContext, encodeContext } from './contexts.ts';

export type ConflictSettings = Pick<StoreOptions, 'mode' | 'gossipIntervalMs' | 'tombstoneGraceMs'> & {
  /** An offset that is added to the wall clock when a write gets its timestamp. */
  readonly clockOffsetMs: number;
};

export type ConflictNodeOptions = ConflictSettings & {
  readonly id: string;
  /** All nodes of the cluster, this one included. They never change. */
  readonly nodes: readonly string[];
  /** Must be the same on all nodes, because the checksum of a context includes it. */
  readonly clusterName: string;
  readonly storage: OpenedDisk;
  readonly transport: PeerTransport;
};

/** The client name for requests that this process submits itself. */
const CLIENT = 'application';

/**
 * A node of `actorum serve --workload lww-kv`: the replica of the conflict store with real clocks and sockets, and
 * requests as promises. No request waits for another node.
 */
export class ConflictNode {
  readonly id: string;
  readonly nodes: readonly string[];
  readonly mode: Mode;
  /** Why the node refuses all requests, such as a failed disk; null if it serves them. `failures` emits it once. */
  failure: string | null = null;
  readonly failures: Observable<string>;
  readonly notices: Observable<Notice>;
  /** How long each sync of the disk has taken, in milliseconds. */
  readonly syncs = new Subject<number>();
  readonly #replica: ConflictStoreReplica;
  readonly #transport: PeerTransport;
  readonly #wire: PeerWire;
  readonly #streams = new Streams();
  readonly #timers = new NamedTimers();
  readonly #contextScope: string;
  /** The callbacks of unanswered requests, by message id. */
  readonly #open = new TransientMap<number, (outcome: ClientOutcome) => void>();
  #lastId = 0;
  #isTurnDue = false;

  constructor(options: ConflictNodeOptions) {
    const { id, nodes, clusterName, storage, transport, clockOffsetMs, ...settings } = options;
    this.id = id;
    this.nodes = nodes;
    this.mode = settings.mode;
    this.#transport = transport;
    this.#wire = new PeerWire(id, transport, keyValueProtocol('lww-kv'), this.#streams);
    const ports = {
      nowMs: monotonicMs,
      wallMs: () => wallMs() + clockOffsetMs,
      timers: this.#timers,
      wire: this.#wire,
      disk: timed(storage.disk, (ms) => this.syncs.next(ms)),
    };
    const { incarnation, store: restored } = storage.restored;
    const store = { ...settings, incarnationId: randomId(), restored };
    const replica = new ConflictStoreReplica(
      id,
      nodes,
      ports,
      { workload: 'lww-kv', store, incarnation, seed: freshSeed(), rywWaitMs: 0 },
      this.#streams,
    );
    this.#replica = replica;
    // A single-node cluster that loses its directory counts from 1 again, so an old context would cover new writes.
    // Binding its contexts to the incarnation prevents that.
    this.#contextScope = replica.isAlone ? replica.incarnationId : clusterName;
    this.notices = this.#streams.notices.asObservable();
    this.failures = replica.failures.pipe(map(({ text }) => text));
    listen(replica.failures, ({ text }) => {
      this.failure = text;
    });
    listen(replica.answers, (answers) => {
      for (const { msgId, outcome } of answers) {
        this.#open.get(msgId as number)?.(outcome);
        this.#open.delete(msgId as number);
        for (const tracer of this.#wire.tracers) tracer.sent(id, CLIENT, outcome);
      }
    });
    replica.start();
    replica.endTurn();
  }

  get openRequests(): number {
    return this.#open.size;
  }

  /** The number of keys in both modes, tombstones included. */
  get size(): number {
    return this.#replica.size;
  }

  /**
   * Applies an operation at once. Resolves when it and all earlier changes are on disk, and never rejects.
   * @param bytes the length of the request
   */
  request(op: StoreOperation, bytes: number): Promise<ClientOutcome> {
    if (this.failure !== null) {
      const text = `${this.id} accepts no more requests: ${this.failure}`;
      return Promise.resolve({ type: 'error', code: ERROR.temporarilyUnavailable, text });
    }
    for (const tracer of this.#wire.tracers) tracer.heard(CLIENT, this.id, op);
    return new Promise((resolve) => {
      this.#lastId += 1;
      this.#open.set(this.#lastId, resolve);
      this.#replica.submit([{ client: CLIENT, msgId: this.#lastId, op, bytes }]);
      this.#endTurnSoon();
    });
  }

  /** Reads a key in mode lww. The entry may not be on disk yet, so await a `request` before showing it to a client. */
  entry(key: string): LwwEntry | null {
    return this.#replica.entry(canonical(key));
  }

  /** Reads a key in mode vv. As with `entry`, the result may not be on disk yet. */
  versions(key: string): Versions {
    return this.#replica.versions(canonical(key));
  }

  /**
   * Returns a page of live keys in UTF-8 order. It scans all keys, because the replica orders them by hash.
   * @param after the last key of the previous page; null for the first
   */
  listKeys(prefix: string, after: string | null, limit: number): string[] {
    const start = after === null ? '' : sortable(after);
    const found: { readonly key: string; readonly order: string }[] = [];
    const keepFirst = () => found.sort((a, b) => (a.order < b.order ? -1 : 1)).splice(limit);
    /** The first key known to fall beyond the page. Later keys are skipped. */
    let end: string | undefined;
    for (const name of this.#replica.names(this.mode)) {
      const key: unknown = JSON.parse(name);
      if (typeof key !== 'string' || !key.startsWith(prefix)) continue;
      const order = sortable(key);
      if (order <= start || (end !== undefined && order > end) || !this.#hasValue(key)) continue;
      found.push({ key, order });
      if (found.length > 2 * limit) end = keepFirst()[0]?.order;
    }
    keepFirst();
    return found.map(({ key }) => key);
  }

  /** Whether this node has keys or tombstones that clients have written in a mode. */
  hasKeys(mode: Mode): boolean {
    return this.#replica.names(mode).next().done !== true;
  }

  encodeContext(key: string, vector: VersionVector): string {
    return encodeContext(this.#contextScope, key, vector);
  }

  /** @returns null unless a node of this cluster has made the context for this key */
  decodeContext(key: string, context: string): VersionVector | null {
    return decodeContext(this.#contextScope, key, context);
  }

  /** Delivers a batch of messages from another node to the replica. */
  receive(lines: readonly Line[], from: string): void {
    if (this.failure !== null) return;
    this.#replica.deliver(this.#wire.decode(lines, from));
    this.#endTurnSoon();
  }

  trace(tracer: Tracer): () => void {
    return this.#wire.trace(tracer);
  }

  peers(): readonly PeerState[] {
    return this.#transport.peers();
  }

  /** Stops after it has answered the open requests, and has sent their changes. */
  async close(): Promise<void> {
    const hasFailed = this.failure !== null;
    this.failure ??= 'it has stopped';
    if (!hasFailed) {
      // The disk may fail during the last sync.
      await new Promise<void>((resolve) => {
        this.failures.subscribe(() => resolve());
        this.#replica.drain(resolve);
      });
    }
    this.#timers.clearAll();
    this.#streams.complete();
  }

  #hasValue(key: string): boolean {
    if (this.mode === 'lww') return this.entry(key)?.deleted === false;
    return this.versions(key).some(({ version }) => version !== null);
  }

  /** Schedules the end of the turn, so that messages and requests that arrive together share one disk sync. */
  #endTurnSoon(): void {
    if (this.#isTurnDue) return;
    this.#isTurnDue = true;
    afterThisTurn(() => {
      this.#isTurnDue = false;
      if (this.failure === null) this.#replica.endTurn();
    });
  }
}
