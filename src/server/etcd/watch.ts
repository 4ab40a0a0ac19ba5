import type { MessageInitShape as Init } from '@bufbuild/protobuf';
import { firstValueFrom, interval, takeUntil } from 'rxjs';
import type { KeyRange } from '../../../machines/keys/values.ts';
import type { KeyChange } from '../../replica/raft/keys/history.ts';
import type { KeyWatch } from '../../replica/raft/keys/watches.ts';
import { etcdError } from './errors.ts';
import type { Member } from './member.ts';
import { toNumber, toRange } from './requests.ts';
import { formatKey, formatKeyValue } from './responses.ts';
import * as pb from './rpc_pb.ts';
import type { ResponseStream } from './stream.ts';

/** The id in a response that belongs to no single watch. */
const NO_WATCH = -1n;
/** The most watches of a node. */
const MAX_WATCHES = 100_000;
/** The interval of `progress_notify`. */
const PROGRESS_MS = 5000;
const FRAGMENT_BYTES = 1024 * 1024;

type Responses = ResponseStream<Init<typeof pb.WatchResponseSchema>>;
type Event = ReturnType<typeof formatEvent>;
type Watcher = { readonly request: pb.WatchCreateRequest; readonly watch: KeyWatch; isIdle: boolean };

/** Serves one `Watch` call, which carries any number of watches. It goes on after the client's last request. */
export async function serveWatches(
  member: Member,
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
  readonly #member: Member;
  readonly #keys: Member['node']['keys'];
  readonly #responses: Responses;
  readonly #watchers = new Map<bigint, Watcher>();
  /** The watches that wait for the client to read. They take turns, so a busy one cannot starve the others. */
  readonly #waiting = new Set<KeyWatch>();
  #nextId = 0n;

  constructor(member: Member, responses: Responses) {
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
      return this.#responses.send({ header, watchId: NO_WATCH, created: true, canceled: true, cancelReason });
    const watchId = request.watchId || this.#takeId();
    const after = startRevision === 0n ? this.#keys.history.revision : toNumber(startRevision) - 1;
    const unsent: KeyChange[] = [];
    const watch: KeyWatch = this.#keys.watches.open(range, after, {
      isReady: () => {
        if (this.#responses.admitEvents()) return true;
        this.#waiting.add(watch);
        return false;
      },
      needsPrevious: request.prevKv,
      send: (changes, hasMore) => {
        unsent.push(...changes);
        if (!hasMore) this.#sendEvents(watchId, unsent.splice(0));
      },
      // As in etcd, the id stays in use until the client cancels the watch.
      onCompacted: () => {
        const compactRevision = BigInt(this.#keys.history.floor + 1);
        this.#responses.send({ header: this.#member.header(0), watchId, canceled: true, compactRevision });
      },
    });
    this.#watchers.set(watchId, { request, watch, isIdle: true });
    this.#responses.send({ header, watchId, created: true });
    watch.resume();
  }

  cancel(watchId: bigint): void {
    this.#watchers.get(watchId)?.watch.cancel();
    if (this.#watchers.delete(watchId))
      this.#responses.send({ header: this.#header(), watchId, canceled: true });
  }

  /** A client resumes after the revision of a progress response. So that must never overtake an event. */
  reportProgress(): void {
    const all = [...this.#watchers.values()];
    if (all.length > 0 && all.every((watcher) => this.#isCurrent(watcher)))
      this.#responses.send({ header: this.#header(), watchId: NO_WATCH });
  }

  notifyIdle(): void {
    if (!this.#responses.isReady) return;
    for (const [watchId, watcher] of this.#watchers) {
      if (watcher.request.progressNotify && watcher.isIdle && this.#isCurrent(watcher))
        this.#responses.send({ header: this.#header(), watchId });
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

  #sendEvents(watchId: bigint, changes: readonly KeyChange[]): void {
    const watcher = this.#watchers.get(watchId) as Watcher;
    const { filters, prevKv, fragment } = watcher.request;
    const { NOPUT, NODELETE } = pb.WatchCreateRequest_FilterType;
    const events = changes
      .filter(({ current }) => !filters.includes(current === null ? NODELETE : NOPUT))
      .map((change) => formatEvent(change, prevKv && change.revision > this.#keys.history.compacted));
    if (events.length === 0) return;
    watcher.isIdle = false;
    // Some clients resume after the header's revision, so it must not be ahead of a backlog.
    const header = this.#member.header(changes.at(-1)?.revision);
    const parts = fragment ? splitEvents(events) : [events];
    for (const part of parts)
      this.#responses.send({ header, watchId, events: part, fragment: part !== parts.at(-1) });
  }
}

function formatEvent({ key, revision, previous, current }: KeyChange, withPrevious: boolean) {
  const prevKv = withPrevious && previous !== null ? formatKeyValue(previous) : undefined;
  if (current !== null) return { type: pb.Event_EventType.PUT, kv: formatKeyValue(current), prevKv };
  const kv = { key: formatKey(key), value: new Uint8Array(), modRevision: BigInt(revision) };
  return { type: pb.Event_EventType.DELETE, kv, prevKv };
}

/** About the size of an event without its keys and values. */
const EVENT_BYTES = 80;

function splitEvents(events: readonly Event[]): Event[][] {
  const parts: Event[][] = [];
  let bytesLeft = 0;
  for (const event of events) {
    const { kv, prevKv } = event;
    const bytes = EVENT_BYTES + 2 * kv.key.length + kv.value.length + (prevKv?.value.length ?? 0);
    if (bytes > bytesLeft) {
      parts.push([]);
      bytesLeft = FRAGMENT_BYTES;
    }
    parts.at(-1)?.push(event);
    bytesLeft -= bytes;
  }
  return parts;
}
