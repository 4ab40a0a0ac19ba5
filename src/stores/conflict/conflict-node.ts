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
import type { DirectorySpace } from '../../replica/open-disk.ts';
import { sortable } from '../../replica/raft/key-registers.ts';
import { type OpenedDisk, type StoreOptions, Streams } from '../../replica/replica.ts';
import { emit, listen } from '../../runtime/chart-actor.ts';
import type { Tracer } from '../../trace/tracer.ts';
import type { PeerState, PeerTransport } from '../../transport/peer-transport.ts';
import { TransientMap } from '../../util/transient-map.ts';
import { DiskWatch, describeFullDisk } from '../disk-watch.ts';
import { PeerWire } from '../peer-wire.ts';
import { decodeContext, encodeContext } from './contexts.ts';

export type ConflictSettings = Pick<StoreOptions, 'mode' | 'gossipIntervalMs' | 'tombstoneGraceMs'> & {
  /** Milliseconds to add to the wall clock when timestamping a write. It simulates clock skew. */
  readonly clockOffsetMs: number;
};

export type ConflictNodeOptions = ConflictSettings & {
  readonly id: string;
  /** The ids of all nodes in the cluster, including this one. The membership is fixed. */
  readonly nodes: readonly string[];
  /**
   * The cluster name. It must be the same on all nodes, because they use it to validate the causal contexts (encoded
   * version vectors) that clients send.
   */
  readonly clusterName: string;
  readonly storage: OpenedDisk;
  /** Measures and frees the disk space of the data directory. Null or omitted if the storage is in memory. */
  readonly space?: DirectorySpace | null;
  readonly transport: PeerTransport;
};

/** The client id of the requests that this process submits to its own replica. */
const CLIENT = 'application';
const DISK_CHECK_MS = 1000;

/**
 * A node of `actorum serve --workload lww-kv`. It connects a conflict store replica to real clocks and sockets, and
 * offers a promise-based API. Requests are served locally and never wait for another node.
 */
export class ConflictNode {
  readonly id: string;
  readonly nodes: readonly string[];
  readonly mode: Mode;
  /** The reason why the node rejects all requests, such as a disk failure. Null while the node is healthy. */
  failure: string | null = null;
  readonly failures: Observable<string>;
  readonly notices: Observable<Notice>;
  /** Emits the duration of each disk sync, in milliseconds. */
  readonly syncs = new Subject<number>();
  /** Tracks how full the disk is. Null if the node has no data directory. */
  readonly disk: DiskWatch | null;
  readonly #replica: ConflictStoreReplica;
  readonly #transport: PeerTransport;
  readonly #wire: PeerWire;
  readonly #streams = new Streams();
  readonly #timers = new NamedTimers();
  readonly #contextScope: string;
  /** Maps the message id of each pending request to its completion callback. */
  readonly #open = new TransientMap<number, (outcome: ClientOutcome) => void>();
  #lastId = 0;
  #isTurnDue = false;
  /** Whether a client has deleted a key since the last disk check. */
  #hasDeleted = false;

  constructor(options: ConflictNodeOptions) {
    const { id, nodes, clusterName, storage, space = null, transport, clockOffsetMs, ...settings } = options;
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
    // If a single-node cluster loses its data directory, its version counters restart at 1, and a client's old causal
    // context would wrongly supersede new writes. So contexts are tied to the replica's incarnation id, which changes
    // when the data is lost. The node then rejects the old contexts.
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
    this.disk = space && new DiskWatch(id, space, (notice) => emit(this.#streams.notices, notice));
    if (space !== null) this.#watchDisk(space);
  }

  #watchDisk(space: DirectorySpace): void {
    this.#timers.set('disk', DISK_CHECK_MS, () => {
      this.#watchDisk(space);
      this.disk?.tick();
      // Free the space of deleted keys now. Normally later writes trigger that, but a full disk rejects writes.
      if (this.#hasDeleted && this.disk?.use.isFull) void space.dropGarbage();
      this.#hasDeleted = false;
    });
  }

  get openRequests(): number {
    return this.#open.size;
  }

  /** The number of stored keys, including tombstones. Counts both last-writer-wins and version-vector keys. */
  get size(): number {
    return this.#replica.size;
  }

  /**
   * Applies an operation immediately. The promise resolves once the operation and all earlier writes are on disk. It
   * never rejects.
   * @param bytes the size of the request in bytes
   */
  request(op: StoreOperation, bytes: number): Promise<ClientOutcome> {
    if (this.failure !== null) {
      const text = `${this.id} accepts no more requests: ${this.failure}`;
      return Promise.resolve({ type: 'error', code: ERROR.temporarilyUnavailable, text });
    }
    if ('value' in op && this.disk?.use.isFull) {
      const text = describeFullDisk(this.id, this.disk.use);
      return Promise.resolve({ type: 'error', code: ERROR.temporarilyUnavailable, text });
    }
    this.#hasDeleted ||= op.type.endsWith('delete');
    this.disk?.countWritten(bytes);
    for (const tracer of this.#wire.tracers) tracer.heard(CLIENT, this.id, op);
    return new Promise((resolve) => {
      this.#lastId += 1;
      this.#open.set(this.#lastId, resolve);
      this.#replica.submit([{ client: CLIENT, msgId: this.#lastId, op, bytes }]);
      this.#endTurnSoon();
    });
  }

  /**
   * Reads a key in last-writer-wins mode. The entry may not be durable yet: await a call to `request` before returning
   * it to a client.
   */
  entry(key: string): LwwEntry | null {
    return this.#replica.entry(canonical(key));
  }

  /**
   * Reads the concurrent versions of a key in version-vector mode. They may not be durable yet: await a call to
   * `request` before returning them to a client.
   */
  versions(key: string): Versions {
    return this.#replica.versions(canonical(key));
  }

  /**
   * Returns a page of non-deleted keys in UTF-8 order. This is a full scan, because the replica stores keys in hash
   * order.
   * @param after the last key of the previous page, or null for the first page
   */
  listKeys(prefix: string, after: string | null, limit: number): string[] {
    const start = after === null ? '' : sortable(after);
    const found: { readonly key: string; readonly order: string }[] = [];
    const keepFirst = () => found.sort((a, b) => (a.order < b.order ? -1 : 1)).splice(limit);
    /** The upper bound of the page. It is set once enough keys have been found, and keys above it are skipped. */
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

  /** Reports whether this node stores any key or tombstone that was written in the given mode. */
  hasKeys(mode: Mode): boolean {
    return this.#replica.names(mode).next().done !== true;
  }

  encodeContext(key: string, vector: VersionVector): string {
    return encodeContext(this.#contextScope, key, vector);
  }

  /**
   * Decodes a client's context string into a version vector. Returns null if the string was not issued by this cluster
   * for this key.
   */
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

  /** Shuts the node down, after answering pending requests and sending their writes to the peers. */
  async close(): Promise<void> {
    const hasFailed = this.failure !== null;
    this.failure ??= 'it has stopped';
    if (!hasFailed) {
      // Wait until the replica has drained or failed. If the last disk sync fails, `drain` never calls back.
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

  /** Defers the replica's flush (`endTurn`), so that messages and requests that arrive together share one disk sync. */
  #endTurnSoon(): void {
    if (this.#isTurnDue) return;
    this.#isTurnDue = true;
    afterThisTurn(() => {
      this.#isTurnDue = false;
      if (this.failure === null) this.#replica.endTurn();
    });
  }
}
