import { map, type Observable, Subject } from 'rxjs';
import type { VersionVector } from '../../../../machines/clocks/version-vector.ts';
import type { Mode, StoreOperation } from '../../../../machines/conflict-store/operations.ts';
import { ERROR } from '../../../../machines/error-codes.ts';
import { addParents, type LwwEntry, prune, type Versions } from '../../../../machines/register/index.ts';
import type { TokenVerdict } from '../../../../machines/session/index.ts';
import { type ClockToken, formatToken, type SignedEvent } from '../../../../machines/session/token.ts';
import { canonical, fromJson } from '../../../../machines/util/index.ts';
import {
  afterThisTurn,
  freshSeed,
  HEAP_LIMIT_BYTES,
  type Line,
  monotonicMs,
  NamedTimers,
  randomId,
  randomSecret,
  sleep,
  wallMs,
} from '../../../core/platform/index.ts';
import {
  ConflictStoreReplica,
  type CopyRequest,
  isTombstone,
  type PeerProgress,
  type Readiness,
} from '../../../core/replica/gossip/index.ts';
import { type Growth, NodeStreams, type OpenedDisk, type StoreOptions } from '../../../core/replica/index.ts';
import type { DirectorySpace } from '../../../core/replica/open-disk.ts';
import { emit, listen } from '../../../core/runtime/index.ts';
import type { Tracer } from '../../../core/trace/index.ts';
import { formatBytes, formatNumber, sortedMap, TransientMap } from '../../../core/util/index.ts';
import { keyValueProtocol, type Notice } from '../../../core/wire/index.ts';
import { isForeign, type PeerState, type PeerTransport } from '../../transport/peer-transport.ts';
import { toSortable } from '../../util/sortable.ts';
import type { ClientOutcome } from '../../wire/operations.ts';
import { DiskWatch, describeFullDisk } from '../disk-watch.ts';
import { PeerWire } from '../peer-wire.ts';
import { timed } from '../timed-disk.ts';
import { decodeContext, encodeContext, type Scope } from './contexts.ts';
import type { DirectoryLabel } from './directory.ts';
import { Signer, type Verification } from './signer.ts';
import { decodeStamp, encodeStamp, encodeToken, eventsOf, verifyEvent } from './tokens.ts';

export type ConflictNodeOptions = Pick<StoreOptions, 'mode' | 'gossipIntervalMs' | 'tombstoneGraceMs'> & {
  /** Milliseconds to add to the wall clock when timestamping a write. It simulates clock skew. */
  readonly clockOffsetMs: number;
  readonly id: string;
  /** The ids of the members, including this node. They count only until the node has met its cluster. */
  readonly nodes: readonly string[];
  /**
   * The cluster name. It must be the same on all nodes, because they use it to validate the causal contexts (encoded
   * version vectors) that clients send.
   */
  readonly clusterName: string;
  /** Whether the node has certificates, tokens or an `authorize` hook. */
  readonly hasCredentials: boolean;
  readonly storage: OpenedDisk;
  /** Measures and frees the disk space of the data directory. Null or omitted if the storage is in memory. */
  readonly space?: DirectorySpace | null;
  readonly transport: PeerTransport;
};

/** The client id of the requests that this process submits to its own replica. */
const CLIENT = 'application';
const DISK_CHECK_MS = 1000;
/** A disk hangs if one sync outlasts this many checks. Unlike a duration, a count ignores pauses of the process. */
const MAX_CHECKS_PER_SYNC = 5;
/**
 * The heap that keys may take before the node refuses new ones from clients, and from peers
 * (docs/reference/conflict-store.md#a-full-node).
 */
const MAX_KEY_BYTES = { clients: HEAP_LIMIT_BYTES / 4, peers: (3 * HEAP_LIMIT_BYTES) / 8 } as const;
const POLL_MS = 20;
/** A context with more actors names no earlier incarnations, so that it stays within the limits of a request. */
const MAX_EXPANDED_ACTORS = 32;
/** How often the log says why the node is not ready. */
const PROGRESS_MS = 3000;

/**
 * A node of `actorum serve --workload lww-kv`. It connects a conflict store replica to real clocks and sockets, and
 * offers a promise-based API. Requests are served locally and wait for other nodes only in `awaitCopies`.
 */
export class ConflictNode {
  readonly id: string;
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
  readonly #streams = new NodeStreams();
  readonly #timers = new NamedTimers();
  readonly #scope: Scope;
  /** The keys that have a value, in UTF-8 order. The replica keeps its items in the order of their hashes. */
  readonly #keys = sortedMap<string>();
  /** Those of them that have several values. */
  readonly #conflicts = sortedMap<string>();
  /** Maps the message id of each pending request to its completion callback. */
  readonly #open = new TransientMap<number, (outcome: ClientOutcome) => void>();
  #lastId = 0;
  #isTurnDue = false;
  /** Whether a key was deleted since the last disk check. */
  #hasDeleted = false;
  #isKeyLimitLogged = false;
  #checksInSync = 0;

  constructor(options: ConflictNodeOptions) {
    const {
      id,
      nodes,
      clusterName,
      hasCredentials,
      storage,
      space = null,
      transport,
      clockOffsetMs,
      ...settings
    } = options;
    this.id = id;
    this.mode = settings.mode;
    this.#transport = transport;
    this.#wire = new PeerWire(id, transport, keyValueProtocol('lww-kv'), this.#streams);
    const ports = {
      nowMs: monotonicMs,
      wallMs: () => wallMs() + clockOffsetMs,
      timers: this.#timers,
      wire: this.#wire,
      disk: timed(storage.disk, (ms) => {
        this.#checksInSync = 0;
        this.syncs.next(ms);
      }),
    };
    const { incarnation, store: restored } = storage.restored;
    const hasRoomFor = (growth: Growth) => this.#findShortage(growth, MAX_KEY_BYTES.peers) === null;
    const [incarnationId, secret] = [randomId(), randomSecret()];
    const store = { ...settings, isServed: true, incarnationId, secret, restored, hasRoomFor };
    const replica = new ConflictStoreReplica(
      id,
      nodes,
      ports,
      { workload: 'lww-kv', store, incarnation, seed: freshSeed(), rywWaitMs: 0 },
      this.#streams,
    );
    this.#replica = replica;
    const reachesAllMembers = () =>
      replica.peers.every(({ name, contact }) => contact === 'reachable' && this.isConnected(name));
    const signer = new Signer(replica.metadata, { name: incarnationId, secret }, reachesAllMembers);
    this.#scope = { name: clusterName, signer, hasCredentials };
    for (const name of replica.names(this.mode)) this.#index(name, true);
    listen(replica.changes, (item) => {
      const isDeleted = isTombstone(item);
      this.#hasDeleted ||= isDeleted;
      if (item.kind === this.mode) this.#index(item.name, !isDeleted);
    });
    if (restored?.counters.mode === undefined || replica.size === 0)
      this.#writeLabel(storage, { mode: this.mode, clusterName });
    this.notices = this.#streams.notices.asObservable();
    this.failures = replica.failures.pipe(map(({ text }) => text));
    listen(replica.failures, ({ text }) => {
      this.failure = text;
    });
    listen(replica.responses, (responses) => {
      for (const { msgId, outcome } of responses) this.#respond(msgId!, outcome as ClientOutcome);
    });
    replica.start();
    replica.endTurn();
    this.disk = space && new DiskWatch(id, space, (notice) => emit(this.#streams.notices, notice));
    if (space !== null) this.#watchDisk(space);
    this.#reportProgress(null);
  }

  #respond(msgId: number, outcome: ClientOutcome): void {
    const resolve = this.#open.get(msgId);
    if (resolve === undefined) return;
    this.#open.delete(msgId);
    resolve(outcome);
    for (const tracer of this.#wire.tracers) tracer.sent(this.id, CLIENT, outcome);
  }

  /** Records the options in a directory without keys, or in one of `actorum node`. */
  #writeLabel({ disk }: OpenedDisk, label: DirectoryLabel): void {
    const other = label.mode === 'lww' ? 'vv' : 'lww';
    if (this.#replica.names(other).next().done) disk.write({ type: 'store', changes: [], counters: label });
    else
      this.failure = `the directory has keys of mode ${other}, which a node in mode ${label.mode} would hide`;
  }

  #index(name: string, hasValue: boolean): void {
    const key: unknown = fromJson(name);
    if (typeof key !== 'string') return;
    const sortable = toSortable(key);
    if (hasValue) this.#keys.set(sortable, key);
    else this.#keys.delete(sortable);
    if (this.#replica.hasConflict(name)) this.#conflicts.set(sortable, key);
    else this.#conflicts.delete(sortable);
  }

  /** Logs why the node is not ready whenever the reason changes, and then that it is ready. */
  #reportProgress(reported: string | null): void {
    this.#timers.set('progress', PROGRESS_MS, () => {
      const { obstacle } = this;
      const text = obstacle ?? `${this.id} has caught up, and is ready`;
      const kind = obstacle === null ? 'catching up' : 'readiness';
      if (obstacle !== reported) emit(this.#streams.notices, { kind, text });
      this.#reportProgress(obstacle);
    });
  }

  /** The current members, as this node knows them. */
  get nodes(): readonly string[] {
    return this.#replica.metadata.members;
  }

  /** The cluster's random id; null until this node has met its cluster. */
  get clusterId(): string | null {
    return this.#replica.metadata.value.id;
  }

  get hasMetCluster(): boolean {
    return this.clusterId !== null;
  }

  get readiness(): Readiness {
    const reason = this.hasMetCluster ? undefined : this.peers().find(({ refusal }) => refusal)?.refusal;
    if (reason !== undefined) return { state: 'refused', reason };
    const strangers = this.peers().filter(isForeign);
    if (2 * strangers.length > this.nodes.length)
      return { state: 'foreign', peers: strangers.map(({ id }) => id) };
    const { readiness } = this.#replica;
    // The replica notices at the end of a turn that its wait for a peer is over.
    if (readiness.state === 'syncing') this.#endTurnSoon();
    return readiness;
  }

  /** Why the node is not ready; null if it is. */
  get obstacle(): string | null {
    if (this.isDiskHung)
      return `the disk of ${this.id} does not complete a sync; check its volume, and use another node`;
    return this.#describe(this.readiness);
  }

  get isDiskHung(): boolean {
    return this.#checksInSync > MAX_CHECKS_PER_SYNC;
  }

  #describe(readiness: Readiness): string | null {
    const { id } = this;
    switch (readiness.state) {
      case 'ready':
        return null;
      case 'syncing': {
        const total = formatNumber(Math.max(this.size, readiness.total));
        return `${id} is catching up with ${readiness.peers.join(', ') || 'its cluster'}: it has ${formatNumber(this.size)} of about ${total} keys`;
      }
      case 'waiting':
        return `${id} started without data, and cannot reach ${readiness.peers.join(', ')}. It needs one member that has the data, or all members of a new cluster`;
      case 'foreign':
        return `the directory of ${id} belongs to another cluster than ${readiness.peers.join(', ')}; give the node its own directory or an empty one`;
      case 'refused':
        return `a peer refuses ${id}: ${readiness.reason}. Start all nodes with the same options`;
      case 'outside':
        return `${id} is not a member of the cluster ${this.nodes.join(', ')}; stop it, or run "actorum admin add ${id} --via URL" with the URL of a member`;
    }
  }

  /** Resolves with null once the readiness meets a condition or the time is over, or with the node's failure. */
  async waitFor(
    isMet: (readiness: Readiness) => boolean,
    timeoutMs = Number.POSITIVE_INFINITY,
  ): Promise<string | null> {
    const endMs = monotonicMs() + timeoutMs;
    while (this.failure === null && !isMet(this.readiness) && monotonicMs() < endMs) await sleep(POLL_MS);
    return this.failure;
  }

  /**
   * Adds and removes members. The other nodes learn of the change when they reach a node that has it.
   * @returns why nothing was changed; null if the change was made. Await a call to `request` to make it durable
   */
  changeMembers(add: readonly string[], remove: readonly string[]): string | null {
    const { metadata } = this.#replica;
    const isRunning = (name: string) => name === this.id || this.isConnected(name);
    if (!this.hasMetCluster) return `${this.id} has not connected to its cluster yet; ask another member`;
    for (const name of add) {
      if (this.nodes.includes(name) || isRunning(name)) continue;
      return `${name} is not connected to ${this.id}; start it first, with itself and all members in --cluster`;
    }
    for (const name of remove) {
      if (!metadata.hasEverBeenMember(name))
        return `${name} is not a member; the members are ${this.nodes.join(', ')}`;
      if (name === this.id) return `${name} cannot remove itself; send the request to another member`;
      if (this.obstacle !== null && isRunning(name))
        return `${this.obstacle}. Remove ${name} when ${this.id} is ready`;
    }
    for (const name of add) metadata.setMember(name, true);
    for (const name of remove) metadata.setMember(name, false);
    return null;
  }

  /** Prepares a planned stop: waits until another member has all items of this node on its disk, or warns. */
  async handOver(timeoutMs: number): Promise<void> {
    const replica = this.#replica;
    if (this.failure !== null || replica.peers.length === 0 || this.size === 0) return;
    const endMs = monotonicMs() + timeoutMs;
    const isDone = () => replica.peers.some(({ synced }) => synced !== null);
    const hasReceiver = () =>
      replica.metadata.hasEverBeenMember(this.id) && this.listReachablePeers().length > 0;
    replica.resync();
    while (!isDone() && hasReceiver() && monotonicMs() < endMs) await sleep(POLL_MS);
    if (isDone()) return;
    const text = `no other member has confirmed the latest writes of ${this.id}; keep its directory, which may have the only copy`;
    emit(this.#streams.notices, { kind: 'unreplicated writes', text });
  }

  /** The other members, except those that this node knows to be down: they are disconnected, or have long been silent. */
  listReachablePeers(): readonly PeerProgress[] {
    return this.progress.filter(({ name, contact }) => contact !== 'unreachable' && this.isConnected(name));
  }

  /** The number of copies that are a majority of the members. */
  get majority(): number {
    return Math.floor(this.nodes.length / 2) + 1;
  }

  /** False if this node knows that too many members are down or full for a write to reach a majority. */
  get reachesMajority(): boolean {
    return 1 + this.listReachablePeers().filter(({ space }) => space === 'free').length >= this.majority;
  }

  isConnected(name: string): boolean {
    return this.#transport.peers().some(({ id, isConnected }) => id === name && isConnected);
  }

  #watchDisk(space: DirectorySpace): void {
    this.#timers.set('disk', DISK_CHECK_MS, () => {
      this.#watchDisk(space);
      this.#checksInSync = this.#replica.isDurable ? 0 : this.#checksInSync + 1;
      if (this.isDiskHung)
        for (const msgId of this.#open.keys())
          this.#respond(msgId, { type: 'error', code: ERROR.timeout, text: this.obstacle! });
      this.disk?.tick();
      // Free the space of deleted keys now. Normally later writes trigger that, but a full disk rejects writes.
      if (this.#hasDeleted && this.disk?.use.isFull) void space.dropGarbage();
      this.#hasDeleted = false;
      const text = this.#findShortage({ addsKey: true, hasValue: false });
      if (text !== null && !this.#isKeyLimitLogged) emit(this.#streams.notices, { kind: 'key limit', text });
      this.#isKeyLimitLogged = text !== null;
    });
  }

  #findShortage({ addsKey, hasValue }: Growth, maxKeyBytes = MAX_KEY_BYTES.clients): string | null {
    if (hasValue && this.disk?.use.isFull) return describeFullDisk(this.id, this.disk.use);
    if (!addsKey || this.#replica.keyBytes < maxKeyBytes) return null;
    return (
      `${this.id} has ${formatNumber(this.size)} keys, the most for its heap of ${formatBytes(HEAP_LIMIT_BYTES)}, so it refuses new ones. ` +
      'Restart it with a higher --max-old-space-size, or delete keys and wait until their tombstones are removed'
    );
  }

  /** Why the node has no space for a client's write or deletion; null if it has. Check this before `request`. */
  findShortage(key: string, hasValue: boolean): string | null {
    const isAtLimit = this.keyMemoryRatio >= 1;
    return this.#findShortage({
      addsKey: isAtLimit && !this.#replica.has(this.mode, canonical(key)),
      hasValue,
    });
  }

  /** Why the node refuses some writes for lack of space; null if it refuses none. */
  get shortage(): string | null {
    return this.#findShortage({ addsKey: true, hasValue: true });
  }

  /** The used share of the heap that clients may fill with keys. */
  get keyMemoryRatio(): number {
    return this.#replica.keyBytes / MAX_KEY_BYTES.clients;
  }

  get conflictCount(): number {
    return this.#conflicts.size;
  }

  get openRequests(): number {
    return this.#open.size;
  }

  /** The number of stored keys, including tombstones. Counts both last-writer-wins and version-vector keys. */
  get size(): number {
    return this.#replica.size;
  }

  /**
   * Applies an operation immediately. The promise resolves once the operation and all earlier writes are on disk, or
   * with a timeout if the disk hangs. It never rejects.
   * @param bytes the size of the request in bytes
   */
  request(op: StoreOperation, bytes: number): Promise<ClientOutcome> {
    if (this.failure !== null) {
      const text = `${this.id} accepts no more requests: ${this.failure}`;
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

  /** Resolves with the number of nodes that have a write on disk. Call it in the same turn as the write's `request`. */
  awaitCopies(key: string, request: CopyRequest): Promise<number> {
    return new Promise((resolve) => this.#replica.awaitCopies(this.mode, canonical(key), request, resolve));
  }

  /** Makes `awaitCopies` give up soon, so that a hung peer does not delay a shutdown. */
  shortenCopyWaits(): void {
    this.#replica.shortenCopyWaits();
  }

  /** The state of the exchange with each other member. */
  get progress(): readonly PeerProgress[] {
    return this.#replica.peers;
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

  /** The context for a client that reads these versions of a key. Call it in the same turn as `versions`. */
  contextOf(key: string, versions: Versions): string {
    return this.encodeContext(key, this.#replica.contextOf(versions));
  }

  /**
   * Yields the keys that have a value, in UTF-8 order. End the iteration before the next write.
   * @param after the last key of the previous page, or null for the first page
   */
  *listKeys(prefix: string, after: string | null, selection: 'all' | 'conflicts'): Generator<string, void> {
    const start = after !== null && toSortable(after) > toSortable(prefix) ? after : prefix;
    const keys = selection === 'all' ? this.#keys : this.#conflicts;
    for (const [, key] of keys.entries(toSortable(start))) {
      if (!key.startsWith(prefix)) return;
      if (key !== after) yield key;
    }
  }

  /**
   * Returns a session's token after a write. Call it right after the write's `request`, and use it only if that succeeds.
   * @param token the verified token of the request
   */
  issueToken(token: ClockToken): string {
    return encodeToken(this.#scope.signer, this.#replica.addLatestWrite(eventsOf(token)), token);
  }

  /** Signs the timestamp of a write for its client. */
  encodeStamp(ts: number): string {
    return encodeStamp(this.#scope.signer, ts);
  }

  decodeStamp(stamp: string): ReturnType<typeof decodeStamp> {
    return decodeStamp(this.#scope.signer, stamp);
  }

  verifyEvent(event: SignedEvent): Verification {
    return verifyEvent(this.#scope.signer, event);
  }

  /** Resolves when this node has the writes of a verified session token, or has given up. */
  awaitToken(token: ClockToken, hasTime: boolean): Promise<TokenVerdict> {
    this.#endTurnSoon();
    return new Promise((resolve) => this.#replica.tokenWaits.begin(eventsOf(token), hasTime, resolve));
  }

  /** Returns the text of a token without the writes that this node lacks. */
  omitMissing(token: ClockToken): string {
    return formatToken(token.filter(([actor, count]) => this.#replica.hasSeen([actor, count])));
  }

  /**
   * Encodes a vector for a client. The context also names the two previous incarnations of each actor, because the
   * client may take it to a node that has not heard of the latest restarts.
   */
  encodeContext(key: string, vector: VersionVector): string {
    if (vector.length > MAX_EXPANDED_ACTORS) return encodeContext(this.#scope, key, vector);
    const { lineage } = this.#replica.metadata.value;
    const withParents = addParents(prune(vector, lineage), lineage);
    return encodeContext(this.#scope, key, addParents(withParents, lineage));
  }

  /** Verifies a client's context, and returns its version vector, or why it has none. */
  decodeContext(key: string, context: string): ReturnType<typeof decodeContext> {
    return decodeContext(this.#scope, key, context);
  }

  /** Delivers a batch of messages from another node to the replica. */
  receive(lines: readonly Line[], from: string): void {
    // The items would pile up in the heap. A comparison brings them when the disk responds again.
    if (this.failure !== null || this.isDiskHung) return;
    for (const { bytes } of lines) this.disk?.countWritten(bytes);
    this.#replica.deliver(this.#wire.decode(lines, from));
    this.#endTurnSoon();
  }

  /** Whether the node is healthy, and has all its changes on disk. */
  get isDurable(): boolean {
    return this.failure === null && this.#replica.isDurable;
  }

  get isTraced(): boolean {
    return this.#streams.steps.observed;
  }

  trace(tracer: Tracer): () => void {
    return this.#wire.trace(tracer);
  }

  peers(): readonly PeerState[] {
    return this.#transport.peers().filter(({ id }) => this.nodes.includes(id));
  }

  /** Shuts the node down, after responding to pending requests and sending their writes to the peers. */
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
