import type { MessageInitShape as Init } from '@bufbuild/protobuf';
import { firstValueFrom, interval, takeUntil } from 'rxjs';
import type { KeyRange } from '../../../machines/register/index.ts';
import { afterThisTurn } from '../../core/platform/index.ts';
import type { KeyChange } from '../stores/raft/keys/history.ts';
import type { KeyWatch } from '../stores/raft/keys/watches.ts';
import { etcdError } from './errors.ts';
import type { EtcdMember } from './member.ts';
import { toNumber, toRange } from './requests.ts';
import { encodeEvent, encodeEvents } from './responses.ts';
import * as pb from './rpc_pb.ts';
import type { ResponseStream } from './stream.ts';

/** The id in a response that belongs to no single watch. */
const NO_WATCH = -1n;
/** The most watches of a node. */
const MAX_WATCHES = 100_000;
/** The interval of `progress_notify`. */
const PROGRESS_MS = 5000;
const FRAGMENT_BYTES = 1024 * 1024;
/** The events of a turn share a response, up to about this size for a stream. */
const GATHERED_BYTES = 32 * 1024;

type Response = Init<typeof pb.WatchResponseSchema>;
type Responses = ResponseStream<Response>;
type Watcher = {
  readonly id: bigint;
  readonly request: pb.WatchCreateRequest;
  readonly watch: KeyWatch;
  isIdle: boolean;
  /** The encoded events that are not sent yet, and the revision of the last one. */
  readonly events: Uint8Array[];
  revision: number;
};

/** Serves one `Watch` call, which carries any number of watches. It goes on after the client's last request. */
export async function serveWatches(
  member: EtcdMember,
  requests: AsyncIterable<pb.WatchRequest>,
  responses: Responses,
): Promise<void> {
  const watches = new Watches(member, responses);
  responses.drains.subscribe({ next: () => watches.resume(), complete: () => watches.close() });
  interval(PROGRESS_MS)
    .pipe(takeUntil(responses.ended))
    .subscribe(() => watches.notifyIdle());
  for await (const { requestUnion: request } of requests) {
    await member.awaitReadable(true);
    if (responses.hasEnded) return;
    if (request.case === 'createRequest') watches.create(request.value);
    if (request.case === 'cancelRequest') watches.cancel(request.value.watchId);
    if (request.case === 'progressRequest') watches.reportProgress();
  }
  await firstValueFrom(responses.ended);
}

class Watches {
  readonly #member: EtcdMember;
  readonly #keys: EtcdMember['node']['keys'];
  readonly #responses: Responses;
  readonly #watchers = new Map<bigint, Watcher>();
  /** The watches that wait for the client to read. They take turns, so a busy one cannot starve the others. */
  readonly #waiting = new Set<KeyWatch>();
  /** The watchers that have whole revisions to send. */
  readonly #gathered = new Set<Watcher>();
  #gatheredBytes = 0;
  #nextId = 0n;

  constructor(member: EtcdMember, responses: Responses) {
    this.#member = member;
    this.#keys = member.node.keys;
    this.#responses = responses;
  }

  create(request: pb.WatchCreateRequest): void {
    const { key, rangeEnd, startRevision } = request;
    const range = toRange({ key: key.length === 0 ? Uint8Array.of(0) : key, rangeEnd });
    const header = this.#header();
    const cancelReason = this.#findRefusal(request, range);
    if (cancelReason !== null)
      return this.#send({ header, watchId: NO_WATCH, created: true, canceled: true, cancelReason });
    const watchId = request.watchId || this.#takeId();
    const after = startRevision === 0n ? this.#keys.history.revision : toNumber(startRevision) - 1;
    const watch: KeyWatch = this.#keys.watches.open(range, after, {
      isReady: () => {
        if (this.#responses.admitEvents()) return true;
        this.#waiting.add(watch);
        return false;
      },
      needsPrevious: request.prevKv,
      send: (changes, hasMore) => this.#gather(watcher, changes, hasMore),
      // As in etcd, the id stays in use until the client cancels the watch.
      onCompacted: () => {
        const compactRevision = BigInt(this.#keys.history.floor + 1);
        this.#send({ header: this.#member.header(0), watchId, canceled: true, compactRevision });
      },
    });
    const watcher: Watcher = { id: watchId, request, watch, isIdle: true, events: [], revision: 0 };
    this.#watchers.set(watchId, watcher);
    this.#send({ header, watchId, created: true });
    watch.resume();
  }

  cancel(watchId: bigint): void {
    this.#watchers.get(watchId)?.watch.cancel();
    if (this.#watchers.delete(watchId)) this.#send({ header: this.#header(), watchId, canceled: true });
  }

  /** A client resumes after the revision of a progress response. So that must never overtake an event. */
  reportProgress(): void {
    const all = [...this.#watchers.values()];
    if (all.length > 0 && all.every((watcher) => this.#isCurrent(watcher)))
      this.#send({ header: this.#header(), watchId: NO_WATCH });
  }

  notifyIdle(): void {
    if (!this.#responses.isReady) return;
    for (const [watchId, watcher] of this.#watchers) {
      if (watcher.request.progressNotify && watcher.isIdle && this.#isCurrent(watcher))
        this.#send({ header: this.#header(), watchId });
      watcher.isIdle = true;
    }
  }

  resume(): void {
    for (const watch of this.#waiting) {
      if (!this.#responses.admitEvents()) return;
      this.#waiting.delete(watch);
      watch.resume();
    }
  }

  close(): void {
    for (const { watch } of this.#watchers.values()) watch.cancel();
  }

  #header() {
    return this.#member.header(this.#keys.revision);
  }

  #isCurrent({ watch, request }: Watcher): boolean {
    return watch.isSynced && request.startRevision <= this.#keys.revision;
  }

  #findRefusal({ startRevision, watchId }: pb.WatchCreateRequest, { from, to }: KeyRange): string | null {
    if (startRevision < 0n) return etcdError('compacted').message;
    if (to !== null && from >= to) return 'mvcc: watcher range is empty';
    if (watchId !== 0n && this.#watchers.has(watchId))
      return 'mvcc: duplicate watch ID provided on the WatchStream';
    return Math.max(this.#keys.watches.size, this.#watchers.size) < MAX_WATCHES
      ? null
      : etcdError('tooManyRequests').message;
  }

  #takeId(): bigint {
    while (this.#watchers.has(this.#nextId)) this.#nextId += 1n;
    this.#nextId += 1n;
    return this.#nextId - 1n;
  }

  /** Sends a response without events, behind all events so far. */
  #send(response: Response): void {
    this.#flush();
    this.#responses.send(response);
  }

  #gather(watcher: Watcher, changes: readonly KeyChange[], hasMore: boolean): void {
    const { filters, prevKv } = watcher.request;
    const { NOPUT, NODELETE } = pb.WatchCreateRequest_FilterType;
    for (const change of changes) {
      watcher.revision = change.revision;
      if (filters.includes(change.current === null ? NODELETE : NOPUT)) continue;
      const event = shareEvent(change, prevKv && change.revision > this.#keys.history.compactedRevision);
      watcher.events.push(event);
      watcher.isIdle = false;
      this.#gatheredBytes += event.length;
    }
    if (hasMore || watcher.events.length === 0) return void this.#gathered.delete(watcher);
    if (this.#gathered.size === 0) afterThisTurn(() => this.#flush());
    this.#gathered.add(watcher);
    if (this.#gatheredBytes >= GATHERED_BYTES) this.#flush();
  }

  #flush(): void {
    for (const { id, request, events, revision } of this.#gathered) {
      // Some clients resume after the header's revision, so it must not be ahead of a backlog.
      const header = this.#member.header(revision);
      const parts = request.fragment ? splitEvents(events) : [events];
      for (const part of parts)
        this.#responses.sendEncoded(encodeEvents(header, id, part, part !== parts.at(-1)));
      events.length = 0;
    }
    this.#gathered.clear();
    this.#gatheredBytes = 0;
  }
}

const ENCODED = {
  plain: new WeakMap<KeyChange, Uint8Array>(),
  withPrevious: new WeakMap<KeyChange, Uint8Array>(),
};

/** Encodes a change once for all watches that get it together. */
function shareEvent(change: KeyChange, withPrevious: boolean): Uint8Array {
  const encoded = withPrevious ? ENCODED.withPrevious : ENCODED.plain;
  return encoded.getOrInsertComputed(change, () => encodeEvent(change, withPrevious));
}

function splitEvents(events: readonly Uint8Array[]): Uint8Array[][] {
  const parts: Uint8Array[][] = [];
  let bytesLeft = 0;
  for (const event of events) {
    const bytes = event.length;
    if (bytes > bytesLeft) {
      parts.push([]);
      bytesLeft = FRAGMENT_BYTES;
    }
    parts.at(-1)?.push(event);
    bytesLeft -= bytes;
  }
  return parts;
}
